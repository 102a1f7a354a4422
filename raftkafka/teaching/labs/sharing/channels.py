"""Notices when a student's processes use a file or a socket through which they can pass data to each other.

Writing a file, such as a debug log, is harmless. Reading a file that another process has written is not, whether that process is another
node, the same node before a crash, or a node of an earlier run. Python reports these operations as audit events.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sys
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

_EVENTS = frozenset({"open", "os.rename", "sqlite3.connect", "socket.bind"})
_CALLER: ContextVar[tuple[Channels, object] | None] = ContextVar("_CALLER", default=None)
"""The watcher and the identity of the process whose code is running."""


class Channels:
    """Watches the processes of one student's file. `running_line` returns the student's line that is running."""

    def __init__(self, running_line: Callable[[], str]) -> None:
        self.first_use: str | None = None
        """The student's line that first used a channel."""
        self._running_line = running_line
        self._writers: dict[str, set[object]] = {}
        """The processes that have written each file."""

    def watch_process(self) -> None:
        """Treats everything that later runs in the current `contextvars` context as one new process."""
        _install_hook()
        _CALLER.set((self, object()))

    def audited(self, process: object, event: str, arguments: tuple[Any, ...]) -> None:
        """Handles an audit event of a process."""
        match event, arguments:
            case "open", (path, _, flags):
                # A file that is opened with "w+" is empty, and "a+" is a common way to open a log.
                if not flags & (os.O_WRONLY | os.O_TRUNC | os.O_APPEND):
                    self._read(process, path)
                if flags & (os.O_WRONLY | os.O_RDWR):
                    self._written(process, path)
            case "os.rename", (_, path, *_):
                self._written(process, path)
            case "sqlite3.connect", (path,) if path not in ("", ":memory:"):
                self._read(process, path)
                self._written(process, path)
            case "socket.bind", _:
                self._report()

    def _read(self, process: object, path: Any) -> None:
        name = _name_of(path)
        # Python itself writes the compiled code of a module when a process imports it.
        if name is not None and not name.endswith(".pyc") and self._writers.get(name, set()) - {process}:
            self._report()

    def _written(self, process: object, path: Any) -> None:
        if (name := _name_of(path)) is not None:
            self._writers.setdefault(name, set()).add(process)

    def _report(self) -> None:
        self.first_use = self.first_use or self._running_line()


def _name_of(path: Any) -> str | None:
    """Returns the absolute name of a file, or None for a file descriptor or a folder. `tempfile` opens a folder to get a nameless file."""
    with contextlib.suppress(TypeError, ValueError, OSError):
        name = os.path.realpath(os.fsdecode(path))
        return None if os.path.isdir(name) else name
    return None


@functools.cache
def _install_hook() -> None:
    """Installs the audit hook once, because Python cannot remove one."""

    def on_event(event: str, arguments: tuple[Any, ...]) -> None:
        if event in _EVENTS and (caller := _CALLER.get()) is not None:
            channels, process = caller
            channels.audited(process, event, arguments)

    sys.addaudithook(on_event)

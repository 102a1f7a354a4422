"""Gives each simulated process its own state of the imported modules, such as the handlers of a logger or an attribute of a library class.

Importing every module again for each process would take too long, because grading a stage starts thousands of processes. Instead, the
containers that the student's code can reach are compared before and after each run. One that has changed is *private* from then on: every
process has its own contents, which are put in place for the time of each call. The run that revealed it does not count, and is repeated.

Invariant: after a run, every container has the contents that it had before.
"""

from __future__ import annotations

import builtins
import contextlib
import contextvars
import logging
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from raftkafka.teaching.labs.sharing.containers import Container, reachable_containers

_NOT_LIBRARIES = ("raftkafka", "__main__")
"""A file that imports one of these is flagged. Resetting their state would break the grader."""
_IMPORT_BY_FUNCTION = re.compile(r"""import_module\(\s*["']([\w.]+)["']""")

Import = tuple[str, tuple[str, ...]]
"""A module, and the names that a statement imports from it."""


class Libraries:
    """The state that the processes of one student's file could share."""

    def __init__(self, source: str) -> None:
        self.must_repeat_run = False
        """Whether the processes of the last run may have shared state."""
        self.private: dict[int, Container] = {}
        self.states: list[PrivateState] = []
        """The processes of the current run."""
        self._names = frozenset(re.findall(r"\w+", source))
        self._imports: dict[Import, None] = dict.fromkeys((name, ()) for name in ("builtins", *_IMPORT_BY_FUNCTION.findall(source)))
        self._has_new_imports = True
        self._containers: dict[int, Container] = {}
        self._live: list[Any] = []
        self._before: list[Any] = []

    @contextlib.contextmanager
    def watching(self, *given: object) -> Iterator[None]:
        """Watches one run, and undoes its changes. `given` has the grader's own objects and classes that every process can reach."""
        if self._has_new_imports:
            self._find_containers(given)
        if not _are_equal(self._live, self._before):
            self._before = [container.copy() for container in self._containers.values()]
        self.must_repeat_run = False
        try:
            yield
        finally:
            while self.states:
                self.states.pop().close_log_files()
            if not _are_equal(self._live, self._before):
                self._undo_changes()

    def import_module(self, name: str, globals: Any = None, locals: Any = None, fromlist: Sequence[str] = (), level: int = 0) -> Any:
        """Implements `__import__`. A module must be watched before the student's code changes it, so its first import fails the run."""
        wanted = name, tuple(fromlist or ())
        if wanted not in self._imports:
            self._imports[wanted] = None
            self._has_new_imports = self.must_repeat_run = True
        if self._has_new_imports:
            raise ImportError(name)
        return builtins.__import__(name, globals, locals, fromlist, level)

    def _find_containers(self, given: Sequence[object]) -> None:
        packages: set[str] = set()
        for name, fromlist in self._imports:
            with contextlib.suppress(Exception, SystemExit):  # The student's own import statement reports the error.
                builtins.__import__(name, fromlist=fromlist)
                packages.add(name.partition(".")[0])
        packages.difference_update(_NOT_LIBRARIES)
        roots = [*given, *(sys.modules[name] for name in sorted(packages))]
        self._containers = reachable_containers(roots, packages=packages | sys.stdlib_module_names, names=self._names)
        self._live = [container.live for container in self._containers.values()]
        self._before = []
        self._has_new_imports = False

    def _undo_changes(self) -> None:
        for (key, container), before in zip(self._containers.items(), self._before, strict=True):
            if not _are_equal(container.live, before):
                container.assign(before)
                self.must_repeat_run |= key not in self.private
                self.private[key] = container


class PrivateState:
    """What one process has changed in the libraries."""

    def __init__(self, libraries: Libraries) -> None:
        self.builtins = {**vars(builtins), "__import__": libraries.import_module}
        self._containers = list(libraries.private.values())
        self._contents: dict[Container, Any] = {}
        self._context = contextvars.Context()  # `decimal`, for example, keeps its settings there.
        libraries.states.append(self)

    def close_log_files(self) -> None:
        """Closes the files that the process logs to, as its exit would. The processes of a search would use up the file descriptors."""
        if self._contents:
            for handler in self.call(_file_handlers) - _file_handlers():
                with contextlib.suppress(Exception):  # The handler may be of the student's own class.
                    handler.close()

    def call(self, action: Callable[[], Any]) -> Any:
        """Runs an action while the libraries have the state of this process."""
        if not self._containers:
            return self._context.run(action)
        originals = [container.copy() for container in self._containers]
        for container, contents in self._contents.items():
            container.assign(contents)
        try:
            return self._context.run(action)
        finally:
            self._contents = {}
            for container, original in zip(self._containers, originals, strict=True):
                if not _are_equal(container.live, original):
                    self._contents[container] = container.copy()
                    container.assign(original)


def _file_handlers() -> set[logging.FileHandler]:
    loggers = [each for each in (logging.root, *logging.root.manager.loggerDict.values()) if isinstance(each, logging.Logger)]
    return {handler for logger in loggers for handler in logger.handlers if isinstance(handler, logging.FileHandler)}


def _are_equal(contents: Any, copy: Any) -> bool:
    """Compares contents, which is fast because Python first compares their items by identity."""
    try:
        return bool(contents == copy)
    except Exception:  # Only an item that has been replaced is asked to compare itself.
        return False

"""The file with which a broker shows that the controller's last registration of it was made with these log directories.

Each process has a random incarnation id (KIP-631), which the controller stores with its registration. If a log directory does not list that
id, the node has run without the directory, whose logs may therefore be outdated. Examples are a former disk that an operator has put back,
and a snapshot of a stopped node that was rolled back. Both have their original inodes, so `running_marker.py` cannot notice them.

The ids also show that the node has run with other metadata since. Broker epochs cannot, because two histories can give out the same one.

Invariant: a directory lists the last registered process, or none at all. So neither a kill nor a power failure makes current files look
outdated. A directory lists none before its first registration and from a failed write until a graceful shutdown. The controller then
judges by the broker epoch alone, and compares the logs if the restart is unclean.

Format: one hexadecimal id per line. These are the last process that knows that it has registered, and the later ones that have tried.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterable, Sequence

from raftkafka.base.disk import Disk, FileWrite
from raftkafka.base.errors import DiskError
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.recovery.running_marker import RUNNING_FILE

INCARNATIONS_FILE = "broker-incarnations"


class Incarnations:
    """The file in all online log directories of a node."""

    def __init__(self, disk: Disk, directories: Callable[[], Iterable[LogDirectory]]) -> None:
        self.earlier_ids: tuple[bytes, ...] = ()
        """The ids of the earlier processes that all used directories list."""
        self._disk = disk
        self._directories = directories
        self._own_id: bytes | None = None
        self._is_registered = False

    def load(self) -> None:
        """Reads the files. One that is missing or unreadable lists no process."""
        listed = [self._read(directory) for directory in self._directories() if not self._is_new(directory)]
        self.earlier_ids = tuple(sorted(set.intersection(*listed))) if listed else ()

    def begin_registration(self, incarnation_id: bytes) -> None:
        """Adds this process to the listed ones, before its first request. Alone it would claim a registration that may never succeed."""
        is_first_request = self._own_id is None
        self._own_id = incarnation_id
        if is_first_request and self.earlier_ids:
            self._write([*self.earlier_ids, incarnation_id])

    def registered(self) -> None:
        """Removes the earlier processes. A controller that names one of them from now on has outdated metadata."""
        if self._own_id is not None:
            self._is_registered = True
            self._write([self._own_id])

    def missing_writes(self, directory: LogDirectory) -> list[FileWrite]:
        """Returns the write that has failed at the registration, if any. A graceful shutdown repeats it."""
        if self._own_id is None or not self._is_registered or self._read(directory) == {self._own_id}:
            return []
        return [FileWrite(directory.file(INCARNATIONS_FILE), _encode([self._own_id]))]

    def _is_new(self, directory: LogDirectory) -> bool:
        """Returns whether no broker has used a directory yet. An added disk does not make the others outdated."""
        try:
            return not any(self._disk.exists(directory.file(name)) for name in (INCARNATIONS_FILE, RUNNING_FILE))
        except DiskError:
            return False

    def _read(self, directory: LogDirectory) -> set[bytes]:
        try:
            text = self._disk.read_file(directory.file(INCARNATIONS_FILE))
        except DiskError:
            return set()
        return {bytes.fromhex(line.decode()) for line in re.findall(rb"^[0-9a-f]{32}$", text, re.MULTILINE)}

    def _write(self, incarnation_ids: Sequence[bytes]) -> None:
        for directory in self._directories():
            path = directory.file(INCARNATIONS_FILE)
            try:
                self._disk.replace_file(path, _encode(incarnation_ids))
            except DiskError:
                with contextlib.suppress(DiskError):
                    self._disk.delete(path)


def _encode(incarnation_ids: Sequence[bytes]) -> bytes:
    return "".join(f"{each.hex()}\n" for each in incarnation_ids).encode()

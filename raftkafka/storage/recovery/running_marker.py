"""The marker that a running process writes to its log directories. The next process uses it to tell whether the host has lost data.

A process that exits without a clean shutdown loses its unflushed data only if the host goes down too. While the host stays up, the
operating system keeps every byte that was written. So the marker records the host's boot id and the broker epoch.

A killed process has lost nothing, and its replicas stay eligible to lead as after a clean shutdown (KIP-966), if all of these hold:
- The marker in every log directory names the current boot. An unknown boot id never matches.
- All markers name the same broker epoch, which the controller compares with the last one that it assigned.
- No directory and no fsync has failed since, because the kernel may have dropped the pages that it could not write.
- Recovery truncated at most the write that the kill interrupted, which was never acknowledged.
- Every log still has the records that were written to it (`lifecycle/verification.py`).

Invariant: the marker is withdrawn before recovery truncates a completed write, so that a second kill cannot hide the loss. The withdrawal
needs no fsync, because a power failure that undoes it also ends the boot that the marker names.

Format: JSON with a version. A marker with a newer version counts as missing.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import DiskError
from raftkafka.base.rules import Rule, Rules
from raftkafka.storage.directories.log_directory import LogDirectory

RUNNING_FILE = "running-broker"
VERSION = 1
NOTHING_KNOWN = -1


class RunningMarker:
    """The marker in all log directories of a node."""

    def __init__(self, disk: Disk, directories: Callable[[], Iterable[LogDirectory]], disabled_rules: Rules) -> None:
        self._disk = disk
        self._directories = directories
        self._unsafe_ignore_reboot = Rule.DETECT_REBOOTS in disabled_rules

    def killed_epoch(self) -> int:
        """Returns the broker epoch of the previous process if it was killed without losing data, or -1 if data may be missing."""
        epochs = {self._read(directory, in_any_boot=self._unsafe_ignore_reboot) for directory in self._directories()}
        return epochs.pop() if len(epochs) == 1 else NOTHING_KNOWN

    def is_from_this_boot(self) -> bool:
        """Returns whether any directory has a marker that was written during the current boot."""
        return any(self._read(directory, in_any_boot=False) != NOTHING_KNOWN for directory in self._directories())

    def write(self, broker_epoch: int) -> None:
        """Writes the marker for this broker epoch. If the write fails, an older epoch remains, which the controller will not accept."""
        data = json.dumps({"version": VERSION, "boot": self._disk.boot_id, "brokerEpoch": broker_epoch}).encode()
        self._replace(data)

    def withdraw(self) -> None:
        """Invalidates the marker, because written data may have been lost."""
        self._replace(b"")

    def _replace(self, data: bytes) -> None:
        for directory in self._directories():
            with contextlib.suppress(DiskError):
                write_new_file(self._disk, directory.file(RUNNING_FILE), data)

    def _read(self, directory: LogDirectory, *, in_any_boot: bool) -> int:
        path = directory.file(RUNNING_FILE)
        try:
            stored = json.loads(self._disk.read_file(path)) if self._disk.exists(path) else {}
            is_same_boot = bool(self._disk.boot_id) and stored["boot"] == self._disk.boot_id
            return int(stored["brokerEpoch"]) if stored["version"] == VERSION and (is_same_boot or in_any_boot) else NOTHING_KNOWN
        except (DiskError, ValueError, KeyError, TypeError):
            return NOTHING_KNOWN

"""The marker that a running process leaves in its log directories, from which the next one learns whether anything was lost.

A process that ends without a clean stop may have lost what it had not synced, but only if its machine went down with it: while the machine
stays up, the operating system holds every byte that was written. So the marker names the boot of the machine and the epoch of the broker.

A process that was killed has lost nothing, and its replicas stay eligible to lead as after a clean stop (KIP-966), when all of this holds:
- the machine is in the boot that every log directory names (an unknown boot is another one);
- they name one broker epoch, which the controller compares with the last one that it gave;
- no directory, and no sync, has failed since: the kernel may have dropped what it could not write;
- recovery has cut nothing but a write that the kill interrupted, which nobody was told of.

Invariant: the marker is withdrawn before anything is cut that was written whole, so that a second kill cannot hide the loss. It needs no
sync: a power failure that undoes it also ends the boot that it names.

Format: JSON with a version; a newer one counts as none.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import DiskError
from raftkafka.base.rules import Rule, Rules
from raftkafka.storage.log_directory import LogDirectory

RUNNING_FILE = "running-broker"
VERSION = 1
NOTHING_KNOWN = -1


class RunningMarker:
    """The marker in all log directories of a node."""

    def __init__(self, disk: Disk, directories: Callable[[], Iterable[LogDirectory]], disabled_rules: Rules) -> None:
        self._disk = disk
        self._directories = directories
        self._unsafe_ignore_reboot = Rule.TELL_KILLS_FROM_POWER_CUTS in disabled_rules

    def killed_epoch(self) -> int:
        """The epoch of the broker that was killed here and has lost nothing of what it wrote; -1 when something may be missing."""
        epochs = {self._read(directory) for directory in self._directories()}
        return epochs.pop() if len(epochs) == 1 else NOTHING_KNOWN

    def write(self, broker_epoch: int) -> None:
        """A process has begun to serve under this epoch. What cannot be written leaves an older epoch, which vouches for nothing."""
        data = json.dumps({"version": VERSION, "boot": self._disk.boot_id, "brokerEpoch": broker_epoch}).encode()
        self._replace(data)

    def withdraw(self) -> None:
        """Something that was written may be gone."""
        self._replace(b"")

    def _replace(self, data: bytes) -> None:
        for directory in self._directories():
            with contextlib.suppress(DiskError):
                write_new_file(self._disk, directory.file(RUNNING_FILE), data)

    def _read(self, directory: LogDirectory) -> int:
        path = directory.file(RUNNING_FILE)
        try:
            stored = json.loads(self._disk.read_file(path)) if self._disk.exists(path) else {}
            is_same_boot = bool(self._disk.boot_id) and stored["boot"] == self._disk.boot_id
            return (
                int(stored["brokerEpoch"])
                if stored["version"] == VERSION and (is_same_boot or self._unsafe_ignore_reboot)
                else NOTHING_KNOWN
            )
        except (DiskError, ValueError, KeyError, TypeError):
            return NOTHING_KNOWN

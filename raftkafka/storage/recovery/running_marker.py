"""The marker that a process writes to its log directories. The next process uses it to tell whether the host has lost data, and whether
it has the original files or a copy.

A process that exits without a clean shutdown loses its unflushed data only if the host or the file system goes down too. Otherwise the
operating system keeps every byte that was written. So the marker records the `page_cache_id` and the broker epoch.

A killed process has lost nothing, and its replicas stay eligible to lead as after a clean shutdown (KIP-966), if all of these hold:
- The marker in every log directory names the current boot. An unknown boot id never matches. A new mount counts as a reboot.
- All markers name the same broker epoch, which the controller compares with the last one that it assigned.
- The files are not a copy.
- No directory and no fsync has failed since, because the kernel may have dropped the pages that it could not write.
- Recovery truncated at most the write that the kill interrupted, which was never acknowledged.

The broker still verifies each log, and an incomplete one loses its eligibility (`lifecycle/verification.py`).

A copy proves nothing about its logs, because the original may have acknowledged more records since. The marker therefore records what a
copy does not preserve:

| recorded | changed by | compared |
| --- | --- | --- |
| the inode and the change time of `meta.properties` | a tool that writes every file, also in place | always |
| the inode of the marker itself | a tool that replaces only the files that differ, with those of another process | always |
| the inode of `log-bounds` | such a tool, with the files of the same process | after a kill without a reboot |
| the checksum in `log-bounds` | an operator who restores that file, so that it vouches for older logs | unless a crash may explain it |

A file system without stable inodes makes the original look like a copy. The controller then compares logs, which costs only availability.
The original files can be outdated too, such as those of a former disk (`incarnations.py`).

Invariants
- The marker is withdrawn before recovery truncates a completed write, so that a second kill cannot hide the loss. The withdrawal needs no
  fsync, because a power failure that undoes it also ends the boot that the marker names.
- A graceful shutdown writes the marker's broker epoch to the clean shutdown marker, unless it was withdrawn. That pairs the two files.
- A power failure never makes the original look like a copy.
- A copy stays marked as one until the controller has registered the broker.

Format: JSON with a version. A marker with a newer version counts as missing. Releases up to 0.5.0 write no `stamps`, and ignore them.
A marker may also lack `boundsChecksum`.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable, Mapping

import attrs

from raftkafka.base.disk import Disk, current_page_cache_ids, page_cache_id
from raftkafka.base.errors import DiskError
from raftkafka.base.rules import Rule, Rules
from raftkafka.storage.bounds_file import BOUNDS_FILE, CHECKSUM_END, read_bounds, stored_checksum
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE

RUNNING_FILE = "running-broker"
_NEW_FILE = f"{RUNNING_FILE}.new"
VERSION = 1
NOTHING_KNOWN = -1


@attrs.frozen(kw_only=True)
class _Marker:
    """The content of the marker in one directory."""

    is_from_this_boot: bool = False
    broker_epoch: int = NOTHING_KNOWN
    is_stopped: bool = False
    """Whether the process had made all its logs durable in a graceful shutdown."""
    is_copy: bool = False
    stamps: Mapping[str, list[int]] | None = None
    has_other_bounds: bool = False
    """Whether `log-bounds` is not the file that the process has written last, or was about to write in its shutdown."""
    has_running_bounds: bool = False
    """Whether `log-bounds` is still the file that the process has used while it ran."""


class RunningMarker:
    """The marker in all log directories of a node."""

    def __init__(self, disk: Disk, directories: Callable[[], Iterable[LogDirectory]], disabled_rules: Rules) -> None:
        self.is_copy = False
        """Whether a directory is a copy, or was left by a killed process of a release that cannot show otherwise."""
        self.is_copy_of_running_node = False
        """Whether the original ran during the copy or between two of its parts. A clean shutdown marker then describes other logs."""
        self._disk = disk
        self._directories = directories
        self._unsafe_ignore_reboot = Rule.DETECT_REBOOTS in disabled_rules
        self._markers: dict[LogDirectory, _Marker] = {}

    def load(self) -> None:
        """Reads the markers. Call it before any file is changed."""
        for directory in self._directories():
            with contextlib.suppress(DiskError, ValueError, KeyError, TypeError):
                self._markers[directory] = self._read(directory)

    def identify(self) -> None:
        """Sets the attributes that tell a copy from the original. Call it when the clean shutdown markers have been read.

        It stores that result at once, because recovery changes the files that show it.
        """
        shutdown_epochs = {directory.clean_broker_epoch for directory in self._directories() if directory.clean}
        has_older_directory = len(shutdown_epochs) > 1  # A snapshot of one disk may have been rolled back, which keeps all inodes.
        for directory, marker in self._markers.items():
            has_finished_shutdown = directory.clean and directory.clean_broker_epoch == marker.broker_epoch
            may_have_older_bounds = marker.has_running_bounds or not marker.is_from_this_boot  # A power failure can bring any back.
            is_shutdown_interrupted = marker.is_stopped and not has_finished_shutdown and may_have_older_bounds
            if marker.has_other_bounds and not is_shutdown_interrupted:
                self._markers[directory] = attrs.evolve(marker, is_copy=True, is_stopped=False)
        for directory, marker in self._markers.items():
            if marker.is_copy or has_older_directory or (marker.stamps is None and marker.is_from_this_boot and not directory.clean):
                has_foreign_shutdown = directory.clean and directory.clean_broker_epoch != marker.broker_epoch
                was_stopped = marker.is_stopped and not has_foreign_shutdown
                self.is_copy = True
                self.is_copy_of_running_node |= not was_stopped
                self._write(directory, attrs.evolve(marker, is_copy=True, is_stopped=was_stopped))

    def killed_epoch(self) -> int:
        """Returns the broker epoch of the previous process if it was killed without losing data, or -1 if data may be missing."""
        markers = [self._markers.get(directory, _Marker()) for directory in self._directories()]
        epochs = {marker.broker_epoch if marker.is_from_this_boot or self._unsafe_ignore_reboot else NOTHING_KNOWN for marker in markers}
        return epochs.pop() if len(epochs) == 1 and not self.is_copy else NOTHING_KNOWN

    def has_written_bounds(self) -> bool:
        """Returns whether the previous process has written `log-bounds`, as every release does whose markers have `stamps`."""
        return any(marker.stamps is not None for marker in self._markers.values())

    def is_from_this_boot(self) -> bool:
        """Returns whether any directory has a marker that was written during the current boot."""
        return any(self._markers.get(directory, _Marker()).is_from_this_boot for directory in self._directories())

    def write(self, broker_epoch: int) -> None:
        """Writes the marker for this broker epoch. If the write fails, the next process counts as one that has lost data."""
        for directory in self._directories():
            self._write_or_delete(directory, _Marker(is_from_this_boot=True, broker_epoch=broker_epoch))

    def renew(self, previous_broker_epoch: int) -> None:
        """Writes the markers again, with the epoch that this process passes on until it registers.

        Call it when all logs are open, and this process has replaced `log-bounds`.
        """
        for directory in self._directories():
            if directory in self._markers:
                self._write(directory, self._successor(directory, previous_broker_epoch, is_from_this_boot=True))

    def mark_copy(self) -> None:
        """Makes the next process count the files as a copy, unless this one registers with all its logs open."""
        for directory in self._directories():
            self._write(directory, attrs.evolve(self._markers.get(directory, _Marker()), is_copy=True))

    def withdraw(self, *, has_recovered: bool) -> None:
        """Invalidates the marker's broker epoch, because written data may have been lost.

        It still names this boot if all logs are open. Before that, the next process may have to recover from a power failure too.
        """
        for directory in self._directories():
            self._write_or_delete(directory, self._successor(directory, NOTHING_KNOWN, is_from_this_boot=has_recovered))

    def mark_stopped(self, directory: LogDirectory, final_bounds: bytes) -> str:
        """Records that a graceful shutdown has made the logs of a directory durable. Returns the path that the caller must fsync.

        The caller must write `final_bounds` to `log-bounds` before it writes the clean shutdown marker.
        """
        marker = attrs.evolve(self._markers.get(directory, _Marker()), is_stopped=True)
        self._write(directory, marker, bounds_checksum=stored_checksum(final_bounds))
        return directory.file(RUNNING_FILE)

    def _successor(self, directory: LogDirectory, broker_epoch: int, *, is_from_this_boot: bool) -> _Marker:
        """Returns the marker of a running process. It still says that the files are a copy, and whether their original had stopped."""
        former = self._markers.get(directory, _Marker())
        marker = _Marker(is_from_this_boot=is_from_this_boot, broker_epoch=broker_epoch)
        return attrs.evolve(marker, is_copy=True, is_stopped=former.is_stopped) if former.is_copy else marker

    def _write_or_delete(self, directory: LogDirectory, marker: _Marker) -> None:
        """Replaces a marker, or else deletes it. Other metadata, such as a backup, would still accept its old broker epoch."""
        if not self._write(directory, marker):
            with contextlib.suppress(DiskError):
                self._disk.delete(directory.file(RUNNING_FILE))

    def _write(self, directory: LogDirectory, marker: _Marker, *, bounds_checksum: int | None = None) -> bool:
        """Replaces a marker, and returns whether that succeeded. A kill or a full disk leaves the old marker in place."""
        self._markers[directory] = marker
        new_path = directory.file(_NEW_FILE)
        try:
            self._disk.delete(new_path)
            with contextlib.closing(self._disk.open(new_path, create=True)) as file:
                stored = {
                    "version": VERSION,
                    "boot": page_cache_id(self._disk, directory.path) if marker.is_from_this_boot else "",
                    "brokerEpoch": marker.broker_epoch,
                    "stopped": marker.is_stopped,
                    "copy": marker.is_copy,
                    "stamps": self._stamps(directory, marker_name=_NEW_FILE),
                    "boundsChecksum": self._bounds_checksum(directory) if bounds_checksum is None else bounds_checksum,
                }
                file.append([json.dumps(stored).encode()])
            self._disk.rename(new_path, directory.file(RUNNING_FILE))
        except DiskError:
            return False
        return True

    def _read(self, directory: LogDirectory) -> _Marker:
        """Reads a marker and compares its stamps with the files. Raises if it is missing, corrupt or from a newer release."""
        stored = json.loads(self._disk.read_file(directory.file(RUNNING_FILE)))
        if stored["version"] != VERSION:
            raise ValueError(f"{RUNNING_FILE} has version {stored['version']}")
        marker = _Marker(
            is_from_this_boot=stored["boot"] in current_page_cache_ids(self._disk, directory.path),
            broker_epoch=int(stored["brokerEpoch"]),
            is_stopped=bool(stored.get("stopped")),
            stamps=dict(stored["stamps"]) if "stamps" in stored else None,
        )
        recorded, found = dict(marker.stamps or {}), self._stamps(directory)
        has_running_bounds = recorded.get(BOUNDS_FILE) == found.get(BOUNDS_FILE) and self._bounds_checksum(directory) == 0
        if marker.is_stopped or not marker.is_from_this_boot:
            recorded.pop(BOUNDS_FILE, None)  # A graceful shutdown replaces the file, and a power failure can bring an older one back.
        differs = any(found.get(name, stamp) != stamp for name, stamp in recorded.items())
        has_other_bounds = self._has_other_bounds(directory, marker, stored.get("boundsChecksum"))
        is_copy = differs or bool(stored.get("copy"))
        return attrs.evolve(marker, is_copy=is_copy, has_other_bounds=has_other_bounds, has_running_bounds=has_running_bounds)

    def _has_other_bounds(self, directory: LogDirectory, marker: _Marker, recorded_checksum: int | None) -> bool:
        """Returns whether `log-bounds` is valid, but has another checksum than the recorded one. A corrupt file counts as missing."""
        found_checksum = self._bounds_checksum(directory)
        if recorded_checksum in (None, found_checksum):
            return False
        if 0 in (recorded_checksum, found_checksum) and not marker.is_from_this_boot:
            return False  # Each start replaces the file without an fsync, so a power failure can leave the old or the new one.
        return read_bounds(self._disk, directory.file(BOUNDS_FILE)) is not None

    def _bounds_checksum(self, directory: LogDirectory) -> int | None:
        """Returns the checksum in `log-bounds`, or None if that file is missing. Raises `DiskError`."""
        if not self._disk.exists(directory.file(BOUNDS_FILE)):
            return None
        with contextlib.closing(self._disk.open(directory.file(BOUNDS_FILE))) as file:
            return stored_checksum(file.read(0, CHECKSUM_END))

    def _stamps(self, directory: LogDirectory, *, marker_name: str = RUNNING_FILE) -> dict[str, list[int]]:
        """Returns what identifies each file that exists. The change time counts only for the file that the node never modifies."""
        stamps = {}
        for name in (META_PROPERTIES_FILE, RUNNING_FILE, BOUNDS_FILE):
            path = directory.file(marker_name if name == RUNNING_FILE else name)
            if self._disk.exists(path):
                stamp = self._disk.stamp(path)
                stamps[name] = [stamp.inode, stamp.change_time_ns] if name == META_PROPERTIES_FILE else [stamp.inode]
        return stamps

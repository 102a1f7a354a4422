"""Tracks the log directory of each log, and chooses the directory for new logs.

Invariants
- A new log goes to the requested or assigned directory, or else to the directory with the fewest logs. It never goes to a failed directory.
  It goes to a cordoned directory only if all are cordoned (the controller does not place replicas on such a broker by itself).
- The missing log of an existing replica is recreated only if all directories are online, because a failed directory may hold it.
- `changed` lists the partitions whose directory may differ from the metadata. With one directory, it lists only lost logs, and logs
  that were created while the metadata named another directory.

Sources: KIP-858 (assignments), KIP-113 (creating a replica in a requested directory), KIP-1066 (cordoned directories).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from raftkafka.base.errors import ApiError, DiskError, ErrorCode
from raftkafka.base.ids import LOST_DIRECTORY_ID, NO_DIRECTORY_ID, DirectoryId, PartitionKey, TopicPartition
from raftkafka.storage.directories.log_directory import LogDirectory

ALL_CORDONED = "*"


class LogPlacement:
    """The log directories of a node and the logs in each."""

    def __init__(self, paths: Sequence[str]) -> None:
        self.directories = [LogDirectory(path) for path in paths]
        self.changed: dict[PartitionKey, None] = {}
        self._of: dict[PartitionKey, LogDirectory] = {}
        self._lost: dict[PartitionKey, None] = {}
        self._recreated: dict[PartitionKey, None] = {}
        self._wanted: dict[TopicPartition, LogDirectory] = {}
        self._cordoned: tuple[str, ...] = ()

    @property
    def several(self) -> bool:
        """Whether there is more than one directory."""
        return len(self.directories) > 1

    def online(self) -> Iterator[LogDirectory]:
        """Returns the online directories."""
        return (directory for directory in self.directories if directory.offline_reason is None)

    def offline_count(self) -> int:
        """Returns the number of directories that have failed."""
        return sum(directory.offline_reason is not None for directory in self.directories)

    def online_ids(self) -> tuple[DirectoryId, ...]:
        """Returns the ids of the online directories that have one."""
        return tuple(directory.directory_id for directory in self.online() if directory.directory_id != NO_DIRECTORY_ID)

    def named(self, path: str) -> LogDirectory | None:
        """Returns the directory with this path, or None."""
        return next((directory for directory in self.directories if directory.path == path), None)

    def named_by(self, error: BaseException | None) -> LogDirectory | None:
        """Returns the directory in which a disk operation has failed, or None. Only that one may go offline because of the error."""
        if not isinstance(error, DiskError):
            return None if error is None else self.named_by(error.__cause__)
        containing = [directory for directory in self.directories if f"{error.path}/".startswith(f"{directory.path}/")]
        return max(containing, key=lambda directory: len(directory.path), default=None)  # A disk may be mounted inside another one.

    def of(self, key: PartitionKey) -> LogDirectory:
        """Returns the directory of an existing log."""
        return self._of[key]

    def get(self, key: PartitionKey) -> LogDirectory | None:
        """Returns the directory of a log, or None if there is no such log."""
        return self._of.get(key)

    def keys_in(self, directory: LogDirectory) -> list[PartitionKey]:
        """Returns the partitions in a directory."""
        return [key for key, each in self._of.items() if each is directory]

    def put(self, key: PartitionKey, directory: LogDirectory) -> None:
        """Records the directory of a log."""
        self.remove(key)
        self._of[key] = directory
        directory.log_count += 1
        self._changed(key)

    def remove(self, key: PartitionKey) -> None:
        """Records that a log no longer exists."""
        if key in self._lost:
            del self._lost[key]
            self.changed[key] = None
        directory = self._of.pop(key, None)
        if directory is not None:
            directory.log_count -= 1

    def lost(self, key: PartitionKey) -> None:
        """Records that an expected log is in none of the online directories, or is offline although its directory is not."""
        self._lost[key] = None
        self.changed[key] = None

    def mark_reassigned(self, key: PartitionKey) -> None:
        """Records that a log was created in another directory than the metadata names, for example on a replaced disk."""
        self.changed[key] = None

    def mark_recreated(self, key: PartitionKey) -> None:
        """Records that an expected log was missing and has been recreated empty."""
        self._recreated[key] = None

    def is_recreated(self, key: PartitionKey) -> bool:
        """Returns whether the log was recreated empty and the controller has not been informed yet."""
        return key in self._recreated

    def mark_reported(self, key: PartitionKey) -> None:
        """Records that the controller has been informed about this log."""
        self._recreated.pop(key, None)

    def failed(self, directory: LogDirectory, reason: str) -> list[PartitionKey]:
        """Marks a directory offline, and returns the partitions in it."""
        directory.offline_reason = reason
        keys = self.keys_in(directory)
        for key in keys:
            self._changed(key)
        return keys

    def assignment(self, key: PartitionKey) -> DirectoryId:
        """Returns the directory id that the metadata should have for a log: `LOST_DIRECTORY_ID` if it is lost, `NO_DIRECTORY_ID` if
        unknown.
        """
        if key in self._lost:
            return LOST_DIRECTORY_ID
        directory = self._of.get(key)
        return NO_DIRECTORY_ID if directory is None else directory.directory_id

    def want(self, place: TopicPartition, directory: LogDirectory) -> None:
        """Requests a directory for a log that does not exist yet."""
        self._wanted[place] = directory

    def cordon(self, paths: Sequence[str]) -> None:
        """Sets the directories that accept no new logs. `*` means all."""
        self._cordoned = tuple(paths)

    def cordoned(self) -> tuple[DirectoryId, ...]:
        """Returns the ids of the online directories that are cordoned."""
        return tuple(each.directory_id for each in self.online() if self.is_cordoned(each)) if self._cordoned else ()

    def is_cordoned(self, directory: LogDirectory) -> bool:
        """Returns whether the directory accepts no new logs."""
        return ALL_CORDONED in self._cordoned or directory.path in self._cordoned

    def choose(self, place: TopicPartition, assigned: DirectoryId, *, is_new: bool) -> LogDirectory:
        """Returns the directory for a new log. Raises KAFKA_STORAGE_ERROR if none is online or the log may be in a failed directory."""
        working = list(self.online())
        if not working or (len(working) < len(self.directories) and not is_new):
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"{place} may be in a log directory that has failed")
        wanted = self._wanted.pop(place, None)
        if wanted is not None and wanted.offline_reason is None:
            return wanted
        if assigned != NO_DIRECTORY_ID:
            for directory in working:
                if directory.directory_id == assigned:
                    return directory
        free = [directory for directory in working if not self.is_cordoned(directory)]
        return min(free or working, key=lambda candidate: candidate.log_count)

    def _changed(self, key: PartitionKey) -> None:
        if self.several:
            self.changed[key] = None

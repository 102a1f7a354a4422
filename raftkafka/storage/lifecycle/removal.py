"""Removes files: the directories of deleted logs, stray logs, and the segments that retention has expired.

Invariants
- A directory is renamed as soon as its deletion is scheduled, so a new log with the same name never sees its files.
- Each tick deletes at most `DELETIONS_PER_TICK` directories or files. Otherwise a topic with a thousand partitions could block the node
  until its peers consider it dead.
- The next startup recognizes the leftovers of a crash by their names and deletes them.
- A log is deleted only on request. A log that is merely unknown is renamed to `<topic>-<partition>.<id>-stray`, kept forever and never
  loaded again, because the metadata may have been lost or restored from a backup.

Sources: `file.delete.delay.ms`; Apache Kafka's file formats (the suffixes).
"""

from __future__ import annotations

import heapq
import random
import re
from collections.abc import Callable, Iterable

from raftkafka.base.disk import Disk
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import id_to_text, random_id
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.removal import STRAY_SUFFIX, Reason, name_with_suffix, rename_for_deletion

DELETIONS_PER_TICK = 20
DELETE_SUFFIX = "-delete"
_RANDOM_ID = "[A-Za-z0-9_-]{21}[AQgw]|[0-9a-f]{32}"
"""Matches 16 bytes in base64, or in hexadecimal as Apache Kafka writes them."""


class LogRemoval:
    """The directories and files that are scheduled for deletion."""

    def __init__(self, disk: Disk, rng: random.Random, observe: Callable[[ObservedEvent], None]) -> None:
        self._disk = disk
        self._rng = rng
        self._observe = observe
        self._due: list[tuple[int, str]] = []  # A heap of (due time, path).

    def schedule(self, directory: LogDirectory, path: str, name: str, reason: Reason, *, due_ms: int) -> bool:
        """Renames a log's directory and schedules its deletion. Returns False if the rename fails."""
        new_path = directory.file(unique_name(name, DELETE_SUFFIX, self._rng))
        try:
            rename_for_deletion(self._disk, path, new_path, reason)
        except DiskError as error:
            self._observe(observed("log-not-deleted", directory=path, reason=str(error)))
            return False
        heapq.heappush(self._due, (due_ms, new_path))
        return True

    def schedule_files(self, paths: Iterable[str], *, due_ms: int) -> None:
        """Schedules the deletion of files that no longer belong to a log."""
        for path in paths:
            heapq.heappush(self._due, (due_ms, path))

    def set_aside(self, directory: LogDirectory, name: str, place: str, *, why: str) -> None:
        """Renames a stray directory and leaves it for an operator, because it may hold the last copy of its records.

        `place` is the name of its partition. Does nothing if the directory does not exist. Raises `DiskError`.
        """
        path = directory.file(name)
        if self._disk.exists(path):
            new_path = directory.file(unique_name(place, STRAY_SUFFIX, self._rng))
            self._disk.rename(path, new_path)
            self._observe(observed("log-marked-stray", directory=path, new_name=new_path, why=why))

    def try_set_aside(self, directory: LogDirectory, name: str, place: str, *, why: str) -> bool:
        """Like `set_aside`, but logs a disk error and returns False. The next start then finds the directory again."""
        try:
            self.set_aside(directory, name, place, why=why)
        except DiskError as error:
            self._observe(observed("log-not-marked-stray", directory=directory.file(name), reason=str(error)))
            return False
        return True

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next."""
        return self._due[0][0] if self._due else NEVER_MS

    def tick(self, now_ms: int) -> None:
        """Deletes a few of the directories and files that are due. The next startup retries any deletion that fails."""
        for _ in range(DELETIONS_PER_TICK):
            if not self._due or now_ms < self._due[0][0]:
                return
            _, path = heapq.heappop(self._due)
            try:
                self._disk.delete(path)
            except DiskError as error:
                self._observe(observed("files-not-deleted", directory=path, reason=str(error)))


def unique_name(name: str, suffix: str, rng: random.Random) -> str:
    """Returns a unique directory name for a log, shortened to the file system's limit if necessary."""
    return name_with_suffix(name, f".{id_to_text(random_id(rng))}{suffix}")


def is_unique_name(name: str, suffix: str) -> bool:
    """Returns whether a broker has chosen this name. An operator's directory, such as `orders-0.do-not-delete`, has no random id."""
    return name.endswith(suffix) and re.fullmatch(rf".+\.({_RANDOM_ID})", name.removesuffix(suffix)) is not None

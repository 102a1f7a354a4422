"""Scans the log directories at startup for logs, unfinished copies from directory moves, and leftovers of deleted logs.

Invariants
- Each partition has one log. Two directories can hold the same partition after a crash during a move (see `directories/moves.py`), or when
  a failed directory returns after the replica was recreated elsewhere. The log with the later `Generation` wins. The other
  one becomes a stray log, because it may also be a backup that an operator has put back.
- A copy that has not yet replaced its source log is deleted if the source is still intact, and the move restarts.

Sources: Apache Kafka's file formats (names and suffixes).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from typing import NamedTuple

import attrs

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.checkpoints import GENERATION_FILE, PARTITION_METADATA_FILE, decode_partition_metadata
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.directories.names import partition_of
from raftkafka.storage.lifecycle.removal import DELETE_SUFFIX, is_unique_name
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.segment import LOG_SUFFIX

FUTURE_SUFFIX = "-future"
FIND_US = 30
DELETE_US = 300
"""The estimated times to inspect one directory and to delete one."""
LOGS_PER_STEP = 250
CHECK_US = 2
REPORT_EVERY_US = 1_000_000
MOVES_PER_FAILURE = 1_000_000


class Generation(NamedTuple):
    """The version of a log: the broker epoch in which it was created, and the number of times it has moved since.

    The later of two logs compares greater, because a log in a failed directory cannot move. Its replacement is created by a later process,
    or after a reassignment by the same one, which then starts to count at `MOVES_PER_FAILURE` for each failed directory.
    """

    broker_epoch: int = -1
    moves: int = 0


@attrs.frozen(kw_only=True)
class FoundLog:
    """A partition directory found at startup."""

    directory: LogDirectory
    name: str
    place: TopicPartition
    topic_id: TopicId
    generation: Generation = attrs.field(factory=Generation)

    @property
    def path(self) -> str:
        return self.directory.file(self.name)


@attrs.define
class Found:
    """The result of scanning one log directory."""

    logs: list[FoundLog] = attrs.field(factory=list)
    copies: list[FoundLog] = attrs.field(factory=list)
    """The copies left by unfinished moves."""
    without_topic_id: dict[TopicPartition, str] = attrs.field(factory=dict)
    """The names of directories that contain records but have no readable topic id."""


def finding_logs(
    disk: Disk, directory: LogDirectory, found: Found, observe: Callable[[ObservedEvent], None], *, with_generations: bool
) -> Generator[int, None, None]:
    """Scans one log directory in steps and adds the results to `found`. Also finishes pending deletions. Raises `DiskError`.

    Only a node with several log directories needs `with_generations`.
    """
    for name in disk.list_dir(directory.path):
        path = directory.file(name)
        if is_unique_name(name, DELETE_SUFFIX):
            disk.delete(path)
            yield DELETE_US
            continue
        is_copy = is_unique_name(name, FUTURE_SUFFIX)
        place = partition_of(name.rpartition(".")[0] if is_copy else name)
        if place is None:
            continue
        has_metadata = disk.exists(f"{path}/{PARTITION_METADATA_FILE}")
        yield FIND_US
        try:
            topic_id = decode_partition_metadata(disk.read_file(f"{path}/{PARTITION_METADATA_FILE}") if has_metadata else b"")
        except CorruptRecord as error:
            has_records = _has_records(disk, path)
            if has_metadata or has_records:
                observe(observed("log-ignored", directory=path, reason=str(error)))
            if has_records and not is_copy:
                found.without_topic_id[place] = name
            elif has_metadata and not has_records:
                disk.delete(path)
            continue
        generation = read_generation(disk, path) if with_generations else Generation()
        log = FoundLog(directory=directory, name=name, place=place, topic_id=topic_id, generation=generation)
        (found.copies if is_copy else found.logs).append(log)


def _has_records(disk: Disk, path: str) -> bool:
    """Returns whether any segment in a partition directory is non-empty."""
    for name in disk.list_dir(path):
        if name.endswith(LOG_SUFFIX):
            with closing(disk.open(f"{path}/{name}")) as file:
                if file.size_bytes:
                    return True
    return False


def finding_replaced(
    logs: Sequence[FoundLog], recorded_end: Callable[[LogDirectory, PartitionKey], tuple[int, int]]
) -> Generator[int, None, list[FoundLog]]:
    """Returns the logs that are superseded by a later generation in another directory.

    A topic has only one name, so a directory with another name is a backup, perhaps of another partition: `orders-0.2027-01-04` looks like
    partition 4. The name in the checkpoint files stays, or else the shorter one. A backup with the same name has the same generation as its
    original. The log with the later recorded end then stays, or else the one in its directory's checkpoint files.

    A node with one directory writes a generation only for a log that may have a predecessor, and earlier releases wrote none. A log
    without one stays if it was closed with a later end than the other one. So does the source of a move, which has then been used after a
    crash while the copy's directory was offline.
    """
    directories = {log.directory for log in logs}

    def rank(key: PartitionKey, log: FoundLog) -> tuple[tuple[bool, int], Generation, tuple[int, int], bool]:
        has_known_name = any(log.place in directory.recovery_points for directory in directories)
        by_name = has_known_name, -len(log.place.topic)
        return by_name, log.generation, recorded_end(log.directory, key), log.place in log.directory.recovery_points

    def is_newer(key: PartitionKey, log: FoundLog, other: FoundLog) -> bool:
        earlier, later = sorted((log, other), key=lambda each: recorded_end(each.directory, key))
        ends_later = recorded_end(later.directory, key) > recorded_end(earlier.directory, key)
        is_source = later.generation == earlier.generation._replace(moves=earlier.generation.moves - 1)
        if ends_later and (is_source or later.generation == Generation()) and later.directory.clean and log.place == other.place:
            return later is log
        return rank(key, log) > rank(key, other)

    kept: dict[PartitionKey, FoundLog] = {}
    older: list[FoundLog] = []
    for number, log in enumerate(logs):
        key = PartitionKey(log.topic_id, log.place.partition)
        other = kept.setdefault(key, log)
        if other is not log:
            kept[key], old = (log, other) if is_newer(key, log, other) else (other, log)
            older.append(old)
        if number % LOGS_PER_STEP == LOGS_PER_STEP - 1:
            yield LOGS_PER_STEP * CHECK_US
    return older


def read_generation(disk: Disk, directory: str) -> Generation:
    """Returns the generation of the log in this directory, or the lowest generation if the file is missing or corrupt."""
    path = f"{directory}/{GENERATION_FILE}"
    try:
        broker_epoch, moves = disk.read_file(path).split() if disk.exists(path) else (b"-1", b"0")
        return Generation(int(broker_epoch), int(moves))
    except ValueError:
        return Generation()


def write_generation(disk: Disk, directory: str, generation: Generation) -> str:
    """Writes the generation of a new log. Returns the path, which the caller must fsync."""
    path = f"{directory}/{GENERATION_FILE}"
    write_new_file(disk, path, b"%d %d" % generation)
    return path


def replace_generation(disk: Disk, directory: str, generation: Generation) -> None:
    """Changes the generation of a log durably. It blocks on the disk."""
    disk.replace_file(f"{directory}/{GENERATION_FILE}", b"%d %d" % generation)


class LoadingProgress:
    """Reports the progress of log loading about once per second of work."""

    def __init__(self, observe: Callable[[ObservedEvent], None]) -> None:
        self.log_count = 0
        self._observe = observe
        self._opened = 0
        self._spent_us = 0
        self._reported_us = 0

    def watch(self, found: FoundLog, opening: Generator[int, None, PartitionLog]) -> Generator[int, None, PartitionLog]:
        """Runs the task that opens one log, and reports progress."""
        while True:
            try:
                step_us = next(opening)
            except StopIteration as end:
                self._opened += 1
                log: PartitionLog = end.value
                return log
            self._spent_us += step_us
            if self._spent_us - self._reported_us >= REPORT_EVERY_US:
                self._reported_us = self._spent_us
                self._observe(observed("opening-logs", opened=self._opened, of=self.log_count, now=f"{found.place}"))
            yield step_us

    def ended(self) -> None:
        """Reports that all logs are open, if any progress was reported before."""
        if self._reported_us:
            self._observe(observed("logs-open", logs=self._opened))

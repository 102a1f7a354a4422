"""What the log directories hold at a start: logs, copies that were under way to another directory, and the rest of deleted ones.

Invariants
- Of one partition there is one log. A crash while a log was replaced by its copy in another directory (`log_moves`) leaves both. So does a
  directory that comes back after the replica was removed, and added again, without it. Each log says when it was made (`Generation`):
  the later one is the log.
- A copy that had not replaced its log yet is worth nothing as long as the log is there: it goes, and the move begins anew.

Sources: the format of Apache Kafka's files (names and suffixes).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterable
from typing import NamedTuple

import attrs

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.base.observed import Observed, observed
from raftkafka.base.rules import Rules
from raftkafka.storage.checkpoints import GENERATION_FILE, PARTITION_METADATA_FILE, decode_partition_metadata
from raftkafka.storage.config import LogConfig
from raftkafka.storage.log_directory import LogDirectory
from raftkafka.storage.log_names import partition_of
from raftkafka.storage.log_removal import DELETE_SUFFIX
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.recovery import opening_log
from raftkafka.storage.segment import LOG_SUFFIX

FUTURE_SUFFIX = "-future"
IS_BEING_DELETED = re.compile(rf".+\.[^.]+{DELETE_SUFFIX}")
"""The directories that `LogRemoval` has renamed, and no others."""
FIND_US = 30
DELETE_US = 300
"""What it takes to look at one directory, or to delete it."""
LOOKS_PER_BIT = 250
LOOK_US = 2
TOLD_EVERY_US = 1_000_000


class Generation(NamedTuple):
    """When a log was made: the epoch of the broker that created it, and how often it has moved since.

    The later of two is greater: a log in a directory that has failed does not move, and another one is created in a later process.
    """

    broker_epoch: int = -1
    moves: int = 0

    def is_moved_to(self, later: Generation) -> bool:
        """Whether the later log is this one, in another directory: then it has everything that this one has. One that was created anew has
        nothing of it."""
        return self.broker_epoch == later.broker_epoch and self.moves < later.moves


@attrs.frozen(kw_only=True)
class FoundLog:
    """The directory of a log."""

    directory: LogDirectory
    name: str
    place: TopicPartition
    topic_id: TopicId
    generation: Generation = attrs.field(factory=Generation)
    has_moved: bool = False
    """Of one that is replaced: whether the later one has all of it."""

    @property
    def path(self) -> str:
        return self.directory.file(self.name)


@attrs.define
class Found:
    """What there is."""

    logs: list[FoundLog] = attrs.field(factory=list)
    copies: list[FoundLog] = attrs.field(factory=list)
    """Of moves that were under way."""
    nameless: list[str] = attrs.field(factory=list)
    """The names of directories that hold records, and do not tell of which topic."""


def finding_logs(
    disk: Disk, directory: LogDirectory, found: Found, observe: Callable[[Observed], None], *, with_generations: bool
) -> Generator[int, None, None]:
    """Looks through one log directory, bit by bit, and adds what it finds; what was being deleted goes. `DiskError` when it cannot be read.

    Only a node that has several directories needs to know when each log was made.
    """
    for name in disk.list_dir(directory.path):
        path = directory.file(name)
        if IS_BEING_DELETED.fullmatch(name):
            disk.delete(path)
            yield DELETE_US
            continue
        is_copy = name.endswith(FUTURE_SUFFIX)
        place = partition_of(name.rpartition(".")[0] if is_copy else name)
        if place is None or not disk.exists(f"{path}/{PARTITION_METADATA_FILE}"):
            continue
        yield FIND_US
        try:
            topic_id = decode_partition_metadata(disk.read_file(f"{path}/{PARTITION_METADATA_FILE}"))
        except CorruptRecord as error:
            observe(observed("log-ignored", directory=path, reason=str(error)))
            if not _has_records(disk, path):
                disk.delete(path)
            elif not is_copy:
                found.nameless.append(name)
            continue
        generation = read_generation(disk, path) if with_generations else Generation()
        log = FoundLog(directory=directory, name=name, place=place, topic_id=topic_id, generation=generation)
        (found.copies if is_copy else found.logs).append(log)


def _has_records(disk: Disk, path: str) -> bool:
    """Whether any segment in the directory of a log holds something."""
    for name in disk.list_dir(path):
        if name.endswith(LOG_SUFFIX):
            file = disk.open(f"{path}/{name}")
            try:
                if file.size_bytes:
                    return True
            finally:
                file.close()
    return False


def opening_found(
    disk: Disk,
    found: FoundLog,
    *,
    config: LogConfig,
    observe: Callable[[Observed], None],
    disabled_rules: Rules,
    nothing_lost: bool,
    before_loss: Callable[[], None],
) -> Generator[int, None, PartitionLog]:
    """Opens a log with what the checkpoints of its directory say of it, recovering it unless the last process stopped cleanly there."""
    directory, place = found.directory, found.place
    log = yield from opening_log(
        disk,
        found.path,
        topic=place.topic,
        partition=place.partition,
        topic_id=found.topic_id,
        config=config,
        log_start_offset=directory.log_start_offsets.get(place, 0),
        recovery_point=directory.recovery_points.get(place, 0),
        clean=directory.clean,
        observe=observe,
        disabled_rules=disabled_rules,
        nothing_lost=nothing_lost,
        before_loss=before_loss,
        before_scan=lambda: directory.revoke_clean_marker(disk),
    )
    clean_end_offset = directory.clean_end_offsets.get(place, 0)
    log.clean_end_offset = clean_end_offset if clean_end_offset <= log.log_end_offset else 0
    return log


def finding_replaced(logs: Iterable[FoundLog]) -> Generator[int, None, list[FoundLog]]:
    """Those of which there is a later one in another directory."""
    kept: dict[PartitionKey, FoundLog] = {}
    older: list[tuple[PartitionKey, FoundLog]] = []
    for number, log in enumerate(logs):
        key = PartitionKey(log.topic_id, log.place.partition)
        other = kept.setdefault(key, log)
        if other is not log:
            kept[key], old = (log, other) if log.generation > other.generation else (other, log)
            older.append((key, old))
        if number % LOOKS_PER_BIT == LOOKS_PER_BIT - 1:
            yield LOOKS_PER_BIT * LOOK_US
    return [attrs.evolve(log, has_moved=log.generation.is_moved_to(kept[key].generation)) for key, log in older]


def read_generation(disk: Disk, directory: str) -> Generation:
    """When the log in this directory was made; before all others when it does not say."""
    path = f"{directory}/{GENERATION_FILE}"
    try:
        broker_epoch, moves = disk.read_file(path).split() if disk.exists(path) else (b"-1", b"0")
        return Generation(int(broker_epoch), int(moves))
    except ValueError:
        return Generation()


def write_generation(disk: Disk, directory: str, generation: Generation) -> str:
    """Notes in the directory of a new log when it was made; returns the path that is to be made stable."""
    path = f"{directory}/{GENERATION_FILE}"
    write_new_file(disk, path, b"%d %d" % generation)
    return path


def replace_generation(disk: Disk, directory: str, generation: Generation) -> None:
    """Makes the log in this directory another one, for good; it waits for the disk."""
    disk.replace_file(f"{directory}/{GENERATION_FILE}", b"%d %d" % generation)


class LoadingProgress:
    """Tells how far the opening of logs is, about every second that it takes."""

    def __init__(self, observe: Callable[[Observed], None]) -> None:
        self.log_count = 0
        self._observe = observe
        self._opened = 0
        self._spent_us = 0
        self._told_us = 0

    def watch(self, found: FoundLog, opening: Generator[int, None, PartitionLog]) -> Generator[int, None, PartitionLog]:
        """Opens a log."""
        while True:
            try:
                bit_us = next(opening)
            except StopIteration as end:
                self._opened += 1
                log: PartitionLog = end.value
                return log
            self._spent_us += bit_us
            if self._spent_us - self._told_us >= TOLD_EVERY_US:
                self._told_us = self._spent_us
                self._observe(observed("opening-logs", opened=self._opened, of=self.log_count, now=f"{found.place}"))
            yield bit_us

    def ended(self) -> None:
        """All logs are open; who was told of the way is told of the end."""
        if self._told_us:
            self._observe(observed("logs-open", logs=self._opened))

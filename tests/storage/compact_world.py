"""A test fixture: a compacted log on a simulated disk that can lose power during any operation."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence

from raftkafka.base.disk import Buffer, DiskFile, Persist
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.read_committed import committed_records
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.partition_log import AppendResult, PartitionLog
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import (
    BatchHeader,
    ControlType,
    Record,
    batches,
    build_batch,
    build_end_transaction_marker,
    decode_records,
)
from tests.storage.log_world import execute_effects

KEY = PartitionKey(TopicId(b"the-topic-id-16b"), 0)
START_MS = 1_000_000
DELETE_RETENTION_MS = 1_000
SMALL = LogConfig(
    segment_bytes=600,
    index_interval_bytes=100,
    cleanup_policy=("compact",),
    min_cleanable_dirty_ratio=0.01,
    delete_retention_ms=DELETE_RETENTION_MS,
)


class PowerFailure(Exception):
    """The power fails in the middle of a disk operation."""


class PowerFailingDisk(SimDisk):
    """A disk that loses power after `left` more operations."""

    def __init__(self) -> None:
        super().__init__()
        self.left: int | None = None
        self.operations = 0

    def count(self) -> None:
        self.operations += 1
        if self.left is not None:
            self.left -= 1
            if self.left < 0:
                raise PowerFailure

    def open(self, path: str, *, create: bool = False) -> DiskFile:
        if create and not self.exists(path):
            self.count()
        return _CountedFile(self, super().open(path, create=create))

    def rename(self, path: str, new_path: str) -> None:
        self.count()
        super().rename(path, new_path)

    def delete(self, path: str) -> None:
        if self.exists(path):
            self.count()
        super().delete(path)

    def replace_file(self, path: str, data: bytes) -> None:
        self.count()
        super().replace_file(path, data)

    def persist(self, persist: Persist) -> None:
        self.count()
        super().persist(persist)


class _CountedFile:
    def __init__(self, disk: PowerFailingDisk, file: DiskFile) -> None:
        self._disk = disk
        self._file = file

    @property
    def path(self) -> str:
        return self._file.path

    @property
    def size_bytes(self) -> int:
        return self._file.size_bytes

    def append(self, buffers: Sequence[Buffer]) -> None:
        self._disk.count()
        self._file.append(buffers)

    def read(self, position: int, length: int) -> bytes:
        return self._file.read(position, length)

    def truncate(self, size_bytes: int) -> None:
        self._disk.count()
        self._file.truncate(size_bytes)

    def close(self) -> None:
        self._file.close()


class CompactWorld:
    """A log with its cleaner and a manual clock. `high_watermark` defaults to the log end offset."""

    def __init__(self, config: LogConfig = SMALL, cleaner: BrokerSettings | None = None) -> None:
        self.config = config
        self.cleaner_settings = cleaner or BrokerSettings(log_cleaner_backoff_ms=10)
        self.disk = PowerFailingDisk()
        self.disk.make_dir("data")
        self.now_ms = 0
        self.high_watermark: int | None = None
        self.observed: list[ObservedEvent] = []
        self.restart()

    @property
    def wall_ms(self) -> int:
        return START_MS + self.now_ms

    def append(
        self,
        *pairs: tuple[bytes | None, bytes | None],
        epoch: int = 0,
        compression: Compression = Compression.NONE,
        producer_id: int = -1,
        producer_epoch: int = 0,
        base_sequence: int = -1,
        is_transactional: bool = False,
        timestamp: int | None = None,
    ) -> AppendResult:
        """Appends one batch of keys and values as the leader."""
        at = self.wall_ms if timestamp is None else timestamp
        batch = build_batch(
            [Record(0, at + index, key, value, [("h", b"%d" % index)]) for index, (key, value) in enumerate(pairs)],
            compression=compression,
            producer_id=producer_id,
            producer_epoch=-1 if producer_id < 0 else producer_epoch,
            base_sequence=base_sequence,
            is_transactional=is_transactional,
        )
        return self.log.append_as_leader(bytearray(batch), leader_epoch=epoch, wall_ms=self.wall_ms)

    def end_transaction(self, control_type: ControlType, producer_id: int, *, producer_epoch: int = 0) -> AppendResult:
        marker = build_end_transaction_marker(
            producer_id=producer_id, producer_epoch=producer_epoch, control_type=control_type, coordinator_epoch=0, timestamp=self.wall_ms
        )
        return self.log.append_as_leader(marker, leader_epoch=0, wall_ms=self.wall_ms, origin=AppendOrigin.COORDINATOR)

    def records(self) -> list[Record]:
        """Returns all readable records, in log order."""
        return [record for batch in self.batches() for record in decode_records(batch) if record.offset >= self.log.log_start_offset]

    def headers(self) -> list[BatchHeader]:
        return [header for batch in self.batches() for _, header in batches(batch)]

    def batches(self) -> list[bytes]:
        """Returns all batches, read in small chunks as a consumer would."""
        found: list[bytes] = []
        offset = self.log.log_start_offset
        while offset < self.log.log_end_offset:
            read = self.log.read(offset, max_bytes=300)
            assert read.next_offset > offset, "the read made no progress"
            for buffer in read.records:
                found += [bytes(buffer[position : position + header.size_bytes]) for position, header in batches(buffer)]
            offset = read.next_offset
        return found

    def last_values(self) -> dict[bytes | None, bytes | None]:
        """Returns the last value of each key that is not deleted."""
        latest = {record.key: record.value for record in self.records()}
        return {key: value for key, value in latest.items() if value is not None}

    def committed_records(self) -> list[Record]:
        """Returns the records that a `read_committed` consumer gets."""
        return list(read_committed(self.log, self.manager.high_watermark_of(KEY), max_bytes=300))

    def committed_values(self) -> dict[bytes | None, bytes | None]:
        """Returns the table that a `read_committed` consumer ends with."""
        latest = {record.key: record.value for record in self.committed_records()}
        return {key: value for key, value in latest.items() if value is not None}

    def clean(self, *, roll: bool = True) -> int:
        """Runs the cleaner until it is idle, and returns the number of rounds."""
        before = sum(event.kind == "log-cleaned" for event in self.observed)
        if roll:
            self.log.roll()
        self.pass_time(self.cleaner_settings.log_cleaner_backoff_ms)
        while self.manager.cleaner.cleaning is not None or self.manager.cleaner.next_deadline_ms() <= self.now_ms:
            self.pass_time(2)
        return sum(event.kind == "log-cleaned" for event in self.observed) - before

    def pass_time(self, milliseconds: int) -> None:
        """Advances the clock and runs the work that is due."""
        self.now_ms += milliseconds
        self.manager.tick(self.now_ms, self.wall_ms)
        self.process_pending()

    def process_pending(self) -> None:
        execute_effects(self.manager, self.disk, self.observed)

    def flush(self) -> None:
        """Makes the whole log durable."""
        plan = self.log.plan_flush(self.log.log_end_offset)
        self.disk.persist(Persist(0, writes=self.log.take_writes(), syncs=plan.syncs))
        self.log.flushed(plan.end_offset)
        self.manager.checkpoint({self.log.key: self.manager.high_watermark_of(KEY)})
        self.process_pending()

    def restart(self) -> None:
        """Starts a new process on the existing disk."""
        self.disk.left = None
        self.disk.kill()
        self.manager = LogManager(
            disk=self.disk,
            log_dirs=["data"],
            settings=self.cleaner_settings,
            default_config=self.config,
            rng=random.Random(self.disk.generation),
        )
        self.manager.load(self.wall_ms)
        self.process_pending()
        self.log: PartitionLog = self.manager.create(KEY, "events", self.config, self.now_ms)
        assert self.log.offline_reason is None
        self.manager.high_watermark_of = lambda key: self.log.log_end_offset if self.high_watermark is None else self.high_watermark

    def shut_down_cleanly(self) -> None:
        run_to_completion(self.manager.closing())
        self.process_pending()
        self.restart()

    def lose_power(self, seed: int) -> None:
        self.disk.left = None
        self.disk.crash(random.Random(seed))
        self.restart()

    def files(self) -> list[str]:
        return self.disk.list_dir("data/events-0")


def read_committed(log: PartitionLog, high_watermark: int, *, max_bytes: int) -> Iterator[Record]:
    """Yields the records that a `read_committed` consumer would get from this replica, in fetches of `max_bytes`."""
    position, end_offset = log.log_start_offset, log.last_stable_offset(high_watermark)
    while (read := log.read(position, max_bytes=max_bytes, end_offset=end_offset)).size_bytes:
        aborted = [(each.producer_id, each.first_offset) for each in log.aborted_transactions(position, read.next_offset)]
        records, position = committed_records(read.records, aborted, position)
        yield from records

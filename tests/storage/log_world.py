"""A test fixture: one partition's log on a simulated disk, with helpers to append, flush, shut down, kill and lose power."""

from __future__ import annotations

import random

from raftkafka.base.disk import Persist
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.disk import SimDisk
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

KEY = PartitionKey(TopicId(b"the-topic-id-16b"), 0)
DIRECTORY = "data/events-0"
SMALL = LogConfig(segment_bytes=600, index_interval_bytes=100, retention_ms=-1)
"""A config with a few batches per segment and an index entry for about every second batch."""


def produced(*values: bytes, timestamp: int = 1000, **fields: int | bool) -> bytes:
    """Returns a batch as a producer sends it."""
    return build_batch([Record(0, timestamp + index, b"key", value) for index, value in enumerate(values)], **fields)  # type: ignore[arg-type]


def replicated(base_offset: int, leader_epoch: int, *values: bytes) -> bytes:
    """Returns a batch as a follower fetches it."""
    return build_batch([Record(0, 1000, None, value) for value in values], base_offset=base_offset, leader_epoch=leader_epoch)


def execute_effects(manager: LogManager, disk: SimDisk, seen: list[ObservedEvent]) -> None:
    """Executes the manager's effects immediately, and appends its events to `seen`."""
    while outputs := manager.drain():
        for output in outputs:
            if isinstance(output, Persist):
                try:
                    disk.persist(output)
                except DiskError as error:
                    manager.persist_failed(output.token, error)
                else:
                    manager.persisted(output.token)
            else:
                seen.append(output)


class LogWorld:
    """A disk with one log. `restart` replaces the `log` object."""

    def __init__(self, config: LogConfig = SMALL) -> None:
        self.config = config
        self.disk = SimDisk()
        self.disk.make_dir("data")
        self.observed: list[ObservedEvent] = []
        self.manager = self._new_manager()
        self.log: PartitionLog = self.manager.create(KEY, "events", config, 0)

    def append(
        self, *values: bytes, epoch: int = 0, wall_ms: int = 1000, origin: AppendOrigin = AppendOrigin.CLIENT, **fields: int | bool
    ) -> AppendResult:
        """Appends one batch as the leader."""
        batch = memoryview(bytearray(produced(*values, **fields)))
        return self.log.append_as_leader(batch, leader_epoch=epoch, wall_ms=wall_ms, origin=origin)

    def end_transaction(self, control_type: ControlType, *, producer_id: int, coordinator_epoch: int = 0, epoch: int = 0) -> AppendResult:
        """Appends a marker as the transaction coordinator does."""
        marker = build_end_transaction_marker(
            producer_id=producer_id, producer_epoch=0, control_type=control_type, coordinator_epoch=coordinator_epoch, timestamp=1000
        )
        return self.log.append_as_leader(marker, leader_epoch=epoch, wall_ms=1000, origin=AppendOrigin.COORDINATOR)

    def headers(self) -> list[BatchHeader]:
        """Returns the headers of all batches from the log start offset on, read in small chunks."""
        found: list[BatchHeader] = []
        offset = self.log.log_start_offset
        while offset < self.log.log_end_offset:
            read = self.log.read(offset, max_bytes=200)
            assert read.next_offset > offset
            for buffer in read.records:
                found += [header for _, header in batches(buffer)]
            offset = read.next_offset
        return found

    def values(self, start_offset: int | None = None, *, end_offset: int | None = None, max_bytes: int = 1 << 20) -> list[bytes | None]:
        """Returns the values of the records read from `start_offset` on."""
        found: list[bytes | None] = []
        offset = self.log.log_start_offset if start_offset is None else start_offset
        while True:
            read = self.log.read(offset, max_bytes=max_bytes, end_offset=end_offset)
            if not read.size_bytes:
                return found
            for buffer in read.records:
                for position, _ in batches(buffer):
                    found += [record.value for record in decode_records(buffer, position)]
            offset = read.next_offset

    def process_pending(self) -> None:
        """Executes the manager's effects."""
        execute_effects(self.manager, self.disk, self.observed)

    def flush(self) -> None:
        """Makes the whole log durable and writes the checkpoints."""
        plan = self.log.plan_flush(self.log.log_end_offset)
        self.disk.persist(Persist(0, writes=self.log.take_writes(), syncs=plan.syncs))
        self.log.flushed(plan.end_offset)
        self.manager.checkpoint({KEY: self.log.log_end_offset})
        self.process_pending()

    def shut_down_cleanly(self, broker_epoch: int = 5) -> None:
        self.manager.broker_epoch = broker_epoch
        run_to_completion(self.manager.closing())
        self.process_pending()

    def restart(self) -> None:
        """Kills the process and restarts on the same disk."""
        self.disk.kill()
        self.start()

    def start(self, *, is_new: bool = True) -> None:
        self.manager = self._new_manager()
        self.log = self.manager.create(KEY, "events", self.config, 0, is_new=is_new)

    def reboot(self) -> None:
        """Restarts after a power failure that has left every file as it is now, so that a test can tear the files itself."""
        for directory in ("data", DIRECTORY):
            self.disk.persist(Persist(0, syncs=tuple(self.disk.files_in(directory))))
        self.power_failure(0)

    def give_up_holes(self) -> list[tuple[int, int]]:
        """Examines the log, and accepts the loss of its holes, as an operator can. Returns their offset ranges."""
        run_to_completion(self.manager.examining(self.log))
        self.log.damage.accept_loss()
        return [(hole.start_offset, hole.end_offset) for hole in self.log.damage.holes]

    def power_failure(self, seed: int) -> None:
        """Simulates a power failure, which may lose unflushed data, and restarts."""
        self.disk.crash(random.Random(seed))
        self.restart()

    def _new_manager(self) -> LogManager:
        self.manager = LogManager(disk=self.disk, log_dirs=["data"], default_config=self.config, rng=random.Random(self.disk.generation))
        self.manager.load(0)
        self.process_pending()
        return self.manager

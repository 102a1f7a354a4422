"""Preloads a cluster with data, as if it had been running for a long time: committed offsets, many partitions and long logs.

The topics are created normally. Then all nodes are killed, identical batches are written directly to the logs of all replicas, and the
nodes are restarted, because large state causes the most trouble at startup. The batches are cached for all runs in a process.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable

import attrs

from raftkafka.base.disk import Persist
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.records import CoordinatorRecord, encode_batches
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC, ShareKey
from raftkafka.group.records import CommittedOffset, offset_record
from raftkafka.share.state_records import ShareState, state_record
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.cluster import LOG_DIR
from raftkafka.simulation.world import World
from raftkafka.storage.record_batch import Record, build_batch, patch_offset_and_epoch
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC
from raftkafka.transaction.records import transaction_record
from raftkafka.transaction.values import Transaction

ARCHIVE = "archive"
"""A topic that no client reads or writes."""
OFFSETS_TOPIC = "__consumer_offsets"
FIRST_SEGMENT = f"{0:020d}.log"
BYTES_PER_KB = 1024
OFFSETS_PER_GROUP = 100
RECORDS_PER_BATCH = 1
FIRST_IDLE_PRODUCER_ID = 1 << 40
"""Far above the producer ids that a run allocates."""
UNUSED_TOPIC_ID = TopicId(b"an-unused-topic.")


@attrs.frozen(kw_only=True)
class PreloadSettings:
    """The amount of data to preload. Sizes are per partition."""

    archive_partitions: int = 0
    archive_kb: int = 0
    offsets_kb: int = 0
    """The size of the offset commits from groups that are no longer active."""
    transactional_ids: int = 0
    """The number of idle transactional ids."""
    share_partitions: int = 0
    """The number of share-partitions that have state from unused share groups."""

    @property
    def is_empty(self) -> bool:
        return not (self.archive_partitions or self.offsets_kb or self.transactional_ids or self.share_partitions)


def preload_logs(world: World, settings: PreloadSettings) -> None:
    """Kills all nodes, writes to their logs, and restarts them. The topics must exist and be empty."""
    for machine in world.machines.values():
        machine.kill()
    for machine in world.machines.values():
        for name in machine.disk.list_dir(LOG_DIR):
            topic = name.rpartition("-")[0]
            if topic == OFFSETS_TOPIC and settings.offsets_kb:
                log = committed_offsets(settings.offsets_kb)
            elif topic == TRANSACTIONS_TOPIC and settings.transactional_ids:
                log = idle_transactional_ids(settings.transactional_ids)
            elif topic == SHARE_STATE_TOPIC and settings.share_partitions:
                log = unused_share_states(settings.share_partitions)
            elif topic == ARCHIVE and settings.archive_kb:
                log = old_records(settings.archive_kb)
            else:
                continue
            path = f"{LOG_DIR}/{name}/{FIRST_SEGMENT}"
            machine.disk.open(path, create=True).append([log])
            machine.disk.persist(Persist(token=0, syncs=(path,)))
    for machine in world.machines.values():
        machine.start()


@functools.cache
def committed_offsets(size_kb: int) -> bytes:
    """Returns the log of a partition of `__consumer_offsets`."""
    commit = CommittedOffset(offset=1, commit_timestamp_ms=EPOCH_MS)
    log, end_offset = bytearray(), 0
    while len(log) < size_kb * BYTES_PER_KB:
        records = [offset_record(f"gone-{end_offset}", ARCHIVE, partition, commit) for partition in range(OFFSETS_PER_GROUP)]
        for batch, written in encode_batches(records, wall_ms=EPOCH_MS):
            log += _with_base_offset(batch, end_offset)
            end_offset += len(written)
    return bytes(log)


@functools.cache
def idle_transactional_ids(count: int) -> bytes:
    """Returns the log of a partition of `__transaction_state`."""
    idle = (
        Transaction(producer_id=FIRST_IDLE_PRODUCER_ID + n, producer_epoch=0, timeout_ms=60_000, update_ms=EPOCH_MS) for n in range(count)
    )
    return _log_of(transaction_record(f"idle-{each.producer_id}", each, cluster_version=2) for each in idle)


@functools.cache
def unused_share_states(count: int) -> bytes:
    """Returns the log of a partition of `__share_group_state`."""
    state = ShareState(state_epoch=1, start_offset=0)
    return _log_of(state_record(ShareKey("unused", PartitionKey(UNUSED_TOPIC_ID, number)), state) for number in range(count))


def _log_of(records: Iterable[CoordinatorRecord]) -> bytes:
    log, end_offset = bytearray(), 0
    for batch, written in encode_batches(records, wall_ms=EPOCH_MS):
        log += _with_base_offset(batch, end_offset)
        end_offset += len(written)
    return bytes(log)


@functools.cache
def old_records(size_kb: int) -> bytes:
    """Returns the log of a partition of `ARCHIVE`."""
    batch = build_batch([Record(0, EPOCH_MS, b"key", b"." * 50)] * RECORDS_PER_BATCH)
    count = 1 + size_kb * BYTES_PER_KB // len(batch)
    return b"".join(_with_base_offset(batch, number * RECORDS_PER_BATCH) for number in range(count))


def _with_base_offset(batch: bytes, base_offset: int) -> bytes:
    numbered = bytearray(batch)
    patch_offset_and_epoch(numbered, 0, base_offset=base_offset, leader_epoch=0)
    return bytes(numbered)

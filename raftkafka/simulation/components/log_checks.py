"""Compares a partition log with its model. Each function raises `Violation` at the first difference."""

from __future__ import annotations

import random
from collections.abc import Container, Iterable, Iterator

import attrs

from raftkafka.simulation.components.log_model import LogModel, ModelRecord
from raftkafka.simulation.components.walk import require, require_equal
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.read_committed import committed_records
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_PRODUCER_ID, BatchHeader, batches, decode_records
from raftkafka.storage.removal import Reason

FETCH_BYTES = (1, 300, 100_000)


def check_state(log: PartitionLog, model: LogModel) -> None:
    """Checks everything that needs no read: the offsets, the producers, the open transactions and the last stable offset."""
    require(log.offline_reason is None, "log-online", f"the log is offline: {log.offline_reason}")
    require_equal((log.log_start_offset, log.log_end_offset), (model.start_offset, model.end_offset), "log-offsets", "the log's range")
    require(log.recovery_point <= log.log_end_offset, "log-offsets", f"the recovery point {log.recovery_point} is beyond the log's end")
    is_cleanable = log.clean_end_offset <= max(model.cleanable_end, model.start_offset)
    require(is_cleanable, "compaction", f"the log counts as clean up to {log.clean_end_offset}, where the cleaner has never been")
    for entry in log.producers.entries:
        require(entry.producer_id in model.producers, "producer-state", f"producer {entry.producer_id} has state, but no batch")
    for producer_id, producer in model.producers.items():
        if model.must_remember(producer_id, producer.proof_offset):
            found = log.producers.get(producer_id)
            actual = None if found is None else (found.producer_epoch, [batch.last_offset for batch in found.batches[-1:]])
            expected = (producer.epoch, [batch.next_offset - 1 for batch in producer.recent[-1:]])
            require_equal(actual, expected, "producer-state", f"the (epoch, last offset) of producer {producer_id}")
    _check_open_transactions(log, model)
    stable = log.last_stable_offset(model.high_watermark)
    lowest = model.last_stable_offset()
    highest = model.highest_stable_offset(log.producers.snapshot_end_offset)
    if not lowest <= stable <= highest:
        require_equal(stable, lowest, "last-stable-offset", f"the last stable offset at high watermark {model.high_watermark}")


def check_contents(log: PartitionLog, model: LogModel, rng: random.Random, *, wall_ms: int, delete_retention_ms: int) -> None:
    """Reads the whole log, and checks its records, its leader epochs, its timestamp lookups and a `read_committed` consumer."""
    present: dict[int, ModelRecord] = {}
    timestamps: list[tuple[int, int]] = []
    marker_offsets: set[int] = set()
    history = {batch.base_offset: batch for batch in model.batches}
    for header, records in read_batches(log, rng.choice(FETCH_BYTES)):
        batch = history.get(header.base_offset)
        require(records or not header.is_control, "log-contents", f"some clients cannot pass the empty marker at {header.base_offset}")
        if batch is not None and batch.marker is not None and not records:  # Compaction has left only its offset and its leader epoch.
            batch = attrs.evolve(batch, producer_id=NO_PRODUCER_ID, producer_epoch=-1)
        actual = (header.next_offset, header.partition_leader_epoch, header.producer_id, header.producer_epoch, header.base_sequence)
        expected = batch and (batch.next_offset, batch.leader_epoch, batch.producer_id, batch.producer_epoch, batch.base_sequence)
        require_equal(actual, expected, "log-contents", f"the header of the batch at {header.base_offset}")
        timestamps += [(record.timestamp, record.offset) for record in records if record.offset >= model.start_offset]
        if header.is_control:
            marker_offsets.update(record.offset for record in records)
        else:
            present.update((record.offset, record) for record in records if record.offset >= model.start_offset)
    _check_records(present, model, tombstones_expire_before_ms=wall_ms - delete_retention_ms)
    _check_markers(marker_offsets, present, model, expire_before_ms=wall_ms - delete_retention_ms)
    _check_epochs(log, model)
    _check_timestamps(log, model, timestamps, rng)
    _check_read_committed(log, model, present, rng)
    if model.cleanable_end:
        _check_new_replica(log, model, present, rng)


def read_batches(log: PartitionLog, max_bytes: int) -> Iterator[tuple[BatchHeader, list[ModelRecord]]]:
    """Yields every batch from the log start offset on, with its records."""
    offset = log.log_start_offset
    while (read := log.read(offset, max_bytes=max_bytes)).size_bytes:
        require(read.next_offset > offset, "log-read", f"a read at {offset} makes no progress")
        for buffer in read.records:
            for position, header in batches(buffer):
                require(header.next_offset > offset, "log-read", f"a read at {offset} returns the batch at {header.base_offset}")
                offset = header.next_offset
                yield header, [ModelRecord(each.offset, each.timestamp, each.key, each.value) for each in decode_records(buffer, position)]
        offset = max(offset, read.next_offset)
    require_equal(offset, log.log_end_offset, "log-read", "the offset at which reads end")


def _check_open_transactions(log: PartitionLog, model: LogModel) -> None:
    """Checks the first offset of each open transaction. The log may have forgotten the batches that were deleted."""
    actual, expected = dict(log.producers.open_transactions()), {}
    for each in model.transactions:
        if each.marker_offset is None:
            found, latest = actual.get(each.producer_id), each.first_offset_from(model.forgettable_end)
            is_allowed = found == latest or (found in each.batch_offsets and found < model.forgettable_end)
            if found is not None or not is_allowed:
                expected[each.producer_id] = found if is_allowed else each.first_offset
    require_equal(actual, expected, "open-transactions", "the first offset of the open transaction of producer")


def _check_records(present: dict[int, ModelRecord], model: LogModel, *, tombstones_expire_before_ms: int) -> None:
    """Checks that the log has no wrong record, and lacks only records that compaction may remove."""
    replaced: set[bytes | None] = set()
    deleted: set[bytes | None] = set()
    for batch in reversed(model.batches):
        is_aborted = model.is_aborted(batch)
        for record in reversed(batch.records):
            if record.offset < model.start_offset:
                return
            is_cleanable = record.offset < model.cleanable_end
            if record.offset in present:
                require_equal(present[record.offset], record, "log-contents", f"the record at {record.offset}")
                if record.key in deleted and record.value is not None and not is_aborted:
                    require(False, "compaction", f"the record at {record.offset} is still there, but the tombstone of its key is gone")
            elif not (is_cleanable and (is_aborted or record.key in replaced)):
                if not (is_cleanable and record.value is None and batch.appended_ms <= tombstones_expire_before_ms):
                    require(False, "log-contents", f"{record} is missing; only offsets below {model.cleanable_end} could be compacted")
                deleted.add(record.key)
            if is_cleanable and not is_aborted:
                replaced.add(record.key)


def _check_markers(marker_offsets: Container[int], present: Container[int], model: LogModel, *, expire_before_ms: int) -> None:
    """Checks that compaction keeps the marker of a transaction for as long as any of its records, and for delete.retention.ms."""
    for batch in model.batches:
        if batch.marker is not None and batch.base_offset >= model.start_offset and batch.appended_ms > expire_before_ms:
            require(batch.base_offset in marker_offsets, "compaction", f"the marker at {batch.base_offset} was removed too early")
    for batch, transaction in model.transaction_of.items():
        if transaction.marker_offset is not None and any(record.offset in present for record in batch.records):
            require(transaction.marker_offset in marker_offsets, "compaction", f"the batch at {batch.base_offset} has lost its marker")


def _check_epochs(log: PartitionLog, model: LogModel) -> None:
    """Checks the response that a follower gets for each leader epoch with records."""
    ends = {batch.leader_epoch: batch.next_offset for batch in model.batches if batch.base_offset >= model.deleted_end}
    starts = {batch.leader_epoch: batch.base_offset for batch in reversed(model.batches)}
    for epoch, end_offset in ends.items():
        next_start = min((start for later, start in starts.items() if later > epoch), default=model.end_offset)
        found_epoch, found_end = log.epochs.end_offset_for(epoch)
        if found_epoch != epoch or not end_offset <= found_end <= next_start:
            require_equal((found_epoch, found_end), (epoch, end_offset), "leader-epochs", f"the (epoch, end offset) for epoch {epoch}")
    for epoch, start_offset in log.epochs.entries:
        is_known = epoch in starts or start_offset <= max(model.start_offset, model.deleted_end) or start_offset == model.end_offset
        require(is_known, "leader-epochs", f"epoch {epoch} starts at {start_offset}, but has no batch")


def _check_timestamps(log: PartitionLog, model: LogModel, timestamps: list[tuple[int, int]], rng: random.Random) -> None:
    """Checks the lookups of ListOffsets against the (timestamp, offset) of each record in the log."""
    for timestamp, _ in rng.sample(timestamps, min(3, len(timestamps))):
        wanted = timestamp + rng.choice((0, 1))
        first = next((each for each in timestamps if each[0] >= wanted), None)
        require_equal(log.offset_for_timestamp(wanted), first, "timestamps", f"the first (timestamp, offset) from {wanted} on")
    if timestamps and model.deleted_end == 0:  # As in Apache Kafka, a deleted record in the first segment may still be the result.
        latest = max(timestamps, key=lambda each: each[0])
        require_equal(log.offset_of_max_timestamp(), latest, "timestamps", "the (timestamp, offset) of the max timestamp")


def _check_new_replica(log: PartitionLog, model: LogModel, present: Iterable[int], rng: random.Random) -> None:
    """Copies a compacted log to an empty replica, which has no snapshot and no index, and must still see how each transaction ended."""
    disk = SimDisk()
    disk.make_dir(log.directory)
    replica = PartitionLog(
        disk=disk, directory=log.directory, topic=log.topic, partition=log.partition, topic_id=log.key.topic_id, config=log.config
    )
    offset = log.first_batch_offset()
    replica.truncate_fully_and_start_at(offset, Reason.DIVERGENCE)
    while (read := log.read(max(offset, log.log_start_offset), max_bytes=max(FETCH_BYTES))).size_bytes:
        for buffer in read.records:
            replica.append_as_follower(buffer)
        offset = read.next_offset
    still_open = {each.producer_id for each in model.transactions if each.marker_offset is None}
    for producer_id, first_offset in replica.producers.open_transactions():
        require(producer_id in still_open, "new-replica", f"a copy of the log has an open transaction from offset {first_offset}")
    _check_read_committed(replica, model, present, rng)


def _check_read_committed(log: PartitionLog, model: LogModel, present: Iterable[int], rng: random.Random) -> None:
    """Checks the offsets that a `read_committed` consumer gets, from the log's start or from a random offset."""
    stable, max_bytes = model.last_stable_offset(), rng.choice(FETCH_BYTES)
    first = position = rng.choice((model.start_offset, rng.randint(model.start_offset, stable)))
    offsets: list[int] = []
    while (read := log.read(position, max_bytes=max_bytes, end_offset=stable)).size_bytes:
        aborted = [(each.producer_id, each.first_offset) for each in log.aborted_transactions(position, read.next_offset)]
        records, _ = committed_records(read.records, aborted, position)
        offsets += [record.offset for record in records]
        position = read.next_offset
    visible = {
        record.offset for batch in model.batches if batch.next_offset <= stable and not model.is_aborted(batch) for record in batch.records
    }
    expected = [offset for offset in present if offset >= first and offset in visible]
    require_equal(offsets, expected, "read-committed", f"the list of offsets that a consumer reads from {first} to {stable}")

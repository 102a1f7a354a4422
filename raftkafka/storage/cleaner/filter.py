"""Decides which records of a batch survive compaction.

Invariants
- A record survives if the offset map has no later record with its key, unless it is a tombstone whose delete horizon has passed. Surviving
  records keep their offsets, order and timestamps. Batches beyond the range of the offset map are unchanged.
- A tombstone gets its delete horizon (`delete.retention.ms` from now) only in a round whose offset map has it, which removes the
  older values. A later round removes the tombstone. So a consumer that reads to the end within that time sees the deletion.
- A delete horizon that a follower has copied from its leader says nothing about the records in the follower's log. The first round that
  reaches such a batch therefore sets a new one, and so does every round that still finds records of a marker's transaction.
- A batch with unreadable records is unchanged.
- Some batch headers always survive, without records if necessary: the last batch of a segment group (it preserves the end offset), the
  first batch of each leader epoch (recovery and followers derive the epochs from the log), and the recent batches of active producers (they
  identify retries as duplicates).

Sources: Apache Kafka's `Cleaner`; KIP-534 (delete horizon); docs/internals/invariants.md D16 (producer state).
"""

from __future__ import annotations

from collections.abc import Generator
from typing import NamedTuple

from raftkafka.base.rules import Rule, Rules
from raftkafka.config.definition import LONG_MAX
from raftkafka.storage.batches.keyed_records import (
    KeyedRecord,
    batch_of,
    delete_horizon_ms,
    empty_batch,
    keyed_records,
    plain_records,
    readable_records,
)
from raftkafka.storage.cleaner.transactions import CleanedTransactions
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import CONTROL_FLAG, NO_EPOCH, BatchHeader, EndTransactionMarker, read_end_transaction_marker

RECORDS_PER_STEP = 250
BATCH_COST_US = 16
RECORD_COST_US = 3
BYTES_PER_COST_US = 500
KEY_OVERHEAD_BYTES = 150
"""The memory that one key takes in addition to its own bytes."""


class StepCost(NamedTuple):
    """The cost of one completed step: its estimated time (this code reads no clock) and the bytes that it read or wrote."""

    cost_us: int
    io_bytes: int = 0


class OffsetMap:
    """The offset map: the latest offset of each key below `end_offset` (exclusive). The range ends early if memory runs out."""

    __slots__ = ("_free_bytes", "_limit_bytes", "end_offset", "latest", "start_offset")

    def __init__(self, start_offset: int, limit_bytes: int) -> None:
        self._free_bytes = self._limit_bytes = limit_bytes
        self.start_offset = self.end_offset = start_offset
        self.latest: dict[bytes, int] = {}

    @property
    def is_full(self) -> bool:
        return self._free_bytes <= 0

    @property
    def used_percent(self) -> int:
        """The percentage of the memory limit in use."""
        return min(100, 100 * (self._limit_bytes - self._free_bytes) // max(1, self._limit_bytes))

    def put(self, key: bytes, offset: int) -> None:
        if key not in self.latest:
            self._free_bytes -= len(key) + KEY_OVERHEAD_BYTES
        self.latest[key] = offset


def gather_keys(batch: bytes, header: BatchHeader, keys: OffsetMap, transactions: CleanedTransactions) -> Generator[StepCost, None, None]:
    """Adds the keys of a batch to the offset map, unless its transaction was aborted."""
    yield StepCost(BATCH_COST_US + len(batch) // BYTES_PER_COST_US, len(batch))
    if header.attributes & CONTROL_FLAG:
        transactions.add_control_batch(header, marker_in(batch, header))
        has_keys = False
    else:
        is_aborted = transactions.add_data_batch(header)
        has_keys = not is_aborted
    if has_keys and (plain := readable_records(batch, header)) is not None:
        yield StepCost(len(plain) // BYTES_PER_COST_US)
        for count, record in enumerate(keyed_records(plain, header), 1):
            if record.key is not None:
                keys.put(record.key, record.offset)
            if count % RECORDS_PER_STEP == 0:
                yield StepCost(RECORDS_PER_STEP * RECORD_COST_US)
        yield StepCost(header.record_count % RECORDS_PER_STEP * RECORD_COST_US)
    keys.end_offset = header.next_offset


def marker_in(batch: bytes, header: BatchHeader) -> EndTransactionMarker | None:
    """Returns the transaction marker in a control batch, or None if the batch is of another type or was emptied by compaction."""
    return read_end_transaction_marker(batch) if header.record_count else None


class BatchFilter:
    """Filters the batches of one log in one cleaning round."""

    def __init__(self, log: PartitionLog, keys: OffsetMap, *, wall_ms: int, disabled_rules: Rules) -> None:
        self._latest = keys.latest
        self._first_dirty_offset = keys.start_offset
        self._end_offset = keys.end_offset
        self._wall_ms = wall_ms
        self._new_horizon_ms = min(wall_ms + log.config.delete_retention_ms, LONG_MAX)
        self._unsafe_drop_tombstones = Rule.KEEP_TOMBSTONES in disabled_rules
        self._log_start_offset = log.log_start_offset
        self._last_part = (NO_EPOCH, False)
        """The leader epoch of the last batch so far, and whether that batch reaches the log start offset."""
        self._producer_batches: dict[int, tuple[int, ...]] = {}
        self._producers_without_batches: dict[int, int] = {}
        unsafe_drop_producer_batches = Rule.KEEP_PRODUCER_BATCHES in disabled_rules
        for entry in () if unsafe_drop_producer_batches else log.producers.entries:
            self._producer_batches[entry.producer_id] = tuple(batch.last_offset for batch in entry.batches)
            if not entry.batches:
                self._producers_without_batches[entry.producer_id] = entry.producer_epoch

    def clean(
        self, batch: bytes, header: BatchHeader, transactions: CleanedTransactions, *, is_last: bool
    ) -> Generator[StepCost, None, bytes]:
        """Returns the cleaned batch: the same object if it is unchanged, a rewritten batch, or empty bytes if it is removed."""
        yield StepCost(BATCH_COST_US + len(batch) // BYTES_PER_COST_US, len(batch))
        # Recovery reads the batches below the log start offset too, but a follower does not. Each must find where an epoch begins.
        part = (header.partition_leader_epoch, header.last_offset >= self._log_start_offset)
        begins_epoch = part != self._last_part
        self._last_part = part
        if header.attributes & CONTROL_FLAG:
            left = self._clean_marker(batch, header, dispensable=transactions.add_control_batch(header, marker_in(batch, header)))
        elif transactions.add_data_batch(header) and header.base_offset < self._end_offset:  # The batch was aborted.
            left = b""
        elif header.base_offset >= self._end_offset:
            left = batch
        else:
            left = yield from self._clean_records(batch, header)
        if left:
            return left
        if not (is_last or begins_epoch or header.last_offset in self._producer_batches.get(header.producer_id, ())):
            return b""
        return batch if header.record_count == 0 and not header.is_control else empty_batch(header)

    def _clean_marker(self, batch: bytes, header: BatchHeader, *, dispensable: bool) -> bytes:
        if header.record_count == 0:
            return b""
        is_only_state = self._producers_without_batches.get(header.producer_id) == header.producer_epoch
        horizon_ms = delete_horizon_ms(header)
        is_needed = not dispensable or is_only_state
        if header.base_offset >= self._end_offset or (is_needed and horizon_ms is None):
            return batch
        if horizon_ms is None or not dispensable or header.base_offset >= self._first_dirty_offset:
            plain = plain_records(batch, header)
            return batch_of(list(keyed_records(plain, header)), plain, header, new_horizon_ms=self._new_horizon_ms)
        return batch if is_needed or horizon_ms > self._wall_ms else b""

    def _clean_records(self, batch: bytes, header: BatchHeader) -> Generator[StepCost, None, bytes]:
        horizon_ms = delete_horizon_ms(header)
        has_expired = horizon_ms is not None and horizon_ms <= self._wall_ms
        latest = self._latest
        plain = readable_records(batch, header)
        if plain is None:
            return batch
        yield StepCost(len(plain) // BYTES_PER_COST_US)
        kept: list[KeyedRecord] = []
        has_mapped_tombstone = False
        for count, record in enumerate(keyed_records(plain, header), 1):
            key = record.key
            is_latest = key is not None and latest.get(key, -1) <= record.offset
            if is_latest and (record.has_value or self._keeps_tombstone(is_mapped=key in latest, has_expired=has_expired)):
                kept.append(record)
                has_mapped_tombstone = has_mapped_tombstone or (not record.has_value and key in latest)
            if count % RECORDS_PER_STEP == 0:
                yield StepCost(RECORDS_PER_STEP * RECORD_COST_US)
        yield StepCost(header.record_count % RECORDS_PER_STEP * RECORD_COST_US)
        if not kept:
            return b""
        new_horizon_ms = self._new_horizon_ms if has_mapped_tombstone else None
        if len(kept) == header.record_count and new_horizon_ms is None:
            return batch
        return batch_of(kept, plain, header, new_horizon_ms=new_horizon_ms)

    def _keeps_tombstone(self, *, is_mapped: bool, has_expired: bool) -> bool:
        """Returns whether the last tombstone of a key stays. If it is in the offset map, this round may remove older values."""
        return not self._unsafe_drop_tombstones and (is_mapped or not has_expired)

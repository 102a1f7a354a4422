"""Tracks the committed value of every key in a compacted partition, and compares each replica with it after cleaning and after a restart.

The checker reads each batch when the high watermark passes it, before the cleaner can modify it. It derives transaction outcomes from the
markers, not from a transaction index. It checks every compacted partition that has transactions, including those of `__consumer_offsets`.
"""

from __future__ import annotations

from collections import deque

import attrs

from raftkafka.simulation.invariants import compaction
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import LogMirror
from raftkafka.simulation.read_committed import committed_records
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import ControlType, Record, batches, decode_records, read_end_transaction_marker


@attrs.define(eq=False)
class _Batch:
    """A replicated batch. `is_committed` is None while its transaction is open."""

    base_offset: int
    records: list[Record]
    is_committed: bool | None


class CommittedValues:
    """The latest committed value of each key in one partition, computed as if the log were never compacted."""

    def __init__(self) -> None:
        self.end_offset = 0
        self.has_transactions = False
        self.latest: dict[bytes | None, Record] = {}
        """The last committed record of each key below `stable_offset`."""
        self.offsets: set[int] = set()
        """The offsets of all committed records below `stable_offset`."""
        self._unstable: deque[_Batch] = deque()
        self._open: dict[int, list[_Batch]] = {}

    @property
    def stable_offset(self) -> int:
        """The first offset of the oldest open transaction, or the end offset."""
        return self._unstable[0].base_offset if self._unstable else self.end_offset

    def add(self, data: bytes) -> None:
        """Adds the next batches. It stops permanently at a gap, because the missing records are unknown."""
        for position, header in batches(data):
            if header.base_offset != self.end_offset:
                break
            self.end_offset = header.next_offset
            if not header.is_control:
                batch = _Batch(header.base_offset, decode_records(data, position), None if header.is_transactional else True)
                self._unstable.append(batch)
                if header.is_transactional:
                    self.has_transactions = True
                    self._open.setdefault(header.producer_id, []).append(batch)
            elif (marker := read_end_transaction_marker(data, position)) is not None:
                for batch in self._open.pop(header.producer_id, ()):
                    batch.is_committed = marker.control_type is ControlType.COMMIT
        while self._unstable and self._unstable[0].is_committed is not None:
            batch = self._unstable.popleft()
            for record in batch.records if batch.is_committed else ():
                self.latest[record.key] = record
                self.offsets.add(record.offset)


class CompactionChecker:
    """Checks K5 for all compacted partitions in the cluster."""

    def __init__(self) -> None:
        self._values: dict[PartitionMemory, CommittedValues] = {}

    def committed(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror) -> None:
        """Reads the newly committed batches when a leader's high watermark exceeds that of all earlier leaders."""
        values = self._values.setdefault(memory, CommittedValues())
        if memory.unclean_epoch >= 0:
            self._values[memory] = CommittedValues()  # an empty table lags behind the log, which disables the check
        else:
            values.add(mirror.bytes_between(values.end_offset, view.high_watermark))

    def check(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror, log: PartitionLog) -> None:
        """Reads a replica as a `read_committed` consumer would, with the aborted transactions that the replica itself reports."""
        values = self._values.get(memory)
        if values is None or not values.has_transactions or values.end_offset != memory.true_high_watermark:
            return
        if memory.unclean or memory.unclean_epoch >= 0 or mirror.damaged is not None or mirror.has_holes:
            return
        start_offset = view.log_start_offset
        open_offsets = [offset for _, offset in log.producers.open_transactions()]
        # The abort marker of a deposed leader is never committed, so its transaction still holds the last stable offset back.
        aborts = log.aborted_transactions(start_offset, log.log_end_offset)
        open_offsets += [each.first_offset for each in aborts if each.last_offset >= view.high_watermark]
        end_offset = min(values.stable_offset, view.high_watermark, *open_offsets)
        aborted = [(each.producer_id, each.first_offset) for each in log.aborted_transactions(start_offset, end_offset)]
        records, _ = committed_records([mirror.bytes_between(start_offset, end_offset)], aborted, start_offset)
        where = f"n{view.node_id}: {view.name}"
        found = {record.key: record for record in records}
        for record in records:
            if record.offset not in values.offsets:
                compaction.committed_value_of_each_key(where, record.key, _text(record), "a committed record", is_right=False)
        for key, latest in values.latest.items():
            # A key with a later value may have none here: a follower can copy a range that its leader has already compacted.
            if start_offset <= latest.offset < end_offset:
                last = found.get(key)
                is_right = latest.value is None if last is None else last.offset == latest.offset
                compaction.committed_value_of_each_key(where, key, _text(last), _text(latest), is_right=is_right)


def _text(record: Record | None) -> str:
    return "nothing" if record is None else f"the {'tombstone' if record.value is None else 'value'} at offset {record.offset}"

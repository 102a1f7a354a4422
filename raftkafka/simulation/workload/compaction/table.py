"""A model of a compacted topic, in which keys are overwritten and deleted. Each key has exactly one producer.

That producer waits for each write to complete, so the result of reading the whole topic is always known: each key has its last acknowledged
value, or a value whose write had an unknown outcome.

Invariants
- Every write has a unique number, which is stored in a record header so that tombstones carry it too.
- A write with an unknown outcome may take effect at any later time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import attrs

from jepsen_like.history import OpType
from raftkafka.simulation.invariants import compaction
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording
from raftkafka.storage.record_batch import Record, build_batch

TABLE_TOPIC = "table"
NUMBER_HEADER = "n"
NEVER_US = 1 << 62


@attrs.define(eq=False, kw_only=True)
class TableWrite:
    """A record that was sent to the compacted topic. `offset` is set when it is acknowledged."""

    number: int
    topic_partition: TopicAndPartition
    key: str
    deletes: bool
    begun_us: int
    ended_us: int = NEVER_US
    outcome: OpType | None = None
    offset: int = -1

    def __str__(self) -> str:
        what = "deletion" if self.deletes else "value"
        how = "" if self.outcome is None else f", {self.outcome.value}"
        return f"{what} {self.number}{f' at {self.offset}' if self.offset >= 0 else ''}{how}"


Found = Mapping[str, int]
"""The result of reading a whole partition: the write number of each key's last record."""


class Table:
    """All writes to the compacted topic, in the order in which each key's producer sent them."""

    def __init__(self, recording: Recording) -> None:
        self._recording = recording
        self.writes: dict[tuple[TopicAndPartition, str], list[TableWrite]] = {}
        self._by_number: dict[int, TableWrite] = {}
        self._at: dict[tuple[TopicAndPartition, int], int] = {}

    def begin(self, topic_partition: TopicAndPartition, key: str, *, deletes: bool, now_us: int) -> TableWrite:
        """Registers and returns a write that is about to be sent."""
        write = TableWrite(
            number=self._recording.next_values(1)[0], topic_partition=topic_partition, key=key, deletes=deletes, begun_us=now_us
        )
        self._by_number[write.number] = write
        self.writes.setdefault((topic_partition, key), []).append(write)
        return write

    def payload(self, numbers: Sequence[int], *, timestamp_ms: int, padding_bytes: int, **fields: Any) -> bytes:
        """Returns an encoded batch of these writes. The signature matches `producers.batch.build_payload`."""
        writes = [self._by_number[number] for number in numbers]
        padding = bytes(padding_bytes)
        return build_batch(
            [
                Record(0, timestamp_ms, write.key.encode(), None if write.deletes else padding, [(NUMBER_HEADER, b"%d" % write.number)])
                for write in writes
            ],
            **fields,
        )

    def seen(self, topic_partition: TopicAndPartition, record: Record, who: str) -> int:
        """Checks a record that was read, and returns its write number. Raises `Violation` if a different record was written or read at that
        offset.
        """
        number = int(dict(record.headers)[NUMBER_HEADER] or b"-1")
        write = self._by_number.get(number)
        before = self._at.setdefault((topic_partition, record.offset), number)
        is_it = (
            write is not None
            and before == number
            and write.topic_partition == topic_partition
            and (record.key, record.value is None) == (write.key.encode(), write.deletes)
            and write.offset in (-1, record.offset)
        )
        compaction.offsets_keep_their_records(
            f"{who}: {partition_name(topic_partition)}", record.offset, str(self._by_number.get(before)), str(write), is_it=is_it
        )
        return number

    def check(self, topic_partition: TopicAndPartition, found: Found, *, since_us: int, who: str, end_offset: int | None = None) -> None:
        """Checks the result of a read that began at `since_us` and covered the whole partition as of that time. Raises `Violation`.

        Keys that were written at or after `end_offset` are skipped, because an isolated, deposed leader returns a stale end offset.

        Keys that were written during the read are also skipped, because compaction may remove their old record before the consumer reaches
        it.
        """
        for (place, key), writes in self.writes.items():
            if place != topic_partition or any(write.begun_us > since_us or since_us < write.ended_us < NEVER_US for write in writes):
                continue
            if any(write.outcome is None for write in writes):
                continue
            acknowledged = [write for write in writes if write.outcome is OpType.OK]
            if end_offset is not None and any(write.offset >= end_offset for write in acknowledged):
                continue
            allowed = [*acknowledged[-1:], *(write for write in writes if write.outcome is OpType.INFO)]
            number = found.get(key)
            is_right = number in [write.number for write in allowed] or (
                number is None and (not acknowledged or any(write.deletes for write in allowed))
            )
            compaction.last_value_of_each_key(
                f"{who}: {partition_name(topic_partition)}",
                key,
                "nothing" if number is None else str(self._by_number[number]),
                " or ".join(map(str, allowed)) or "nothing",
                is_right=is_right,
            )

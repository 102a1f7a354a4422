"""Offsets that were committed inside open transactions. They take effect when their transaction commits.

Invariants
- Of two offsets for a partition, the one whose record is later in the log wins. This holds regardless of which transaction ends first, and
  of whether the other offset is transactional. A staged offset therefore loses its value as soon as a later one takes effect. This
  matches compaction, which keeps the last record. As in Kafka, the partition stays unstable until the transaction ends.
- Transactions end in the order of their markers. Set iteration order never influences an effect.

Sources: KIP-98, KIP-447; redpanda#31483 (live state and a replay resolve the same key differently).
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from raftkafka.base.ids import TopicPartition


class StagedOffset(NamedTuple):
    """An increasing sequence number that tells when an offset was staged, and its encoded value unless a later offset has won."""

    number: int
    value: bytes | None


class StagedOffsets:
    """The staged offsets, indexed both by producer and by group and partition."""

    def __init__(self) -> None:
        self._by_producer: dict[int, dict[tuple[str, TopicPartition], StagedOffset]] = {}
        self._producers: dict[str, dict[TopicPartition, dict[int, None]]] = {}
        self._count = 0

    def __bool__(self) -> bool:
        return bool(self._by_producer)

    def stage(self, producer_id: int, group_id: str, partition: TopicPartition, value: bytes) -> None:
        """Stages an offset in the producer's open transaction."""
        self._count += 1
        self._by_producer.setdefault(producer_id, {})[group_id, partition] = StagedOffset(self._count, value)
        self._producers.setdefault(group_id, {}).setdefault(partition, {})[producer_id] = None

    def take(self, producer_id: int) -> dict[tuple[str, TopicPartition], StagedOffset]:
        """Removes and returns the offsets of a transaction that has ended."""
        taken = self._by_producer.pop(producer_id, {})
        for group_id, partition in taken:
            self._forget(producer_id, group_id, partition)
        return taken

    def written(self, group_id: str, partition: TopicPartition, value: bytes | None, *, before: int | None = None) -> None:
        """Overrides the partition's staged offsets with a later offset or tombstone. With `before`, only those numbered below it."""
        if not self._by_producer:
            return
        for producer_id in list(self._producers.get(group_id, {}).get(partition, ())):
            staged = self._by_producer[producer_id]
            if value is None:
                del staged[group_id, partition]
                if not staged:
                    del self._by_producer[producer_id]
                self._forget(producer_id, group_id, partition)
            elif before is None or staged[group_id, partition].number < before:
                staged[group_id, partition] = staged[group_id, partition]._replace(value=None)

    def _forget(self, producer_id: int, group_id: str, partition: TopicPartition) -> None:
        of_group = self._producers[group_id]
        producers = of_group[partition]
        del producers[producer_id]
        if not producers:
            del of_group[partition]
        if not of_group:
            del self._producers[group_id]

    def partitions(self, group_id: str) -> Collection[TopicPartition]:
        """Returns the partitions for which the group has staged offsets."""
        return self._producers.get(group_id, {})

    def clear(self) -> None:
        self._by_producer.clear()
        self._producers.clear()

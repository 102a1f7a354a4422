"""Reproduces the iteration order of Java's HashMap, because Apache Kafka's tools print many things in that order.

    in_hash_map_order(["beta", "alpha"], string_hash)

The number of buckets in a HashMap is a power of two, and at least a third larger than the number of entries. The lowest bits of an entry's
spread hash select its bucket. A bucket preserves insertion order, even when the table grows. The iteration order therefore depends only on
the hashes, the number of entries and the insertion order.

Not implemented: buckets of more than eight entries, which Java turns into trees.

Sources: the documentation of java.util.HashMap, String.hashCode, List.hashCode and Map.hashCode; transcripts of Apache Kafka's tools.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TypeVar

from raftkafka.base.ids import TopicPartition
from raftkafka.coordinator.partitions import java_string_hash

K = TypeVar("K")

_MASK = 0xFFFFFFFF
DEFAULT_CAPACITY = 16


def string_hash(text: str) -> int:
    """Returns Java's String.hashCode as an unsigned 32-bit number."""
    return java_string_hash(text) & _MASK


def integer_hash(number: int) -> int:
    """Returns Java's Integer.hashCode."""
    return number & _MASK


def long_hash(number: int) -> int:
    """Returns Java's Long.hashCode."""
    return (number ^ number >> 32) & _MASK


def partition_hash(partition: TopicPartition) -> int:
    """Returns Kafka's TopicPartition.hashCode."""
    return (31 * (31 + partition.partition) + string_hash(partition.topic)) & _MASK


def string_map_hash(entries: Mapping[str, str | None]) -> int:
    """Returns Java's Map.hashCode for a map of strings whose values may be null."""
    return sum(string_hash(key) ^ (0 if value is None else string_hash(value)) for key, value in entries.items()) & _MASK


def in_hash_map_order(keys: Iterable[K], hash_of: Callable[[K], int], *, capacity: int = DEFAULT_CAPACITY) -> list[K]:
    """Sorts `keys`, given in insertion order, into the iteration order of a HashMap with this initial capacity."""
    inserted = list(dict.fromkeys(keys))
    size = 1 << max(0, capacity - 1).bit_length()
    while len(inserted) > size * 3 // 4:
        size *= 2
    buckets: dict[int, list[K]] = {}
    for key in inserted:
        spread = hash_of(key) & _MASK
        buckets.setdefault((spread ^ spread >> 16) & (size - 1), []).append(key)
    return [key for bucket in sorted(buckets) for key in buckets[bucket]]

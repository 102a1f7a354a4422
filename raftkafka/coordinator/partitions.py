"""Maps a key to a partition of a coordinator's topic. The hash is the same as Apache Kafka's, so that tools and logs agree."""

from __future__ import annotations


def java_string_length(text: str) -> int:
    """Returns Java's `String.length`, which counts UTF-16 code units. A character above U+FFFF counts twice."""
    return len(text) if text.isascii() else len(text.encode("utf-16-be", "surrogatepass")) // 2


def java_string_hash(text: str) -> int:
    """Returns Java's `String.hashCode`, a signed 32-bit hash of the UTF-16 code units."""
    value = 0
    data = text.encode("utf-16-be", "surrogatepass")
    for position in range(0, len(data), 2):
        value = (31 * value + (data[position] << 8 | data[position + 1])) & 0xFFFFFFFF
    return value - 0x1_0000_0000 if value & 0x8000_0000 else value


def partition_for(key: str, partition_count: int) -> int:
    """Returns the partition of a group id or transactional id. Like Kafka, it uses the absolute hash, or 0 for the minimum integer."""
    value = java_string_hash(key)
    return (0 if value == -0x8000_0000 else abs(value)) % partition_count

"""Reads record timestamps from stored batches, even if the batch header or the records are malformed.

A leader writes the true max timestamp into the header of each batch that a client sends. Batches stored by earlier releases may still have
the client's value, which can be -1, 0, or a timestamp that no record has.

Invariants
- Nothing here raises for data that a client may have sent. Unreadable records have no timestamp. A batch that would take too much memory or
  time counts as one record with the header's timestamp. Only on-disk corruption, detected by the checksum, raises `CorruptRecord`.
- A header is trusted unless it is inconsistent. Then the records are scanned, which costs about 0.3 µs each.
"""

from __future__ import annotations

from collections.abc import Iterator
from operator import attrgetter
from typing import NamedTuple

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.compression import Compression, inflate
from raftkafka.storage.record_batch import (
    DELETE_HORIZON_FLAG,
    HEADER_SIZE,
    LOG_APPEND_TIME_FLAG,
    NO_TIMESTAMP,
    BatchHeader,
    crc_matches,
    read_varint,
    record_time,
)

LIMIT_BYTES = 64 << 20
LIMIT_RECORDS = 1 << 20
"""The records of a batch above either limit are not scanned."""


class TimedRecord(NamedTuple):
    """The timestamp and offset of a record."""

    timestamp: int
    offset: int


def has_inconsistent_timestamps(header: BatchHeader) -> bool:
    """Returns whether the header's max timestamp is earlier than its base timestamp, which belongs to the first record."""
    return (
        header.max_timestamp < header.base_timestamp
        and header.record_count > 0
        and not header.attributes & (LOG_APPEND_TIME_FLAG | DELETE_HORIZON_FLAG)
    )


def with_max_timestamp(header: BatchHeader, batch: Buffer, position: int = 0) -> BatchHeader:
    """Returns the header of the batch at `position`. If it is inconsistent, the max timestamp is recomputed from the records."""
    if not has_inconsistent_timestamps(header):
        return header
    latest = latest_record(batch, header, position)
    return header if latest is None else header._replace(max_timestamp=max(latest.timestamp, NO_TIMESTAMP))


def latest_record(batch: Buffer, header: BatchHeader, position: int = 0) -> TimedRecord | None:
    """Returns the first record with the max timestamp, or None if no record is readable."""
    return max(timed_records(batch, header, position), key=attrgetter("timestamp"), default=None)


def timed_records(batch: Buffer, header: BatchHeader, position: int = 0) -> Iterator[TimedRecord]:
    """Yields the timestamp and offset of each readable record."""
    start = 0
    try:
        payload = memoryview(batch)[position + HEADER_SIZE : position + header.size_bytes]
        plain = inflate(Compression(header.compression_id), payload, LIMIT_BYTES) if header.record_count <= LIMIT_RECORDS else None
        if plain is None:
            yield TimedRecord(header.max_timestamp, header.base_offset)
            return
        for _ in range(header.record_count):
            length, inside = read_varint(plain, start)
            start = inside + length
            if length <= 0 or start > len(plain):
                raise IndexError
            timestamp_delta, inside = read_varint(plain, inside + 1)
            offset_delta, _ = read_varint(plain, inside)
            if not 0 <= offset_delta <= header.last_offset_delta:
                raise IndexError
            timestamp = record_time(header.base_timestamp, timestamp_delta)
            yield TimedRecord(header.max_timestamp if header.is_log_append_time else timestamp, header.base_offset + offset_delta)
    except (CorruptRecord, IndexError, ValueError):
        if not crc_matches(batch, header, position):
            raise CorruptRecord(f"wrong checksum in the batch at offset {header.base_offset}") from None

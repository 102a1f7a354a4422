"""Parses and rewrites batches for compaction. It decodes only each record's key and whether it has a value, and copies the rest.

Invariants
- A rewritten batch keeps its base offset, last offset, leader epoch, producer id and sequence. A rewritten record keeps its offset,
  timestamp, key, value and headers. A batch without records keeps its header.
- In a batch with a delete horizon, the base timestamp is the time after which its tombstones may be removed. The record timestamps are
  relative to it.

Sources: the record batch chapter of the Kafka protocol guide; KIP-534 (the delete horizon).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.compression import DEFAULT_LIMIT_BYTES, Compression, compress, decompress, inflate
from raftkafka.storage.batches.record_walk import walk_records
from raftkafka.storage.record_batch import (
    COMPRESSION_MASK,
    CONTROL_FLAG,
    DELETE_HORIZON_FLAG,
    HEADER_SIZE,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    TRANSACTIONAL_FLAG,
    BatchHeader,
    read_varint,
    record_time,
    with_header,
    write_varint,
)


class KeyedRecord(NamedTuple):
    """One record. Its bytes are `plain[start:end]`, and the fields after its timestamp begin at `rest`."""

    offset: int
    key: bytes | None
    has_value: bool
    timestamp_delta: int
    start: int
    rest: int
    end: int


def plain_records(batch: Buffer, header: BatchHeader) -> bytes:
    """Returns the decompressed records of a batch. Raises `CorruptRecord` if they are corrupt or exceed `DEFAULT_LIMIT_BYTES`."""
    if header.compression_id not in Compression._value2member_map_:
        raise CorruptRecord(f"unknown compression {header.compression_id}")
    return decompress(Compression(header.compression_id), memoryview(batch)[HEADER_SIZE : header.size_bytes])


def readable_records(batch: bytes, header: BatchHeader) -> bytes | None:
    """Like `plain_records`, but returns None if the records of an intact batch do not match its header, which means a client
    sent them so.
    """
    try:
        plain = inflate(Compression(header.compression_id), memoryview(batch)[HEADER_SIZE : header.size_bytes], DEFAULT_LIMIT_BYTES)
        if plain is not None:
            walk_records(plain, header.record_count)
    except (CorruptRecord, ValueError):
        return None
    if plain is None:
        raise CorruptRecord(f"the records of the batch at offset {header.base_offset} take more than {DEFAULT_LIMIT_BYTES} bytes")
    return plain


def keyed_records(plain: bytes, header: BatchHeader) -> Iterator[KeyedRecord]:
    """Yields the records in `plain`. Raises `CorruptRecord` if they do not match the header."""
    base_offset = header.base_offset
    start = 0
    try:
        for _ in range(header.record_count):
            length, position = read_varint(plain, start)
            end = position + length
            if length < 0 or end > len(plain):
                raise IndexError("it is longer than its batch")
            timestamp_delta, rest = read_varint(plain, position + 1)  # Skips the unused attributes byte.
            offset_delta, position = read_varint(plain, rest)
            key_length, position = read_varint(plain, position)
            key = None
            if key_length >= 0:
                key = plain[position : position + key_length]
                position += key_length
            value_length, position = read_varint(plain, position)
            if position + max(value_length, 0) > end:
                raise IndexError("a field is longer than its record")
            yield KeyedRecord(base_offset + offset_delta, key, value_length >= 0, timestamp_delta, start, rest, end)
            start = end
    except IndexError as error:
        raise CorruptRecord(f"a record of the batch at offset {base_offset} is damaged: {error}") from None


def delete_horizon_ms(header: BatchHeader) -> int | None:
    """Returns the time after which the batch's tombstones may be removed, or None if it is not set yet."""
    return header.base_timestamp if header.attributes & DELETE_HORIZON_FLAG else None


def batch_of(kept: Sequence[KeyedRecord], plain: bytes, header: BatchHeader, *, new_horizon_ms: int | None) -> bytes:
    """Rebuilds the batch with only the `kept` records, and with a delete horizon if one is given."""
    if new_horizon_ms is None:
        base_timestamp, attributes = header.base_timestamp, header.attributes
        payload = b"".join([plain[record.start : record.end] for record in kept])
    else:
        base_timestamp, attributes = new_horizon_ms, header.attributes | DELETE_HORIZON_FLAG
        shift = header.base_timestamp - new_horizon_ms
        payload = b"".join([_moved(record, plain, shift) for record in kept])
    max_timestamp = header.max_timestamp
    if not header.is_log_append_time:
        times = (record_time(header.base_timestamp, record.timestamp_delta) for record in kept)
        max_timestamp = max(NO_TIMESTAMP, *times)
    header = header._replace(attributes=attributes, base_timestamp=base_timestamp, max_timestamp=max_timestamp, record_count=len(kept))
    return bytes(with_header(compress(Compression(header.compression_id), payload), header))


def empty_batch(header: BatchHeader) -> bytes:
    """Returns the batch with its header only.

    A marker becomes an ordinary batch without a producer, because kafka-python and aiokafka cannot pass an empty control batch.
    """
    attributes = header.attributes & ~(COMPRESSION_MASK | DELETE_HORIZON_FLAG)
    if header.is_control:
        attributes &= ~(CONTROL_FLAG | TRANSACTIONAL_FLAG)
        header = header._replace(producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH, base_sequence=NO_SEQUENCE)
    return bytes(with_header(b"", header._replace(attributes=attributes, base_timestamp=NO_TIMESTAMP, record_count=0)))


def with_consecutive_offsets(plain: bytes, header: BatchHeader) -> bytes:
    """Returns the same records with the offset deltas 0, 1, 2 and so on."""
    parts = []
    for number, record in enumerate(keyed_records(plain, header)):
        body = bytearray(1)
        write_varint(body, record.timestamp_delta)
        write_varint(body, number)
        _, after = read_varint(plain, record.rest)
        parts.append(_with_length(body + plain[after : record.end]))
    return b"".join(parts)


def _moved(record: KeyedRecord, plain: bytes, shift_ms: int) -> bytes:
    """Returns the record's bytes with its timestamp delta shifted by `shift_ms`."""
    body = bytearray(1)
    write_varint(body, record_time(record.timestamp_delta, shift_ms))
    return _with_length(body + plain[record.rest : record.end])


def _with_length(body: bytearray) -> bytes:
    length = bytearray()
    write_varint(length, len(body))
    return bytes(length + body)

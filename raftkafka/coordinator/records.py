"""Encodes the records of a coordinator's topic into batches, and decodes them from the log.

Invariant: the format is Kafka's (record batch v2, uncompressed), so that Apache Kafka's tools can read the topic.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, TypeVar

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord, DecodeError
from raftkafka.protocol.framing import read_message, write_message
from raftkafka.storage.batches.compression import Compression, decompress
from raftkafka.storage.record_batch import (
    HEADER_SIZE,
    BatchHeader,
    ControlType,
    Record,
    batches,
    build_batch,
    decode_records,
    encode_record,
    read_end_transaction_marker,
    read_header,
    validate,
    with_header,
)

MAX_BATCH_BYTES = 512 << 10
"""The maximum payload of one batch. It is well below any sensible `max.message.bytes`."""


MAX_VARINT_BITS = 28

KeyValue = tuple[bytes, bytes | None]
_KEY_TYPE = struct.Struct(">h")
K = TypeVar("K")


class CoordinatorRecord(NamedTuple):
    """A record to be written: a key, and a value or None for a tombstone."""

    key: bytes
    value: bytes | None
    change: Any = None
    """The decoded form of the record, which saves the state machine from decoding what it has just encoded."""


class BatchProducer(NamedTuple):
    """The producer whose transaction a batch belongs to."""

    producer_id: int
    producer_epoch: int


NO_PRODUCER = BatchProducer(-1, -1)


class LogRecord(NamedTuple):
    """A record with its log offset. If it has a producer id, it takes effect when that producer's transaction commits."""

    offset: int
    key: bytes
    value: bytes | None
    producer_id: int = -1
    change: Any = None
    """See `CoordinatorRecord.change`. None for a record that was read from the log."""


class TransactionEnd(NamedTuple):
    """A transaction marker, which commits or aborts the producer's earlier records."""

    offset: int
    producer_id: int
    commits: bool


LogEntry = LogRecord | TransactionEnd


def encode_key(key_type: int, fields: object) -> bytes:
    """Returns a record key: the record type, followed by the key message in version 0."""
    return _KEY_TYPE.pack(key_type) + write_message(fields, 0)


def type_of_key(key: bytes) -> int:
    """Returns the record type at the start of a key. Raises `DecodeError` if the key is too short."""
    if len(key) < _KEY_TYPE.size:
        raise DecodeError(f"a record key of {len(key)} bytes is too short to contain a record type")
    key_type: int = _KEY_TYPE.unpack_from(key)[0]
    return key_type


def decode_key(key_class: type[K], key: bytes) -> K:
    """Returns the key message that follows the record type. Raises `DecodeError`."""
    return read_message(key_class, 0, key, _KEY_TYPE.size)[0]


class EncodedRecords:
    """Records that are encoded incrementally and written together, which keeps the step that writes them short."""

    def __init__(self, records: Iterable[CoordinatorRecord] = ()) -> None:
        self._records: list[CoordinatorRecord] = []
        self._payload = bytearray()
        self.add(*records)

    def __iter__(self) -> Iterator[CoordinatorRecord]:
        return iter(self._records)

    def add(self, *records: CoordinatorRecord) -> None:
        """Adds records at the end."""
        for record in records:
            plain = Record(0, 0, record.key, record.value)
            self._payload += encode_record(plain, offset_delta=len(self._records), timestamp_delta=0)
            self._records.append(record)

    def followed_by(self, records: Iterable[CoordinatorRecord]) -> EncodedRecords:
        """Returns a copy with these records appended."""
        joined = EncodedRecords()
        joined._records, joined._payload = self._records.copy(), self._payload.copy()
        joined.add(*records)
        return joined

    @property
    def size_bytes(self) -> int:
        return len(self._payload)

    def batch(self, wall_ms: int) -> tuple[bytes, list[CoordinatorRecord]]:
        """Returns all records encoded as one batch, together with the list of records."""
        count = len(self._records)
        header = read_header(build_batch([]))._replace(
            base_timestamp=wall_ms, max_timestamp=wall_ms, last_offset_delta=count - 1, record_count=count
        )
        return bytes(with_header(self._payload, header)), self._records


def encode_batches(
    records: Iterable[CoordinatorRecord] | EncodedRecords, *, wall_ms: int, producer: BatchProducer = NO_PRODUCER
) -> Iterator[tuple[bytes, list[CoordinatorRecord]]]:
    """Yields batches of bounded size, each with the records that it contains. All records get the timestamp `wall_ms`."""
    if isinstance(records, EncodedRecords) and records.size_bytes <= MAX_BATCH_BYTES and producer is NO_PRODUCER:
        yield records.batch(wall_ms)
        return
    group: list[CoordinatorRecord] = []
    size_bytes = 0
    for record in records:
        record_bytes = len(record.key) + len(record.value or b"")
        if group and size_bytes + record_bytes > MAX_BATCH_BYTES:
            yield _encode_batch(group, wall_ms, producer), group
            group, size_bytes = [], 0
        group.append(record)
        size_bytes += record_bytes
    if group:
        yield _encode_batch(group, wall_ms, producer), group


def _encode_batch(group: list[CoordinatorRecord], wall_ms: int, producer: BatchProducer) -> bytes:
    return build_batch(
        [Record(delta, wall_ms, record.key, record.value) for delta, record in enumerate(group)],
        producer_id=producer.producer_id,
        producer_epoch=producer.producer_epoch,
        is_transactional=producer is not NO_PRODUCER,
    )


def read_keyed(data: Buffer, position: int, header: BatchHeader, *, at_once: int) -> Iterator[list[KeyValue]]:
    """Yields the keys and values of a non-transactional batch, in lists of at most `at_once` records.

    Raises `CorruptRecord` if the records do not match the batch header.

    A coordinator may load millions of records, so varints are decoded inline. Nearly all of them are one or two bytes long.
    """
    if header.compression_id not in Compression._value2member_map_:
        raise CorruptRecord(f"unknown compression {header.compression_id}")
    plain = decompress(Compression(header.compression_id), memoryview(data)[position + HEADER_SIZE : position + header.size_bytes])
    start, left = 0, header.record_count
    try:
        while left > 0:
            found: list[KeyValue] = []
            for _ in range(min(left, at_once)):
                size, body = plain[start], start + 1
                if size >= 0x80:
                    size, body = _long_varint(plain, start)
                end = body + (size >> 1)
                cursor = body + 1  # skip the attributes
                while plain[cursor] >= 0x80:  # skip the timestamp delta
                    cursor += 1
                cursor += 1
                while plain[cursor] >= 0x80:  # skip the offset delta
                    cursor += 1
                size, key_start = plain[cursor + 1], cursor + 2
                if size >= 0x80:
                    size, key_start = _long_varint(plain, cursor + 1)
                key_end = key_start + (size >> 1)
                key = b"" if size & 1 else plain[key_start:key_end]
                if size & 1:
                    key_end = key_start
                size, value_start = plain[key_end], key_end + 1
                if size >= 0x80:
                    size, value_start = _long_varint(plain, key_end)
                value_end = value_start if size & 1 else value_start + (size >> 1)
                if value_end >= end:  # the header count must follow the value
                    raise IndexError("the key and value extend past the end of the record")
                found.append((key, None if size & 1 else plain[value_start:value_end]))
                start = end
            if start > len(plain):
                raise IndexError("the record extends past the end of its batch")
            left -= len(found)
            yield found
    except IndexError as error:
        raise CorruptRecord(f"a record of the batch at offset {header.base_offset} is damaged: {error}") from None
    if start != len(plain):
        raise CorruptRecord(f"{len(plain) - start} unexpected bytes after the last record of the batch at offset {header.base_offset}")


def _long_varint(data: bytes, position: int) -> tuple[int, int]:
    """Returns a varint in its zigzag encoding, and the position after it."""
    value = shift = 0
    while True:
        byte = data[position]
        position += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, position
        shift += 7
        if shift > MAX_VARINT_BITS:
            raise IndexError("a varint is longer than 5 bytes")


def decode_batches(data: Buffer) -> tuple[list[LogEntry], int]:
    """Returns the entries of complete batches, and the offset after the last batch. `data` must not be empty.

    Raises `CorruptRecord` for invalid data, including a wrong checksum.
    """
    entries: list[LogEntry] = []
    end_offset = -1
    for position, header in batches(data):
        validate(data, position)
        end_offset = header.next_offset
        entries += decode_batch(data, position, header)
    return entries, end_offset


def decode_batch(data: Buffer, position: int, header: BatchHeader) -> list[LogEntry]:
    """Returns the records or the transaction marker of one batch. Other control batches yield no entries."""
    if header.is_control:
        marker = read_end_transaction_marker(data, position)
        if marker is None:
            return []
        return [TransactionEnd(header.last_offset, header.producer_id, marker.control_type is ControlType.COMMIT)]
    producer_id = header.producer_id if header.is_transactional else -1
    return [LogRecord(record.offset, record.key or b"", record.value, producer_id) for record in decode_records(data, position)]

"""Unusual record batches: legal ones that are rare, and malformed ones with a correct checksum."""

from __future__ import annotations

import gzip
from collections.abc import Sequence

from raftkafka.storage.batches.compression import Compression, compress
from raftkafka.storage.record_batch import (
    HEADER,
    HEADER_SIZE,
    BatchHeader,
    Record,
    build_batch,
    read_header,
    seal,
    with_header,
    write_varint,
)

Headers = Sequence[tuple[bytes | None, bytes | None]]


def altered(batch: bytes | bytearray, **fields: int) -> bytes:
    """Returns the batch with these header fields changed (see `BatchHeader`) and a matching checksum."""
    changed = bytearray(batch)
    HEADER.pack_into(changed, 0, *read_header(changed)._replace(**fields))
    seal(changed)
    return bytes(changed)


def varint(value: int) -> bytes:
    out = bytearray()
    write_varint(out, value)
    return bytes(out)


def one_record(
    *,
    time: int | bytes = 0,
    offset: int = 0,
    key: bytes | None = b"k",
    value: bytes | None = b"v",
    headers: Headers = (),
    attributes: int = 0,
    tail: bytes = b"",
    length: int | bytes | None = None,
    key_size: int | None = None,
    value_size: int | None = None,
    header_count: int | None = None,
) -> bytes:
    """Encodes a record. Sizes are correct unless overridden. A `bytes` argument is inserted verbatim in place of a number."""

    def blob(data: bytes | None, size: int | None = None) -> bytes:
        size = size if size is not None else -1 if data is None else len(data)
        return varint(size) + (data or b"")

    body = bytes([attributes]) + (time if isinstance(time, bytes) else varint(time)) + varint(offset)
    body += blob(key, key_size) + blob(value, value_size) + varint(len(headers) if header_count is None else header_count)
    body += b"".join(blob(name) + blob(content) for name, content in headers) + tail
    if isinstance(length, bytes):
        return length + body
    return varint(len(body) if length is None else length) + body


def batch_of(*records: bytes, time_ms: int, codec: int = 0, payload: bytes | None = None, **fields: int) -> bytes:
    """Returns a batch of these records, or with `payload` in their place. `codec` only sets the header bits."""
    count = len(records)
    header = BatchHeader(0, 0, -1, 2, 0, codec, count - 1, time_ms, time_ms, -1, -1, -1, count)
    return altered(with_header(b"".join(records) if payload is None else payload, header), **fields)


def damaged_batches(time_ms: int) -> dict[str, bytes]:
    """Returns malformed batches that no consumer can read, keyed by their defect."""
    good = build_batch([Record(0, time_ms, b"key", b"v" * 50)])
    two = [one_record(), one_record(offset=1)]
    plain = b"".join(two)

    def packed(codec: Compression, data: bytes, count: int = 2) -> bytes:
        return batch_of(*[b""] * count, time_ms=time_ms, codec=codec, payload=data)

    damaged = {
        "garbage": altered(good[:HEADER_SIZE] + b"\xff" * 60, batch_length=HEADER_SIZE + 48),
        "zeros": altered(good[:HEADER_SIZE] + bytes(len(good) - HEADER_SIZE)),
        "fewer records than the header says": altered(good, record_count=1000, last_offset_delta=999),
        "more records than the header says": batch_of(*two, time_ms=time_ms, record_count=1, last_offset_delta=0),
        "no records": altered(good[:HEADER_SIZE], batch_length=HEADER_SIZE - 12),
        "a count of 0": altered(good[:HEADER_SIZE], batch_length=HEADER_SIZE - 12, record_count=0),
        "a count below 0": altered(good, record_count=-1),
        "another last offset": altered(good, last_offset_delta=5),
        "bytes behind the last record": batch_of(one_record() + b"xx", time_ms=time_ms),
        "a record cut short": batch_of(one_record()[:-3], time_ms=time_ms),
        "a key longer than its record": batch_of(one_record(key_size=100), time_ms=time_ms),
        "a value longer than its record": batch_of(one_record(value_size=100), time_ms=time_ms),
        "a header count below 0": batch_of(one_record(header_count=-1), time_ms=time_ms),
        "more headers than there are": batch_of(one_record(header_count=100), time_ms=time_ms),
        "a header without key": batch_of(one_record(headers=[(None, b"x")]), time_ms=time_ms),
        "a record with bytes to spare": batch_of(one_record(tail=b"zz"), time_ms=time_ms),
        "a record length below 0": batch_of(one_record(length=-1), time_ms=time_ms),
        "a record length that ends too early": batch_of(one_record(length=3), time_ms=time_ms),
        "a length of 6 bytes": batch_of(one_record(length=b"\x8e\x80\x80\x80\x80\x00"), time_ms=time_ms),
        "a time of 11 bytes": batch_of(one_record(time=b"\x80" * 10 + b"\x00"), time_ms=time_ms),
        "compressed twice": packed(Compression.GZIP, gzip.compress(gzip.compress(plain))),
        "compressed with another codec": packed(Compression.LZ4, gzip.compress(plain)),
        "compressed, and nothing there": packed(Compression.GZIP, b""),
        "compressed with fewer records": packed(Compression.GZIP, gzip.compress(plain), 3),
        "compressed with more records": packed(Compression.GZIP, gzip.compress(plain), 1),
        "compressed with a wrong checksum": packed(Compression.GZIP, gzip.compress(plain)[:-8] + bytes(8)),
    }
    for codec in (Compression.GZIP, Compression.SNAPPY, Compression.LZ4, Compression.ZSTD):
        damaged[f"{codec.name} in the header only"] = packed(codec, plain)
        damaged[f"{codec.name} cut short"] = packed(codec, compress(codec, plain)[:-5])
    return damaged


def odd_batches(time_ms: int) -> dict[str, bytes]:
    """Returns valid batches that few clients write. Their records have timestamps near `time_ms`, or none."""
    good = build_batch([Record(0, time_ms, b"key", b"value")])
    several = [Record(0, time_ms - 2, None, b"a"), Record(0, time_ms, b"k", None), Record(0, time_ms - 1, b"", b"")]
    odd = {
        "a header key that is not UTF-8": batch_of(one_record(headers=[("Köln".encode("latin-1"), b"x")]), time_ms=time_ms),
        "a header without value": batch_of(one_record(headers=[(b"", None), (b"", b"")]), time_ms=time_ms),
        "sizes below -1": batch_of(one_record(key=None, key_size=-2, value=None, value_size=-5), time_ms=time_ms),
        "a length of 5 bytes": batch_of(one_record(length=b"\x90\x80\x80\x80\x00"), time_ms=time_ms),
        "attributes of a record": batch_of(one_record(attributes=255), time_ms=time_ms),
        "the offset 0 twice": batch_of(one_record(), one_record(), time_ms=time_ms),
        "offsets with a gap": batch_of(one_record(), one_record(offset=5), time_ms=time_ms),
        "an offset below 0": batch_of(one_record(offset=-1), time_ms=time_ms),
        "an offset twice, compressed": batch_of(b"", b"", time_ms=time_ms, codec=1, payload=gzip.compress(2 * one_record())),
        "two gzip members": batch_of(
            b"", b"", time_ms=time_ms, codec=1, payload=gzip.compress(one_record()) + gzip.compress(one_record(offset=1))
        ),
        "no time at all": batch_of(one_record(), time_ms=-1),
        "a time before 1970": batch_of(one_record(), time_ms=-5),
        "a time of 10 bytes": batch_of(one_record(time=b"\x80" * 9 + b"\x00"), time_ms=time_ms),
        "an id without epoch": altered(good, producer_id=7, base_sequence=0),
        "an epoch without id": altered(good, producer_epoch=3, base_sequence=4),
        "a leader epoch": altered(good, partition_leader_epoch=99),
        "the flag of the broker's time": altered(good, attributes=8),
        "the flag of a delete horizon": altered(good, attributes=0x40),
        "undefined flags": altered(good, attributes=0x180),
    }
    for codec in Compression:
        batch = build_batch(several, compression=codec)
        odd[f"no latest time, {codec.name}"] = altered(batch, max_timestamp=-1)
        odd[f"a latest time of 0, {codec.name}"] = altered(batch, max_timestamp=0)
        odd[f"a latest time that no record has, {codec.name}"] = altered(batch, max_timestamp=time_ms + 7)
        odd[f"the first time as the latest, {codec.name}"] = altered(batch, max_timestamp=time_ms - 2)
    return odd

"""Deterministic compressors, so that a seed produces the same run on every machine and in a browser.

The output of a compression library depends on its version, and those bytes affect the run. These functions write valid frames that hold the
data uncompressed, using the block type that each format has for incompressible data. Brokers decode them with the real libraries.

Sources: RFC 1951 (3.2.4) and RFC 1952 for gzip; RFC 8878 (3.1.1) for zstd; the LZ4 frame format and snappy format descriptions.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from raftkafka.storage.batches.compression import COMPRESSORS, LZ4_BLOCK_BYTES, LZ4_HEADER, LZ4_UNCOMPRESSED, Compression, xerial

GZIP_HEADER = b"\x1f\x8b\x08" + bytes(6) + b"\xff"
GZIP_BLOCK_BYTES = 0xFFFF
ZSTD_HEADER = b"\x28\xb5\x2f\xfd\xa0"
"""The header of a single-segment frame. A four-byte content size follows it."""
ZSTD_BLOCK_BYTES = 128 * 1024
SNAPPY_LITERAL_OF_4_BYTES = 63 << 2


@contextmanager
def deterministic_codecs() -> Iterator[None]:
    """Replaces the real compressors with the deterministic ones for the duration of the context."""
    before = dict(COMPRESSORS)
    COMPRESSORS.update({codec: _without_level(frame) for codec, frame in FRAMES.items()})
    try:
        yield
    finally:
        COMPRESSORS.update(before)


def _without_level(frame: Callable[[bytes], bytes]) -> Callable[[bytes, int | None], bytes]:
    return lambda data, level: frame(data)


def gzip_frame(data: bytes) -> bytes:
    parts = [GZIP_HEADER]
    for block, is_last in _blocks(data, GZIP_BLOCK_BYTES):
        parts += (struct.pack("<BHH", is_last, len(block), len(block) ^ 0xFFFF), block)
    parts.append(struct.pack("<II", zlib.crc32(data), len(data) & 0xFFFFFFFF))
    return b"".join(parts)


def lz4_frame(data: bytes) -> bytes:
    parts = [LZ4_HEADER]
    for block, _ in _blocks(data, LZ4_BLOCK_BYTES):
        if block:
            parts += (struct.pack("<I", LZ4_UNCOMPRESSED | len(block)), block)
    parts.append(bytes(4))
    return b"".join(parts)


def zstd_frame(data: bytes) -> bytes:
    parts = [ZSTD_HEADER, struct.pack("<I", len(data))]
    for block, is_last in _blocks(data, ZSTD_BLOCK_BYTES):
        parts += ((is_last | len(block) << 3).to_bytes(3, "little"), block)
    return b"".join(parts)


def snappy_block(data: bytes) -> bytes:
    """Returns one unframed snappy block, as librdkafka writes it."""
    length, size = bytearray(), len(data)
    while size > 0x7F:
        length.append(size & 0x7F | 0x80)
        size >>= 7
    length.append(size)
    literal = struct.pack("<BI", SNAPPY_LITERAL_OF_4_BYTES, len(data) - 1) + data if data else b""
    return bytes(length) + literal


def snappy_frame(data: bytes) -> bytes:
    return xerial(data, snappy_block)


FRAMES: dict[Compression, Callable[[bytes], bytes]] = {
    Compression.GZIP: gzip_frame,
    Compression.SNAPPY: snappy_frame,
    Compression.LZ4: lz4_frame,
    Compression.ZSTD: zstd_frame,
}


def _blocks(data: bytes, size: int) -> Iterator[tuple[bytes, bool]]:
    """Splits the data into blocks and yields (block, is_last). Empty data yields one empty block."""
    for start in range(0, max(1, len(data)), size):
        yield data[start : start + size], start + size >= len(data)

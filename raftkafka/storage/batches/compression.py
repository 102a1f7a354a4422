"""The compression codecs of record batches, in the exact framings that Kafka clients write and read.

Invariants
- Decompression stops at the given limit, so a malicious batch costs at most that much memory.
- Only invalid data raises `CorruptRecord`, because the cleaner and the lookups skip such a batch. A lack of memory does not.
- The Java client and librdkafka can read the output of `compress`, and `decompress` can read the output of both.
- cramjam is imported on first use, because it costs memory and startup time and many brokers never need it.

Sources: the record batch format of the Kafka protocol guide (attributes bits 0-2); KIP-57 (LZ4 frames), KIP-110 (zstd), KIP-390 (levels);
the snappy framing of snappy-java ("xerial"), which the Java client writes, while librdkafka writes raw snappy.
"""

from __future__ import annotations

import enum
import gzip
import struct
import zlib
from collections.abc import Callable
from typing import Any

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord

DEFAULT_LIMIT_BYTES = 512 * 1024 * 1024
GZIP_MAGIC = b"\x1f\x8b"
LZ4_MAGIC = b"\x04\x22\x4d\x18"
LZ4_HEADER = LZ4_MAGIC + b"\x60\x40\x82"
"""Version 1, independent blocks (the Java client rejects linked ones) of up to 64 KB, and the checksum of these two bytes."""
LZ4_BLOCK_BYTES = 64 * 1024
LZ4_UNCOMPRESSED = 1 << 31
"""The bit of a block header that marks an uncompressed block."""
LZ4_MIN_HIGH_COMPRESSION_LEVEL = 3
XERIAL_MAGIC = b"\x82SNAPPY\x00"
XERIAL_HEADER = XERIAL_MAGIC + struct.pack(">ii", 1, 1)
XERIAL_BLOCK_BYTES = 32 * 1024
_FAILED_ALLOCATION_TEXTS = ("Error -4 ", "out of memory", "ERROR_allocation_failed", "not enough memory")
"""How zlib, Rust's I/O, LZ4 and zstd report a failed allocation. They use the same exception class as for invalid data."""


class Compression(enum.IntEnum):
    """The codec of a batch; the value is bits 0-2 of its attributes."""

    NONE = 0
    GZIP = 1
    SNAPPY = 2
    LZ4 = 3
    ZSTD = 4


COMPRESSION_BY_NAME = {
    "none": Compression.NONE,
    "uncompressed": Compression.NONE,
    "gzip": Compression.GZIP,
    "snappy": Compression.SNAPPY,
    "lz4": Compression.LZ4,
    "zstd": Compression.ZSTD,
}
"""The values of `compression.type`, without `producer`."""


def compress(codec: Compression, data: bytes, level: int | None = None) -> bytes:
    """Compresses the records of a batch. A `level` of None selects the codec's default."""
    return data if codec is Compression.NONE else COMPRESSORS[codec](data, level)


def decompress(codec: Compression, data: Buffer, limit_bytes: int = DEFAULT_LIMIT_BYTES) -> bytes:
    """Decompresses the records of a batch. Raises `CorruptRecord` if the data is corrupt or the output exceeds `limit_bytes`."""
    plain = inflate(codec, data, limit_bytes)
    if plain is None:
        raise CorruptRecord(f"the {codec.name.lower()} data decompresses to more than {limit_bytes} bytes")
    return plain


def inflate(codec: Compression, data: Buffer, limit_bytes: int) -> bytes | None:
    """Like `decompress`, but returns None if the output exceeds `limit_bytes`, because such data may be valid."""
    if codec is Compression.NONE:
        return bytes(data)
    try:
        plain = _INFLATE[codec](bytes(data), limit_bytes)
    except (MemoryError, ImportError, OSError):  # These describe the process, which may lack a file descriptor to import cramjam.
        raise
    except Exception as error:  # Each library has its own exception classes for invalid data.
        if any(text in str(error) for text in _FAILED_ALLOCATION_TEXTS):
            raise MemoryError(f"there is not enough memory to decompress the {codec.name.lower()} data") from error
        raise CorruptRecord(f"the {codec.name.lower()} data is damaged: {error}") from None
    return plain if plain is None or len(plain) <= limit_bytes else None


def _decompress_gzip(data: bytes, limit_bytes: int) -> bytes:
    parts: list[bytes] = []
    room = limit_bytes + 1
    while room > 0 and (data.startswith(GZIP_MAGIC) or not parts):  # Trailing bytes after the last gzip member are ignored.
        inflater = zlib.decompressobj(31)
        part = inflater.decompress(data, room)
        parts.append(part)
        room -= len(part)
        if room > 0 and not inflater.eof:
            raise EOFError("truncated")
        data = inflater.unused_data
    return b"".join(parts)


def _compress_gzip(data: bytes, level: int | None) -> bytes:
    return gzip.compress(data, 6 if level is None or level < 0 else level, mtime=0)


def _compress_zstd(data: bytes, level: int | None) -> bytes:
    from cramjam import zstd

    return bytes(zstd.compress(data, level=3 if level is None else level))


def _decompress_zstd(data: bytes, limit_bytes: int) -> bytes | None:
    from cramjam import zstd

    return _decompress_within_limit(zstd.decompress, data, limit_bytes) if data else b""


def _compress_lz4(data: bytes, level: int | None) -> bytes:
    """Writes the frame that Kafka's clients write. The frame encoder of cramjam always adds block checksums, which they omit."""
    from cramjam import lz4

    is_high = level is not None and level >= LZ4_MIN_HIGH_COMPRESSION_LEVEL
    parts = [LZ4_HEADER]
    for start in range(0, len(data), LZ4_BLOCK_BYTES):
        block = data[start : start + LZ4_BLOCK_BYTES]
        packed = bytes(lz4.compress_block(block, mode="high_compression" if is_high else "default", compression=level, store_size=False))
        if len(packed) < len(block):
            parts += (struct.pack("<I", len(packed)), packed)
        else:
            parts += (struct.pack("<I", LZ4_UNCOMPRESSED | len(block)), block)
    parts.append(bytes(4))
    return b"".join(parts)


def _decompress_lz4(data: bytes, limit_bytes: int) -> bytes | None:
    from cramjam import lz4

    return _decompress_within_limit(lz4.decompress, data[: _lz4_frame_size(data)], limit_bytes)


def _lz4_frame_size(data: bytes) -> int:
    """Returns the size of the first frame. Java consumers ignore the bytes after it, so the broker must not find records there."""
    if not data.startswith(LZ4_MAGIC):
        raise ValueError("the data does not begin with an LZ4 frame")
    flags = data[len(LZ4_MAGIC)]
    content_size_bytes, dictionary_id_bytes = 8 * bool(flags & 0x08), 4 * bool(flags & 0x01)
    block_checksum_bytes, content_checksum_bytes = 4 * bool(flags & 0x10), 4 * bool(flags & 0x04)
    position = len(LZ4_HEADER) + content_size_bytes + dictionary_id_bytes
    while position + 4 <= len(data):
        (block_header,) = struct.unpack_from("<I", data, position)
        position += 4
        if block_header == 0:
            return position + content_checksum_bytes
        position += (block_header & ~LZ4_UNCOMPRESSED) + block_checksum_bytes
    raise EOFError("truncated")


def _decompress_within_limit(decode: Callable[..., Any], data: bytes, limit_bytes: int) -> bytes | None:
    """Calls a decoder of cramjam. Returns None, without allocating more, if the output would exceed the limit."""
    from cramjam import OutputLimitExceededError

    try:
        return bytes(decode(data, max_output_size=limit_bytes))
    except OutputLimitExceededError:
        return None


def _compress_snappy(data: bytes, level: int | None) -> bytes:
    from cramjam import snappy

    return xerial(data, lambda block: bytes(snappy.compress_raw(block)))


def xerial(data: bytes, compress_block: Callable[[bytes], bytes]) -> bytes:
    """Compresses data as snappy blocks in the framing of the Java client."""
    parts = [XERIAL_HEADER]
    for start in range(0, len(data), XERIAL_BLOCK_BYTES):
        block = compress_block(data[start : start + XERIAL_BLOCK_BYTES])
        parts += (struct.pack(">i", len(block)), block)
    return b"".join(parts)


def _decompress_snappy(data: bytes, limit_bytes: int) -> bytes | None:
    if not data.startswith(XERIAL_MAGIC):
        return _decompress_snappy_block(data, limit_bytes)
    parts: list[bytes] = []
    room = limit_bytes
    position = len(XERIAL_HEADER)
    while position < len(data):
        if data.startswith(XERIAL_MAGIC, position):  # concatenated streams
            position += len(XERIAL_HEADER)
            continue
        (length,) = struct.unpack_from(">i", data, position)
        position += 4
        if length < 0 or position + length > len(data):
            raise EOFError("truncated block")
        part = _decompress_snappy_block(data[position : position + length], room)
        if part is None:
            return None
        parts.append(part)
        room -= len(part)
        position += length
    return b"".join(parts)


def _decompress_snappy_block(block: bytes, limit_bytes: int) -> bytes | None:
    from cramjam import snappy

    if snappy.decompress_raw_len(block) > limit_bytes:
        return None
    return bytes(snappy.decompress_raw(block))


_INFLATE: dict[Compression, Callable[[bytes, int], bytes | None]] = {
    Compression.GZIP: _decompress_gzip,
    Compression.SNAPPY: _decompress_snappy,
    Compression.LZ4: _decompress_lz4,
    Compression.ZSTD: _decompress_zstd,
}

COMPRESSORS: dict[Compression, Callable[[bytes, int | None], bytes]] = {
    Compression.GZIP: _compress_gzip,
    Compression.SNAPPY: _compress_snappy,
    Compression.LZ4: _compress_lz4,
    Compression.ZSTD: _compress_zstd,
}
"""The functions that `compress` uses. The simulator replaces them with codecs whose output does not depend on library versions."""

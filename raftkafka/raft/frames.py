"""The encoding of Raft's files. A file is a sequence of checksummed frames:

```
| "RKf1" | length of the payload, uint32 | xxh3-64 of the payload, uint64 | payload: msgpack |        big-endian
```

The decoder detects truncated, zeroed and corrupt frames. `next_frame_position` finds valid frames after a corrupt one.

The digit in the magic number is the frame format version. Each process starts its own segments, so all frames of a file have the version of
the first one. A future format must include the digit in its checksum, because a frame that is valid except for the digit is treated as a
version 1 frame with a flipped bit.

A file that is replaced atomically consists of one frame, whose payload starts with the file format version.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import Any

import msgpack
import xxhash

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import require_known_format

FAMILY, FRAME_FORMAT = b"RKf", 1
MAGIC = FAMILY + b"%d" % FRAME_FORMAT
FILE_FORMAT = 1
"""The format version of the files that are replaced atomically."""
_HEAD = struct.Struct(">4sIQ")
HEAD_BYTES = _HEAD.size


def encode_frame(value: Any) -> list[Buffer]:
    """Returns the header and the payload of the frame that holds `value`."""
    payload: bytes = msgpack.packb(value)
    return [_HEAD.pack(MAGIC, len(payload), xxhash.xxh3_64_intdigest(payload)), payload]


def decode_frame(data: bytes, position: int) -> tuple[Any, int] | None:
    """Returns the value of the frame at `position` and the position after it, or None if the frame is incomplete or corrupt."""
    payload_at = position + HEAD_BYTES
    if payload_at > len(data):
        return None
    magic, length, checksum = _HEAD.unpack_from(data, position)
    end = payload_at + length
    if magic != MAGIC or end > len(data):
        return None
    payload = memoryview(data)[payload_at:end]
    if xxhash.xxh3_64_intdigest(payload) != checksum:
        return None
    return msgpack.unpackb(payload, use_list=True), end


def encode_file(*fields: Any) -> bytes:
    """Returns the contents of a single-frame file."""
    return b"".join(encode_frame([FILE_FORMAT, *fields]))


def decode_file(path: str, data: bytes) -> list[Any]:
    """Returns the fields of a single-frame file. Raises `CorruptRecord` or `NewerFormat`."""
    require_known_frames(path, data)
    frame = decode_frame(data, 0)
    if frame is None:
        raise CorruptRecord(f"{path} is damaged: its checksum does not match")
    fields: list[Any] = frame[0]
    require_known_format(path, fields.pop(0), newest=FILE_FORMAT)
    return fields


def require_known_frames(path: str, data: bytes) -> None:
    """Raises `NewerFormat` if the file starts with a frame that only a newer release can read."""
    digit = data[len(FAMILY) : len(MAGIC)]
    if data.startswith(FAMILY) and digit.isdigit() and decode_frame(MAGIC + data[len(MAGIC) :], 0) is None:
        require_known_format(path, digit, newest=FRAME_FORMAT)


def next_frame_position(data: bytes, position: int) -> int | None:
    """Returns the position of the first valid frame at or after `position`, or None if there is none."""
    while (found := data.find(MAGIC, position)) >= 0:
        if decode_frame(data, found) is not None:
            return found
        position = found + 1
    return None


def valid_frames(data: bytes, position: int = 0) -> Iterator[Any]:
    """Yields the value of each valid frame at or after `position`, and skips everything else."""
    while (found := data.find(MAGIC, position)) >= 0:
        frame = decode_frame(data, found)
        if frame is None:
            position = found + 1
        else:
            value, position = frame
            yield value

"""Encodes and decodes frames: the headers and bodies of requests and responses.

On the wire, a frame is a 4-byte length followed by that many bytes. Decoders take a frame without this prefix, and encoders include it.

Invariants
- Decoding any input either returns a message or raises `DecodeError`.
- `client_id` has a 2-byte length in every request header, including the flexible one.
- Every ApiVersions response has header version 0, so that a client can read it even if the broker does not support the requested version.

Sources: the Kafka protocol guide; KIP-482 (headers 2 and 1), KIP-511 (ApiVersions).
"""

from __future__ import annotations

import contextlib
import functools
import struct
from collections.abc import Iterable
from typing import Any, NamedTuple, TypeVar

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError
from raftkafka.protocol.api_keys import API_VERSIONS_KEY
from raftkafka.protocol.compiler import message_codec
from raftkafka.protocol.primitives import read_unsigned_varint, string_codec
from raftkafka.protocol.registry import APIS
from raftkafka.protocol.schema import LAST_POSSIBLE_VERSION

M = TypeVar("M")


_HEADER_START = struct.Struct(">hhi")
_CLIENT_ID_START = _HEADER_START.size
_INT16 = struct.Struct(">h")
_INT32 = struct.Struct(">i")
_CLIENT_ID = string_codec(compact=False, nullable=True)
_RESPONSE_START = struct.Struct(">ii")
_IS_FLEXIBLE = {(key, each): api.is_flexible(each) for key, api in APIS.items() for each in range(api.min_version, api.max_version + 1)}
"""Maps every known (API key, version) to whether that version is flexible."""
_FIRST_WITH_TAGS = {
    key: LAST_POSSIBLE_VERSION if key == API_VERSIONS_KEY or api.flexible_from is None else api.flexible_from for key, api in APIS.items()
}
"""The first version of each API whose response header has tagged fields."""


class RequestHeader(NamedTuple):
    """The header of a request. The response repeats its `correlation_id`."""

    api_key: int
    api_version: int
    correlation_id: int
    client_id: str | None


def frames_of(data: bytes) -> Iterable[bytes]:
    """Splits the bytes of one write into frames, without their length prefixes."""
    if int.from_bytes(data[:4], "big") == len(data) - 4:
        return (data[4:],)
    return _many_frames(data)


def _many_frames(data: bytes) -> Iterable[bytes]:
    position = 0
    while position < len(data):
        size_bytes = int.from_bytes(data[position : position + 4], "big")
        yield data[position + 4 : position + 4 + size_bytes]
        position += 4 + size_bytes


def read_request_header(frame: memoryview) -> tuple[RequestHeader, int]:
    """Returns the header of a request frame and the offset of its body.

    The header is also read for an unknown key or version, because such a request may need a response. `client_id` is then None if
    unreadable.
    """
    try:
        api_key, api_version, correlation_id = _HEADER_START.unpack_from(frame)
    except struct.error:
        raise DecodeError(f"a request of {len(frame)} bytes, shorter than its header") from None
    is_flexible = _IS_FLEXIBLE.get((api_key, api_version))
    if is_flexible is None:
        return _unknown_header(frame, api_key, api_version, correlation_id)
    try:
        client_id, offset = _read_client_id(frame)
    except (struct.error, UnicodeDecodeError) as error:
        raise DecodeError(f"the client id of a request: {error}") from None
    if is_flexible:
        offset = offset + 1 if offset < len(frame) and not frame[offset] else _skip_tags(frame, offset)
    return RequestHeader(api_key, api_version, correlation_id, client_id), offset


def _unknown_header(frame: memoryview, api_key: int, api_version: int, correlation_id: int) -> tuple[RequestHeader, int]:
    client_id: str | None = None
    offset = _CLIENT_ID_START
    with contextlib.suppress(DecodeError, struct.error, UnicodeDecodeError):
        client_id, offset = _read_client_id(frame)
    return RequestHeader(api_key, api_version, correlation_id, client_id), offset


def _read_client_id(frame: memoryview) -> tuple[str | None, int]:
    """Reads the client id, which has the same position in every header version."""
    (length,) = _INT16.unpack_from(frame, _CLIENT_ID_START)
    offset = _CLIENT_ID_START + 2
    if 0 <= length <= len(frame) - offset:
        return str(frame[offset : offset + length], "utf-8"), offset + length
    if length == -1:
        return None, offset
    raise DecodeError(f"a client id of length {length}: negative, or longer than the request")


def _skip_tags(frame: memoryview, offset: int) -> int:
    if offset < len(frame) and not frame[offset]:
        return offset + 1
    count, offset = read_unsigned_varint(frame, offset)
    for _ in range(count):
        _, offset = read_unsigned_varint(frame, offset)
        size, offset = read_unsigned_varint(frame, offset)
        offset += size
    if offset > len(frame):
        raise DecodeError("the tagged fields of a header go beyond the frame")
    return offset


def read_message(cls: type[M], version: int, buffer: Buffer, offset: int = 0) -> tuple[M, int]:
    """Decodes a message, and returns it with the offset after it. Its records are views into the buffer."""
    values: list[M] = []
    codec = message_codec(cls, version)
    try:
        end = codec.read(memoryview(buffer), offset, values)
    except (struct.error, UnicodeDecodeError) as error:
        raise DecodeError(f"{cls.__name__} v{version}: {error}") from None
    return values[0], end


def read_request_body(header: RequestHeader, frame: memoryview, offset: int) -> Any:
    """Decodes the request that follows a header. The API key and version must be known.

    Trailing bytes are ignored, as in Apache Kafka. librdkafka relies on this: it requests all topics with a four-byte count where the
    compact
    form has one byte (confluentinc/librdkafka#5049).
    """
    request_class: type[Any] = APIS[header.api_key].request
    return read_message(request_class, header.api_version, frame, offset)[0]


def write_message(message: object, version: int) -> bytes:
    """Encodes a message. Raises `ValueError` if a value is null, out of range or too long for its field in this version."""
    out = bytearray()
    _write_into(out, message, version)
    return bytes(out)


def _write_into(out: bytearray, message: object, version: int) -> None:
    try:
        message_codec(message.__class__, version).write(out, message)
    except (struct.error, TypeError, AttributeError) as error:
        raise ValueError(f"this cannot be written as version {version}: {message!r}") from error


def write_versioned(message: object, version: int) -> bytes:
    """Encodes a message with its version as an int16 prefix. Coordinator record values and the consumer protocol use this form."""
    out = bytearray(_INT16.pack(version))
    _write_into(out, message, version)
    return bytes(out)


def read_versioned(cls: type[M], buffer: Buffer) -> tuple[M, int]:
    """Decodes a message that has its version as an int16 prefix, and returns the message and the version."""
    try:
        (version,) = _INT16.unpack_from(buffer)
        return read_message(cls, version, buffer, 2)[0], version
    except (struct.error, ValueError) as error:
        raise DecodeError(f"{cls.__name__}: {error}") from None


def encode_response(header: RequestHeader, message: object) -> bytes:
    """Returns a complete response frame with its length prefix."""
    out = start_response(header.api_key, header.api_version, header.correlation_id)
    _write_into(out, message, header.api_version)
    return finish_frame(out)


def encode_request(api_key: int, version: int, correlation_id: int, client_id: str | None, message: object) -> bytes:
    """Returns a complete request frame with its length prefix."""
    out = start_request(api_key, version, correlation_id, client_id)
    _write_into(out, message, version)
    return finish_frame(out)


def start_response(api_key: int, version: int, correlation_id: int) -> bytearray:
    """Returns the beginning of a response frame: a placeholder for the length, and the header."""
    out = bytearray(_RESPONSE_START.pack(0, correlation_id))
    if version >= _FIRST_WITH_TAGS[api_key]:
        out.append(0)
    return out


def start_request(api_key: int, version: int, correlation_id: int, client_id: str | None) -> bytearray:
    """Returns the beginning of a request frame: a placeholder for the length, and the header."""
    out = bytearray(_request_start(api_key, version, client_id))
    _INT32.pack_into(out, 8, correlation_id)
    return out


@functools.lru_cache(maxsize=256)
def _request_start(api_key: int, version: int, client_id: str | None) -> bytes:
    out = bytearray(4)
    out += _HEADER_START.pack(api_key, version, 0)
    _CLIENT_ID.write(out, client_id)
    if APIS[api_key].is_flexible(version):
        out.append(0)
    return bytes(out)


def finish_frame(out: bytearray) -> bytes:
    """Fills in the length prefix and returns the frame."""
    _INT32.pack_into(out, 0, len(out) - 4)
    return bytes(out)


def read_response_header(frame: memoryview, api_key: int, version: int) -> tuple[int, int]:
    """Returns the correlation id of a response frame and the offset of its body. The key and version are those of the request."""
    try:
        (correlation_id,) = _INT32.unpack_from(frame)
    except struct.error:
        raise DecodeError(f"a response of {len(frame)} bytes, shorter than its header") from None
    if version >= _FIRST_WITH_TAGS[api_key]:
        return correlation_id, _skip_tags(frame, 4)
    return correlation_id, 4

"""Readers and writers for the primitive types of Kafka's wire format.

A reader takes (buffer, offset, into), appends the decoded value to `into`, and returns the offset after it. A writer takes (out, value) and
appends to the bytearray `out`. Appending to a list is faster than returning a pair when readers are composed.

Invariants
- On malformed input, a reader raises only `DecodeError`, `struct.error` or `UnicodeDecodeError`, and `framing` converts all three to
  `DecodeError`. A reader never reads past the buffer, and checks a length against the buffer before it allocates.
- `bytes` fields are copied, because network buffers are reused. Only `records` fields, which are on the hot path, are views into the
  buffer.

Sources: the Kafka protocol guide's types; KIP-482 (compact forms, tagged fields).
"""

from __future__ import annotations

import functools
import struct
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar

from raftkafka.base.errors import DecodeError

Reader = Callable[[memoryview, int, list[Any]], int]
Writer = Callable[[bytearray, Any], None]

T = TypeVar("T")
R = TypeVar("R")

MAX_STRING_BYTES = 0x7FFF

_INT8 = struct.Struct(">b")
_INT16 = struct.Struct(">h")
_INT32 = struct.Struct(">i")


class Codec(NamedTuple):
    """The reader and writer of one type. `min_size_bytes` is the size of its shortest encoding."""

    read: Reader
    write: Writer
    min_size_bytes: int


def read_unsigned_varint(buffer: memoryview, offset: int) -> tuple[int, int]:
    """Reads an unsigned varint of at most 32 bits, and returns it with the offset after it."""
    try:
        value = buffer[offset]
        if value < 0x80:
            return value, offset + 1
        value &= 0x7F
        for shift in (7, 14, 21, 28):
            offset += 1
            byte = buffer[offset]
            if byte < 0x80:
                if shift == 28 and byte > 0x0F:
                    break
                return value | byte << shift, offset + 1
            value |= (byte & 0x7F) << shift
    except IndexError:
        raise DecodeError(f"the buffer ends within a varint at byte {offset}") from None
    raise DecodeError(f"a varint of more than 32 bits at byte {offset}")


def write_unsigned_varint(out: bytearray, value: int) -> None:
    """Appends an unsigned varint. `value` must not be negative."""
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)


def read_length(buffer: memoryview, offset: int) -> tuple[int, int]:
    """Reads the int32 length of a bytes field or an array. -1 means null."""
    return _INT32.unpack_from(buffer, offset)[0], offset + 4


def read_short_length(buffer: memoryview, offset: int) -> tuple[int, int]:
    """Reads the int16 length of a string. -1 means null."""
    return _INT16.unpack_from(buffer, offset)[0], offset + 2


def read_compact_length(buffer: memoryview, offset: int) -> tuple[int, int]:
    """Reads the length of a compact type, which is encoded as a varint of the length plus one. -1 means null."""
    length, offset = read_unsigned_varint(buffer, offset)
    return length - 1, offset


def write_length(out: bytearray, length: int) -> None:
    """Writes an int32 length."""
    out += _INT32.pack(length)


def write_short_length(out: bytearray, length: int) -> None:
    """Writes an int16 length."""
    out += _INT16.pack(length)


def write_compact_length(out: bytearray, length: int) -> None:
    """Writes the length of a compact type."""
    if length < 0x7F:
        out.append(length + 1)
    else:
        write_unsigned_varint(out, length + 1)


def _length_error(length: int, offset: int, what: str) -> DecodeError:
    if length == -1:
        return DecodeError(f"null where {what} must not be null, at byte {offset}")
    return DecodeError(f"{what} of length {length} at byte {offset}: negative, or longer than the buffer or the type allows")


def _null_error(what: str) -> ValueError:
    return ValueError(f"None where {what} must not be null")


@functools.cache
def string_codec(*, compact: bool, nullable: bool) -> Codec:
    """Returns the codec for UTF-8 strings of at most 32,767 bytes."""
    read_count = read_compact_length if compact else read_short_length
    write_count = write_compact_length if compact else write_short_length

    def read(buffer: memoryview, offset: int, into: list[Any]) -> int:
        length, offset = read_count(buffer, offset)
        end = offset + length
        if length < 0 or end > len(buffer) or length > MAX_STRING_BYTES:
            if length == -1 and nullable:
                into.append(None)
                return offset
            raise _length_error(length, offset, "a string")
        into.append(str(buffer[offset:end], "utf-8"))
        return end

    def write(out: bytearray, value: str | None) -> None:
        if value is None:
            if not nullable:
                raise _null_error("a string")
            write_count(out, -1)
            return
        encoded = value.encode()
        if len(encoded) > MAX_STRING_BYTES:
            raise ValueError(f"a string of {len(encoded)} bytes; at most {MAX_STRING_BYTES} can be written")
        write_count(out, len(encoded))
        out += encoded

    return Codec(read, write, 1 if compact else 2)


def shortened(text: str, max_bytes: int = MAX_STRING_BYTES) -> str:
    """Truncates a text to `max_bytes` of UTF-8 without splitting a character."""
    return text.encode()[:max_bytes].decode(errors="ignore")


def truncating_codec(of_string: Codec) -> Codec:
    """Returns a string codec that truncates an oversized text instead of raising an error."""
    return Codec(of_string.read, lambda out, text: of_string.write(out, text and shortened(text)), of_string.min_size_bytes)


@functools.cache
def bytes_codec(*, compact: bool, nullable: bool, borrow: bool = False) -> Codec:
    """Returns the codec for bytes. With `borrow`, which is used for records, the reader returns a view into the buffer
    instead of a copy.
    """
    read_count = read_compact_length if compact else read_length
    write_count = write_compact_length if compact else write_length

    def read(buffer: memoryview, offset: int, into: list[Any]) -> int:
        length, offset = read_count(buffer, offset)
        end = offset + length
        if length < 0 or end > len(buffer):
            if length == -1 and nullable:
                into.append(None)
                return offset
            raise _length_error(length, offset, "a bytes field")
        view = buffer[offset:end]
        into.append(view if borrow else bytes(view))
        return end

    def write(out: bytearray, value: bytes | bytearray | memoryview | None) -> None:
        if value is None:
            if not nullable:
                raise _null_error("a bytes field")
            write_count(out, -1)
            return
        write_count(out, len(value))
        out += value

    return Codec(read, write, 1 if compact else 4)


@functools.cache
def fixed_codec(codes: str, *, run: bool = False) -> Codec:
    """Returns the codec for a fixed-size type, given its `struct` code. With `run`, it covers several fields and its writer
    takes a tuple.
    """
    form = struct.Struct(">" + codes)
    size, unpack_from, pack = form.size, form.unpack_from, form.pack

    def read(buffer: memoryview, offset: int, into: list[Any]) -> int:
        into += unpack_from(buffer, offset)
        return offset + size

    def write(out: bytearray, value: Any) -> None:
        out += pack(value)

    def write_run(out: bytearray, values: tuple[Any, ...]) -> None:
        out += pack(*values)

    return Codec(read, write_run if run else write, size)


@functools.lru_cache(maxsize=512)
def _fixed_array_struct(code: str, count: int) -> struct.Struct:
    return struct.Struct(f">{count}{code}")


@functools.cache
def fixed_array_codec(code: str, *, compact: bool, nullable: bool) -> Codec:
    """Returns the codec for an array of numbers, given their one-letter `struct` code. It handles the whole array in one call."""
    read_count = read_compact_length if compact else read_length
    write_count = write_compact_length if compact else write_length
    size = struct.calcsize(">" + code)

    def read(buffer: memoryview, offset: int, into: list[Any]) -> int:
        count, offset = read_count(buffer, offset)
        end = offset + count * size
        if count < 0 or end > len(buffer):
            if count == -1 and nullable:
                into.append(None)
                return offset
            raise _length_error(count, offset, "an array")
        into.append(list(_fixed_array_struct(code, count).unpack_from(buffer, offset)))
        return end

    def write(out: bytearray, values: list[Any] | None) -> None:
        if values is None:
            if not nullable:
                raise _null_error("an array")
            write_count(out, -1)
            return
        count = len(values)
        write_count(out, count)
        out += _fixed_array_struct(code, count).pack(*values)

    return Codec(read, write, 1 if compact else 4)


class CachedArray(list[T]):
    """An array that no longer changes and is sent repeatedly. It caches values derived from it, especially its encoded bytes."""

    __slots__ = ("_cache",)

    def __init__(self, members: Iterable[T]) -> None:
        super().__init__(members)
        self._cache: dict[object, Any] = {}

    def once(self, key: object, make: Callable[[list[T]], R]) -> R:
        """Returns `make(self)`, which is computed only once for each key."""
        if key not in self._cache:
            self._cache[key] = make(self)
        made: R = self._cache[key]
        return made


def array_codec(element: Codec, *, compact: bool, nullable: bool) -> Codec:
    """Returns the codec for an array of any element type."""
    read_count = read_compact_length if compact else read_length
    write_count = write_compact_length if compact else write_length
    read_element, write_element = element.read, element.write
    min_element_bytes = max(1, element.min_size_bytes)

    def read(buffer: memoryview, offset: int, into: list[Any]) -> int:
        count, offset = read_count(buffer, offset)
        if count < 0 or count * min_element_bytes > len(buffer) - offset:
            if count == -1 and nullable:
                into.append(None)
                return offset
            raise _length_error(count, offset, "an array")
        elements: list[Any] = []
        for _ in range(count):
            offset = read_element(buffer, offset, elements)
        into.append(elements)
        return offset

    def write(out: bytearray, values: list[Any] | None) -> None:
        if values is None:
            if not nullable:
                raise _null_error("an array")
            write_count(out, -1)
            return
        write_count(out, len(values))
        if values.__class__ is CachedArray:
            out += values.once(write_element, write_elements)
            return
        for value in values:
            write_element(out, value)

    def write_elements(values: list[Any]) -> bytes:
        out = bytearray()
        for value in values:
            write_element(out, value)
        return bytes(out)

    return Codec(read, write, 1 if compact else 4)


def nullable_struct_codec(inner: Codec, *, tagged: bool) -> Codec:
    """Returns the codec for a nullable struct, which a marker byte precedes. The null marker is 0 in a tagged field, and -1 elsewhere."""
    null = 0 if tagged else -1
    null_byte = b"\x00" if tagged else b"\xff"

    def read(buffer: memoryview, offset: int, into: list[Any]) -> int:
        (marker,) = _INT8.unpack_from(buffer, offset)
        if marker <= null:
            into.append(None)
            return offset + 1
        return inner.read(buffer, offset + 1, into)

    def write(out: bytearray, value: Any) -> None:
        if value is None:
            out += null_byte
            return
        out += b"\x01"
        inner.write(out, value)

    return Codec(read, write, 1)

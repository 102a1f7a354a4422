"""Helpers for the specialized Produce and Fetch codecs. They are plain functions, which are faster than the compiler's closures.

They are optimized for lengths and counts of one byte. Each reader also returns the offset after the value. A truncated buffer raises
`IndexError` or `struct.error`, which the codecs convert to `DecodeError`.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from itertools import groupby
from typing import Protocol, TypeVar

import attrs

from raftkafka.base.errors import DecodeError
from raftkafka.protocol.primitives import (
    read_compact_length,
    read_length,
    read_short_length,
    read_unsigned_varint,
    write_compact_length,
    write_short_length,
    write_unsigned_varint,
)

INT32 = struct.Struct(">i")
LEADER = struct.Struct(">ii")
ONE_ELEMENT = 2
"""The encoded length of a compact array with one element."""


@attrs.frozen
class NodeEndpoint:
    """The address of a leader that a response refers to (KIP-951)."""

    node_id: int
    host: str
    port: int
    rack: str | None = None


class OfTopic(Protocol):
    """An entry of a message that identifies a topic by name or by id."""

    topic: str | None
    topic_id: bytes | None


Entry = TypeVar("Entry", bound=OfTopic)


def by_topic(entries: Sequence[Entry]) -> Sequence[Sequence[Entry]]:
    """Groups consecutive entries of the same topic, and keeps their order."""
    if len(entries) == 1:
        return (entries,)
    return [list(group) for _, group in groupby(entries, lambda entry: (entry.topic, entry.topic_id))]


def read_string(buffer: memoryview, offset: int, flexible: bool) -> tuple[str, int]:
    """Reads a non-null string."""
    text, offset = read_nullable_string(buffer, offset, flexible)
    if text is None:
        raise DecodeError(f"null where a string must not be null, at byte {offset}")
    return text, offset


def read_nullable_string(buffer: memoryview, offset: int, flexible: bool) -> tuple[str | None, int]:
    """Reads a nullable string."""
    if flexible and (length := buffer[offset] - 1) < 0x7F:
        offset += 1
    else:
        length, offset = read_compact_length(buffer, offset) if flexible else read_short_length(buffer, offset)
    if length < 0:
        if length == -1:
            return None, offset
        raise DecodeError(f"a string of length {length} at byte {offset}")
    end = offset + length
    if end > len(buffer) or length > 0x7FFF:
        raise DecodeError(f"a string of {length} bytes at byte {offset}: longer than the buffer or the type allows")
    return str(buffer[offset:end], "utf-8"), end


def read_topic(buffer: memoryview, offset: int, *, flexible: bool, by_id: bool) -> tuple[str | None, bytes | None, int]:
    """Reads a topic name or id. Returns (name, None, offset) or (None, topic id, offset)."""
    if not by_id:
        name, offset = read_string(buffer, offset, flexible)
        return name, None, offset
    end = offset + 16
    if end > len(buffer):
        raise DecodeError(f"the buffer ends within a topic id at byte {offset}")
    return None, bytes(buffer[offset:end]), end


def read_records(buffer: memoryview, offset: int, flexible: bool) -> tuple[memoryview | None, int]:
    """Reads record bytes as a view into the buffer."""
    if flexible and (length := buffer[offset] - 1) < 0x7F:
        offset += 1
    else:
        length, offset = read_compact_length(buffer, offset) if flexible else read_length(buffer, offset)
    end = offset + length
    if length < 0 or end > len(buffer):
        if length == -1:
            return None, offset
        raise DecodeError(f"{length} bytes of records at byte {offset}: negative, or longer than the buffer")
    return buffer[offset:end], end


def read_count(buffer: memoryview, offset: int, flexible: bool, *, min_element_bytes: int, nullable: bool = False) -> tuple[int, int]:
    """Reads the length of an array, and checks that the rest of the buffer can hold that many elements. -1 means null."""
    if not flexible:
        count, offset = INT32.unpack_from(buffer, offset)[0], offset + 4
    elif (count := buffer[offset] - 1) < 0x7F:
        offset += 1
        if count == 0:  # Most arrays of an incremental fetch are empty.
            return 0, offset
    else:
        count, offset = read_compact_length(buffer, offset)
    if count < -1 or count * min_element_bytes > len(buffer) - offset:
        raise DecodeError(f"an array of {count} elements at byte {offset}: negative, or longer than the buffer")
    if count == -1 and not nullable:
        raise DecodeError(f"null where an array must not be null, at byte {offset}")
    return count, offset


def skip_tags(buffer: memoryview, offset: int) -> int:
    """Returns the offset after a tagged-field section, ignoring its fields."""
    if not buffer[offset]:
        return offset + 1
    return read_tags(buffer, offset)[1]


def read_tags(buffer: memoryview, offset: int) -> tuple[Sequence[tuple[int, int, int]], int]:
    """Returns the (tag, start, end) of each field in a tagged-field section, and the offset after the section."""
    if not buffer[offset]:
        return (), offset + 1
    fields: list[tuple[int, int, int]] = []
    count, offset = read_unsigned_varint(buffer, offset)
    for _ in range(count):
        tag, offset = read_unsigned_varint(buffer, offset)
        size, start = read_unsigned_varint(buffer, offset)
        offset = start + size
        if offset > len(buffer):
            raise DecodeError(f"tagged field {tag} of {size} bytes at byte {start} goes beyond the buffer")
        fields.append((tag, start, offset))
    return fields, offset


def require_end(tag: int, offset: int, end: int) -> None:
    """Raises `DecodeError` unless a tagged field fills exactly its declared size."""
    if offset != end:
        raise DecodeError(f"tagged field {tag} ends at byte {offset}, not at {end} as it claims")


def write_string(out: bytearray, text: str, flexible: bool) -> None:
    """Writes a non-null string."""
    encoded = text.encode()
    if flexible and len(encoded) < 0x7F:
        out.append(len(encoded) + 1)
    elif flexible:
        write_compact_length(out, len(encoded))
    else:
        write_short_length(out, len(encoded))
    out += encoded


def write_nullable_string(out: bytearray, text: str | None, flexible: bool) -> None:
    """Writes a nullable string."""
    if text is not None:
        write_string(out, text, flexible)
    elif flexible:
        out.append(0)
    else:
        out += b"\xff\xff"


def write_topic(out: bytearray, topic: str | None, topic_id: bytes | None, *, flexible: bool, by_id: bool) -> None:
    """Writes the topic's id if `by_id` is set, and otherwise its name."""
    if by_id:
        assert topic_id is not None, f"topic {topic} needs its id in this version"
        assert len(topic_id) == 16, f"the id of topic {topic} has {len(topic_id)} bytes, not 16"
        out += topic_id
    else:
        assert topic is not None, "a topic needs its name in this version"
        write_string(out, topic, flexible)


def write_count(out: bytearray, count: int, flexible: bool) -> None:
    """Writes the length of an array or of record bytes. -1 means null."""
    if flexible and count < 0x7F:
        out.append(count + 1)
    elif flexible:
        write_compact_length(out, count)
    else:
        out += INT32.pack(count)


def leader_section(leader: tuple[int, int]) -> bytes:
    """Returns the tagged field for a (leader id, leader epoch), without its tag number."""
    return b"\x09" + LEADER.pack(*leader) + b"\x00"


def read_leader(buffer: memoryview, offset: int) -> tuple[tuple[int, int], int]:
    """Reads the (leader id, leader epoch) of a tagged field."""
    leader_id, leader_epoch = LEADER.unpack_from(buffer, offset)
    return (leader_id, leader_epoch), skip_tags(buffer, offset + LEADER.size)


def write_node_endpoints(out: bytearray, endpoints: Sequence[NodeEndpoint]) -> None:
    """Writes the final tagged-field section of a response, with the endpoints as tag 0 if there are any."""
    if not endpoints:
        out.append(0)
        return
    section = bytearray()
    write_compact_length(section, len(endpoints))
    for endpoint in endpoints:
        section += INT32.pack(endpoint.node_id)
        write_string(section, endpoint.host, True)
        section += INT32.pack(endpoint.port)
        write_nullable_string(section, endpoint.rack, True)
        section.append(0)
    out += b"\x01\x00"
    write_unsigned_varint(out, len(section))
    out += section


def read_node_endpoints(buffer: memoryview, offset: int) -> tuple[list[NodeEndpoint], int]:
    """Reads the node endpoints of a tagged field."""
    count, offset = read_count(buffer, offset, True, min_element_bytes=11)
    endpoints: list[NodeEndpoint] = []
    for _ in range(count):
        (node_id,) = INT32.unpack_from(buffer, offset)
        host, offset = read_string(buffer, offset + 4, True)
        (port,) = INT32.unpack_from(buffer, offset)
        rack, offset = read_nullable_string(buffer, offset + 4, True)
        offset = skip_tags(buffer, offset)
        endpoints.append(NodeEndpoint(node_id, host, port, rack))
    return endpoints, offset

"""The specialized codec for Fetch requests. See `fetch_codec` for its invariants.

Consecutive partitions of one topic share a topic entry, and partitions keep their order.

A follower that is caught up usually lists only the partition that it has just appended to. Such a single-partition request has a fixed
length, so a fast path reads and writes it with one `struct` call.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from itertools import groupby

import attrs

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import ZERO_ID
from raftkafka.protocol.api_keys import FETCH_KEY
from raftkafka.protocol.framing import finish_frame, start_request
from raftkafka.protocol.hot_path import (
    ONE_ELEMENT,
    by_topic,
    read_count,
    read_nullable_string,
    read_string,
    read_tags,
    read_topic,
    require_end,
    skip_tags,
    write_count,
    write_string,
    write_topic,
)
from raftkafka.protocol.primitives import write_unsigned_varint

FIRST_FLEXIBLE_VERSION = 12
FIRST_TOPIC_ID_VERSION = 13
UNKNOWN_HIGH_WATERMARK = 2**63 - 1
"""The value for a follower that does not report its high watermark, as in all versions before 18."""

_INT32 = struct.Struct(">i")
_INT64 = struct.Struct(">q")
_REPLICA = struct.Struct(">iq")
_REPLICA_TAG = struct.Struct(">BBiqB")
_HIGH_WATERMARK_TAG = struct.Struct(">BBq")
_HIGH_WATERMARK_TAGS = struct.Struct(">BBBq")
_LIMITS = struct.Struct(">iiib")
_SESSION = struct.Struct(">ii")
_PARTITION_V4 = struct.Struct(">iqi")
_PARTITION_V5 = struct.Struct(">iqqi")
_PARTITION_V9 = struct.Struct(">iiqqi")
_PARTITION_V12 = struct.Struct(">iiqiqi")

_SINGLE_VERSION = 18
_SINGLE = struct.Struct(">iiib ii B16sB iiqiqi 3sq 6siqB")
_BEFORE_HIGH_WATERMARK = b"\x01\x01\x08"
"""The partition has one tagged field, with tag 1 and a size of 8 bytes."""
_BEFORE_REPLICA = b"\x00\x01\x01\x01\x01\x0d"
"""The topic has no tagged fields, there are no forgotten topics, the rack is empty, and the request has tag 1 with a size of 13 bytes."""
_SINGLE_SHAPE = (ONE_ELEMENT, ONE_ELEMENT, _BEFORE_HIGH_WATERMARK, _BEFORE_REPLICA, 0)


@attrs.define
class FetchPartition:
    """One partition of a Fetch request. The topic is identified by name, or by id from version 13."""

    topic: str | None
    topic_id: bytes | None
    partition: int
    fetch_offset: int
    partition_max_bytes: int
    current_leader_epoch: int = -1
    last_fetched_epoch: int = -1
    log_start_offset: int = -1
    replica_directory_id: bytes = ZERO_ID
    high_watermark: int = UNKNOWN_HIGH_WATERMARK


@attrs.define(kw_only=True)
class FetchRequestData:
    """A Fetch request with a flat list of partitions. `forgotten` has the (topic, topic id, partition) entries to remove
    from the session.
    """

    partitions: list[FetchPartition]
    max_wait_ms: int
    min_bytes: int
    max_bytes: int = 2**31 - 1
    replica_id: int = -1
    replica_epoch: int = -1
    isolation_level: int = 0
    session_id: int = 0
    session_epoch: int = -1
    forgotten: list[tuple[str | None, bytes | None, int]] = attrs.field(factory=list)
    rack_id: str = ""
    cluster_id: str | None = None


def decode_fetch_request(body: memoryview, offset: int, version: int) -> FetchRequestData:
    """Decodes the request that begins at `offset`. It must extend exactly to the end of the buffer."""
    if len(body) - offset == _SINGLE.size and version == _SINGLE_VERSION and (single := _read_single_partition(body, offset)) is not None:
        return single
    try:
        request, end = _read_request(body, offset, version)
    except (struct.error, IndexError, UnicodeDecodeError) as error:
        raise DecodeError(f"FetchRequest v{version}: {error}") from None
    if end != len(body):
        raise DecodeError(f"{len(body) - end} bytes after the end of a Fetch request v{version}")
    return request


def _read_single_partition(body: memoryview, offset: int) -> FetchRequestData | None:
    """Decodes a single-partition request on the fast path. Returns None for any other request of the same length."""
    (
        max_wait_ms, min_bytes, max_bytes, isolation_level,
        session_id, session_epoch,
        topic_count, topic_id, partition_count,
        partition, leader_epoch, fetch_offset, last_epoch, start_offset, partition_max_bytes,
        before_high_watermark, high_watermark,
        before_replica, replica_id, replica_epoch, replica_tags,
    ) = _SINGLE.unpack_from(body, offset)  # fmt: skip
    if (topic_count, partition_count, before_high_watermark, before_replica, replica_tags) != _SINGLE_SHAPE:
        return None
    wanted = FetchPartition(
        None, topic_id, partition, fetch_offset, partition_max_bytes, leader_epoch, last_epoch, start_offset, ZERO_ID, high_watermark
    )
    return FetchRequestData(
        partitions=[wanted],
        max_wait_ms=max_wait_ms,
        min_bytes=min_bytes,
        max_bytes=max_bytes,
        replica_id=replica_id,
        replica_epoch=replica_epoch,
        isolation_level=isolation_level,
        session_id=session_id,
        session_epoch=session_epoch,
    )


def _read_request(body: memoryview, offset: int, version: int) -> tuple[FetchRequestData, int]:
    flexible = version >= FIRST_FLEXIBLE_VERSION
    replica_id = -1
    if version < 15:
        (replica_id,) = _INT32.unpack_from(body, offset)
        offset += 4
    max_wait_ms, min_bytes, max_bytes, isolation_level = _LIMITS.unpack_from(body, offset)
    offset += _LIMITS.size
    session_id, session_epoch = 0, -1
    if version >= 7:
        session_id, session_epoch = _SESSION.unpack_from(body, offset)
        offset += _SESSION.size
    partitions, offset = _read_partitions(body, offset, version)
    request = FetchRequestData(
        partitions=partitions,
        max_wait_ms=max_wait_ms,
        min_bytes=min_bytes,
        max_bytes=max_bytes,
        replica_id=replica_id,
        isolation_level=isolation_level,
        session_id=session_id,
        session_epoch=session_epoch,
    )
    if version >= 7:
        request.forgotten, offset = _read_forgotten(body, offset, version)
    if version >= 11:
        request.rack_id, offset = read_string(body, offset, flexible)
    if flexible:
        offset = _read_request_tags(body, offset, version, request)
    return request, offset


def _read_partitions(body: memoryview, offset: int, version: int) -> tuple[list[FetchPartition], int]:
    flexible = version >= FIRST_FLEXIBLE_VERSION
    by_id = version >= FIRST_TOPIC_ID_VERSION
    partitions: list[FetchPartition] = []
    topic_count, offset = read_count(body, offset, flexible, min_element_bytes=2)
    for _ in range(topic_count):
        topic, topic_id, offset = read_topic(body, offset, flexible=flexible, by_id=by_id)
        partition_count, offset = read_count(body, offset, flexible, min_element_bytes=_PARTITION_V4.size)
        for _ in range(partition_count):
            wanted, offset = _read_partition(body, offset, version, topic, topic_id)
            if flexible:
                offset = _read_partition_tags(body, offset, version, wanted)
            partitions.append(wanted)
        if flexible:
            offset = skip_tags(body, offset)
    return partitions, offset


def _read_partition(body: memoryview, offset: int, version: int, topic: str | None, topic_id: bytes | None) -> tuple[FetchPartition, int]:
    leader_epoch = last_fetched_epoch = log_start_offset = -1
    if version >= 12:
        form = _PARTITION_V12
        partition, leader_epoch, fetch_offset, last_fetched_epoch, log_start_offset, max_bytes = form.unpack_from(body, offset)
    elif version >= 9:
        form = _PARTITION_V9
        partition, leader_epoch, fetch_offset, log_start_offset, max_bytes = form.unpack_from(body, offset)
    elif version >= 5:
        form = _PARTITION_V5
        partition, fetch_offset, log_start_offset, max_bytes = form.unpack_from(body, offset)
    else:
        form = _PARTITION_V4
        partition, fetch_offset, max_bytes = form.unpack_from(body, offset)
    wanted = FetchPartition(topic, topic_id, partition, fetch_offset, max_bytes, leader_epoch, last_fetched_epoch, log_start_offset)
    return wanted, offset + form.size


def _read_partition_tags(body: memoryview, offset: int, version: int, wanted: FetchPartition) -> int:
    if version >= 18 and offset + _HIGH_WATERMARK_TAGS.size <= len(body):  # fast path for the usual tags of a follower
        count, tag, size, high_watermark = _HIGH_WATERMARK_TAGS.unpack_from(body, offset)
        if count == 1 and tag == 1 and size == 8:
            wanted.high_watermark = high_watermark
            return offset + _HIGH_WATERMARK_TAGS.size
    fields, offset = read_tags(body, offset)
    for tag, start, end in fields:
        if tag == 0 and version >= 17:
            wanted.replica_directory_id = bytes(body[start:end])
            require_end(tag, start + 16, end)
        elif tag == 1 and version >= 18:
            (wanted.high_watermark,) = _INT64.unpack_from(body, start)
            require_end(tag, start + 8, end)
    return offset


def _read_forgotten(body: memoryview, offset: int, version: int) -> tuple[list[tuple[str | None, bytes | None, int]], int]:
    flexible = version >= FIRST_FLEXIBLE_VERSION
    forgotten: list[tuple[str | None, bytes | None, int]] = []
    topic_count, offset = read_count(body, offset, flexible, min_element_bytes=2)
    for _ in range(topic_count):
        topic, topic_id, offset = read_topic(body, offset, flexible=flexible, by_id=version >= FIRST_TOPIC_ID_VERSION)
        count, offset = read_count(body, offset, flexible, min_element_bytes=4)
        forgotten += [(topic, topic_id, partition) for partition in struct.unpack_from(f">{count}i", body, offset)]
        offset += 4 * count
        if flexible:
            offset = skip_tags(body, offset)
    return forgotten, offset


def _read_request_tags(body: memoryview, offset: int, version: int, request: FetchRequestData) -> int:
    fields, offset = read_tags(body, offset)
    for tag, start, end in fields:
        if tag == 0:
            request.cluster_id, last = read_nullable_string(body, start, True)
            require_end(tag, last, end)
        elif tag == 1 and version >= 15:
            request.replica_id, request.replica_epoch = _REPLICA.unpack_from(body, start)
            require_end(tag, skip_tags(body, start + _REPLICA.size), end)
    return offset


def encode_fetch_request(version: int, correlation_id: int, client_id: str | None, request: FetchRequestData) -> bytes:
    """Returns a complete request frame with its length prefix. Fields that the version lacks are omitted."""
    flexible = version >= FIRST_FLEXIBLE_VERSION
    out = start_request(FETCH_KEY, version, correlation_id, client_id)
    if version == _SINGLE_VERSION and (single := _single_partition_body(request)) is not None:
        return finish_frame(out + single)
    if version < 15:
        out += _INT32.pack(request.replica_id)
    out += _LIMITS.pack(request.max_wait_ms, request.min_bytes, request.max_bytes, request.isolation_level)
    if version >= 7:
        out += _SESSION.pack(request.session_id, request.session_epoch)
    topics = by_topic(request.partitions)
    write_count(out, len(topics), flexible)
    for partitions in topics:
        write_topic(out, partitions[0].topic, partitions[0].topic_id, flexible=flexible, by_id=version >= FIRST_TOPIC_ID_VERSION)
        write_count(out, len(partitions), flexible)
        for partition in partitions:
            _write_partition(out, partition, version)
        if flexible:
            out.append(0)
    if version >= 7:
        _write_forgotten(out, request.forgotten, version)
    if version >= 11:
        write_string(out, request.rack_id, flexible)
    if flexible:
        _write_request_tags(out, request, version)
    return finish_frame(out)


def _single_partition_body(request: FetchRequestData) -> bytes | None:
    """Encodes the body of a single-partition request on the fast path. Returns None if the request has any other shape."""
    if len(request.partitions) != 1 or request.replica_id < 0 or request.forgotten or request.rack_id or request.cluster_id is not None:
        return None
    (wanted,) = request.partitions
    if wanted.high_watermark == UNKNOWN_HIGH_WATERMARK or wanted.replica_directory_id != ZERO_ID:
        return None
    return _SINGLE.pack(
        request.max_wait_ms, request.min_bytes, request.max_bytes, request.isolation_level,
        request.session_id, request.session_epoch,
        ONE_ELEMENT, wanted.topic_id, ONE_ELEMENT,
        wanted.partition, wanted.current_leader_epoch, wanted.fetch_offset,
        wanted.last_fetched_epoch, wanted.log_start_offset, wanted.partition_max_bytes,
        _BEFORE_HIGH_WATERMARK, wanted.high_watermark,
        _BEFORE_REPLICA, request.replica_id, request.replica_epoch, 0,
    )  # fmt: skip


def _write_partition(out: bytearray, wanted: FetchPartition, version: int) -> None:
    partition = wanted.partition
    leader_epoch = wanted.current_leader_epoch
    fetch_offset = wanted.fetch_offset
    log_start_offset, max_bytes = wanted.log_start_offset, wanted.partition_max_bytes
    if version >= 12:
        out += _PARTITION_V12.pack(partition, leader_epoch, fetch_offset, wanted.last_fetched_epoch, log_start_offset, max_bytes)
        _write_partition_tags(out, wanted, version)
    elif version >= 9:
        out += _PARTITION_V9.pack(partition, leader_epoch, fetch_offset, log_start_offset, max_bytes)
    elif version >= 5:
        out += _PARTITION_V5.pack(partition, fetch_offset, log_start_offset, max_bytes)
    else:
        out += _PARTITION_V4.pack(partition, fetch_offset, max_bytes)


def _write_partition_tags(out: bytearray, wanted: FetchPartition, version: int) -> None:
    has_directory = version >= 17 and wanted.replica_directory_id != ZERO_ID
    has_high_watermark = version >= 18 and wanted.high_watermark != UNKNOWN_HIGH_WATERMARK
    out.append(has_directory + has_high_watermark)
    if has_directory:
        out += b"\x00\x10" + wanted.replica_directory_id
    if has_high_watermark:
        out += _HIGH_WATERMARK_TAG.pack(1, 8, wanted.high_watermark)


def _write_forgotten(out: bytearray, forgotten: Sequence[tuple[str | None, bytes | None, int]], version: int) -> None:
    flexible = version >= FIRST_FLEXIBLE_VERSION
    if not forgotten:
        write_count(out, 0, flexible)
        return
    topics = [(topic, [partition for _, _, partition in group]) for topic, group in groupby(forgotten, lambda entry: entry[:2])]
    write_count(out, len(topics), flexible)
    for (topic, topic_id), partitions in topics:
        write_topic(out, topic, topic_id, flexible=flexible, by_id=version >= FIRST_TOPIC_ID_VERSION)
        write_count(out, len(partitions), flexible)
        out += struct.pack(f">{len(partitions)}i", *partitions)
        if flexible:
            out.append(0)


def _write_request_tags(out: bytearray, request: FetchRequestData, version: int) -> None:
    has_cluster_id = request.cluster_id is not None
    has_replica_state = version >= 15 and (request.replica_id != -1 or request.replica_epoch != -1)
    out.append(has_cluster_id + has_replica_state)
    if request.cluster_id is not None:
        value = bytearray()
        write_string(value, request.cluster_id, True)
        out.append(0)
        write_unsigned_varint(out, len(value))
        out += value
    if has_replica_state:
        out += _REPLICA_TAG.pack(1, _REPLICA_TAG.size - 2, request.replica_id, request.replica_epoch, 0)

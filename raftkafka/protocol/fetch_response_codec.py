"""The specialized codec for Fetch responses. See `fetch_codec` for its invariants.

Consecutive results of one topic share a topic entry, and results keep their order.

A consumer or follower that is caught up usually gets only the records of one partition. For such a single-partition response, a fast path
reads and writes all fields before the records with one `struct` call.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError
from raftkafka.protocol.api_keys import FETCH_KEY
from raftkafka.protocol.fetch_request_codec import FIRST_FLEXIBLE_VERSION, FIRST_TOPIC_ID_VERSION
from raftkafka.protocol.framing import start_response
from raftkafka.protocol.hot_path import (
    ONE_ELEMENT,
    NodeEndpoint,
    by_topic,
    leader_section,
    read_count,
    read_leader,
    read_node_endpoints,
    read_nullable_count,
    read_records,
    read_tags,
    read_topic,
    require_end,
    skip_tags,
    write_count,
    write_node_endpoints,
    write_topic,
)

COPY_BELOW_BYTES = 1024
"""Records smaller than this are copied into the header buffer, which is cheaper than passing separate buffers to sendmsg."""

_INT32 = struct.Struct(">i")
_RESPONSE_START = struct.Struct(">ihi")
_RESULT_V4 = struct.Struct(">ihqq")
_RESULT_V5 = struct.Struct(">ihqqq")
_RESULT_V12 = struct.Struct(">ihqqqBi")
"""A partition result from version 12, including null aborted transactions and the preferred read replica."""
_ABORTED = struct.Struct(">qq")
_EPOCH_END = struct.Struct(">iq")

_SINGLE_START = struct.Struct(">ihi B16sB ihqqq Bi")
_SINGLE_END = bytes(3)
"""The empty tagged-field sections of the partition, the topic and the response."""


@attrs.define
class FetchPartitionResult:
    """The result of a fetch for one partition.

    `diverging_epoch` is (epoch, end offset), `current_leader` is (leader id, leader epoch), and an aborted transaction is (producer id,
    first
    offset). `records` are consecutive buffers with a total of `records_size` bytes.
    """

    topic: str | None
    topic_id: bytes | None
    partition: int
    error_code: int = 0
    high_watermark: int = -1
    last_stable_offset: int = -1
    log_start_offset: int = -1
    diverging_epoch: tuple[int, int] | None = None
    current_leader: tuple[int, int] | None = None
    aborted_transactions: list[tuple[int, int]] | None = None
    preferred_read_replica: int = -1
    records: Sequence[Buffer] = ()
    records_size: int = 0


@attrs.define(kw_only=True)
class FetchResponseData:
    """A Fetch response with a flat list of partitions."""

    error_code: int = 0
    session_id: int = 0
    throttle_time_ms: int = 0
    partitions: list[FetchPartitionResult] = attrs.field(factory=list)
    node_endpoints: list[NodeEndpoint] = attrs.field(factory=list)


def encode_fetch_response(
    version: int,
    correlation_id: int,
    results: Sequence[FetchPartitionResult],
    *,
    error_code: int = 0,
    session_id: int = 0,
    throttle_time_ms: int = 0,
    node_endpoints: Sequence[NodeEndpoint] = (),
) -> list[Buffer]:
    """Returns a complete response frame, with its length prefix, as buffers for sendmsg. Large record buffers are not copied."""
    flexible = version >= FIRST_FLEXIBLE_VERSION
    head = start_response(FETCH_KEY, version, correlation_id)
    buffers: list[Buffer] = [head]
    if len(results) == 1 and version >= FIRST_TOPIC_ID_VERSION and not node_endpoints and _has_only_small_records(single := results[0]):
        head += _SINGLE_START.pack(
            throttle_time_ms, error_code, session_id,
            ONE_ELEMENT, single.topic_id, ONE_ELEMENT,
            single.partition, single.error_code, single.high_watermark, single.last_stable_offset, single.log_start_offset,
            0, single.preferred_read_replica,
        )  # fmt: skip
        write_count(head, single.records_size, flexible)
        head += b"".join((*single.records, _SINGLE_END))
        _INT32.pack_into(head, 0, len(head) - 4)
        return buffers
    head += _RESPONSE_START.pack(throttle_time_ms, error_code, session_id) if version >= 7 else _INT32.pack(throttle_time_ms)
    topics = by_topic(results)
    write_count(head, len(topics), flexible)
    for of_topic in topics:
        write_topic(head, of_topic[0].topic, of_topic[0].topic_id, flexible=flexible, by_id=version >= FIRST_TOPIC_ID_VERSION)
        write_count(head, len(of_topic), flexible)
        for result in of_topic:
            head = _write_result(head, result, version, buffers)
        if flexible:
            head.append(0)
    if version >= 16:
        write_node_endpoints(head, node_endpoints)
    elif flexible:
        head.append(0)
    _INT32.pack_into(buffers[0], 0, (len(head) if len(buffers) == 1 else sum(map(len, buffers))) - 4)
    return buffers


def _has_only_small_records(result: FetchPartitionResult) -> bool:
    has_optional_fields = result.aborted_transactions is not None or result.diverging_epoch is not None or result.current_leader is not None
    return result.records_size < COPY_BELOW_BYTES and not has_optional_fields


def _write_result(head: bytearray, result: FetchPartitionResult, version: int, buffers: list[Buffer]) -> bytearray:
    """Appends a result, and returns the buffer for the bytes that follow. That is a new buffer if the records were not
    copied into `head`.
    """
    flexible = version >= FIRST_FLEXIBLE_VERSION
    partition, error_code, high_watermark = result.partition, result.error_code, result.high_watermark
    last_stable_offset, log_start_offset, aborted = result.last_stable_offset, result.log_start_offset, result.aborted_transactions
    if flexible and aborted is None:
        head += _RESULT_V12.pack(
            partition, error_code, high_watermark, last_stable_offset, log_start_offset, 0, result.preferred_read_replica
        )
    else:
        if version >= 5:
            head += _RESULT_V5.pack(partition, error_code, high_watermark, last_stable_offset, log_start_offset)
        else:
            head += _RESULT_V4.pack(partition, error_code, high_watermark, last_stable_offset)
        _write_aborted(head, aborted, flexible)
        if version >= 11:
            head += _INT32.pack(result.preferred_read_replica)
    write_count(head, result.records_size, flexible)
    if result.records_size < COPY_BELOW_BYTES:
        for buffer in result.records:
            head += buffer
    else:
        buffers += result.records
        head = bytearray()
        buffers.append(head)
    if flexible and result.diverging_epoch is None and result.current_leader is None:
        head.append(0)
    elif flexible:
        _write_result_tags(head, result)
    return head


def _write_aborted(head: bytearray, aborted: Sequence[tuple[int, int]] | None, flexible: bool) -> None:
    write_count(head, -1 if aborted is None else len(aborted), flexible)
    for producer_id, first_offset in aborted or ():
        head += _ABORTED.pack(producer_id, first_offset)
        if flexible:
            head.append(0)


def _write_result_tags(head: bytearray, result: FetchPartitionResult) -> None:
    head.append((result.diverging_epoch is not None) + (result.current_leader is not None))
    if result.diverging_epoch is not None:
        head += b"\x00\x0d" + _EPOCH_END.pack(*result.diverging_epoch) + b"\x00"
    if result.current_leader is not None:
        head += b"\x01" + leader_section(result.current_leader)


def decode_fetch_response(frame: memoryview, offset: int, version: int) -> FetchResponseData:
    """Decodes the response body that extends from `offset` to the end of the buffer. Its records are views into the buffer."""
    try:
        if version >= FIRST_TOPIC_ID_VERSION and (single := _read_single_partition(frame, offset)) is not None:
            return single
        response, end = _read_response(frame, offset, version)
    except (struct.error, IndexError, UnicodeDecodeError) as error:
        raise DecodeError(f"FetchResponse v{version}: {error}") from None
    if end != len(frame):
        raise DecodeError(f"{len(frame) - end} bytes after the end of a Fetch response v{version}")
    return response


def _read_single_partition(frame: memoryview, offset: int) -> FetchResponseData | None:
    """Decodes a single-partition response on the fast path. Returns None for any other response."""
    if len(frame) - offset <= _SINGLE_START.size:
        return None
    (
        throttle_time_ms, error_code, session_id,
        topic_count, topic_id, partition_count,
        partition, partition_error_code, high_watermark, last_stable_offset, log_start_offset,
        aborted_count, preferred_read_replica,
    ) = _SINGLE_START.unpack_from(frame, offset)  # fmt: skip
    if topic_count != ONE_ELEMENT or partition_count != ONE_ELEMENT or aborted_count:
        return None
    records, offset = read_records(frame, offset + _SINGLE_START.size, True)
    if frame[offset:] != _SINGLE_END:
        return None
    result = FetchPartitionResult(None, topic_id, partition, partition_error_code, high_watermark, last_stable_offset, log_start_offset)
    result.preferred_read_replica = preferred_read_replica
    if records:
        result.records, result.records_size = (records,), len(records)
    return FetchResponseData(throttle_time_ms=throttle_time_ms, error_code=error_code, session_id=session_id, partitions=[result])


def _read_response(frame: memoryview, offset: int, version: int) -> tuple[FetchResponseData, int]:
    flexible = version >= FIRST_FLEXIBLE_VERSION
    throttle_time_ms, error_code, session_id = 0, 0, 0
    if version >= 7:
        throttle_time_ms, error_code, session_id = _RESPONSE_START.unpack_from(frame, offset)
        offset += _RESPONSE_START.size
    else:
        (throttle_time_ms,) = _INT32.unpack_from(frame, offset)
        offset += 4
    response = FetchResponseData(throttle_time_ms=throttle_time_ms, error_code=error_code, session_id=session_id)
    topic_count, offset = read_count(frame, offset, flexible, min_element_bytes=2)
    for _ in range(topic_count):
        topic, topic_id, offset = read_topic(frame, offset, flexible=flexible, by_id=version >= FIRST_TOPIC_ID_VERSION)
        count, offset = read_count(frame, offset, flexible, min_element_bytes=_RESULT_V4.size)
        for _ in range(count):
            result = FetchPartitionResult(topic, topic_id, -1)
            offset = _read_result(frame, offset, version, result)
            response.partitions.append(result)
        if flexible:
            offset = skip_tags(frame, offset)
    if flexible and not frame[offset]:
        offset += 1
    elif flexible:
        fields, offset = read_tags(frame, offset)
        for tag, start, end in fields:
            if tag == 0 and version >= 16:
                response.node_endpoints, last = read_node_endpoints(frame[:end], start)
                require_end(tag, last, end)
    return response, offset


def _read_result(frame: memoryview, offset: int, version: int, result: FetchPartitionResult) -> int:
    flexible = version >= FIRST_FLEXIBLE_VERSION
    if version >= 5:
        (
            result.partition,
            result.error_code,
            result.high_watermark,
            result.last_stable_offset,
            result.log_start_offset,
        ) = _RESULT_V5.unpack_from(frame, offset)
        offset += _RESULT_V5.size
    else:
        result.partition, result.error_code, result.high_watermark, result.last_stable_offset = _RESULT_V4.unpack_from(frame, offset)
        offset += _RESULT_V4.size
    result.aborted_transactions, offset = _read_aborted(frame, offset, flexible)
    if version >= 11:
        (result.preferred_read_replica,) = _INT32.unpack_from(frame, offset)
        offset += 4
    records, offset = read_records(frame, offset, flexible)
    if records:
        result.records, result.records_size = (records,), len(records)
    if flexible and not frame[offset]:
        offset += 1
    elif flexible:
        fields, offset = read_tags(frame, offset)
        for tag, start, end in fields:
            if tag == 0:
                result.diverging_epoch = _EPOCH_END.unpack_from(frame, start)
                require_end(tag, skip_tags(frame, start + _EPOCH_END.size), end)
            elif tag == 1:
                result.current_leader, last = read_leader(frame, start)
                require_end(tag, last, end)
    return offset


def _read_aborted(frame: memoryview, offset: int, flexible: bool) -> tuple[list[tuple[int, int]] | None, int]:
    if flexible and not frame[offset]:
        return None, offset + 1
    count, offset = read_nullable_count(frame, offset, flexible, min_element_bytes=_ABORTED.size)
    if count < 0:
        return None, offset
    aborted: list[tuple[int, int]] = []
    for _ in range(count):
        aborted.append(_ABORTED.unpack_from(frame, offset))
        offset += _ABORTED.size
        if flexible:
            offset = skip_tags(frame, offset)
    return aborted, offset

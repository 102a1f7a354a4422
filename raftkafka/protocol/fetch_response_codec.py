"""The specialized codec for Fetch responses. See `fetch_codec` for its invariants.

Consecutive results of one topic share a topic entry, and results keep their order.

A consumer or follower that is caught up usually gets a few partitions of one topic, without optional fields. For such a response, a fast
path reads and writes the fields before the records of each partition with one `struct` call.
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
    read_records,
    read_tags,
    read_topic,
    require_end,
    skip_tags,
    write_count,
    write_node_endpoints,
    write_topic,
)
from raftkafka.protocol.primitives import read_unsigned_varint, write_unsigned_varint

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
_SNAPSHOT_ID = struct.Struct(">qi")

_ONE_TOPIC_START = struct.Struct(">ihi B16sB")
_ONE_TOPIC_END = bytes(2)
"""The empty tagged-field sections of the topic and the response."""
_MAX_ONE_BYTE_COUNT = 0x7E


@attrs.define
class FetchPartitionResult:
    """The result of a fetch for one partition.

    `diverging_epoch` is (epoch, end offset), `current_leader` is (leader id, leader epoch), `snapshot_id` is (end offset, epoch), and an
    aborted transaction is (producer id, first offset). `records` are consecutive buffers with a total of `records_size` bytes.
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
    snapshot_id: tuple[int, int] | None = None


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
    if version >= FIRST_TOPIC_ID_VERSION and not node_endpoints and _are_plain_results_of_one_topic(results):
        head += _ONE_TOPIC_START.pack(throttle_time_ms, error_code, session_id, ONE_ELEMENT, results[0].topic_id, len(results) + 1)
        _write_plain_results(head, results, buffers)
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


def _are_plain_results_of_one_topic(results: Sequence[FetchPartitionResult]) -> bool:
    if not 0 < len(results) <= _MAX_ONE_BYTE_COUNT:
        return False
    topic_id = results[0].topic_id
    for result in results:
        has_tags = result.diverging_epoch or result.current_leader or result.snapshot_id
        if has_tags or result.aborted_transactions is not None or result.topic_id != topic_id:
            return False
    return topic_id is not None and len(topic_id) == 16


def _write_plain_results(head: bytearray, results: Sequence[FetchPartitionResult], buffers: list[Buffer]) -> None:
    """Writes the rest of a one-topic response on the fast path."""
    frame, size_bytes = head, -4
    for result in results:
        head += _RESULT_V12.pack(
            result.partition, result.error_code, result.high_watermark, result.last_stable_offset, result.log_start_offset,
            0, result.preferred_read_replica,
        )  # fmt: skip
        write_unsigned_varint(head, result.records_size + 1)
        if result.records_size < COPY_BELOW_BYTES:
            for buffer in result.records:
                head += buffer
        else:
            size_bytes += len(head) + result.records_size
            head = bytearray()
            buffers += result.records
            buffers.append(head)
        head.append(0)
    head += _ONE_TOPIC_END
    _INT32.pack_into(frame, 0, size_bytes + len(head))


def _write_result(head: bytearray, result: FetchPartitionResult, version: int, buffers: list[Buffer]) -> bytearray:
    """Appends a result, and returns the buffer for the bytes that follow. That is a new buffer if the records were not
    copied into `head`.
    """
    flexible = version >= FIRST_FLEXIBLE_VERSION
    partition = result.partition
    error_code = result.error_code
    high_watermark = result.high_watermark
    last_stable_offset = result.last_stable_offset
    log_start_offset = result.log_start_offset
    aborted = result.aborted_transactions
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
    if flexible and result.diverging_epoch is None and result.current_leader is None and result.snapshot_id is None:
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
    head.append((result.diverging_epoch is not None) + (result.current_leader is not None) + (result.snapshot_id is not None))
    if result.diverging_epoch is not None:
        head += b"\x00\x0d" + _EPOCH_END.pack(*result.diverging_epoch) + b"\x00"
    if result.current_leader is not None:
        head += b"\x01" + leader_section(result.current_leader)
    if result.snapshot_id is not None:
        head += b"\x02\x0d" + _SNAPSHOT_ID.pack(*result.snapshot_id) + b"\x00"


def decode_fetch_response(frame: memoryview, offset: int, version: int) -> FetchResponseData:
    """Decodes the response body that extends from `offset` to the end of the buffer. Its records are views into the buffer."""
    try:
        if version >= FIRST_TOPIC_ID_VERSION and (plain := _read_one_topic(frame, offset)) is not None:
            return plain
        response, end = _read_response(frame, offset, version)
    except (struct.error, IndexError, UnicodeDecodeError) as error:
        raise DecodeError(f"FetchResponse v{version}: {error}") from None
    if end != len(frame):
        raise DecodeError(f"{len(frame) - end} bytes after the end of a Fetch response v{version}")
    return response


def _read_one_topic(frame: memoryview, offset: int) -> FetchResponseData | None:
    """Decodes a response with one topic and no optional fields on the fast path. Returns None for any other response."""
    size_bytes = len(frame)
    if size_bytes - offset <= _ONE_TOPIC_START.size:
        return None
    throttle_time_ms, error_code, session_id, topic_count, topic_id, count_byte = _ONE_TOPIC_START.unpack_from(frame, offset)
    if topic_count != ONE_ELEMENT or not 0 < count_byte - 1 <= _MAX_ONE_BYTE_COUNT:
        return None
    offset += _ONE_TOPIC_START.size
    results = []
    for _ in range(count_byte - 1):
        if size_bytes - offset <= _RESULT_V12.size:
            return None
        partition, code, high_watermark, stable_offset, start_offset, aborted_count, preferred = _RESULT_V12.unpack_from(frame, offset)
        if aborted_count:
            return None
        length, start = read_unsigned_varint(frame, offset + _RESULT_V12.size)
        end = start + length - 1 if length else start
        if end >= size_bytes or frame[end]:
            return None
        records = (frame[start:end],) if end > start else ()
        results.append(
            FetchPartitionResult(
                None, topic_id, partition, code, high_watermark, stable_offset, start_offset,
                None, None, None, preferred, records, end - start,
            )
        )  # fmt: skip
        offset = end + 1
    if frame[offset:] != _ONE_TOPIC_END:
        return None
    return FetchResponseData(throttle_time_ms=throttle_time_ms, error_code=error_code, session_id=session_id, partitions=results)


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
            elif tag == 2:
                result.snapshot_id = _SNAPSHOT_ID.unpack_from(frame, start)
                require_end(tag, skip_tags(frame, start + _SNAPSHOT_ID.size), end)
    return offset


def _read_aborted(frame: memoryview, offset: int, flexible: bool) -> tuple[list[tuple[int, int]] | None, int]:
    if flexible and not frame[offset]:
        return None, offset + 1
    count, offset = read_count(frame, offset, flexible, nullable=True, min_element_bytes=_ABORTED.size)
    if count < 0:
        return None, offset
    aborted: list[tuple[int, int]] = []
    for _ in range(count):
        aborted.append(_ABORTED.unpack_from(frame, offset))
        offset += _ABORTED.size
        if flexible:
            offset = skip_tags(frame, offset)
    return aborted, offset

"""Malformed batches are rejected, unusual but valid batches are stored and readable, and the broker keeps serving.

The error codes are those that Apache Kafka 4.3.1 returns for the same bytes. Where it returns UNKNOWN_SERVER_ERROR, this broker returns a
specific error.
"""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from raftkafka.base.errors import ErrorCode
from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.protocol.messages.fetch import PartitionData as FetchPartitionData
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.record_batch import Record, batches, build_batch, decode_records
from tests.broker.one_node import START_MS, OneNode
from tests.broker.records import produce
from tests.broker.test_record_checks import errors, offset_for
from tests.storage.odd_batches import altered, damaged_batches, odd_batches

TIME = START_MS - 60_000
LATEST_TIME = -3
LATEST = -1


@pytest.mark.parametrize(
    "configs", [{}, {"cleanup_policy": "compact"}, {"compression_type": "zstd"}, {"message_timestamp_type": "LogAppendTime"}]
)
def test_malformed_batches_are_rejected(configs: dict[str, str]) -> None:
    node = OneNode()
    node.create_topic("events", **configs)
    for what, batch in damaged_batches(TIME).items():
        result = produce(node, "events", batch)
        assert (what, result.error_code, result.base_offset) == (what, ErrorCode.INVALID_RECORD, -1)
    assert produce(node, "events", build_batch([Record(0, TIME, b"key", b"good")])).base_offset == 0


@pytest.mark.slow
@pytest.mark.parametrize("configs", [{}, {"compression_type": "gzip"}])
def test_unusual_batches_are_stored_and_found_by_timestamp(configs: dict[str, str]) -> None:
    for number, (what, batch) in enumerate(odd_batches(TIME).items()):
        if number % 10 == 0:
            node = OneNode()
        topic = f"events-{number}"
        node.create_topic(topic, **configs)
        result = produce(node, topic, batch)
        assert (what, result.error_code, result.base_offset) == (what, ErrorCode.NONE, 0)
        latest = offset_for(node, topic, LATEST_TIME)
        assert (what, latest.error_code) == (what, ErrorCode.NONE)
        if "time at all" not in what and "before 1970" not in what:
            assert (what, latest.timestamp) == (what, TIME)
            assert (what, offset_for(node, topic, TIME).offset) == (what, latest.offset)
            assert (what, offset_for(node, topic, TIME + 1).offset) == (what, -1)
        assert produce(node, topic, build_batch([Record(0, TIME, b"key", b"next")])).error_code == ErrorCode.NONE


def test_log_append_time_flag_from_a_producer_is_rejected() -> None:
    node = OneNode()
    node.create_topic("events", message_timestamp_type="LogAppendTime")
    result = produce(node, "events", altered(build_batch([Record(0, TIME, b"key", b"value")]), attributes=8))
    assert result.error_code == ErrorCode.INVALID_TIMESTAMP
    assert [index for index, _ in errors(result)] == [0]


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"producer_id": 7}, ErrorCode.INVALID_RECORD),
        ({"producer_id": 7, "producer_epoch": 0}, ErrorCode.INVALID_RECORD),
        ({"producer_id": 7, "producer_epoch": 0, "base_sequence": -7}, ErrorCode.INVALID_RECORD),
        ({"producer_id": 7, "producer_epoch": -5, "base_sequence": 0}, ErrorCode.INVALID_PRODUCER_EPOCH),
        ({"producer_id": 7, "base_sequence": 0}, ErrorCode.NONE),
        ({"producer_epoch": 0}, ErrorCode.NONE),
        ({"base_sequence": 0}, ErrorCode.NONE),
        ({"attributes": 5}, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE),
        ({"attributes": 0x20}, ErrorCode.INVALID_RECORD),
        ({"base_offset": 5}, ErrorCode.INVALID_RECORD),
        ({"magic": 1}, ErrorCode.INVALID_RECORD),
        ({"magic": 3}, ErrorCode.CORRUPT_MESSAGE),
    ],
)
def test_batch_header_fields_are_validated(fields: dict[str, int], code: ErrorCode) -> None:
    node = OneNode()
    node.create_topic("events")
    assert produce(node, "events", altered(build_batch([Record(0, TIME, b"key", b"value")]), **fields)).error_code == code


def test_producer_without_an_epoch_may_skip_sequences_and_is_deduplicated() -> None:
    node = OneNode()
    node.create_topic("events")
    sent = [altered(build_batch([Record(0, TIME, b"key", b"v")]), producer_id=7, base_sequence=sequence) for sequence in (0, 5, 5)]
    assert [produce(node, "events", batch).base_offset for batch in sent] == [0, 1, 1]


def test_zstd_requires_produce_version_7() -> None:
    node = OneNode()
    node.create_topic("events")
    batch = build_batch([Record(0, TIME, b"key", b"value")], compression=Compression.ZSTD)
    assert produce(node, "events", batch, version=6).error_code == ErrorCode.UNSUPPORTED_COMPRESSION_TYPE
    assert produce(node, "events", batch, version=7).error_code == ErrorCode.NONE


@pytest.mark.slow
@pytest.mark.parametrize(
    "configs",
    [{}, *(pytest.param(each, marks=pytest.mark.slow) for each in ({"compression_type": "zstd"}, {"cleanup_policy": "compact"}))],
)
def test_batch_that_decompresses_too_far_gets_message_too_large(configs: dict[str, str]) -> None:
    node = OneNode()
    node.create_topic("events", **configs)
    for codec in (Compression.GZIP, Compression.LZ4, Compression.ZSTD):
        zeros = build_batch([Record(0, TIME, b"key", bytes(17 << 20))], compression=codec)
        assert len(zeros) < 100_000
        assert produce(node, "events", zeros).error_code == ErrorCode.MESSAGE_TOO_LARGE
        assert produce(node, "events", build_batch([Record(0, TIME, b"key", bytes(15 << 20))], compression=codec)).error_code == 0
    many = altered(
        build_batch([Record(0, TIME, b"key", b"")] * 100, compression=Compression.GZIP), record_count=200_000, last_offset_delta=199_999
    )
    assert produce(node, "events", many).error_code == ErrorCode.MESSAGE_TOO_LARGE


def test_trailing_partial_batch_is_ignored() -> None:
    node = OneNode()
    node.create_topic("events")
    batch = build_batch([Record(0, TIME, b"key", b"value")])
    assert [produce(node, "events", batch + behind).base_offset for behind in (b"xyz", batch[:70], b"")] == [0, 1, 2]
    assert produce(node, "events", batch + batch).error_code == ErrorCode.INVALID_RECORD


def test_record_errors_include_the_log_start_offset() -> None:
    node = OneNode()
    node.create_topic("events")
    good = build_batch([Record(0, TIME, b"key", b"value")])
    rejected = {
        "a control batch": (altered(good, attributes=0x20), ErrorCode.INVALID_RECORD, 0),
        "a far future": (build_batch([Record(0, TIME + 9_000_000, b"", b"")]), ErrorCode.INVALID_TIMESTAMP, 0),
        "a wrong checksum": (good[:-1] + b"x", ErrorCode.CORRUPT_MESSAGE, -1),
        "too large": (build_batch([Record(0, TIME, b"key", bytes(1 << 21))]), ErrorCode.MESSAGE_TOO_LARGE, -1),
    }
    for what, (batch, code, log_start_offset) in rejected.items():
        result = produce(node, "events", batch)
        assert (what, result.error_code, result.log_start_offset) == (what, code, log_start_offset)


TIMESTAMPS = (-6, -5, -4, -3, -2, -1, 0, 1, TIME - 2, TIME, TIME + 1, TIME + 7, 2**62, 2**63 - 1)


def fetched(node: OneNode, topic: str, offset: int, isolation_level: int) -> FetchPartitionData:
    partition = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=300)
    requested = [FetchTopic(topic=topic, partitions=[partition])]
    request = FetchRequest(replica_id=-1, max_wait_ms=0, min_bytes=0, isolation_level=isolation_level, session_epoch=-1, topics=requested)
    return node.request(request, FetchResponse, version=11).responses[0].partitions[0]


@settings(deadline=None, max_examples=settings.default.max_examples // 4, suppress_health_check=[HealthCheck.too_slow])
@given(
    sent=st.lists(st.sampled_from(sorted({**damaged_batches(TIME), **odd_batches(TIME)})), min_size=1, max_size=12),
    configs=st.sampled_from(
        [
            {},
            {"cleanup_policy": "compact", "min_cleanable_dirty_ratio": "0.01"},
            {"compression_type": "lz4"},
            {"message_timestamp_type": "LogAppendTime"},
            {"retention_ms": "1000"},
        ]
    ),
)
def test_log_stays_readable_after_any_sequence_of_batches(sent: list[str], configs: dict[str, str]) -> None:
    node = OneNode(log_retention_check_interval_ms="1000", log_cleaner_backoff_ms="100")
    node.create_topic("events", segment_bytes="1048576", segment_ms="500", **configs)
    known = {**damaged_batches(TIME), **odd_batches(TIME)}
    for what in sent:
        produce(node, "events", known[what])
    for _ in range(2):
        for timestamp in TIMESTAMPS:
            result = offset_for(node, "events", timestamp)
            assert (timestamp, result.error_code) == (timestamp, ErrorCode.NONE)
        start_offset, end_offset = offset_for(node, "events", -2).offset, offset_for(node, "events", LATEST).offset
        for offset in range(start_offset, end_offset + 1):
            data = fetched(node, "events", offset, isolation_level=offset % 2)
            assert (data.error_code, bool(data.records)) == (ErrorCode.NONE, offset < end_offset)
        node.run(3_000)  # segments are rolled, cleaned and expire
        produce(node, "events", build_batch([Record(0, TIME, b"key", b"next")]))
    assert not [event for event in node.observed if event.kind in (UNEXPECTED_FAILURE, "log-offline", "log-not-cleaned")]


@pytest.mark.slow
def test_rejected_batches_are_absent_and_offsets_are_consecutive_after_a_kill() -> None:
    node = OneNode()
    node.create_topic("events")
    odd, good = odd_batches(TIME), build_batch([Record(0, TIME, b"key", b"value")])
    for batch, code in (
        (odd["the offset 0 twice"], ErrorCode.NONE),
        (damaged_batches(TIME)["GZIP cut short"], ErrorCode.INVALID_RECORD),
        (damaged_batches(TIME)["a length of 6 bytes"], ErrorCode.INVALID_RECORD),
        (odd["offsets with a gap"], ErrorCode.NONE),
        (altered(good, attributes=5), ErrorCode.UNSUPPORTED_COMPRESSION_TYPE),
        (build_batch([Record(0, TIME, b"key", bytes(17 << 20))], compression=Compression.ZSTD), ErrorCode.MESSAGE_TOO_LARGE),
        (odd["an offset twice, compressed"], ErrorCode.NONE),
    ):
        assert produce(node, "events", batch).error_code == code
        node.restart()
        node.run(2_000)
    data = fetched(node, "events", 0, isolation_level=0)
    stored = data.records or b""
    assert [record.offset for position, _ in batches(stored) for record in decode_records(stored, position)] == list(range(6))
    assert data.high_watermark == 6


def test_invalid_acks_are_rejected_before_the_append() -> None:
    node = OneNode()
    node.create_topic("orders")
    batch = build_batch([Record(offset=0, timestamp=TIME, key=None, value=b"a")])
    assert produce(node, "orders", batch, acks=2).error_code == ErrorCode.INVALID_REQUIRED_ACKS
    assert produce(node, "orders", batch).base_offset == 0

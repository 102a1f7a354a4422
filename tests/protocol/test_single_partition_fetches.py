"""Tests that the fast paths for small fetches match the general codec, also for messages that almost qualify for them."""

from __future__ import annotations

from collections.abc import Iterator
from types import ModuleType
from typing import Any

import attrs
import pytest

from raftkafka.base.errors import DecodeError
from raftkafka.protocol import fetch_codec, fetch_request_codec, fetch_response_codec
from raftkafka.protocol.fetch_codec import UNKNOWN_HIGH_WATERMARK, FetchPartition, FetchPartitionResult, FetchRequestData
from raftkafka.protocol.framing import RequestHeader, encode_request, encode_response, write_message
from raftkafka.protocol.messages import fetch

from .test_hot_codecs import declared_fetch_request, declared_fetch_result

VERSION = 18
TOPIC_ID = bytes(range(16))
WANTED = FetchPartition(None, TOPIC_ID, 21, 22, 23, 24, 25, 26, high_watermark=27)
REQUEST = FetchRequestData(
    partitions=[WANTED], max_wait_ms=2, min_bytes=3, max_bytes=4, replica_id=5, replica_epoch=6, session_id=7, session_epoch=8
)
RESULT = FetchPartitionResult(None, TOPIC_ID, 21, 22, 23, 24, 25, preferred_read_replica=26, records=(b"records",), records_size=7)


def response_with(*results: FetchPartitionResult) -> fetch.FetchResponse:
    topic = fetch.FetchableTopicResponse(topic_id=TOPIC_ID, partitions=[declared_fetch_result(result) for result in results])
    return fetch.FetchResponse(throttle_time_ms=3, error_code=4, session_id=5, responses=[topic])


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"rack_id": "a"},
        {"cluster_id": ""},
        {"replica_id": -1, "replica_epoch": -1},
        {"forgotten": [(None, TOPIC_ID, 1)]},
        {"partitions": [WANTED, WANTED]},
        {"partitions": [attrs.evolve(WANTED, high_watermark=UNKNOWN_HIGH_WATERMARK)]},
        {"partitions": [attrs.evolve(WANTED, replica_directory_id=TOPIC_ID)]},
    ],
)
def test_request_matches_declared_codec(changes: dict[str, Any]) -> None:
    request = attrs.evolve(REQUEST, **changes)
    declared = declared_fetch_request(request)
    assert fetch_codec.encode_fetch_request(VERSION, 9, "client", request) == encode_request(1, VERSION, 9, "client", declared)
    assert fetch_codec.decode_fetch_request(memoryview(write_message(declared, VERSION)), 0, VERSION) == request


@pytest.mark.parametrize("version", [13, VERSION])
@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"records": (), "records_size": 0},
        {"records": (b"r" * 500,), "records_size": 500},
        {"records": (b"r" * 5_000,), "records_size": 5_000},
        {"aborted_transactions": []},
        {"diverging_epoch": (1, 2)},
        {"current_leader": (1, 2)},
    ],
)
@pytest.mark.parametrize("others", [0, 2, 125, 126])
def test_response_matches_declared_codec(version: int, changes: dict[str, Any], others: int) -> None:
    results = [RESULT] * others
    results.insert(others // 2, attrs.evolve(RESULT, **changes))
    buffers = fetch_codec.encode_fetch_response(version, 9, results, throttle_time_ms=3, error_code=4, session_id=5)
    assert b"".join(buffers) == encode_response(RequestHeader(1, version, 9, None), response_with(*results))
    read = fetch_codec.decode_fetch_response(memoryview(write_message(response_with(*results), version)), 0, version)
    assert read == fetch_codec.FetchResponseData(throttle_time_ms=3, error_code=4, session_id=5, partitions=results)


def damaged(body: bytes) -> Iterator[bytes]:
    yield body + b"\x00"
    for position, byte in enumerate(body):
        yield body[:position]
        for bit in range(8):
            yield body[:position] + bytes([byte ^ 1 << bit]) + body[position + 1 :]


@pytest.mark.parametrize(
    ("codec", "fast_path", "decode", "message"),
    [
        (fetch_request_codec, "_read_single_partition", fetch_codec.decode_fetch_request, declared_fetch_request(REQUEST)),
        (fetch_response_codec, "_read_one_topic", fetch_codec.decode_fetch_response, response_with(RESULT, RESULT)),
    ],
)
def test_fast_path_handles_corruption_like_general_path(
    codec: ModuleType, fast_path: str, decode: Any, message: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    def outcome(body: bytes) -> object:
        try:
            return decode(memoryview(body), 0, VERSION)
        except DecodeError as error:
            return str(error)

    whole = write_message(message, VERSION)
    assert getattr(codec, fast_path)(memoryview(whole), 0) is not None
    on_the_fast_path = list(map(outcome, damaged(whole)))
    monkeypatch.setattr(codec, fast_path, lambda body, offset: None)
    assert on_the_fast_path == list(map(outcome, damaged(whole)))

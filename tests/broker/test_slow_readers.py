"""Fetch responses shrink for a client that does not read them, and the size of requests is limited."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import DecodeError
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.requests.router import MAX_REQUEST_BYTES
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values

BATCH = b"x" * 1_000


@pytest.fixture
def node() -> OneNode:
    node = OneNode()
    node.create_topic("t")
    for _ in range(20):
        produce_values(node, "t", BATCH)
    return node


def fetch_request(*, offset: int = 0, min_bytes: int = 1, max_wait_ms: int = 500) -> FetchRequest:
    requested = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1_000_000)
    return FetchRequest(
        max_wait_ms=max_wait_ms, min_bytes=min_bytes, max_bytes=1_000_000, topics=[FetchTopic(topic="t", partitions=[requested])]
    )


def fetched_bytes(node: OneNode, connection: Connection, *, min_bytes: int = 1) -> int:
    response = node.request(fetch_request(min_bytes=min_bytes), FetchResponse, version=4, connection=connection)
    return len(response.responses[0].partitions[0].records or b"")


def test_fetch_response_is_limited_to_the_room_of_its_connection(node: OneNode) -> None:
    connection = node.connect()
    assert fetched_bytes(node, connection) > 20_000
    connection.room = lambda: 5_000
    begun_ms = node.now_ms
    assert 3_000 < fetched_bytes(node, connection, min_bytes=10_000) <= 5_000
    assert node.now_ms == begun_ms, "the fetch waited for more bytes than the connection has room for"
    connection.room = lambda: 1
    assert 1_000 < fetched_bytes(node, connection) < 2_000, "a batch is never split"
    connection.room = lambda: 0
    assert fetched_bytes(node, connection) == 0


def test_simultaneous_responses_share_one_limit(node: OneNode) -> None:
    """A client with many fetches waiting at the end of the log gets the next records once, not once per fetch."""
    connection = node.connect()
    connection.room = lambda: 1_000
    for number in range(100):
        frame = memoryview(bytearray(encode_request(1, 4, number, "x", fetch_request(offset=20, max_wait_ms=60_000))[4:]))
        node.node.frame_received(connection, frame, node.now_ms)
    assert connection.pending_request_bytes == 100 * len(frame)
    produce_values(node, "t", BATCH)
    sent = node.frames(connection)
    assert sum(map(len, sent)) < 2_000
    node.run(60_000)
    assert len(sent) + len(node.frames(connection)) == 100
    assert connection.pending_request_bytes == 0


def test_oversized_request_closes_its_connection(node: OneNode) -> None:
    names = [MetadataRequestTopic(name=f"{number:0100}") for number in range(MAX_REQUEST_BYTES // 100)]
    with pytest.raises(DecodeError, match="smaller requests"):
        node.send(node.connect(), encode_request(3, 9, 1, "x", MetadataRequest(topics=names))[4:])
    data = [TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=bytes(MAX_REQUEST_BYTES))])]
    node.send(node.connect(), encode_request(0, 9, 1, "x", ProduceRequest(acks=1, timeout_ms=1, topic_data=data))[4:])

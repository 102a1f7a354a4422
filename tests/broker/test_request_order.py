"""A request other than Produce and Fetch starts only after the broker has responded to the earlier ones on its connection."""

from __future__ import annotations

from typing import Any

from raftkafka.base.disk import Persist
from raftkafka.broker.effects import Flush
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from raftkafka.protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from raftkafka.protocol.messages.metadata import MetadataRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.protocol.registry import APIS
from raftkafka.storage.record_batch import build_batch
from tests.broker.one_node import OneNode
from tests.broker.records import record

PRODUCE, FETCH, METADATA, JOIN_GROUP, DESCRIBE_GROUPS, DELETE_RECORDS = 0, 1, 3, 11, 15, 21


def read(frame: bytes, api_key: int, version: int) -> Any:
    _, start = read_response_header(memoryview(frame), api_key, version)
    return read_message(APIS[api_key].response, version, frame, start)[0]


def test_read_after_a_write_waits_for_the_write() -> None:
    node = OneNode(group_initial_rebalance_delay_ms="1000")
    node.request(FindCoordinatorRequest(coordinator_keys=["g"]), FindCoordinatorResponse, version=4)
    join = JoinGroupRequest(
        group_id="g",
        session_timeout_ms=10_000,
        rebalance_timeout_ms=10_000,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range", metadata=b"")],
    )
    connection = node.connect()
    node.send(connection, encode_request(JOIN_GROUP, 3, 1, "test", join)[4:])
    node.send(connection, encode_request(DESCRIBE_GROUPS, 5, 2, "test", DescribeGroupsRequest(groups=["g"]))[4:])
    elsewhere = node.request(DescribeGroupsRequest(groups=["g"]), DescribeGroupsResponse, version=5)
    assert elsewhere.groups[0].group_state == "PreparingRebalance", "a request on another connection does not wait"
    node.run(3_000)
    joined, described = node.frames(connection)
    respond: JoinGroupResponse = read(joined, JOIN_GROUP, 3)
    assert respond.generation_id == 1
    assert read(described, DESCRIBE_GROUPS, 5).groups[0].group_state == "CompletingRebalance"


def test_produce_overtakes_one_that_waits_for_a_stalled_disk_and_responses_keep_their_order() -> None:
    node = OneNode()
    node.create_topic("stalled", flush_messages="1")
    node.create_topic("free")
    connection = node.connect()
    for number, topic in enumerate(("stalled", "free")):
        data = TopicProduceData(name=topic, partition_data=[PartitionProduceData(index=0, records=build_batch([record(b"v")]))])
        frame = encode_request(PRODUCE, 9, number, "test", ProduceRequest(acks=-1, timeout_ms=1_000, topic_data=[data]))[4:]
        node.node.frame_received(connection, memoryview(bytearray(frame)), node.now_ms)
    node.node.tick(node.now_ms)
    fsyncs = [effect for effect in node.node.process_pending(node.now_ms) if isinstance(effect, Persist)]
    assert [each.high_watermark for each in node.node.components.replicas.hosted.values() if each.topic == "free"] == [1]
    assert fsyncs and not connection.out
    for fsync in fsyncs:
        node.disk.persist(fsync)
        node.node.persisted(fsync.token, node.now_ms)
    node.run(10)
    assert [read(frame, PRODUCE, 9).responses[0].name for frame in node.frames(connection)] == ["stalled", "free"]


def connection_with_long_fetch(node: OneNode) -> Connection:
    node.create_topic("empty")
    topic = FetchTopic(topic="empty", partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1_000)])
    connection = node.connect()
    node.send(connection, encode_request(FETCH, 11, 0, "test", FetchRequest(max_wait_ms=500, min_bytes=1, topics=[topic]))[4:])
    return connection


def test_metadata_behind_a_long_fetch_has_the_state_after_that_wait() -> None:
    node = OneNode()
    connection = connection_with_long_fetch(node)
    node.send(connection, encode_request(METADATA, 9, 1, "test", MetadataRequest(topics=None))[4:])
    node.create_topic("new")
    node.run(600)
    _, metadata = node.frames(connection)
    assert "new" in [topic.name for topic in read(metadata, METADATA, 9).topics]


def test_each_waiting_request_starts_after_the_previous_response_was_sent() -> None:
    node = OneNode()
    connection = connection_with_long_fetch(node)
    for number in (1, 2):
        node.send(connection, encode_request(METADATA, 9, number, "test", MetadataRequest(topics=None))[4:])
    node.run(450)
    unanswered_counts = []
    for now_ms in range(node.now_ms, node.now_ms + 100):
        node.node.tick(now_ms)
        if Flush(connection) in node.node.process_pending(now_ms):
            unanswered_counts.append(len(connection.slots))
    assert unanswered_counts == [2, 1, 0]


def test_produce_does_not_overtake_a_deletion_that_waits_behind_a_long_fetch() -> None:
    node = OneNode()
    node.create_topic("orders")
    connection = connection_with_long_fetch(node)
    deletion = DeleteRecordsTopic(name="orders", partitions=[DeleteRecordsPartition(partition_index=0, offset=-1)])
    node.send(connection, encode_request(DELETE_RECORDS, 1, 1, "test", DeleteRecordsRequest(topics=[deletion], timeout_ms=1_000))[4:])
    data = TopicProduceData(name="orders", partition_data=[PartitionProduceData(index=0, records=build_batch([record(b"new")]))])
    node.send(connection, encode_request(PRODUCE, 9, 2, "test", ProduceRequest(acks=-1, timeout_ms=1_000, topic_data=[data]))[4:])
    node.run(600)
    _, deleted, _ = node.frames(connection)
    assert read(deleted, DELETE_RECORDS, 1).topics[0].partitions[0].low_watermark == 0

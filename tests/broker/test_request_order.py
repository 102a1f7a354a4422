"""A client reads its own writes: a request starts only after the earlier writes on its connection have completed."""

from __future__ import annotations

from typing import Any

from raftkafka.base.disk import Persist
from raftkafka.broker.handlers import SUPPORTED_APIS
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.broker.requests.ordering import READS, RequestOrder, must_wait
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.protocol.registry import APIS
from raftkafka.storage.record_batch import build_batch
from tests.broker.one_node import OneNode
from tests.broker.records import record

PRODUCE, JOIN_GROUP, DESCRIBE_GROUPS = 0, 11, 15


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


class Client:
    """A connection whose responses the test completes."""

    def __init__(self) -> None:
        self.connection = Connection(listener="PLAINTEXT", peer="127.0.0.1:50000")
        self.order = RequestOrder()
        self.begun: list[str] = []

    def send_request(self, name: str, *, changes: bool) -> ResponseSlot:
        waits = must_wait(self.connection)
        slot = self.connection.reserve(api_key=3, now_ms=0, changes=changes)
        if waits:
            self.order.wait(slot, lambda now_ms, wall_ms: self.begun.append(name))
        else:
            self.begun.append(name)
        return slot

    def respond(self, slot: ResponseSlot) -> None:
        slot.complete([b""])
        self.connection.flush_scheduled = True
        if self.order.can_resume([self.connection]):
            self.order.resume(0, 0)


def test_requests_wait_only_for_writes() -> None:
    client = Client()
    client.send_request("first read", changes=False)
    change = client.send_request("change", changes=True)
    client.send_request("second read", changes=False)
    client.send_request("third read", changes=False)
    assert client.begun == ["first read", "change"]
    client.respond(change)
    assert client.begun == ["first read", "change", "second read", "third read"]


def test_writes_wait_for_each_other() -> None:
    client = Client()
    first, second = client.send_request("first", changes=True), client.send_request("second", changes=True)
    client.send_request("read", changes=False)
    client.respond(first)
    assert client.begun == ["first", "second"]
    client.respond(second)
    assert client.begun == ["first", "second", "read"]
    assert not client.order.can_resume([client.connection])


def test_describe_and_list_apis_count_as_reads() -> None:
    """A new read-only API must be added to `READS`."""
    telling = {key for key in SUPPORTED_APIS if "Describe" in APIS[key].name or APIS[key].name.startswith("List")}
    assert telling <= READS

"""Disk failures. A node with one log directory exits, and a node with several continues on the remaining ones."""

from __future__ import annotations

import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.base.scheduler import run_to_completion
from raftkafka.broker.effects import Flush, Halt, NodeEffect
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.storage.record_batch import build_batch
from tests.broker.one_node import OneNode
from tests.broker.records import record


def produce(node: OneNode) -> list[NodeEffect]:
    """Produces one record and returns the node's effects."""
    data = PartitionProduceData(index=0, records=build_batch([record(b"a")]))
    request = ProduceRequest(acks=-1, timeout_ms=1_000, topic_data=[TopicProduceData(name="orders", partition_data=[data])])
    frame = bytearray(encode_request(0, 9, 1, "test", request)[4:])
    node.node.frame_received(node.connect(), memoryview(frame), node.now_ms)
    return node.node.process_pending(node.now_ms)


def sends_response(effects: list[NodeEffect]) -> bool:
    return any(isinstance(effect, Flush) and effect.connection.out for effect in effects)


def halts(effects: list[NodeEffect]) -> list[str]:
    return [effect.reason for effect in effects if isinstance(effect, Halt)]


def test_node_exits_without_responding_when_its_only_directory_is_full() -> None:
    """Otherwise it would remain the leader of a log that it cannot write, while other replicas could take over."""
    node = OneNode()
    node.create_topic("orders")
    node.disk.capacity_bytes = 0
    effects = produce(node)
    assert len(halts(effects)) == 1
    assert not sends_response(effects)


def test_node_exits_when_fsync_fails_in_its_only_directory() -> None:
    node = OneNode()
    node.create_topic("orders", flush_messages="1")
    effects = produce(node)
    while not any(isinstance(effect, Persist) for effect in effects):
        node.now_ms += 1
        node.node.tick(node.now_ms)
        effects = node.node.process_pending(node.now_ms)
    (persist,) = [effect for effect in effects if isinstance(effect, Persist)]
    node.node.persist_failed(persist.token, DiskError("data/orders-0", "input/output error"), node.now_ms)
    assert len(halts(node.node.process_pending(node.now_ms))) == 1


def test_node_with_another_log_directory_keeps_running() -> None:
    node = OneNode(log_dirs="data,more", metadata_log_dir="metadata")
    node.create_topic("orders")
    node.disk.failing = ("more",) if node.disk.exists("more/orders-0") else ("data",)
    effects = produce(node)
    assert halts(effects) == []
    assert sends_response(effects)


def test_one_corrupt_log_does_not_stop_the_node() -> None:
    """The disk still works, so the other logs are served."""
    node = OneNode()
    node.create_topic("orders")
    (log,) = [log for log in node.node.components.logs if log.topic == "orders"]
    log.failed(CorruptRecord("a batch is damaged"))
    assert halts(node.node.process_pending(node.now_ms)) == []


def test_graceful_shutdown_completes_despite_a_disk_failure() -> None:
    node = OneNode()
    node.create_topic("orders", flush_messages="1")
    produce(node)
    manager = node.node.components.logs
    run_to_completion(manager.closing())
    (persist,) = [output for output in manager.drain() if isinstance(output, Persist)]
    manager.persist_failed(persist.token, DiskError("data/orders-0", "input/output error"))
    assert manager.failure is None
    assert manager.shut_down


@pytest.mark.slow
@pytest.mark.parametrize("room_bytes", range(0, 8_000, 400))
def test_acknowledged_topics_survive_a_full_disk(room_bytes: int) -> None:
    """The node exits at any failed write, including the metadata log and its snapshots. It does not treat that as one request's error."""
    node = OneNode(metadata_log_max_record_bytes_between_snapshots="1000")
    answered: list[str] = []
    node.disk.capacity_bytes = room_bytes

    def create_topics() -> None:
        for number in range(200):
            node.create_topic(f"topic-{number}")
            answered.append(f"topic-{number}")

    def start() -> None:
        node.restart()
        node.run(5_000)

    for meets_it in (create_topics, start):
        with pytest.raises((DiskError, AssertionError), match="no space left on the disk"):
            meets_it()
    assert "unexpected-failure" not in [event.kind for event in node.observed]
    node.disk.capacity_bytes = None
    node.restart()
    node.run(1_000)
    topics = node.request(MetadataRequest(topics=None), MetadataResponse, version=9).topics
    assert {*answered} <= {topic.name for topic in topics}

"""The logs of a large topic are created a few at a time, and CreateTopics responds only when all of them exist."""

from __future__ import annotations

from itertools import pairwise

from raftkafka.base.scheduler import BUDGET_US
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest
from raftkafka.replication.transitions import CREATE_US
from tests.broker.one_node import OneNode

FEW = BUDGET_US // CREATE_US
MANY = 5 * FEW + 1


def created(node: OneNode) -> int:
    return len(node.node.components.replicas.hosted)


def test_logs_are_created_in_steps_and_the_response_waits_for_all() -> None:
    node = OneNode()
    connection = node.connect()
    topic = CreatableTopic(name="many", num_partitions=MANY, replication_factor=1)
    node.send(connection, encode_request(19, 7, 1, "test", CreateTopicsRequest(topics=[topic], timeout_ms=5_000))[4:])
    seen = [0, created(node)]
    while created(node) < MANY:
        assert node.frames(connection) == []
        assert node.node.next_deadline_ms() <= node.now_ms
        node.tick()
        seen.append(created(node))
        assert seen[-1] > seen[-2]
    assert all(after - before <= FEW for before, after in pairwise(seen))
    node.run(0)
    assert node.node.next_deadline_ms() > node.now_ms
    assert len(node.frames(connection)) == 1


def test_topic_can_be_deleted_while_its_logs_are_being_created() -> None:
    node = OneNode()
    components = node.node.components
    connection = node.connect()
    topic = CreatableTopic(name="many", num_partitions=MANY, replication_factor=1)
    node.send(connection, encode_request(19, 7, 1, "test", CreateTopicsRequest(topics=[topic], timeout_ms=5_000))[4:])
    assert not components.replicas.has_applied_all
    node.send(connection, encode_request(20, 5, 2, "test", DeleteTopicsRequest(topic_names=["many"], timeout_ms=5_000))[4:])
    node.run(100)
    assert components.replicas.has_applied_all
    assert (created(node), len(components.logs)) == (0, 0)
    assert len(node.frames(connection)) == 2


def test_log_names_a_few_partitions_and_counts_the_rest() -> None:
    node = OneNode()
    node.create_topic("many", partitions=MANY)
    named = [event for event in node.observed if event.kind == "became-leader" and "partition" in event.fields]
    (rest,) = [event for event in node.observed if event.kind == "partition-events-suppressed"]
    assert len(named) < FEW
    assert len(named) + rest.fields["became_leader"] == MANY

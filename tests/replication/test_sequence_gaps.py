"""A batch that follows a rejected batch is retried with it. It is neither appended first nor rejected as out of order."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, World, batch
from tests.broker.one_node import OneNode
from tests.broker.records import produce


def send(world: World, node_id: int, sequence: int, *, epoch: int = 0) -> ErrorCode:
    response = world.produce(node_id, records=batch(str(sequence), producer_id=7, producer_epoch=epoch, base_sequence=sequence))
    world.advance(SETTLE_MS)
    return ErrorCode(response.produced.error_code)


def cluster(*, appended: int) -> World:
    world = World(min_insync_replicas=2)
    world.create_topic()
    world.advance(SETTLE_MS)
    assert [send(world, 1, sequence) for sequence in range(appended)] == [ErrorCode.NONE] * appended
    return world


@pytest.mark.parametrize("first", [0, 2])
def test_broker_that_becomes_the_leader_between_two_batches_rejects_both(first: int) -> None:
    world = cluster(appended=first)
    assert send(world, 2, first) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    world.elect(2)
    world.advance(SETTLE_MS)
    assert [send(world, 2, first + n) for n in (1, 2)] == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 2
    assert [send(world, 2, first + n) for n in (0, 1, 2)] == [ErrorCode.NONE] * 3
    assert world[2].values() == [str(n) for n in range(first + 3)]


def test_replicas_that_return_between_two_batches_leave_no_gap() -> None:
    world = cluster(appended=1)
    unreachable = world[1].manager.unreachable
    for node_id in (NodeId(2), NodeId(3)):
        unreachable.refused(node_id, world.now_ms)
    assert send(world, 1, 1) == ErrorCode.NOT_ENOUGH_REPLICAS
    for node_id in (NodeId(2), NodeId(3)):
        unreachable.forget(node_id)
    assert send(world, 1, 2) == ErrorCode.NOT_ENOUGH_REPLICAS


def test_successor_is_appended_when_the_rejected_batch_was_a_duplicate() -> None:
    world = cluster(appended=2)
    assert send(world, 2, 1) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    world.elect(2)
    world.advance(SETTLE_MS)
    assert send(world, 2, 2) == ErrorCode.NONE


def test_producer_that_gives_up_on_the_rejected_batch_learns_of_the_gap() -> None:
    world = cluster(appended=1)
    assert send(world, 2, 1) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    world.elect(2)
    world.advance(SETTLE_MS)
    assert [send(world, 2, 2), send(world, 2, 2)] == [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER]


def test_gap_that_the_producer_made_itself_is_out_of_order() -> None:
    assert send(cluster(appended=1), 1, 2) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_truncated_batch_leaves_no_gap_when_its_broker_leads_again() -> None:
    world = cluster(appended=1)
    world.partition_network((1, 2), (1, 3))
    truncated = world.produce(1, records=batch("1", producer_id=7, producer_epoch=0, base_sequence=1))
    world.elect(2)
    world.heal()
    world.advance(700)
    assert truncated.produced.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    world.elect(1)
    world.advance(100)
    assert send(world, 1, 2) == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("expires", ["request", "session"])
def test_batch_that_timed_out_before_its_truncation_leaves_no_gap(expires: str) -> None:
    world = cluster(appended=1)
    world.partition_network((1, 2), (1, 3))
    records = batch("1", producer_id=7, producer_epoch=0, base_sequence=1)
    truncated = world.produce(1, records=records, timeout_ms=50 if expires == "request" else 30_000)
    for is_expired in (expires == "session", False):
        world[1].manager.session_expired = lambda now_ms, is_expired=is_expired: is_expired  # type: ignore[misc]
        world[1].manager.check_session(world.now_ms)
    world.advance(100)
    assert truncated.produced.error_code == ErrorCode.REQUEST_TIMED_OUT
    world.elect(2)
    world.heal()
    world.advance(700)
    world.elect(1)
    world.advance(100)
    assert send(world, 1, 2) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert [send(world, 1, sequence) for sequence in (1, 2)] == [ErrorCode.NONE] * 2


def test_each_topic_has_its_own_gaps() -> None:
    world = cluster(appended=0)
    other = PartitionKey(TopicId(b"another-topic-id"), 0)
    world.create_topic(key=other, topic="other")

    def send_to_both(sequence: int) -> list[int]:
        records = batch("x", producer_id=7, producer_epoch=0, base_sequence=sequence)
        responses = [world.produce(2, key=key, records=bytearray(records)) for key in (KEY, other)]
        world.advance(SETTLE_MS)
        return [response.produced.error_code for response in responses]

    assert send_to_both(0) == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 2
    world.elect(2)
    world.elect(2, key=other)
    world.advance(SETTLE_MS)
    assert send_to_both(1) == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 2


@pytest.mark.parametrize("like_kafka", ["false", "true"])
def test_injected_gap_covers_all_later_batches_in_flight(like_kafka: str) -> None:
    node = OneNode(like_kafka=like_kafka)
    topic_id = node.create_topic("orders")
    batches = [batch("a", producer_id=7, producer_epoch=0, base_sequence=sequence) for sequence in range(3)]
    node.node.components.replicas.sequence_gaps.add(topic_id, 0, batches[0], ErrorCode.NOT_ENOUGH_REPLICAS)
    assert [produce(node, "orders", each).error_code for each in batches[1:]] == [ErrorCode.NOT_ENOUGH_REPLICAS] * 2
    assert [produce(node, "orders", each).base_offset for each in batches] == [0, 1, 2]

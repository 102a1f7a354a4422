"""Late and repeated fetches of followers, and their responses."""

from __future__ import annotations

import copy

import pytest

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey, TopicId
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData
from raftkafka.simulation.components.replication.world import KEY, SETTLE_MS, Response, World
from tests.late_requests.coverage import covers


@pytest.fixture
def world() -> World:
    """Broker 1 leads, and broker 2 follows. Both have the record `a`."""
    world = World(nodes=2)
    world.create_topic(1, 2)
    world.produce(1, "a")
    world.advance(SETTLE_MS)
    return world


def fetch_of_follower(world: World, offset: int) -> FetchRequestData:
    """Returns the request with which broker 2 would open a session now, if its log ended at `offset`."""
    epoch = world[2].partition().leader_epoch
    partition = FetchPartition(None, KEY.topic_id, 0, offset, 1 << 20, current_leader_epoch=epoch)
    return FetchRequestData(
        partitions=[partition], replica_id=2, replica_epoch=world[2].broker_epoch, session_epoch=0, max_wait_ms=0, min_bytes=1
    )


def assert_acknowledges_nothing(world: World, late: FetchRequestData, key: PartitionKey = KEY) -> None:
    """Delivers the fetch while broker 2 lacks the leader's last record, and checks that the record waits until broker 2 has it."""
    world.advance(SETTLE_MS)
    world.partition_network((1, 2))
    response = world.produce(1, "b", key=key)
    assert world[1].partition(key).log.log_end_offset >= late.partitions[0].fetch_offset

    world.serve_follower(world[1], copy.deepcopy(late), Response())
    assert response.times == 0
    world.heal()
    world.advance(SETTLE_MS)
    assert response.produced.error_code == 0
    assert world[2].values(key) == world[1].values(key)


@covers(ApiKey.FETCH)
def test_fetch_from_before_the_leader_returned_acknowledges_nothing(world: World) -> None:
    late = fetch_of_follower(world, 2)
    world.elect(2)
    world.elect(1)
    assert_acknowledges_nothing(world, late)


@covers(ApiKey.FETCH)
def test_fetch_of_the_previous_process_of_a_follower_acknowledges_nothing(world: World) -> None:
    """That process had the record at offset 1, and a power failure has lost it."""
    late = fetch_of_follower(world, 2)
    world.stop(2)
    world.restart(2)
    assert_acknowledges_nothing(world, late)


@covers(ApiKey.FETCH)
def test_fetch_of_a_deleted_topic_acknowledges_nothing_in_its_successor(world: World) -> None:
    late = fetch_of_follower(world, 1)
    key = PartitionKey(TopicId(b"topic-recreated0"), 0)
    world.delete_topic()
    world.create_topic(1, 2, key=key)
    assert_acknowledges_nothing(world, late, key)


@covers(ApiKey.FETCH)
def test_follower_replaces_the_session_that_its_old_fetch_has_ended(world: World) -> None:
    assert_acknowledges_nothing(world, fetch_of_follower(world, 0))
    assert "fetch-session-rejected" in world[2].kinds()


@covers(ApiKey.FETCH)
def test_response_from_before_the_leader_returned_is_not_appended(world: World) -> None:
    """The leader may have lost the record in the meantime. The follower keeps the link for another partition."""
    world.create_topic(1, 2, key=KEY._replace(partition=1))
    world.advance(SETTLE_MS)
    world.produce(1, "lost")
    ((source, _, deliver_response),) = world.queue
    assert source == NodeId(1)
    world.queue.clear()
    world.elect(NO_NODE)
    world.elect(1)

    deliver_response()
    assert world[2].values() == ["a"]


@covers(ApiKey.FETCH)
def test_records_in_two_responses_are_appended_once(world: World) -> None:
    """A new partition makes the follower send a second request before it has received the response to the first."""
    world.produce(1, "b")
    world.create_topic(1, 2, key=KEY._replace(partition=1))
    world.advance(SETTLE_MS)
    assert world[2].values() == ["a", "b"]
    assert "fetched-records-rejected" not in world[2].kinds()

"""ElectLeaders: elections that an administrator requests (KIP-460)."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.metadata.topics import RECOVERING
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse, TopicPartitions
from tests.controller.world import World

PREFERRED, UNCLEAN = 0, 1


def new_world(**settings: bool) -> World:
    world = World(min_insync_replicas=1, auto_leader_rebalance_enable=False, **settings).join(1, 2, 3)
    world.create("t", assignments=[[1, 2], [2, 3]])
    return world


def elect(world: World, election: int, topics: dict[str, list[int]] | None) -> dict[tuple[str, int], tuple[int, str | None]]:
    """Sends ElectLeaders and returns each partition's error code and message."""
    partitions = None if topics is None else [TopicPartitions(topic=name, partitions=indexes) for name, indexes in topics.items()]
    reply: ElectLeadersResponse = world.call(ElectLeadersRequest(election_type=election, topic_partitions=partitions))
    assert reply.error_code == ErrorCode.NONE
    return {
        (topic.topic, each.partition_id): (each.error_code, each.error_message)
        for topic in reply.replica_election_results
        for each in topic.partition_result
    }


def move_leaders_from_1(world: World) -> None:
    """Fences broker 1 briefly. Afterwards broker 2 leads all partitions and broker 1 is back in the ISR."""
    world.heartbeat(1, want_fence=True)
    world.heartbeat(1)
    world.propose_isr("t", [2, 1])
    assert (world.partition("t").leader, world.partition("t").isr) == (2, (2, 1))


def test_preferred_leader_is_elected_where_needed() -> None:
    world = new_world()
    move_leaders_from_1(world)
    response = elect(world, PREFERRED, {"t": [0, 1]})
    assert response == {
        ("t", 0): (ErrorCode.NONE, None),
        ("t", 1): (ErrorCode.ELECTION_NOT_NEEDED, "Leader election not needed for topic partition."),
    }
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (1, 2)


def test_request_for_all_partitions_omits_those_that_need_no_election() -> None:
    world = new_world()
    assert elect(world, PREFERRED, None) == {}
    move_leaders_from_1(world)
    assert elect(world, PREFERRED, None) == {("t", 0): (ErrorCode.NONE, None)}


def test_a_preferred_leader_that_is_not_in_sync_is_not_elected() -> None:
    world = new_world()
    world.heartbeat(1, want_fence=True)
    response = elect(world, PREFERRED, {"t": [0]})
    assert response == {("t", 0): (ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, "The preferred leader was not available.")}
    assert world.partition("t").leader == 2


def test_requested_unclean_election_applies_only_to_offline_partitions() -> None:
    world = new_world()
    assert elect(world, UNCLEAN, {"t": [0]})["t", 0][0] == ErrorCode.ELECTION_NOT_NEEDED
    world.heartbeat(1, want_fence=True)
    world.kill(2)
    response = elect(world, UNCLEAN, {"t": [0]})
    assert response == {("t", 0): (ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE, "Eligible topic partition leaders are not available.")}
    world.heartbeat(1)
    assert world.partition("t").leader == -1
    assert elect(world, UNCLEAN, None) == {("t", 0): (ErrorCode.NONE, None)}
    after = world.partition("t")
    assert (after.leader, after.isr, after.leader_recovery_state) == (1, (1,), RECOVERING)
    assert (world.controller.elections.unclean, world.controller.elections.from_eligible) == (1, 0)


def test_unknown_topic_or_partition_is_rejected() -> None:
    world = new_world()
    assert elect(world, PREFERRED, {"u": [0], "t": [7]}) == {
        ("u", 0): (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "No such topic as u"),
        ("t", 7): (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "No such partition as t-7"),
    }


def test_unknown_election_type_is_rejected() -> None:
    reply = new_world().call(ElectLeadersRequest(election_type=5, topic_partitions=[TopicPartitions(topic="t", partitions=[0])]))
    result = reply.replica_election_results[0].partition_result[0]
    assert (reply.error_code, result.error_code, result.error_message) == (
        ErrorCode.INVALID_REQUEST,
        ErrorCode.INVALID_REQUEST,
        "Unknown election type 5",
    )


def test_duplicate_partition_is_elected_once() -> None:
    world = new_world()
    move_leaders_from_1(world)
    epoch = world.partition("t").leader_epoch
    elect(world, PREFERRED, {"t": [0, 0]})
    assert world.partition("t").leader_epoch == epoch + 1

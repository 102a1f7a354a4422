"""AlterPartitionReassignments and ListPartitionReassignments (KIP-455, KIP-860)."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.metadata.topics import RECOVERING, PartitionRegistration
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignablePartitionResponse,
    ReassignableTopic,
)
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from raftkafka.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
)
from tests.controller.world import World


def new_world(*replicas: int, min_insync_replicas: int = 2, **settings: bool) -> World:
    """Returns a cluster of five live brokers in which topic t has one partition with these replicas."""
    world = World(min_insync_replicas=min_insync_replicas, **settings).join(1, 2, 3, 4, 5)
    world.create("t", assignments=[list(replicas)])
    return world


def request(replicas: list[int] | None, *, topic: str = "t", partition: int = 0, may_change_count: bool = True) -> object:
    wanted = ReassignablePartition(partition_index=partition, replicas=replicas)
    return AlterPartitionReassignmentsRequest(
        allow_replication_factor_change=may_change_count, topics=[ReassignableTopic(name=topic, partitions=[wanted])]
    )


def reassign(
    world: World, replicas: list[int] | None, *, topic: str = "t", partition: int = 0, may_change_count: bool = True
) -> ReassignablePartitionResponse:
    reply = world.call(request(replicas, topic=topic, partition=partition, may_change_count=may_change_count))
    assert reply.error_code == ErrorCode.NONE
    response: ReassignablePartitionResponse = reply.responses[0].partitions[0]
    return response


def fence(world: World, node_id: int) -> None:
    world.heartbeat(node_id, want_fence=True)


def unfence(world: World, node_id: int) -> None:
    world.heartbeat(node_id)


def sets(partition: PartitionRegistration) -> tuple[object, ...]:
    return partition.replicas, partition.isr, partition.adding_replicas, partition.removing_replicas


def test_old_replicas_stay_until_all_target_replicas_are_in_isr() -> None:
    world = new_world(1, 2)
    assert reassign(world, [3, 4]).error_code == ErrorCode.NONE
    assert sets(world.partition("t")) == ((3, 4, 1, 2), (1, 2), (3, 4), (1, 2))
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (1, 0)
    world.propose_isr("t", [1, 2, 3])
    assert sets(world.partition("t")) == ((3, 4, 1, 2), (1, 2, 3), (3, 4), (1, 2))
    result = world.propose_isr("t", [1, 2, 3, 4])
    assert (result.error, result.leader) == (ErrorCode.NEW_LEADER_ELECTED, 3)
    assert sets(world.partition("t")) == ((3, 4), (3, 4), (), ())
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (3, 1)


def test_removal_waits_for_out_of_sync_target_replica() -> None:
    """Otherwise only one replica would have records that acks=all promised to keep on two."""
    world = new_world(1, 2, 3)
    world.propose_isr("t", [1, 3])
    reassign(world, [1, 2])
    assert sets(world.partition("t")) == ((1, 2, 3), (1, 3), (), (3,))
    world.propose_isr("t", [1, 3, 2])
    assert sets(world.partition("t")) == ((1, 2), (1, 2), (), ())


def test_reordering_or_shrinking_replicas_completes_immediately() -> None:
    world = new_world(1, 2, 3)
    reassign(world, [2, 1, 3])
    assert (sets(world.partition("t")), world.partition("t").leader, world.partition("t").leader_epoch) == (
        ((2, 1, 3), (1, 2, 3), (), ()),
        1,
        0,
    )
    reassign(world, [3, 2])
    assert sets(world.partition("t")) == ((3, 2), (2, 3), (), ())
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (3, 1)


def test_reassignment_to_current_replicas_changes_nothing() -> None:
    world = new_world(1, 2)
    before = world.partition("t")
    assert reassign(world, [1, 2]).error_code == ErrorCode.NONE
    assert world.partition("t") == before


def test_the_replication_factor_grows_and_the_leader_stays() -> None:
    world = new_world(1, min_insync_replicas=1)
    reassign(world, [1, 2, 3])
    assert sets(world.partition("t")) == ((1, 2, 3), (1,), (2, 3), ())
    result = world.propose_isr("t", [1, 2, 3])
    assert (result.error, result.leader_epoch) == (ErrorCode.NONE, 0)
    assert sets(world.partition("t")) == ((1, 2, 3), (1, 2, 3), (), ())


def test_new_target_replaces_reassignment_in_progress() -> None:
    world = new_world(1, 2)
    reassign(world, [3, 4])
    reassign(world, [4, 5])
    assert sets(world.partition("t")) == ((4, 5, 1, 2, 3), (1, 2), (4, 5), (1, 2, 3))
    world.propose_isr("t", [1, 2, 4, 5])
    assert sets(world.partition("t")) == ((4, 5), (4, 5), (), ())


def test_the_original_replicas_as_target_end_a_reassignment() -> None:
    world = new_world(1, 2)
    reassign(world, [3, 4])
    reassign(world, [1, 2])
    assert sets(world.partition("t")) == ((1, 2), (1, 2), (), ())


def test_cancel_restores_original_replicas() -> None:
    world = new_world(1, 2)
    reassign(world, [3, 2])
    epoch = world.partition("t").leader_epoch
    assert reassign(world, None).error_code == ErrorCode.NONE
    assert sets(world.partition("t")) == ((2, 1), (1, 2), (), ())
    assert world.partition("t").leader_epoch == epoch + 1, "a replica was removed"


def test_cancel_without_reassignment_is_rejected() -> None:
    response = reassign(new_world(1, 2), None)
    assert (response.error_code, response.error_message) == (ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, None)


def test_cancel_keeps_added_replicas_until_original_ones_satisfy_min_isr() -> None:
    """D6: with `min.insync.replicas=2`, two replicas must have all committed records. Only one of the original replicas does."""
    world = new_world(1, 2)
    reassign(world, [3, 4])
    world.propose_isr("t", [1, 3])
    assert reassign(world, None).error_code == ErrorCode.NONE
    assert sets(world.partition("t")) == ((1, 2, 3, 4), (1, 3), (), (3, 4))
    world.propose_isr("t", [1, 3, 2])
    assert sets(world.partition("t")) == ((1, 2), (1, 2), (), ())


def test_added_replica_takes_over_if_the_leader_crashes_after_a_cancel() -> None:
    """Records that replicas 1 and 3 acknowledged survive the loss of replica 1, although the cancel is to remove replica 3."""
    world = new_world(1, 2)
    reassign(world, [3, 4])
    world.kill(2)
    world.propose_isr("t", [1, 3])
    assert reassign(world, None).error_code == ErrorCode.NONE
    world.kill(1)
    assert world.partition("t").leader == 3


def test_reassignment_waits_for_a_crashed_replica_that_stays() -> None:
    """Without replica 1, only replica 3 would have the records that two replicas acknowledged."""
    world = new_world(1, 2)
    world.kill(2)
    reassign(world, [2, 3])
    world.propose_isr("t", [1, 3])
    assert sets(world.partition("t")) == ((2, 3, 1), (1, 3), (3,), (1,))
    world.join(2)
    world.propose_isr("t", [1, 3, 2])
    assert sets(world.partition("t")) == ((2, 3), (3, 2), (), ())


def test_cancel_that_needs_unclean_election_is_rejected() -> None:
    world = new_world(1, min_insync_replicas=1)
    reassign(world, [2, 3])
    world.propose_isr("t", [1, 2])
    fence(world, 1)
    assert sets(world.partition("t")) == ((2, 3, 1), (2,), (2, 3), (1,))
    response = reassign(world, None)
    assert (response.error_code, response.error_message) == (
        ErrorCode.INVALID_REPLICA_ASSIGNMENT,
        "Unable to revert partition assignment for t:0 because it would require an unclean leader election.",
    )


def test_a_cancel_may_elect_uncleanly_where_the_topic_allows_it() -> None:
    world = new_world(1, 4, min_insync_replicas=1, unclean_leader_election_enable=True)
    world.propose_isr("t", [1])
    reassign(world, [2, 3])
    world.propose_isr("t", [1, 2])
    fence(world, 1)
    reassign(world, None)
    after = world.partition("t")
    assert (after.replicas, after.isr, after.leader, after.leader_recovery_state) == ((1, 4), (4,), 4, RECOVERING)


def test_reassignment_resumes_when_its_brokers_return() -> None:
    world = new_world(1, 2)
    reassign(world, [3, 4])
    fence(world, 4)
    fence(world, 1)
    assert (sets(world.partition("t"))[2:], world.partition("t").leader) == (((3, 4), (1, 2)), 2)
    world.propose_isr("t", [2, 3])
    unfence(world, 4)
    world.propose_isr("t", [2, 3, 4])
    assert sets(world.partition("t")) == ((3, 4), (3, 4), (), ())


@pytest.mark.parametrize(
    ("replicas", "message"),
    [
        ([], "The manual partition assignment includes an empty replica list."),
        ([1, 9], "The manual partition assignment includes broker 9, but no such broker is registered."),
        ([3, 3], "The manual partition assignment includes the broker 3 more than once."),
    ],
)
def test_invalid_target_is_rejected(replicas: list[int], message: str) -> None:
    response = reassign(new_world(1, 2), replicas)
    assert (response.error_code, response.error_message) == (ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)


def test_partitions_added_during_reassignment_use_target_replication_factor() -> None:
    world = new_world(1, 2, 3)
    assert reassign(world, [3, 4, 5]).error_code == 0
    added = CreatePartitionsTopic(name="t", count=2, assignments=None)
    response = world.call(CreatePartitionsRequest(topics=[added], timeout_ms=1_000))
    assert [each.error_code for each in response.results] == [0]
    assert (len(world.partition("t", 0).replicas), len(world.partition("t", 1).replicas)) == (5, 3)


def test_unknown_topics_and_partitions_are_rejected() -> None:
    world = new_world(1, 2)
    response = reassign(world, [1], topic="u")
    assert (response.error_code, response.error_message) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "Unable to find a topic named u.")
    response = reassign(world, [1], partition=7)
    assert (response.error_code, response.error_message) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "Unable to find partition t:7.")


def test_replication_factor_change_is_rejected_when_disallowed() -> None:
    """KIP-860: during a reassignment, the replication factor is that of the target."""
    world = new_world(1, 2)
    response = reassign(world, [1, 2, 3], may_change_count=False)
    assert (response.error_code, response.error_message) == (
        ErrorCode.INVALID_REPLICATION_FACTOR,
        "The replication factor is changed from 2 to 3",
    )
    reassign(world, [3, 4, 5])
    assert reassign(world, [2, 3, 4], may_change_count=False).error_code == ErrorCode.NONE


def test_a_fenced_broker_may_be_a_target() -> None:
    world = new_world(1, 2)
    fence(world, 3)
    assert reassign(world, [1, 3]).error_code == ErrorCode.NONE
    assert sets(world.partition("t")) == ((1, 3, 2), (1, 2), (3,), (2,))


def listed(
    world: World, topics: list[ListPartitionReassignmentsTopics] | None
) -> dict[tuple[str, int], tuple[list[int], list[int], list[int]]]:
    reply = world.call(ListPartitionReassignmentsRequest(topics=topics))
    return {
        (topic.name, each.partition_index): (each.replicas, each.adding_replicas, each.removing_replicas)
        for topic in reply.topics
        for each in topic.partitions
    }


def test_reassignments_in_progress_are_listed() -> None:
    world = new_world(1, 2)
    world.create("u", assignments=[[1, 2], [2, 3]])
    assert listed(world, None) == {}
    reassign(world, [3, 2])
    reassign(world, [4, 3], topic="u", partition=1)
    expected = {("t", 0): ([3, 2, 1], [3], [1]), ("u", 1): ([4, 3, 2], [4], [2])}
    assert listed(world, None) == expected
    requested = [ListPartitionReassignmentsTopics(name=name, partition_indexes=[0, 5]) for name in ("t", "u", "missing")]
    assert listed(world, requested) == {("t", 0): expected["t", 0]}


def test_response_waits_for_all_live_brokers() -> None:
    world = new_world(1, 2)
    replies = world.start(request([3, 4]))
    world.commit()
    assert replies == []
    world.apply_everywhere(but=[5])
    assert replies == []
    world.apply_everywhere()
    assert len(replies) == 1


STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("target"), st.lists(st.integers(1, 5), min_size=1, max_size=4, unique=True)),
        st.tuples(st.just("cancel"), st.none()),
        st.tuples(st.just("fence"), st.integers(1, 5)),
        st.tuples(st.just("return"), st.integers(1, 5)),
        st.tuples(st.just("join"), st.integers(1, 5)),
    ),
    max_size=25,
)


@given(steps=STEPS, min_isr=st.integers(1, 2))
def test_reassignments_preserve_durability_and_always_finish(steps: list[tuple[str, object]], min_isr: int) -> None:
    """Checks R1, R2 and the liveness property "reassignments finish" under random targets, cancellations, failures and restarts."""
    world = new_world(1, 2, 3, min_insync_replicas=min_isr)
    for step, value in steps:
        before = world.partition("t")
        match step, value:
            case "target", list():
                reassign(world, value)
            case "cancel", _:
                reassign(world, None)
            case "fence", int():
                fence(world, value)
            case "return", int():
                unfence(world, value)
            case "join", int():
                join(world, value)
        check_change(before, world.partition("t"), min_isr)
    for node_id in range(1, 6):
        unfence(world, node_id)
    for node_id in range(1, 6):
        join(world, node_id)
    after = world.partition("t")
    assert (after.adding_replicas, after.removing_replicas) == ((), ())
    assert set(after.isr) == set(after.replicas)


def join(world: World, node_id: int) -> None:
    """Adds the broker to the ISR if it is eligible."""
    partition = world.partition("t")
    if (
        partition.leader != NO_NODE
        and node_id in partition.replicas
        and node_id not in partition.isr
        and world.image.brokers[NodeId(node_id)].is_active
    ):
        world.propose_isr("t", [*partition.isr, node_id])


def check_change(before: PartitionRegistration, after: PartitionRegistration, min_isr: int) -> None:
    assert len(set(after.replicas)) == len(after.replicas) > 0
    assert {*after.isr, *after.elr, *after.adding_replicas, *after.removing_replicas} <= set(after.replicas)
    assert not set(after.adding_replicas) & set(after.removing_replicas)
    assert set(after.replicas) - set(after.removing_replicas)
    complete, kept = {*before.isr, *before.elr}, {*after.isr, *after.elr}
    removed = complete - set(after.replicas)
    if removed:
        assert len(kept) >= min(min_isr, len(after.replicas), len(complete))
        assert after.leader_epoch > before.leader_epoch

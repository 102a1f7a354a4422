"""Log directories in the controller (KIP-858, KIP-1066): assignments, failures, recreated replicas and cordoning."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import LOST_DIRECTORY_ID, NO_DIRECTORY_ID, NO_NODE, NO_TOPIC_ID, DirectoryId, NodeId
from raftkafka.metadata.control_messages import AssignedReplica, AssignReplicas, AssignReplicasReply, RegisterBroker
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from tests.controller.world import CLUSTER_ID, World
from tests.metadata.snapshots import from_snapshot, to_snapshot


def directory(node_id: int, number: int) -> DirectoryId:
    return DirectoryId(bytes([node_id, number]) * 8)


def register(world: World, node_id: int, *, directories: int = 2, previous_epoch: int = -1) -> None:
    world.incarnations += 1
    reply = world.call(
        RegisterBroker(
            node_id=NodeId(node_id),
            cluster_id=CLUSTER_ID,
            incarnation_id=world.incarnations.to_bytes(16, "big"),
            listeners=(),
            directories=tuple(directory(node_id, number) for number in range(1, directories + 1)),
            previous_broker_epoch=previous_epoch,
        )
    )
    assert reply.error == ErrorCode.NONE


def assign(
    world: World, node_id: int, where: DirectoryId, *, name: str = "t", cordoned: tuple[DirectoryId, ...] = (), made_anew: bool = False
) -> ErrorCode:
    topic_id = world.image.topics.by_name[name].topic_id
    replica = AssignedReplica(topic_id=topic_id, partition=0, directory=where, made_anew=made_anew)
    request = AssignReplicas(node_id=NodeId(node_id), broker_epoch=world.epoch(node_id), cordoned=cordoned, replicas=(replica,))
    reply: AssignReplicasReply = world.call(request)
    return reply.error


def fail(world: World, node_id: int, *numbers: int) -> None:
    world.heartbeat(node_id, offline_directories=tuple(directory(node_id, number) for number in numbers))


@pytest.fixture
def world() -> World:
    world = World(min_insync_replicas=1)
    for node_id in (1, 2, 3):
        register(world, node_id)
        assert not world.heartbeat(node_id).is_fenced
    world.create("t")
    return world


def test_broker_assigns_its_own_replica_only(world: World) -> None:
    epoch = world.partition("t").partition_epoch
    assert assign(world, 2, directory(2, 1)) == ErrorCode.NONE
    assert world.partition("t").directories == (NO_DIRECTORY_ID, directory(2, 1), NO_DIRECTORY_ID)
    assert world.partition("t").partition_epoch == epoch + 1
    assign(world, 2, directory(2, 1))
    assert world.partition("t").partition_epoch == epoch + 1  # The assignment is unchanged.
    assert from_snapshot(to_snapshot(world.image)) == world.image


def test_directory_that_fails_takes_only_its_own_replicas_offline(world: World) -> None:
    world.create("other")
    assign(world, 1, directory(1, 1))
    assign(world, 1, directory(1, 2), name="other")
    fail(world, 1, 1)
    assert (world.partition("t").leader, world.partition("t").isr) == (2, (2, 3))
    assert (world.partition("other").leader, world.partition("other").isr) == (1, (1, 2, 3))
    assert world.image.brokers[NodeId(1)].directories == (directory(1, 2),)
    assert not world.image.brokers[NodeId(1)].fenced


def test_repeated_failure_report_changes_nothing(world: World) -> None:
    fail(world, 1, 1)
    offset = world.image.offset
    fail(world, 1, 1)
    assert world.image.offset == offset


def test_assignment_to_failed_directory_removes_replica_from_isr(world: World) -> None:
    fail(world, 1, 1)
    assert world.partition("t").leader == 1
    assign(world, 1, directory(1, 1))
    assert (world.partition("t").leader, world.partition("t").isr) == (2, (2, 3))


@pytest.mark.parametrize("is_clean", [True, False])
def test_last_replica_comes_back_when_its_directory_does(world: World, *, is_clean: bool) -> None:
    """A directory failure loses no data. The replica returns through the ELR, or as last known leader after an unclean
    restart (KIP-966).
    """
    world.kill(2)
    world.kill(3)
    assign(world, 1, directory(1, 1))
    fail(world, 1, 1)
    assert (world.partition("t").leader, world.partition("t").elr) == (NO_NODE, (1,))
    world.heartbeat(1)
    assert world.partition("t").leader == NO_NODE
    epoch = world.epoch(1)
    world.kill(1)
    register(world, 1, previous_epoch=epoch if is_clean else -1)
    world.heartbeat(1)
    assert world.partition("t").leader == 1


def test_recreated_replica_loses_its_eligibility(world: World) -> None:
    """The old directory and its records are permanently lost, so the partition must wait for the other replicas."""
    world.create("two", configs={"min.insync.replicas": "2"})
    assign(world, 1, directory(1, 2), name="two")
    epoch = world.epoch(1)
    for node_id in (3, 2, 1):
        world.kill(node_id)
    assert 1 in world.partition("two").elr
    register(world, 1, directories=1, previous_epoch=epoch)
    world.heartbeat(1)
    assert world.partition("two").leader == NO_NODE
    assign(world, 1, directory(1, 1), name="two", made_anew=True)
    assert (world.partition("two").leader, 1 in world.partition("two").elr) == (NO_NODE, False)


def test_other_replica_is_elected_when_last_known_leader_lost_its_disk(world: World) -> None:
    """Both brokers restarted uncleanly, and the last leader has lost the directory that held its log."""
    world.create("two", [[1, 2]])
    assign(world, 1, directory(1, 2), name="two")
    for node_id in (2, 1):
        world.kill(node_id)
    register(world, 2)
    register(world, 1, directories=1)
    assert world.partition("two").last_known_elr == (1,)
    assign(world, 1, directory(1, 1), name="two", made_anew=True)
    world.heartbeat(1)
    assert world.partition("two").leader == NO_NODE
    world.heartbeat(2)
    assert world.partition("two").leader == 2


def test_replica_moved_just_before_directory_failure_stays_eligible(world: World) -> None:
    """The controller learns of the failure before the move. The replica leaves the ISR but stays in the ELR, because it has
    all its data.
    """
    world.create("two", configs={"min.insync.replicas": "2"})
    assign(world, 1, directory(1, 2), name="two")
    world.kill(3)
    world.kill(2)
    fail(world, 1, 2)
    assert (world.partition("two").leader, world.partition("two").elr) == (NO_NODE, (2, 1))
    assign(world, 1, directory(1, 1), name="two")
    assert world.partition("two").leader == 1


def test_lost_and_recreated_replica_is_not_eligible(world: World) -> None:
    world.create("two", configs={"min.insync.replicas": "2"})
    for node_id in (3, 2):
        world.kill(node_id)
    assign(world, 1, LOST_DIRECTORY_ID, name="two")
    assert 1 in world.partition("two").elr
    assign(world, 1, directory(1, 1), name="two", made_anew=True)
    assert (world.partition("two").leader, 1 in world.partition("two").elr) == (NO_NODE, False)


def test_move_between_online_directories_keeps_leader_and_isr(world: World) -> None:
    assign(world, 1, directory(1, 1))
    before = world.partition("t")
    assign(world, 1, directory(1, 2))
    after = world.partition("t")
    assert (after.leader, after.leader_epoch, after.isr) == (before.leader, before.leader_epoch, before.isr)
    assert after.directory(NodeId(1)) == directory(1, 2)


def test_lost_replica_leaves_isr_and_leadership(world: World) -> None:
    assign(world, 1, LOST_DIRECTORY_ID)
    assert (world.partition("t").leader, world.partition("t").isr) == (2, (2, 3))


def test_replica_in_failed_directory_cannot_join_isr(world: World) -> None:
    assign(world, 3, directory(3, 1))
    fail(world, 3, 1)
    assert world.propose_isr("t", [1, 2, 3]).error == ErrorCode.INELIGIBLE_REPLICA


def test_unregistered_replica_cannot_join_isr(world: World) -> None:
    assign(world, 1, directory(1, 1))
    world.call(UnregisterBrokerRequest(broker_id=3))
    assert world.propose_isr("t", [1, 2, 3]).error == ErrorCode.INELIGIBLE_REPLICA


def test_directories_follow_their_replicas_in_a_reassignment() -> None:
    one, two = directory(1, 1), directory(2, 1)
    old = PartitionRegistration(
        replicas=(NodeId(1), NodeId(2)), isr=(NodeId(1),), leader=NodeId(1), leader_epoch=0, partition_epoch=0, directories=(one, two)
    )
    record = PartitionChangeRecord(topic_id=NO_TOPIC_ID, partition=0, replicas=(NodeId(2), NodeId(3)))
    assert old.changed_by(record).directories == (two, NO_DIRECTORY_ID)


def test_broker_whose_directories_are_all_cordoned_gets_no_new_replicas(world: World) -> None:
    assign(world, 3, directory(3, 1), cordoned=(directory(3, 1), directory(3, 2)))
    assert world.image.brokers[NodeId(3)].cordoned == (directory(3, 1), directory(3, 2))
    assert from_snapshot(to_snapshot(world.image)) == world.image
    topic = CreatableTopic(name="u", num_partitions=1, replication_factor=3)
    assert "cordoned" in (world.call(CreateTopicsRequest(topics=[topic])).topics[0].error_message or "")
    topic = CreatableTopic(name="u", num_partitions=1, replication_factor=2)
    assert world.call(CreateTopicsRequest(topics=[topic])).topics[0].error_code == 0
    assert set(world.partition("u").replicas) == {1, 2}

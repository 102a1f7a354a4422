"""The controller marks damaged replicas, and keeps them out of an ISR that has an intact member."""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.metadata.control_messages import LogReport
from raftkafka.metadata.damage_marks import Mark, mark_record
from raftkafka.metadata.image import MetadataImage, records_of
from raftkafka.metadata.records import RemoveTopicRecord
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from tests.controller.world import World


def report(world: World, node_id: int, *, is_damaged: bool = True) -> None:
    leader_epoch = world.partition("t").leader_epoch
    log = LogReport(topic_id=world.key("t").topic_id, partition=0, leader_epoch=leader_epoch, is_damaged=is_damaged)
    world.heartbeat(node_id, logs=(log,))


def with_topic(*replicas: int) -> World:
    world = World(min_insync_replicas=2).join(1, 2, 3)
    world.create("t", [replicas])
    return world


def test_damaged_leader_leaves_the_isr_and_does_not_enter_the_elr() -> None:
    world = with_topic(1, 2)
    report(world, 1)
    partition = world.partition("t")
    assert (partition.leader, partition.isr, partition.elr) == (2, (2,), ())


def test_damaged_replica_leaves_the_elr_when_it_returns() -> None:
    world = with_topic(1, 2)
    world.kill(2)
    assert world.partition("t").elr == (2,)
    report(world, 2)
    assert world.partition("t").elr == ()


def test_last_member_of_the_isr_leads_although_it_is_damaged() -> None:
    world = with_topic(1, 2)
    report(world, 1)
    report(world, 2)
    assert (world.partition("t").leader, world.partition("t").damaged) == (2, (1, 2))


def test_only_a_change_of_a_mark_bumps_the_leader_epoch() -> None:
    world = with_topic(1, 2, 3)
    epochs = []
    for is_damaged in (True, True, False, False):
        report(world, 3, is_damaged=is_damaged)
        epochs.append(world.partition("t").leader_epoch)
    assert epochs == [1, 1, 2, 2]


def test_report_of_an_offline_log_keeps_its_mark() -> None:
    world = with_topic(1, 2)
    report(world, 2)
    world.heartbeat(2, logs=(LogReport(topic_id=world.key("t").topic_id, partition=0),))
    assert world.partition("t").damaged == (2,)


def test_consent_stays_with_each_damaged_replica_until_it_is_repaired() -> None:
    world = with_topic(1, 2)
    report(world, 1)
    report(world, 2)
    world.call(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0))
    report(world, 2, is_damaged=False)
    report(world, 1)
    assert world.partition("t").marks == ((1, Mark.MAY_SET_ASIDE),)


def test_consent_ends_when_the_leader_changes() -> None:
    """The next leader, or the next process of this one, may lack records that the operator has not seen."""
    world = with_topic(1, 2)
    report(world, 1)
    report(world, 2)
    world.call(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0))
    world.kill(2)
    assert dict(world.partition("t").marks) == {1: Mark.DAMAGED, 2: Mark.DAMAGED}


def test_leader_gets_no_consent_while_it_examines_its_log() -> None:
    world = with_topic(1)
    log = LogReport(topic_id=world.key("t").topic_id, partition=0, leader_epoch=0, is_damaged=True, is_being_examined=True)
    world.heartbeat(1, logs=(log,))
    world.call(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0))
    assert world.partition("t").marks == ((1, Mark.DAMAGED),)


def test_consent_does_not_cover_a_replica_that_is_down() -> None:
    """The status cannot list what that replica would lose."""
    world = with_topic(1, 2)
    report(world, 1)
    report(world, 2)
    world.kill(1)
    world.call(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0))
    assert dict(world.partition("t").marks) == {1: Mark.DAMAGED, 2: Mark.LOSS_ACCEPTED}


def test_unclean_election_accepts_no_loss_that_a_live_replica_may_repair() -> None:
    world = with_topic(1, 2)
    request = ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0)
    report(world, 1)
    world.call(request)  # Broker 1 is fetching from the intact leader.
    report(world, 2)
    report(world, 1, is_damaged=False)
    world.call(request)  # Broker 1 is catching up with the damaged leader.
    assert world.partition("t").marks == ((2, Mark.DAMAGED),)


def test_snapshot_keeps_the_marks_and_ignores_those_of_a_deleted_topic() -> None:
    world = with_topic(1, 2)
    report(world, 2)
    key, image = world.key("t"), world.image
    restored, _ = MetadataImage(cluster_id=image.cluster_id).apply(list(records_of(image)), image.offset, image.epoch)
    assert restored.topics == image.topics
    deleted, _ = image.apply([RemoveTopicRecord(topic_id=key.topic_id), mark_record(key, NodeId(2), Mark.DAMAGED)], 0, 0)
    assert not deleted.topics.by_id

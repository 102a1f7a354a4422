"""The controller compares the replicas' logs if the last known leader's log is incomplete (KIP-966, unclean recovery)."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from raftkafka.base.ids import LOST_DIRECTORY_ID, NO_NODE, DirectoryId, NodeId
from raftkafka.controller.log_comparison import lost_offsets
from raftkafka.metadata.control_messages import AssignedReplica, AssignReplicas, LogReport
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from tests.controller.world import World


def report(world: World, node_id: int, **fields: Any) -> None:
    """Sends a heartbeat that describes the broker's log of t-0."""
    current = {"leader_epoch": world.partition("t").leader_epoch, "last_epoch": 0}
    world.heartbeat(node_id, logs=(LogReport(topic_id=world.key("t").topic_id, partition=0, **current | fields),))


def after_unclean_restarts(replicas: tuple[int, ...] = (1, 2, 3)) -> World:
    """Returns a cluster whose brokers have all registered again and are fenced. Broker 1 is the last known leader."""
    world = World(min_insync_replicas=1).join(1, 2, 3)
    world.create("t", [replicas])
    for node_id in (3, 2, 1):
        world.kill(node_id)
    for node_id in (1, 2, 3):
        world.register(node_id)
    return world


@pytest.fixture
def world() -> World:
    """A cluster in which the last known leader has reported an incomplete log that ends at offset 50."""
    world = after_unclean_restarts()
    report(world, 1, is_incomplete=True, end_offset=50)
    report(world, 1, end_offset=50)
    return world


def test_last_known_leader_with_a_complete_log_waits_for_no_other_replica() -> None:
    world = after_unclean_restarts()
    report(world, 2, is_incomplete=True)
    world.heartbeat(1)
    assert world.partition("t").leader == 1


def test_only_replica_is_elected_with_an_incomplete_log() -> None:
    world = after_unclean_restarts((1,))
    report(world, 1, is_incomplete=True)
    assert world.partition("t").leader == 1


def test_election_waits_for_every_replica(world: World) -> None:
    report(world, 2, end_offset=90)
    assert (world.partition("t").leader, world.partition("t").last_known_elr) == (NO_NODE, (2, 3, 1))
    world.heartbeat(3)
    assert world.partition("t").leader == NO_NODE
    report(world, 3, end_offset=100)
    assert (world.partition("t").leader, world.partition("t").isr, world.partition("t").last_known_elr) == (3, (3,), ())


@pytest.mark.parametrize(
    ("second", "third", "leader"),
    [
        ({"end_offset": 40}, {"end_offset": 30}, 1),
        ({"end_offset": 50}, {"end_offset": 30}, 2),
        ({"end_offset": 90}, {"end_offset": 60, "last_epoch": 1}, 3),
        ({"end_offset": 90, "unreadable_count": 10}, {"end_offset": 60}, 2),
        ({"end_offset": 90, "unreadable_count": 10}, {"end_offset": 90}, 3),
    ],
    ids=["incomplete but longest", "tie", "newer epoch", "holes but longest", "fewer holes"],
)
def test_best_log_is_elected(world: World, second: dict[str, int], third: dict[str, int], leader: int) -> None:
    world.heartbeat(2)
    world.heartbeat(3)
    report(world, 2, **second)
    report(world, 3, **third)
    assert world.partition("t").leader == leader


def test_log_that_retention_has_emptied_is_elected_if_the_last_leader_had_reached_its_start(world: World) -> None:
    report(world, 1, end_offset=50, expected_end_offset=90)
    world.heartbeat(2)
    world.heartbeat(3)
    report(world, 2, end_offset=60)
    report(world, 3, start_offset=90, end_offset=90, last_epoch=-1)
    assert world.partition("t").leader == 3


def test_election_waits_for_an_offline_log_of_an_older_release(world: World) -> None:
    report(world, 2, end_offset=90, is_corrupt=True)
    report(world, 3, end_offset=60)
    report(world, 3, end_offset=60)
    assert world.partition("t").leader == NO_NODE


def test_log_that_lacks_acknowledged_records_is_elected_only_on_request(world: World) -> None:
    """The request then elects the best log, and not the first replica."""
    report(world, 1, end_offset=50, expected_end_offset=100)
    report(world, 2, end_offset=60)
    report(world, 3, end_offset=99)
    report(world, 3, end_offset=99)
    assert world.partition("t").leader == NO_NODE
    world.call(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0))
    assert (world.partition("t").leader, world.partition("t").isr) == (3, (3,))


@pytest.mark.parametrize(
    ("winner", "lost"),
    [
        ({"end_offset": 100, "last_epoch": 3}, range(0)),
        ({"end_offset": 100, "last_epoch": 4}, range(0)),
        ({"end_offset": 80, "last_epoch": 3}, range(80, 100)),
        ({"end_offset": 120, "last_epoch": 2}, range(50, 100)),
        ({"start_offset": 100, "end_offset": 100, "last_epoch": -1}, range(0)),
    ],
    ids=["same end", "newer epoch", "shorter", "diverged", "empty after retention"],
)
def test_only_records_of_the_lost_epoch_replace_a_lost_end(world: World, winner: dict[str, int], lost: range) -> None:
    of_log = partial(LogReport, topic_id=world.key("t").topic_id, partition=0)
    reports = {1: of_log(end_offset=50, last_epoch=1, expected_end_offset=100, expected_last_epoch=3), 2: of_log(**winner)}
    assert lost_offsets(reports, 2) == lost


@pytest.mark.parametrize(("committed_epoch", "lost"), [(4, range(0)), (3, range(71, 100))])
def test_lost_end_of_an_older_epoch_counts_until_the_winner_has_committed_its_own(world: World, committed_epoch: int, lost: range) -> None:
    of_log = partial(LogReport, topic_id=world.key("t").topic_id, partition=0)
    epochs = ((4, 79),) if committed_epoch == 4 else ((3, 70), (4, 71))
    winner = of_log(**log_of(*epochs, end_offset=80))
    reports = {2: winner, 1: of_log(end_offset=50, last_epoch=3, expected_end_offset=100, expected_last_epoch=3)}
    assert lost_offsets(reports, 2) == lost


def log_of(*epochs: tuple[int, int], end_offset: int) -> dict[str, Any]:
    """Describes a log by its last committed record and the first record of each later epoch, as (epoch, offset)."""
    return {"recent_epochs": epochs, "last_epoch": epochs[-1][0], "end_offset": end_offset}


@pytest.mark.parametrize(
    ("abandoned", "leader"),
    [({"start_offset": 15, **log_of((0, 19), end_offset=20)}, 1), ({"start_offset": 20, "end_offset": 20, "last_epoch": -1}, NO_NODE)],
    ids=["with records", "empty"],
)
def test_log_from_before_an_unclean_election_does_not_win_by_its_later_start(abandoned: dict[str, Any], leader: int) -> None:
    world = after_unclean_restarts((1, 2))
    elected = log_of((1, 9), end_offset=10)
    report(world, 1, is_incomplete=True, **elected)
    report(world, 1, **elected)
    world.heartbeat(2)
    report(world, 2, **abandoned)
    assert world.partition("t").leader == leader


def compare(world: World, *logs: dict[str, Any]) -> None:
    """Lets the brokers report these logs, after the first report has raised the partition's leader epoch above theirs."""
    report(world, 1, last_epoch=3)
    for node_id, log in enumerate(logs, start=1):
        world.heartbeat(node_id)
        report(world, node_id, **log)


@pytest.mark.parametrize(
    ("last_leader", "second", "third", "leader"),
    [
        (log_of((1, 9), end_offset=10), log_of((1, 4), (2, 5), end_offset=12), log_of((1, 4), end_offset=5), 1),
        (log_of((-1, -1), end_offset=0), log_of((1, 4), (2, 5), end_offset=12), log_of((1, 9), end_offset=10), 3),
        (log_of((1, 4), end_offset=10), log_of((1, 4), (2, 5), end_offset=12), log_of((1, 4), end_offset=10), NO_NODE),
        (log_of((1, 4), end_offset=10), log_of((2, 6), end_offset=12), log_of((1, 4), end_offset=10), 2),
        (log_of((1, 4), (2, 5), end_offset=7), log_of((1, 4), (2, 5), end_offset=12), log_of((1, 4), end_offset=10), 2),
        (log_of((1, 4), (2, 5), end_offset=7), log_of((1, 9), end_offset=10), log_of((1, 9), end_offset=10), 1),
        (log_of((1, 4), end_offset=5), log_of((1, 2), (2, 5), end_offset=12), log_of((1, 2), end_offset=3), 2),
        (log_of((1, 3), (2, 4), end_offset=5), log_of((1, 1), (3, 5), end_offset=12), log_of((1, 1), end_offset=3), NO_NODE),
        (log_of((1, 4), end_offset=10), {"last_epoch": 2, "end_offset": 12}, log_of((1, 4), end_offset=5), 2),
        (log_of((1, 4), end_offset=10), log_of((1, 4), (2, 5), end_offset=12), log_of((2, 6), end_offset=8), 2),
    ],
    ids=[
        "the last leader has committed the older epoch",
        "a follower knows that the older epoch is committed",
        "no replica knows which epoch is committed",
        "the newer epoch is committed",
        "the last leader has the newer epoch",
        "an unclean election has given up the older epoch",
        "the logs do not diverge",
        "the newest log lacks an epoch",
        "an earlier release reports no epochs",
        "a shorter log knows that the newer epoch is committed",
    ],
)
def test_diverging_logs_need_evidence(world: World, last_leader: dict, second: dict, third: dict, leader: int) -> None:
    compare(world, last_leader, second, third)
    assert world.partition("t").leader == leader


@pytest.mark.parametrize(("committed_offset", "leader"), [(9, 2), (4, NO_NODE)])
def test_last_leader_of_outdated_metadata_is_no_evidence(committed_offset: int, leader: int) -> None:
    world = World().join(1, 2, 3)
    world.create("t", [(1, 2, 3)])
    world.controller.distrust_metadata(world.now_ms)
    world.commit()
    older = log_of((1, committed_offset), end_offset=10)
    compare(world, log_of((1, 4), (2, 5), end_offset=7), older, older)
    assert world.partition("t").leader == leader


def test_operator_keeps_the_older_epoch_by_stopping_the_other_replica(world: World) -> None:
    compare(world, log_of((1, 4), end_offset=10), log_of((1, 4), (2, 5), end_offset=12), log_of((1, 4), end_offset=8))
    world.kill(2)
    world.call(ElectLeadersRequest(election_type=1, topic_partitions=None, timeout_ms=0))
    assert world.partition("t").leader == 1


def test_election_waits_for_the_best_log_while_its_broker_is_fenced(world: World) -> None:
    report(world, 3, end_offset=100)
    world.kill(3)
    report(world, 2, end_offset=90)
    report(world, 2, end_offset=90)
    assert world.partition("t").leader == NO_NODE


def test_report_of_an_earlier_process_does_not_count(world: World) -> None:
    report(world, 3, end_offset=100)
    world.kill(3)
    world.join(3)
    report(world, 2, end_offset=90)
    report(world, 2, end_offset=90)
    assert world.partition("t").leader == NO_NODE


def test_report_from_an_earlier_leader_epoch_does_not_count(world: World) -> None:
    report(world, 3, end_offset=10, leader_epoch=world.partition("t").leader_epoch - 1)
    report(world, 2, end_offset=90)
    report(world, 2, end_offset=90)
    assert world.partition("t").leader == NO_NODE


def test_election_does_not_wait_for_an_unregistered_broker(world: World) -> None:
    report(world, 2, end_offset=90)
    world.call(UnregisterBrokerRequest(broker_id=3))
    report(world, 2, end_offset=90)
    assert world.partition("t").leader == 2


def test_corrupt_replica_leaves_the_isr_without_entering_the_elr() -> None:
    world = World(min_insync_replicas=3).join(1, 2, 3)
    world.create("t")
    replica = AssignedReplica(topic_id=world.key("t").topic_id, partition=0, directory=LOST_DIRECTORY_ID, is_incomplete=True)
    world.call(AssignReplicas(node_id=NodeId(1), broker_epoch=world.epoch(1), replicas=(replica,)))
    partition = world.partition("t")
    assert (partition.isr, partition.elr) == ((2, 3), ())


def test_assignment_of_an_incomplete_log_changes_no_isr_after_the_broker_was_unfenced() -> None:
    """The heartbeat has overtaken the assignment, and the replica has been elected since."""
    world = after_unclean_restarts((1,))
    report(world, 1, is_incomplete=True)
    replica = AssignedReplica(topic_id=world.key("t").topic_id, partition=0, directory=DirectoryId(b"d" * 16), is_incomplete=True)
    world.call(AssignReplicas(node_id=NodeId(1), broker_epoch=world.epoch(1), replicas=(replica,)))
    assert (world.partition("t").leader, world.partition("t").isr) == (1, (1,))

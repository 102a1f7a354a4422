"""Brokers that crashed together restart one at a time. Any of them can become the leader, because all have all committed records."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE
from tests.controller.world import World

GRACE_MS = 750


def all_killed(*, min_insync_replicas: int = 1) -> World:
    """Returns a cluster whose three brokers have crashed, and whose new controller has not heard from any of them."""
    world = World(min_insync_replicas=min_insync_replicas).join(1, 2, 3)
    world.create("t")
    world.controller.lost_leadership(world.now_ms)
    world.controller.gained_leadership(2, world.image, world.now_ms)
    return world


def restart(world: World, node_id: int) -> ErrorCode:
    """Registers a new process that has lost none of the previous process's data."""
    return world.register(node_id, previous_epoch=world.epoch(node_id)).error


@pytest.mark.parametrize("min_insync_replicas", [1, 2])
def test_two_of_three_brokers_recover_without_the_third(min_insync_replicas: int) -> None:
    world = all_killed(min_insync_replicas=min_insync_replicas)
    assert restart(world, 2) == ErrorCode.DUPLICATE_BROKER_REGISTRATION, "the other brokers may be alive and not have sent a heartbeat yet"
    assert restart(world, 3) == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    world.now_ms += GRACE_MS
    assert restart(world, 2) == ErrorCode.NONE
    partition = world.partition("t")
    assert (partition.leader, partition.isr, sorted(partition.elr)) == (NO_NODE, (), [1, 2, 3])
    assert world.image.brokers[1].fenced  # type: ignore[index]
    assert restart(world, 3) == ErrorCode.NONE
    assert not world.heartbeat(3).is_fenced
    partition = world.partition("t")
    assert (partition.leader, partition.isr) == (3, (3,))


def test_no_grace_period_when_all_brokers_have_restarted() -> None:
    world = all_killed()
    rejected = [restart(world, node_id) for node_id in (1, 2)]
    assert rejected == [ErrorCode.DUPLICATE_BROKER_REGISTRATION] * 2
    assert [restart(world, node_id) for node_id in (3, 2, 1)] == [ErrorCode.NONE] * 3
    assert sorted(world.partition("t").elr) == [1, 2, 3]


def test_live_leader_continues_without_the_restarted_broker() -> None:
    world = all_killed()
    assert not world.heartbeat(1).is_fenced
    assert not world.heartbeat(3).is_fenced
    assert restart(world, 2) == ErrorCode.NONE
    partition = world.partition("t")
    assert (partition.leader, partition.isr, partition.elr) == (1, (1, 3), ())


def test_uncleanly_restarted_broker_leaves_isr_alone() -> None:
    """The last leader may have acknowledged records on its own, so it is the only eligible replica."""
    world = all_killed()
    world.now_ms += GRACE_MS
    for node_id in (2, 3):
        assert world.register(node_id).error == ErrorCode.NONE
    assert (world.partition("t").leader, world.partition("t").isr) == (1, (1,))


def test_silent_but_live_broker_is_unfenced_by_its_next_heartbeat() -> None:
    world = all_killed()
    world.now_ms += GRACE_MS
    assert restart(world, 2) == ErrorCode.NONE
    assert not world.heartbeat(1).is_fenced
    assert world.partition("t").leader == 1


def test_unclean_election_does_not_choose_a_broker_that_is_known_to_be_down() -> None:
    """The election would not make the partition available, and the only replica with all records would lose its eligibility."""
    world = World(unclean_leader_election_enable=True).join(1, 2, 3)
    world.create("t")
    world.create("all-in-sync")
    world.propose_isr("t", [1])
    world.controller.lost_leadership(world.now_ms)
    world.controller.gained_leadership(2, world.image, world.now_ms)
    world.now_ms += GRACE_MS
    assert restart(world, 2) == ErrorCode.NONE
    partition = world.partition("t")
    assert (partition.leader, partition.elr) == (NO_NODE, (1,))

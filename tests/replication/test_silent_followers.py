"""A leader removes a silent follower much sooner than a slow one, but only while producers wait and another follower still fetches."""

from __future__ import annotations

from raftkafka.config.broker import BrokerSettings
from raftkafka.simulation.components.replication.world import KEY, World, batch

PATIENT = BrokerSettings()


def three(*blocked: tuple[int, int], min_insync_replicas: int = 1) -> World:
    world = World(settings=PATIENT, min_insync_replicas=min_insync_replicas)
    world.create_topic()
    world.run()
    world.partition_network(*blocked)
    return world


def test_silent_follower_is_removed_and_unblocks_producers() -> None:
    world = three((1, 3))
    response = world.produce(1, "a")
    world.advance(1_000)
    assert response.times == 0
    assert world.isr() == (1, 2, 3)
    world.advance(1_000)
    assert response.produced.error_code == 0
    assert world.isr() == (1, 2)


def test_silent_follower_that_was_about_to_join_the_isr_does_not_block_producers() -> None:
    world = three((1, 3))
    world.produce(1, "a")
    world.advance(2_000)
    world[1].partition().leader.followers[3].last_caught_up_ms = world.now_ms  # Its last fetch had reached the end of the one before.
    response = world.produce(1, "b")
    world.advance(2_000)
    assert response.produced.error_code == 0


def test_isolated_leader_proposes_nothing() -> None:
    world = three((1, 2), (1, 3))
    response = world.produce(1, "a")
    world.advance(5_000)
    assert response.times == 0
    assert not world.alter_requests
    assert world.isr() == (1, 2, 3)


def test_isr_does_not_shrink_below_min_isr() -> None:
    world = three((1, 3), min_insync_replicas=3)
    world.produce(1, "a")
    world.advance(5_000)
    assert world.isr() == (1, 2, 3)


def test_no_follower_is_removed_while_no_request_waits() -> None:
    world = three((1, 3))
    world.advance(5_000)
    assert world.isr() == (1, 2, 3)


def test_coordinators_do_not_wait_longer_than_producers() -> None:
    """A coordinator's append has no waiting produce request in the replica manager, but must still trigger the check."""
    world = three((1, 3))
    leader = world[1].manager
    leader.watch_high_watermark(KEY)
    leader.append_local(KEY, bytes(batch("a")), wall_ms=world.now_ms, now_ms=world.now_ms)
    world.advance(2_000)
    assert world.isr() == (1, 2)

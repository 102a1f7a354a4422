"""Three replica managers together: produce, replicate, commit, fail over."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.simulation.components.replication.world import SETTLE_MS, World


def test_records_reach_all_replicas_and_are_acknowledged() -> None:
    world = World()
    world.create_topic()
    world.run()
    response = world.produce(1, "a", "b")
    assert response.times == 0
    world.run()
    assert response.produced.error_code == 0
    assert response.produced.base_offset == 0
    assert [world[n].values() for n in (1, 2, 3)] == [["a", "b"]] * 3
    assert world[1].partition().high_watermark == 2


def test_acks_all_takes_one_round_trip_per_follower() -> None:
    """The append completes the waiting fetches, each follower appends and fetches again, and the producer gets its response without a
    timer.
    """
    world = World()
    world.create_topic()
    world.run()
    before = world.fetches
    response = world.produce(1, "a")
    for _ in range(4):  # two responses to the followers, two new fetches from them
        assert world.deliver()
    assert response.produced.error_code == 0
    assert world.fetches == before + 2


def test_failover_keeps_acknowledged_records() -> None:
    world = World(min_insync_replicas=2)
    world.create_topic()
    world.run()
    first = world.produce(1, "a")
    world.run()
    world.stop(1)
    world.elect(2, isr=(2, 3))
    world.run()
    second = world.produce(2, "b")
    world.advance(SETTLE_MS)
    assert first.produced.error_code == second.produced.error_code == ErrorCode.NONE
    assert world[2].values() == world[3].values() == ["a", "b"]
    world.restart(1)
    world.advance(600)
    assert world[1].records() == [(0, "a"), (1, "b")]
    assert sorted(world.isr()) == [1, 2, 3]

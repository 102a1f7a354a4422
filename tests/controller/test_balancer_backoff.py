"""The balancer backs off from a hotspot that alternates between brokers, and still removes one that lasts."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.controller.balance_world import MB, BalanceWorld

pytestmark = pytest.mark.slow

PARTITIONS = 12
BALANCED = 1.1


def new_world() -> BalanceWorld:
    world = BalanceWorld()
    world.create("t", [[1, 2, 3], [2, 3, 1], [3, 1, 2]] * (PARTITIONS // 3))
    return world


def heat(world: BalanceWorld, hot_broker: Callable[[int], int]) -> None:
    """Sends most of the traffic to the partitions whose preferred leader is `hot_broker(now_ms)`."""
    for index in range(PARTITIONS):
        world.write("t", index, lambda now_ms, index=index: 4 * MB if index % 3 + 1 == hot_broker(now_ms) else 0.1 * MB)


def heat_leaders_of(world: BalanceWorld, node_id: int) -> None:
    """Sends most of the traffic to three partitions that a broker leads now."""
    hot = [index for index in range(PARTITIONS) if world.partition("t", index).leader == node_id][:3]
    assert len(hot) == 3
    for index in range(PARTITIONS):
        world.write("t", index, 4 * MB if index in hot else 0.1 * MB)


def busiest_leader(world: BalanceWorld) -> int:
    leaders = [world.partition("t", index).leader for index in range(PARTITIONS)]
    return max(sorted(set(leaders)), key=leaders.count)


def seconds_until_balanced(world: BalanceWorld) -> int:
    assert world.excess() > 1.5
    for seconds in range(1, 120):
        world.pass_time(1_000)
        if world.excess() <= BALANCED:
            return seconds
    raise AssertionError("the hotspot was not removed")


@pytest.mark.parametrize("brokers", [2, 3])
@pytest.mark.parametrize("phase_s", [6, 8, 12, 20, 30])
def test_moves_end_while_a_hotspot_keeps_alternating(phase_s: int, brokers: int) -> None:
    world = new_world()
    heat(world, lambda now_ms: now_ms // (1_000 * phase_s) % brokers + 1)
    assert len(world.moves(world.pass_time(100_000))) <= 18
    assert world.moves(world.pass_time(150_000)) == []


def test_a_lasting_hotspot_is_removed_during_the_backoff() -> None:
    world = new_world()
    heat(world, lambda now_ms: now_ms // 8_000 % 2 + 1)
    world.pass_time(100_000)
    heat_leaders_of(world, busiest_leader(world))
    assert seconds_until_balanced(world) <= 15


def test_the_backoff_ends_after_a_time_without_hotspots() -> None:
    world = new_world()
    heat(world, lambda now_ms: now_ms // 20_000 % 2 + 1)
    world.pass_time(100_000)
    world.traffic.clear()
    world.pass_time(60_000)
    heat_leaders_of(world, busiest_leader(world))
    assert seconds_until_balanced(world) <= 7


def test_a_hotspot_that_moves_rarely_is_followed_at_once() -> None:
    world = new_world()
    for _ in range(4):
        heat_leaders_of(world, busiest_leader(world))
        assert seconds_until_balanced(world) <= 7
        world.pass_time(70_000)


def test_the_backoff_ends_when_every_hotspot_outlasts_it() -> None:
    world = new_world()
    delays_s = []
    for phase_s in (30, 30, 70, 70):
        heat_leaders_of(world, busiest_leader(world))
        delays_s.append(seconds_until_balanced(world))
        world.pass_time(1_000 * (phase_s - delays_s[-1]))
    assert delays_s[2] > 30
    assert delays_s[3] <= 7

"""Tests the controller's balancer in virtual time, from the brokers' load reports to the leader moves."""

from __future__ import annotations

import random

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import INTERNAL_TOPICS, NodeId
from raftkafka.controller.balancing.balancer import BalanceStrategy
from raftkafka.metadata.control_messages import AssignReplicas
from tests.controller.balance_world import MB, BalanceWorld, Traffic, fluctuating
from tests.controller.test_directories import directory, register
from tests.controller.test_reassignment import reassign

ON_ONE = [[1, 2, 3]] * 24
SPREAD = [[1, 2, 3], [2, 3, 1], [3, 1, 2]] * 8


def zipf(index: int) -> float:
    return 8 * MB / (1 + index)


@pytest.fixture
def world() -> BalanceWorld:
    return BalanceWorld()


def skewed(world: BalanceWorld) -> None:
    """Creates 24 partitions with a skewed load, all led by broker 1."""
    world.create("t", ON_ONE)
    for index in range(24):
        world.write("t", index, zipf(index))


def test_leaders_on_one_broker_are_spread_within_seconds(world: BalanceWorld) -> None:
    skewed(world)
    assert world.excess() > 1.5
    events = world.moves(world.pass_time(5_000))
    assert world.excess() <= 1.1
    assert all(line.fields["source"] == 1 for line in events)
    assert "above the mean; after the move it has" in events[0].fields["why"]
    assert world.moves(world.pass_time(60_000)) == [], "the balancer must converge under a steady load"


def test_balancer_follows_a_shifting_load(world: BalanceWorld) -> None:
    skewed(world)
    world.pass_time(30_000)
    for index in range(24):
        world.write("t", index, zipf(23 - index))
    moves = world.moves(world.pass_time(10_000))
    assert world.excess() <= 1.3
    moves += world.moves(world.pass_time(10_000))
    assert world.excess() <= 1.1
    moved = [line.fields["partition"] for line in moves if "preferred leader" not in line.fields["why"]]
    assert moved and len(moved) == len(set(moved)), "a partition moved twice because of its load"
    assert world.moves(world.pass_time(60_000)) == []


def test_ten_percent_fluctuation_moves_nothing(world: BalanceWorld) -> None:
    world.create("t", SPREAD)
    for index in range(24):
        world.write("t", index, fluctuating(MB, index))
    assert world.moves(world.pass_time(60_000)) == []


@pytest.mark.parametrize("count", [3, 6, 24])
def test_even_but_bursty_load_moves_nothing(world: BalanceWorld, count: int) -> None:
    """All partitions have the same mean rate, but in each half second the rate is between zero and three times the mean."""
    world.create("t", SPREAD[:count])
    for index in range(0, count, 2):
        world.write("t", index, lambda now_ms, index=index: 2 * MB * random.Random(f"{index}/{now_ms // 500}").random())
    for index in range(1, count, 2):
        world.write("t", index, lambda now_ms, index=index: 3 * MB if (now_ms // 500 + index) % 3 == 0 else 0.0)
    assert world.moves(world.pass_time(120_000)) == []


@pytest.mark.parametrize("steady", [0.01 * MB, MB])
@pytest.mark.parametrize("burst_ms", [1_000, 2_500, 4_000])
def test_short_burst_moves_nothing(world: BalanceWorld, steady: float, burst_ms: int) -> None:
    world.create("t", SPREAD[:6])

    def write(index: int) -> Traffic:
        return lambda now_ms: (
            steady + (20 * MB if now_ms >= 10_000 and now_ms % 20_000 < burst_ms and now_ms // 20_000 % 6 == index else 0.0)
        )

    for index in range(6):
        world.write("t", index, write(index))
    assert world.moves(world.pass_time(140_000)) == []


def test_lasting_skew_is_reduced_within_seven_seconds(world: BalanceWorld) -> None:
    world.create("t", SPREAD[:6])
    for index in range(6):
        world.write("t", index, MB)
    world.pass_time(20_000)
    for index in (0, 3):  # Broker 1 leads both partitions.
        world.write("t", index, 8 * MB)
    world.pass_time(7_000)
    assert world.excess() <= 1.3


# Two of five brokers have all replicas, so both are far above the mean regardless of which one leads.
UNEVEN = [0.4, 0.17, 0.14, 0.08, 0.07, 0.07]


def on_two_of_five(leaders: list[int]) -> BalanceWorld:
    world = BalanceWorld(
        brokers=5, leader_rebalance_replica_moves_enable=False, leader_rebalance_load_cooldown_ms=2_000, min_insync_replicas=1
    )
    world.create("t", [[leader, 3 - leader] for leader in leaders])
    return world


@pytest.mark.parametrize("phase", [1, 2, 3, 4])
def test_fluctuation_moves_nothing_between_permanently_overloaded_brokers(phase: int) -> None:
    world = on_two_of_five([1, 2, 2, 1, 2, 2])
    for index, rate in enumerate(UNEVEN):
        world.write("t", index, drifting(rate * MB, phase * index))
    assert world.moves(world.pass_time(120_000)) == []


def test_small_partitions_do_not_oscillate_between_permanently_overloaded_brokers() -> None:
    world = on_two_of_five([1, 2] * 20)
    for index in range(40):
        world.write("t", index, drifting(0.05 * MB, index % 2))
    assert world.moves(world.pass_time(120_000)) == []


def test_permanently_overloaded_broker_still_sheds_significant_load() -> None:
    world = on_two_of_five([1] * 12)
    for index in range(12):
        world.write("t", index, 0.2 * MB)
    world.pass_time(30_000)
    loads = world.loads()
    assert abs(loads[1] - loads[2]) <= 0.2 * max(loads[1], loads[2])
    assert world.moves(world.pass_time(60_000)) == []


def drifting(rate: float, phase: int) -> Traffic:
    """Returns a rate that alternates between +10% and -10% every nine seconds, which is slow enough for the smoothed rate to follow."""
    return lambda now_ms: rate * (1.1 if (now_ms // 9_000 + phase) % 2 else 0.9)


def test_moved_partitions_get_a_cooldown(world: BalanceWorld) -> None:
    skewed(world)
    world.pass_time(4_000)
    moved = {(move.topic, move.partition) for move in world.balance().recent}
    in_cooldown = {(each.topic, each.partition) for each in world.balance().partitions if each.resting_ms}
    assert moved == in_cooldown != set()
    world.pass_time(11_000)
    assert not any(each.resting_ms for each in world.balance().partitions)


def test_partition_that_moves_again_soon_gets_a_double_cooldown() -> None:
    world = BalanceWorld(brokers=2, leader_rebalance_replica_moves_enable=False, min_insync_replicas=1)
    world.create("t", [[1, 2], [1, 2]])
    world.create("u", [[2]])
    world.write("t", 0, 8 * MB)
    world.write("t", 1, 8 * MB)
    (first,) = world.moves(world.pass_time(15_000))
    moved = int(first.fields["partition"][-1])
    world.write("t", 1 - moved, 0)
    world.write("u", 0, 8 * MB)  # This load cannot leave broker 2, so the moved partition must go back.
    (second,) = world.moves(world.pass_time(10_000))
    assert (second.fields["partition"], second.fields["target"]) == (first.fields["partition"], 1)
    assert max(each.resting_ms for each in world.balance().partitions) > 10_000
    world.pass_time(20_000)
    assert not any(each.resting_ms for each in world.balance().partitions)


def test_leaders_do_not_move_before_their_followers_have_fetched(world: BalanceWorld) -> None:
    skewed(world)
    world.all_isr_fetched = False
    assert world.moves(world.pass_time(10_000)) == []
    world.all_isr_fetched = True
    assert world.moves(world.pass_time(2_000)) != []


def test_leader_that_a_reassignment_elected_does_not_move_before_its_first_report() -> None:
    world = BalanceWorld(auto_leader_rebalance_enable=False)
    world.create("t", [[1, 2]])
    world.create("u", [[2], [2]])
    for topic, index in (("t", 0), ("u", 0), ("u", 1)):
        world.write(topic, index, MB)
    world.pass_time(5_000)
    reassign(world, [2, 3])
    world.join_isr("t", 0, [1, 2, 3])
    assert world.partition("t", 0).leader == 2
    assert world.balance().moves == []
    world.pass_time(500)
    assert [(move.partition, move.target) for move in world.balance().moves] == [(0, 3)]


@pytest.mark.parametrize("strategy", BalanceStrategy)
@pytest.mark.parametrize("traffic_ends", [False, True])
def test_preferred_election_that_waits_for_followers_is_not_forgotten(strategy: BalanceStrategy, traffic_ends: bool) -> None:
    world = BalanceWorld(leader_rebalance_strategy=strategy.value, leader_imbalance_check_interval_seconds=300)
    world.create("t", [[1, 2]])
    world.write("t", 0, 1_000)
    world.all_isr_fetched = False
    world.pass_time(5_000)
    reassign(world, [3, 1, 2])
    world.join_isr("t", 0, [1, 2, 3])
    assert world.moves(world.pass_time(3_000)) == []
    if traffic_ends:
        world.write("t", 0, 0)
    else:
        world.all_isr_fetched = True
    world.pass_time(4_000)
    assert world.partition("t", 0).leader == 3


def test_new_controller_waits_for_load_reports_before_moving() -> None:
    world = BalanceWorld(broker_session_timeout_ms=3_000)  # The silent broker must not be fenced.
    skewed(world)
    world.silent = {3}
    assert world.moves(world.pass_time(2_500)) == []
    assert not world.balance().settled
    world.silent = set()
    assert world.moves(world.pass_time(4_000)) != []


def test_disabled_auto_rebalance_still_allows_a_requested_round() -> None:
    world = BalanceWorld(auto_leader_rebalance_enable=False)
    skewed(world)
    assert world.moves(world.pass_time(20_000)) == []
    planned = world.balance()
    made = world.balance(execute=True)
    assert [attributes(move) for move in made.moves] == [attributes(move) for move in planned.moves] != []
    assert world.excess() <= 1.1
    assert (made.recent, world.balance().moves) == ([], [])


def attributes(move: object) -> tuple[object, ...]:
    return tuple(getattr(move, name) for name in ("topic", "partition", "kind", "source", "target", "reason"))


def test_response_lists_broker_loads_and_hottest_partitions_first(world: BalanceWorld) -> None:
    skewed(world)
    world.pass_time(2_000)
    shown = world.balance()
    assert (shown.error_code, shown.strategy, shown.settled) == (ErrorCode.NONE, "load", True)
    first, second, third = shown.brokers
    assert (first.leaders, first.replicas, second.leaders, first.state) == (24, 24, 0, "active")
    assert first.bytes_in == pytest.approx(sum(zipf(index) for index in range(24)), rel=0.02)
    assert first.load > 2 * second.load == 2 * third.load
    assert first.load_after == pytest.approx(second.load_after, rel=0.15)
    assert [each.partition for each in shown.partitions] == list(range(24))
    assert shown.partitions[0].isr == [1, 2, 3]


def test_restarted_broker_regains_idle_leaderships_immediately(world: BalanceWorld) -> None:
    world.create("t", [[1, 2, 3], [2, 3, 1], [1, 3, 2]])
    world.pass_time(2_000)
    world.kill(1)
    world.pass_time(1_000)
    world.register(1)
    world.pass_time(2_000)
    world.join_isr("t", 0, [2, 3, 1])
    world.join_isr("t", 2, [3, 2, 1])
    events = world.moves(world.pass_time(500))
    assert [(line.fields["partition"], line.fields["target"]) for line in events] == [("t-0", 1), ("t-2", 1)]
    assert events[0].fields["why"] == "broker 1 is the preferred leader and is in sync"


def test_preferred_elections_wait_a_second_to_be_batched(world: BalanceWorld) -> None:
    world.create("t", [[1, 2, 3], [2, 3, 1], [1, 3, 2]])
    world.pass_time(2_000)
    world.kill(1)
    world.register(1)
    world.pass_time(2_000)
    world.join_isr("t", 0, [2, 3, 1])
    assert world.moves(world.pass_time(500)) == []
    events = world.moves(world.pass_time(1_000))
    assert [line.fields["partition"] for line in events] == ["t-0"]


def test_preferred_election_is_skipped_if_it_would_overload_the_broker(world: BalanceWorld) -> None:
    # Both busy partitions prefer broker 1, which would have all the leader load if it led both.
    world.create("t", [[1, 2, 3], [1, 2, 3], [1, 2, 3]])
    world.write("t", 0, 4 * MB)
    world.write("t", 1, 4 * MB)
    world.pass_time(5_000)
    assert sorted(world.partition("t", index).leader for index in (0, 1)) == [1, 2]
    assert world.moves(world.pass_time(60_000)) == []
    world.write("t", 0, 0)
    world.write("t", 1, 0)
    world.pass_time(40_000)
    assert [world.partition("t", index).leader for index in (0, 1, 2)] == [1, 1, 1]


def test_preferred_strategy_ignores_load() -> None:
    world = BalanceWorld(leader_rebalance_strategy="preferred")
    skewed(world)
    assert world.moves(world.pass_time(30_000)) == []
    assert world.balance().strategy == "preferred"


def test_single_hot_partition_is_logged_once_as_the_reason(world: BalanceWorld) -> None:
    world.create("t", SPREAD)
    world.write("t", 0, 40 * MB)
    for index in range(1, 24):
        world.write("t", index, MB / 100)
    events = [line for line in world.pass_time(30_000) if line.kind == "balance-stuck"]
    assert len(events) == 1
    assert events[0].fields["why"].startswith("t-0 alone is ")
    assert world.balance().verdict == events[0].fields["why"]


@pytest.mark.parametrize("topic", sorted(INTERNAL_TOPICS))
def test_neither_leaders_nor_replicas_of_an_internal_topic_move_for_load(topic: str) -> None:
    world = BalanceWorld(brokers=4)
    world.create(topic, [[1, 2]] * 4)
    for index in range(4):
        world.write(topic, index, 2 * MB)
    assert [event.kind for event in world.pass_time(20_000) if event.kind in ("leader-moved", "replica-moving")] == []
    requested = world.balance(execute=True)
    assert requested.moves == []
    assert "coordinators do not move for load" in requested.verdict


@pytest.mark.slow
@pytest.mark.parametrize("strategy", BalanceStrategy)
@pytest.mark.parametrize("topic", sorted(INTERNAL_TOPICS))
def test_coordinators_return_to_a_restarted_broker_only_at_their_periodic_check(topic: str, strategy: BalanceStrategy) -> None:
    # Only the check of the coordinators reads its interval from `static`, so the other check still runs every 10 s.
    world = BalanceWorld(leader_rebalance_strategy=strategy.value, static={"leader.imbalance.check.interval.seconds": "40"})
    world.create("t", [[1, 2, 3]])
    world.create(topic, [[1, 2, 3]] * 4)
    for index in range(3):
        world.write(topic, index, 2 * MB)
    world.kill(1)
    world.register(1)
    world.pass_time(2_000)
    world.join_isr("t", 0, [2, 3, 1])
    for index in range(4):
        world.join_isr(topic, index, [2, 3, 1])
    assert [move.fields["partition"] for move in world.moves(world.pass_time(30_000))] == ["t-0"]
    world.pass_time(10_000)
    assert [world.partition(topic, index).leader for index in range(4)] == [1] * 4


def test_no_leadership_moves_to_a_cordoned_broker() -> None:
    world = BalanceWorld(brokers=2)
    register(world, 3, directories=1)
    world.heartbeat(3)
    world.call(AssignReplicas(node_id=NodeId(3), broker_epoch=world.epoch(3), cordoned=(directory(3, 1),)))
    skewed(world)
    events = world.moves(world.pass_time(10_000))
    assert {line.fields["target"] for line in events} == {2}

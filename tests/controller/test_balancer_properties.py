"""Property tests of the whole balancer on generated clusters: it never raises the maximum load, limits its moves, and converges."""

from __future__ import annotations

import attrs
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from raftkafka.base.observed import ObservedEvent
from tests.controller.balance_world import MB, BalanceWorld, fluctuating

COOLDOWN_MS = 4_000
MAX_MOVES = 5

EXAMPLES = settings(max_examples=12, deadline=None)


@attrs.frozen(kw_only=True)
class GeneratedCluster:
    """A generated cluster and its produce rates before and after a load shift."""

    brokers: int
    assignments: list[list[int]]
    first: list[float]
    then: list[float]
    dead: int | None


@st.composite
def generated_clusters(draw: st.DrawFn) -> GeneratedCluster:
    brokers = draw(st.integers(2, 5))
    count = draw(st.integers(1, 16))
    factor = draw(st.integers(1, min(3, brokers)))
    assignments = [draw(st.permutations(range(1, brokers + 1)))[:factor] for _ in range(count)]
    rates = st.lists(st.sampled_from([0.0, 0.05, 0.3, 1.0, 2.0, 5.0]), min_size=count, max_size=count)
    return GeneratedCluster(
        brokers=brokers,
        assignments=assignments,
        first=draw(rates),
        then=draw(rates),
        dead=draw(st.none() | st.integers(1, brokers)),
    )


def world_of(generated: GeneratedCluster, *, moves_replicas: bool = False) -> BalanceWorld:
    world = BalanceWorld(
        brokers=generated.brokers,
        leader_rebalance_load_cooldown_ms=COOLDOWN_MS,
        leader_rebalance_load_moves_max=MAX_MOVES,
        leader_rebalance_replica_moves_enable=moves_replicas,
        leader_imbalance_check_interval_seconds=5,
        min_insync_replicas=1,
    )
    world.create("t", generated.assignments)
    write(world, generated.first)
    return world


def write(world: BalanceWorld, rates: list[float]) -> None:
    for index, rate in enumerate(rates):
        world.write("t", index, rate * MB)


FADED_MS = 60_000
"""After this time, earlier traffic no longer affects the smoothed loads."""


def run_until_stable(world: BalanceWorld, *, at_most_ms: int = 90_000, quiet_for_ms: int = 3 * COOLDOWN_MS) -> list[ObservedEvent]:
    """Runs until nothing has moved for `quiet_for_ms`, and returns the moves."""
    moves: list[ObservedEvent] = []
    quiet_ms = 0
    while quiet_ms < quiet_for_ms:
        new = [line for line in world.pass_time(1_000) if line.kind in ("leader-moved", "replica-moving")]
        moves += new
        quiet_ms = 0 if new else quiet_ms + 1_000
        at_most_ms -= 1_000
        assert at_most_ms > 0, f"still moving: {moves[-3:]}"
    return moves


@EXAMPLES
@given(generated_clusters())
def test_steady_load_converges_in_a_bounded_number_of_moves(generated: GeneratedCluster) -> None:
    world = world_of(generated)
    hottest_before = max(world.loads().values())
    moves = run_until_stable(world)
    assert len(moves) <= 3 * len(generated.assignments)
    assert max(world.loads().values()) <= hottest_before + 1.0, "the highest load falls, or nothing moves"
    assert world.moves(world.pass_time(30_000)) == []


@pytest.mark.slow
@EXAMPLES
@given(generated_clusters())
def test_balancer_converges_after_load_shift_and_broker_restart(generated: GeneratedCluster) -> None:
    world = world_of(generated)
    run_until_stable(world)
    write(world, generated.then)
    if generated.dead is not None:
        world.kill(generated.dead)
        run_until_stable(world)
        world.register(generated.dead)
        world.pass_time(1_000)
        for index in range(len(generated.assignments)):
            partition = world.partition("t", index)
            if generated.dead in partition.replicas and generated.dead not in partition.isr and partition.leader != -1:
                world.join_isr("t", index, [*partition.isr, generated.dead])
    run_until_stable(world, quiet_for_ms=FADED_MS, at_most_ms=180_000)
    assert world.moves(world.pass_time(30_000)) == []


@EXAMPLES
@given(generated_clusters())
def test_moves_respect_isr_round_limit_and_cooldown(generated: GeneratedCluster) -> None:
    world = world_of(generated)
    if generated.dead is not None:
        world.kill(generated.dead)
    last_ms: dict[str, int] = {}
    for _ in range(20):
        before = world.image
        moves = world.moves(world.pass_time(1_000))
        assert len(moves) <= MAX_MOVES
        for move in moves:
            topic, _, index = move.fields["partition"].rpartition("-")
            partition = before.topics.by_name[topic].partitions[int(index)]
            assert move.fields["target"] in partition.isr
            assert before.brokers[move.fields["target"]].is_active
            assert partition.leader == move.fields["source"]
            assert world.now_ms - last_ms.get(move.fields["partition"], -COOLDOWN_MS) > COOLDOWN_MS - 1_000
            last_ms[move.fields["partition"]] = world.now_ms


@EXAMPLES
@example(
    # Regression: a partition oscillated, because its preferred leader became exactly as loaded as the previous leader had been.
    GeneratedCluster(
        brokers=4,
        assignments=[[1, 2], [4, 2], [1, 2], [1, 3], [1, 3], [4, 2]],
        first=[0.3, 1.0, 0.0, 1.0, 1.0, 1.0],
        then=[0.0] * 6,
        dead=None,
    ),
    1,
)
@example(
    # Regression: two partitions of the same size were swapped back and forth for a gain of 3%.
    GeneratedCluster(
        brokers=3,
        assignments=[[1, 2], [1, 2], [1, 2], [1, 2], [1, 2], [2, 3]],
        first=[0.0, 0.0, 0.3, 0.05, 0.3, 0.05],
        then=[0.0] * 6,
        dead=None,
    ),
    1,
)
@given(generated_clusters(), st.integers(1, 97))
def test_balancer_converges_under_ten_percent_fluctuation(generated: GeneratedCluster, phase: int) -> None:
    world = world_of(generated)
    run_until_stable(world)
    for index, rate in enumerate(generated.first):
        world.write("t", index, fluctuating(rate * MB, phase * index))
    run_until_stable(world)


@pytest.mark.slow
@EXAMPLES
@given(generated_clusters())
def test_leader_and_replica_moves_converge_and_leave_no_throttle(generated: GeneratedCluster) -> None:
    world = world_of(generated, moves_replicas=True)
    world.copy_ms = 1_000
    hottest_before = max(world.loads().values())
    moves = run_until_stable(world, quiet_for_ms=20_000, at_most_ms=600_000)
    assert len(moves) <= 6 * len(generated.assignments)
    assert max(world.loads().values()) <= hottest_before + 1.0
    for index, assigned in enumerate(generated.assignments):
        partition = world.partition("t", index)
        assert len(set(partition.replicas)) == len(assigned), "no partition has more replicas, fewer, or two on one broker"
        assert not (partition.adding_replicas or partition.removing_replicas)
    assert not [configs for configs in world.image.configs.by_resource.values() if any("throttled" in name for name in configs)]
    assert run_until_stable(world, quiet_for_ms=60_000) == []

"""Tests the load-aware leader planner on generated loads: it never raises the maximum load, limits its moves, and converges."""

from __future__ import annotations

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.balancing.load_balance import (
    BalanceLimits,
    BalancePlan,
    LoadedPartition,
    PartitionLoad,
    broker_loads,
    plan_leaders,
)
from tests.executed_lines import executed_lines

LIMITS = BalanceLimits.of(BrokerSettings())
MB = 1_000_000.0
TOPIC = TopicId(bytes(16))


def partition(index: int, leader: int, replicas: tuple[int, ...], bytes_in: float, *, bytes_out: float = 0.0) -> LoadedPartition:
    members = tuple(NodeId(replica) for replica in replicas)
    return LoadedPartition(
        key=PartitionKey(TOPIC, index),
        name=f"t-{index}",
        leader=NodeId(leader),
        replicas=members,
        candidates=members,
        load=PartitionLoad(bytes_in=bytes_in, bytes_out=bytes_out),
    )


def after(partitions: list[LoadedPartition], plan: BalancePlan) -> list[LoadedPartition]:
    """Returns the partitions after the plan's moves."""
    targets = {move.key: move.target for move in plan.moves}
    return [attrs.evolve(each, leader=targets.get(each.key, each.leader)) for each in partitions]


@st.composite
def clusters(draw: st.DrawFn) -> tuple[list[NodeId], list[LoadedPartition]]:
    brokers = [NodeId(node_id) for node_id in range(1, draw(st.integers(2, 6)) + 1)]
    partitions = []
    for index in range(draw(st.integers(1, 30))):
        replicas = tuple(draw(st.permutations(brokers))[: draw(st.integers(1, len(brokers)))])
        in_sync = tuple(replica for replica in replicas if draw(st.booleans())) or replicas[:1]
        load = PartitionLoad(
            bytes_in=draw(st.floats(0, 20 * MB)), bytes_out=draw(st.floats(0, 20 * MB)), requests=draw(st.floats(0, 2_000))
        )
        partitions.append(
            LoadedPartition(
                key=PartitionKey(TOPIC, index),
                name=f"t-{index}",
                leader=draw(st.sampled_from(in_sync)),
                replicas=replicas,
                candidates=in_sync,
                load=load,
                pinned=draw(st.integers(0, 9)) == 0,
            )
        )
    return brokers, partitions


@given(clusters())
def test_a_round_lowers_the_highest_load_or_moves_nothing(cluster: tuple[list[NodeId], list[LoadedPartition]]) -> None:
    brokers, partitions = cluster
    plan = plan_leaders(brokers, partitions, LIMITS)
    assert plan.before == broker_loads(brokers, partitions)
    real_after = broker_loads(brokers, after(partitions, plan))
    assert all(abs(real_after[node_id] - plan.after[node_id]) < 1.0 for node_id in brokers)
    if plan.moves:
        first = plan.moves[0]
        assert first.source_load == max(plan.before.values())
        assert max(real_after.values()) <= max(plan.before.values()) + 1.0
        assert sorted(real_after.values(), reverse=True) < sorted(plan.before.values(), reverse=True)
    assert plan.verdict


@given(clusters())
def test_leadership_moves_only_within_isr_and_at_most_once(cluster: tuple[list[NodeId], list[LoadedPartition]]) -> None:
    brokers, partitions = cluster
    plan = plan_leaders(brokers, partitions, LIMITS)
    by_key = {each.key: each for each in partitions}
    assert len({move.key for move in plan.moves}) == len(plan.moves) <= LIMITS.max_moves
    for move in plan.moves:
        assert move.target in by_key[move.key].candidates
        assert move.source == by_key[move.key].leader != move.target
        assert not by_key[move.key].pinned


@given(clusters())
def test_steady_load_converges(cluster: tuple[list[NodeId], list[LoadedPartition]]) -> None:
    brokers, partitions = cluster
    total_moves = 0
    for _ in range(20):
        plan = plan_leaders(brokers, partitions, LIMITS)
        if not plan.moves:
            break
        total_moves += len(plan.moves)
        partitions = after(partitions, plan)
    else:
        raise AssertionError("still moving after twenty rounds")
    assert total_moves <= 3 * len(partitions)


def test_leaders_on_one_broker_are_spread_to_within_tolerance() -> None:
    brokers = [NodeId(1), NodeId(2), NodeId(3)]
    partitions = [partition(index, 1, (1, 2, 3), (1 + index % 5) * MB) for index in range(24)]
    for _ in range(3):
        partitions = after(partitions, plan_leaders(brokers, partitions, LIMITS))
    loads = broker_loads(brokers, partitions)
    assert max(loads.values()) <= 1.1 * sum(loads.values()) / 3


def test_a_swap_is_found_where_no_single_move_helps() -> None:
    # Broker 1 has 6 + 5 and broker 2 has 3 + 3. Any single move only reverses the imbalance, but a swap lowers the maximum to 9.
    brokers = [NodeId(1), NodeId(2)]
    partitions = [
        partition(0, 1, (1, 2), 0, bytes_out=6 * MB),
        partition(1, 1, (1, 2), 0, bytes_out=5 * MB),
        partition(2, 2, (1, 2), 0, bytes_out=3 * MB),
        partition(3, 2, (1, 2), 0, bytes_out=3 * MB),
    ]
    plan = plan_leaders(brokers, partitions, LIMITS)
    assert {(move.name, move.target) for move in plan.moves} == {("t-0", 2), ("t-2", 1)} or max(plan.after.values()) <= 9 * MB


def test_verdict_names_a_single_hot_partition() -> None:
    brokers = [NodeId(1), NodeId(2)]
    plan = plan_leaders(brokers, [partition(0, 1, (1, 2), 50 * MB), partition(1, 2, (1, 2), 1 * MB)], LIMITS)
    assert plan.moves == ()
    assert plan.verdict.startswith("t-0 alone is ")


def test_negligible_load_moves_nothing() -> None:
    brokers = [NodeId(1), NodeId(2)]
    plan = plan_leaders(brokers, [partition(index, 1, (1, 2), 100.0) for index in range(10)], LIMITS)
    assert (plan.moves, plan.verdict) == ((), "the load is too small to matter")


@pytest.mark.slow
def test_a_round_over_thousands_of_partitions_takes_few_steps() -> None:
    brokers = [NodeId(node_id) for node_id in range(1, 7)]
    partitions = [partition(index, 1 + index % 2, (1, 2, 3, 4, 5, 6), (1 + index * 7919 % 101) * 1000.0) for index in range(2_000)]
    assert len(plan_leaders(brokers, partitions, LIMITS).moves) > 8
    assert executed_lines(lambda: plan_leaders(brokers, partitions, LIMITS)) < 2_000_000, "it holds up the event loop of a controller"

"""Automatic preferred leader election (KIP-460), without load reports."""

from __future__ import annotations

import pytest

from raftkafka.base.ids import NodeId
from raftkafka.controller.balancing import round as balance_round
from raftkafka.controller.balancing.balancer import BalanceStrategy
from raftkafka.controller.balancing.preferred_leaders import displaced_leaders
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from tests.controller.balance_world import BalanceWorld
from tests.controller.world import World

INTERVAL_MS = 5_000


def returned_broker(world: World) -> None:
    """Kills and restarts broker 1. Broker 2 now leads all partitions, and broker 1 is not in any ISR yet."""
    world.create("t", [[1, 2, 3], [2, 3, 1]])
    world.kill(1)
    world.join(1)
    assert [world.partition("t", index).leader for index in (0, 1)] == [2, 2]


def wait(world: World) -> None:
    """Lets one check interval pass while all brokers send heartbeats."""
    for _ in range(INTERVAL_MS // 1_000 + 1):
        world.now_ms += 1_000
        for node in (1, 2, 3):
            world.heartbeat(node)
        world.controller.tick(world.now_ms)
        world.commit()


@pytest.fixture
def world() -> World:
    world = World(leader_imbalance_check_interval_seconds=INTERVAL_MS // 1_000)
    world.join(1, 2, 3)
    return world


def test_preferred_replica_is_elected_after_rejoining_isr(world: World) -> None:
    returned_broker(world)
    assert world.propose_isr("t", [2, 3, 1]).error == 0
    wait(world)
    partition = world.partition("t", 0)
    assert (partition.leader, set(partition.isr)) == (1, {1, 2, 3})
    assert world.partition("t", 1).leader == 2


def test_a_leader_stays_while_its_preferred_replica_is_not_in_sync(world: World) -> None:
    returned_broker(world)
    wait(world)
    assert world.partition("t", 0).leader == 2


def test_a_balanced_cluster_writes_nothing(world: World) -> None:
    world.create("t", [[1, 2, 3], [2, 3, 1]])
    before = len(world.log.entries)
    wait(world)
    assert len(world.log.entries) == before


def test_disabled_auto_rebalance_moves_nothing() -> None:
    world = World(leader_imbalance_check_interval_seconds=INTERVAL_MS // 1_000, auto_leader_rebalance_enable=False)
    world.join(1, 2, 3)
    returned_broker(world)
    assert world.propose_isr("t", [2, 3, 1]).error == 0
    wait(world)
    assert world.partition("t", 0).leader == 2


@pytest.mark.parametrize(("percentage", "goes"), [(0, True), (24, True), (25, False), (100, False)])
def test_preferred_elections_run_only_above_imbalance_percentage(percentage: int, goes: bool) -> None:
    """Another broker leads one of the four partitions that prefer broker 1, which is an imbalance of 25%."""
    world = World(
        leader_imbalance_check_interval_seconds=INTERVAL_MS // 1_000,
        leader_rebalance_strategy="preferred",
        leader_imbalance_per_broker_percentage=percentage,
    )
    world.join(1, 2, 3)
    world.create("t", [[1, 2, 3]])
    world.create("others", [[1, 2, 3], [1, 2, 3], [1, 2, 3], [2, 3, 1]])
    world.kill(1)
    world.join(1)
    for index in range(3):
        others = world.partition("others", index)
        epochs = {"leader_epoch": others.leader_epoch, "partition_epoch": others.partition_epoch}
        assert world.propose_isr("others", [2, 3, 1], sender=2, partition=index, **epochs).error == 0
    elect(world, "others", [0, 1, 2])
    assert world.propose_isr("t", [2, 3, 1]).error == 0
    assert bool(displaced_leaders(world.image, imbalance_percentage=percentage)) is goes
    wait(world)
    assert world.partition("t").leader == (1 if goes else 2)


def elect(world: World, topic: str, partitions: list[int]) -> None:
    requested = TopicPartitions(topic=topic, partitions=partitions)
    reply = world.call(ElectLeadersRequest(election_type=0, topic_partitions=[requested], timeout_ms=1_000))
    assert [each.error_code for each in reply.replica_election_results[0].partition_result] == [0] * len(partitions)


def test_preferred_strategy_elects_restarted_broker_immediately() -> None:
    world = World(leader_imbalance_check_interval_seconds=60, leader_rebalance_strategy="preferred")
    world.join(1, 2, 3)
    returned_broker(world)
    assert world.propose_isr("t", [2, 3, 1]).error == 0
    assert world.controller.next_deadline_ms() == world.now_ms
    world.controller.tick(world.now_ms)
    world.commit()
    assert world.partition("t", 0).leader == 1


@pytest.mark.parametrize("strategy", BalanceStrategy)
def test_many_preferred_elections_are_split_into_several_decisions(strategy: BalanceStrategy, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(balance_round, "MAX_PREFERRED_ELECTIONS", 2)
    world = BalanceWorld(leader_imbalance_check_interval_seconds=60, leader_rebalance_strategy=strategy.value)
    world.create("t", [[1, 2, 3]] * 5)
    world.kill(1)
    world.register(1)
    world.pass_time(2_000)
    for index in range(5):
        world.join_isr("t", index, [2, 3, 1])
    on_preferred = []
    for _ in range(4):
        world.pass_time(1_000)
        on_preferred.append([world.partition("t", index).leader for index in range(5)].count(NodeId(1)))
    assert on_preferred[-1] == 5
    assert on_preferred[0] in (2, 4)


def test_every_move_of_a_large_decision_is_logged_with_its_reason() -> None:
    world = BalanceWorld(leader_imbalance_check_interval_seconds=60)
    world.create("t", [[1, 2, 3]] * 60)
    world.kill(1)
    world.register(1)
    world.pass_time(2_000)
    for index in range(60):
        world.join_isr("t", index, [2, 3, 1])
    events = world.moves(world.pass_time(2_000))
    assert sorted(str(line.fields["partition"]) for line in events) == sorted(f"t-{index}" for index in range(60))
    assert all("preferred leader" in str(line.fields["why"]) for line in events)

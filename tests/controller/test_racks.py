"""Rack awareness in replica placement, in elections after a rack failure, and in balancing."""

from __future__ import annotations

from collections import Counter

from raftkafka.base.ids import NodeId
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.balancing.load_balance import BalanceLimits, plan_leaders
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tests.controller.balance_world import MB, BalanceWorld
from tests.controller.test_load_balance import partition
from tests.controller.world import World

RACK_OF = {1: "a", 2: "a", 3: "b", 4: "b", 5: "c", 6: "c"}
PARTITIONS = 60


def six_in_three_racks(world: World) -> None:
    for node_id, rack in RACK_OF.items():
        world.register(node_id, rack=rack)
        world.heartbeat(node_id)
    topic = CreatableTopic(name="t", num_partitions=PARTITIONS, replication_factor=3, assignments=[], configs=[])
    assert world.call(CreateTopicsRequest(topics=[topic], timeout_ms=1_000)).topics[0].error_code == 0


def leaders(world: World) -> Counter[int]:
    return Counter(int(world.partition("t", index).leader) for index in range(PARTITIONS))


def test_every_partition_is_in_every_rack_and_every_broker_leads_its_share() -> None:
    world = World()
    six_in_three_racks(world)
    for index in range(PARTITIONS):
        assert sorted(RACK_OF[replica] for replica in world.partition("t", index).replicas) == ["a", "b", "c"]
    assert set(leaders(world).values()) == {PARTITIONS // 6}


def test_rack_failure_leaves_all_partitions_online_with_leaders_spread() -> None:
    """An election picks the first live ISR member in replica order, and placement has shuffled that order."""
    world = World()
    six_in_three_racks(world)
    world.kill(1)
    world.kill(2)
    left = leaders(world)
    assert sorted(left) == [3, 4, 5, 6]
    assert max(left.values()) <= 2 * PARTITIONS / 4


def test_less_loaded_rack_wins_tie_between_target_brokers() -> None:
    """Brokers 2 and 3 are idle, but broker 2 shares its rack with a loaded broker."""
    racks: dict[NodeId, str | None] = {NodeId(1): "a", NodeId(2): "b", NodeId(3): "c", NodeId(4): "b"}
    partitions = [partition(0, 1, (1, 2, 3), 0, bytes_out=4 * MB), partition(1, 1, (1, 2, 3), 0, bytes_out=4 * MB)]
    partitions.append(partition(2, 4, (4,), 0, bytes_out=2 * MB))
    limits = BalanceLimits.of(BrokerSettings())
    with_racks = plan_leaders(sorted(racks), partitions, limits, racks=racks)
    assert [move.target for move in with_racks.moves] == [3]
    assert [move.target for move in plan_leaders(sorted(racks), partitions, limits).moves] == [2], "without racks the lower id"


def test_balance_under_load_keeps_every_partition_in_its_racks() -> None:
    world = BalanceWorld(brokers=0, auto_leader_rebalance_enable=True)
    six_in_three_racks(world)
    for index in range(PARTITIONS):
        world.write("t", index, (4 if world.partition("t", index).leader in (1, 2) else 0.5) * MB)
    world.copy_ms = 1_000
    assert world.excess() > 1.5
    events = world.pass_time(30_000)
    assert world.moves(events)
    assert world.excess() <= 1.1
    for index in range(PARTITIONS):
        assert {RACK_OF[replica] for replica in world.partition("t", index).replicas} == {"a", "b", "c"}

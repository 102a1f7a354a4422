"""Replication throttles (KIP-73) limit both the leader and the follower over any interval, and do not apply to ISR members."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.config.broker import BrokerSettings
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.records import ConfigRecord, PartitionChangeRecord
from raftkafka.replication.throttle import (
    BURST_MS,
    FOLLOWER_RATE,
    FOLLOWER_REPLICAS,
    LEADER_RATE,
    LEADER_REPLICAS,
    NO_LIMIT,
    ByteRate,
)
from raftkafka.simulation.components.replication.world import KEY, TOPIC, World, batch

BATCH = "x" * 1_000
BATCH_BYTES = len(batch(BATCH))
RATES = {"leader": (LEADER_RATE, LEADER_REPLICAS), "follower": (FOLLOWER_RATE, FOLLOWER_REPLICAS)}


def configure(world: World, name: str, value: str | None, *, broker: str | None = None) -> None:
    """Sets a broker config, or a topic config if `broker` is None."""
    kind, resource = (ResourceType.TOPIC, TOPIC) if broker is None else (ResourceType.BROKER, broker)
    world.commit_metadata(ConfigRecord(resource_type=kind, resource_name=resource, name=name, value=value))
    world.run()


def filled_world(count: int) -> World:
    """Returns a cluster in which nodes 1 and 2 hold `count` batches of about 1 KB. Node 3 is not a replica yet."""
    world = World(settings=BrokerSettings(replica_lag_time_max_ms=60_000, replica_fetch_max_bytes=10_000))
    world.create_topic(1, 2)
    world.run()
    for _ in range(count):
        world.produce(1, BATCH)
        world.run()
    return world


def add_node_3(world: World, key: PartitionKey = KEY) -> None:
    nodes = (NodeId(1), NodeId(2), NodeId(3))
    world.commit_metadata(
        PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition, replicas=nodes, adding_replicas=(NodeId(3),))
    )
    world.run()


def copied_bytes(world: World) -> int:
    partition = world[3].manager.partition(KEY)
    return 0 if partition is None else partition.log.log_end_offset * BATCH_BYTES


@pytest.mark.parametrize("end", ["leader", "follower"])
def test_throttle_applies_on_either_side_and_the_reassignment_finishes(end: str) -> None:
    rate, replicas = RATES[end]
    world = filled_world(60)
    configure(world, rate, "5000", broker="1" if end == "leader" else "3")
    configure(world, replicas, "0:1" if end == "leader" else "0:3")
    add_node_3(world)
    start_ms = world.now_ms
    while 3 not in world.isr():
        world.advance(500)
        elapsed_ms = world.now_ms - start_ms
        assert copied_bytes(world) <= 5 * elapsed_ms + 5_000 + 2 * BATCH_BYTES
        assert elapsed_ms < 20_000, "60 KB at 5 KB a second take 12 s"
    assert world.now_ms - start_ms >= 9_000


def test_unthrottled_replica_catches_up_immediately() -> None:
    world = filled_world(60)
    replicated_bytes = world[1].manager.traffic.replicated_out_bytes
    assert replicated_bytes == world[2].manager.traffic.replicated_in_bytes == 60 * BATCH_BYTES
    assert world[1].manager.traffic.moved_out_bytes == 0
    configure(world, LEADER_RATE, "5000", broker=CLUSTER_DEFAULT)
    configure(world, LEADER_REPLICAS, "0:2,7:1")
    add_node_3(world)
    world.advance(100)
    assert 3 in world.isr()
    assert world[1].manager.traffic.moved_out_bytes == world[3].manager.traffic.moved_in_bytes == 60 * BATCH_BYTES


def test_members_of_the_isr_are_not_throttled() -> None:
    world = filled_world(1)
    for rate, replicas in RATES.values():
        configure(world, rate, "10", broker=CLUSTER_DEFAULT)
        configure(world, replicas, "*")
    for _ in range(20):
        response = world.produce(1, BATCH)
        world.run()
        assert response.produced.error_code == 0


@pytest.mark.slow
@pytest.mark.parametrize("end", ["leader", "follower"])
def test_replica_catches_up_after_a_network_partition_although_isr_traffic_exceeds_the_throttle(end: str) -> None:
    rate, replicas = RATES[end]
    world, busy = filled_world(20), PartitionKey(KEY.topic_id, 1)
    world.create_topic(1, 3, key=busy)
    configure(world, rate, "5000", broker=CLUSTER_DEFAULT)
    configure(world, replicas, "*")
    add_node_3(world)
    world.advance(1_000)
    world.partition_network((1, 3))
    world.advance(500)
    world.heal()
    assert 3 not in world.isr() and 3 in world.isr(busy)
    for _ in range(60):  # 10 KB per second for 6 s
        world.produce(1, BATCH, key=busy)
        world.advance(100)
    assert 3 in world.isr()


@pytest.mark.parametrize("end", ["leader", "follower"])
def test_many_partitions_share_a_throttle(end: str) -> None:
    rate, replicas = RATES[end]
    world = World(settings=BrokerSettings(replica_lag_time_max_ms=60_000))
    keys = [PartitionKey(KEY.topic_id, index) for index in range(8)]
    for key in keys:
        world.create_topic(1, 2, key=key)
    for key in keys:
        for _ in range(20):
            world.produce(1, BATCH, key=key)
            world.run()
    configure(world, rate, "20000", broker=CLUSTER_DEFAULT)
    configure(world, replicas, "*")
    world.advance(2_000)
    for key in keys:
        add_node_3(world, key)
    start_ms = world.now_ms
    while any(3 not in world.isr(key) for key in keys):
        world.advance(100)
        copied = sum(world[3].partition(key).log.log_end_offset for key in keys) * BATCH_BYTES
        assert copied <= 20 * (world.now_ms - start_ms) + 20_000 + 2 * BATCH_BYTES
        assert world.now_ms - start_ms < 20_000, "170 KB at 20 KB a second take 8 s"


@pytest.mark.parametrize("change", ["rate removed", "rate raised", "replicas removed"])
@pytest.mark.parametrize("end", ["leader", "follower"])
def test_lifting_a_throttle_takes_effect_promptly(end: str, change: str) -> None:
    rate, replicas = RATES[end]
    world = filled_world(40)
    configure(world, rate, "1", broker=CLUSTER_DEFAULT)
    configure(world, replicas, "*")
    add_node_3(world)
    world.advance(5_000)
    assert 3 not in world.isr()
    if change == "replicas removed":
        configure(world, replicas, None)
    else:
        configure(world, rate, "1000000000" if change == "rate raised" else None, broker=CLUSTER_DEFAULT)
    world.advance(1_600)
    assert 3 in world.isr()


def test_per_broker_rate_overrides_the_cluster_default() -> None:
    world = filled_world(40)
    configure(world, LEADER_RATE, "1", broker=CLUSTER_DEFAULT)
    configure(world, LEADER_RATE, "100000000", broker="1")
    configure(world, LEADER_REPLICAS, "*")
    add_node_3(world)
    world.advance(100)
    assert 3 in world.isr()


def test_zero_rate_pauses_throttled_replication() -> None:
    world = filled_world(10)
    configure(world, FOLLOWER_RATE, "0", broker="3")
    configure(world, FOLLOWER_REPLICAS, "*")
    add_node_3(world)
    world.advance(10_000)
    assert copied_bytes(world) <= 10 * BATCH_BYTES
    assert world[3].manager.next_deadline_ms() > world.now_ms


@given(
    limit=st.integers(1, 1_000_000),
    steps=st.lists(st.tuples(st.integers(0, 3_000), st.integers(1, 50_000)), max_size=60),
)
def test_bytes_in_any_interval_are_bounded(limit: int, steps: list[tuple[int, int]]) -> None:
    """A sender that waits for a positive balance sends at most the rate, plus one second's burst, plus one batch."""
    rate, now_ms = ByteRate(), 1_000
    rate.set_limit(limit, now_ms)
    passed: list[tuple[int, int]] = []
    for pause_ms, size in steps:
        now_ms += pause_ms
        if rate.available(now_ms) > 0:
            rate.spend(size, now_ms)
            passed.append((now_ms, size))
        assert rate.available(rate.ready_ms(now_ms)) > 0
    for first, (start_ms, _) in enumerate(passed):
        total = 0
        for end_ms, size in passed[first:]:
            total += size
            assert total <= limit * (end_ms - start_ms + BURST_MS) / 1_000 + max(size for _, size in passed)


def test_without_a_limit_everything_passes() -> None:
    rate = ByteRate()
    rate.spend(10**9, 5)
    assert rate.available(5) == NO_LIMIT
    assert rate.ready_ms(5) == 5

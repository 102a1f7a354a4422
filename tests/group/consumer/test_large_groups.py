"""Large groups and many groups never block the coordinator for long. The tests count work instead of measuring time."""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.scheduler import STEP_US
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.records import decode_batches
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.group.heartbeat_scheduler import MS_PER_SLOT
from tests.coordinator.fake_log import FakeLog
from tests.group.consumer.members import Member, described
from tests.group.harness import Topics, World
from tests.group.steps import counted_steps, short_steps

MEMBERS, PARTITIONS, GROUPS = 500, 1_000, 1_000
MOST_RECORDS = 6
"""The most records that one heartbeat writes, including the member, the group epoch, a first target, its epoch, and the assignment."""


class CountingLog(FakeLog):
    """A log that remembers the record count of its largest batch."""

    most = 0

    def append(self, partition: int, batch: bytes, now_ms: int, *, has_own_epoch: bool = False) -> int:
        self.most = max(self.most, len(decode_batches(batch)[0]))
        return super().append(partition, batch, now_ms, has_own_epoch=has_own_epoch)

    @contextmanager
    def writes_at_most(self, count: int) -> Iterator[None]:
        self.most = 0
        yield
        assert self.most <= count


@pytest.mark.parametrize("topics", [("orders",), ("orders", "clicks")], ids=["the same topics", "different topics"])
@pytest.mark.slow
def test_five_hundred_members_become_stable_in_short_steps(topics: tuple[str, ...]) -> None:
    log = CountingLog()
    world = World(log=log, topics=Topics({OFFSETS_TOPIC: 1, "orders": PARTITIONS, "clicks": PARTITIONS // 2}))
    members = [Member(world, f"m{number:03}", *(topics if number % 2 else ("orders",))) for number in range(MEMBERS)]
    for member in members:
        member.join()
    for _ in range(6):
        world.advance(2_000)
        for member in members:
            before = member.partitions
            with log.writes_at_most(MOST_RECORDS):
                member.beat()
                if member.partitions != before:
                    member.confirm()
    assert described(world).group_state == "Stable"
    assert world.scheduler.longest_step_us <= STEP_US
    held = [partition for member in members for partition in member.partitions]
    assert len(held) == len(set(held)) == sum(world.topics.counts[topic] for topic in topics)
    sizes = {len(member.partitions) for member in members}
    assert max(sizes) - min(sizes) <= 2


def stable_group(*, members: int, partitions: int) -> tuple[World, list[Member]]:
    """Returns a Stable group whose members share the partitions of one topic."""
    world = World(topics=Topics({OFFSETS_TOPIC: 1, "orders": partitions}))
    group = [Member(world, f"m{number:03}") for number in range(members)]
    for member in group:
        member.join()
    for _ in range(6):
        world.advance(2_000)
        for member in group:
            member.beat()
            member.confirm()
    assert described(world).group_state == "Stable"
    return world, group


@pytest.mark.slow
def test_five_hundred_members_expire_in_short_steps() -> None:
    world, _ = stable_group(members=MEMBERS, partitions=PARTITIONS)
    with short_steps(world):
        world.advance(60_000)
    assert described(world).group_state == "Empty"


@pytest.mark.slow
def test_a_large_group_is_described_and_loaded_in_small_steps() -> None:
    world, members = stable_group(members=MEMBERS, partitions=PARTITIONS)
    with short_steps(world):
        assert len(described(world).members) == MEMBERS
    world.coordinator.resigned(0, *world.time)
    with short_steps(world):
        world.coordinator.elected(0, 2, *world.time)
        world.work()
    assert members[0].beat() == ErrorCode.NONE


def test_heartbeat_cost_does_not_depend_on_the_partition_count() -> None:
    calls = []
    for partitions in (2, 10_000):
        world, (member, _) = stable_group(members=2, partitions=partitions)
        with counted_steps(world) as counts:
            member.beat()
            member.confirm()
        calls.append(counts["consumer_group_heartbeat"])
    assert calls[1] < calls[0] + 100


@pytest.mark.slow
def test_new_coordinator_recomputes_a_partly_written_target() -> None:
    world = World(topics=Topics({OFFSETS_TOPIC: 1, "orders": PARTITIONS}))
    members = [Member(world, f"m{number:03}") for number in range(MEMBERS)]
    for member in members:
        member.join()
    world.now_ms += 2_000
    members[0].beat()
    group = world.coordinator.table("g").consumers["g"]
    while world.scheduler and len(group.targets) < MEMBERS // 2:
        world.scheduler.run(world.now_ms)
    assert MEMBERS // 2 <= len(group.targets) < MEMBERS
    assert group.epoch > group.target_epoch
    world.fail_over()
    for _ in range(6):
        world.advance(2_000)
        for member in members:
            member.beat()
            member.confirm()
    assert described(world).group_state == "Stable"
    assert sorted(partition for member in members for partition in member.partitions) == [
        PartitionKey(world.topics.ids["orders"], number) for number in range(PARTITIONS)
    ]


@pytest.mark.slow
def test_heartbeats_of_a_thousand_new_groups_are_spread_over_time() -> None:
    world = World(group_config=GroupConfig(consumer_heartbeat_interval_ms=5_000))
    due = [(world.now_ms, number, Member(world, "m", group=f"g{number}")) for number in range(GROUPS)]
    heartbeats = 0
    while due[0][0] < 4_000:
        at_ms, number, member = heapq.heappop(due)
        world.advance(max(0, at_ms - world.now_ms))
        response = member.send(**(member.all_fields() if member.epoch == 0 else {})).value
        member.epoch = response.member_epoch
        heapq.heappush(due, (world.now_ms + response.heartbeat_interval_ms, number, member))
        heartbeats += 1
    assert GROUPS < heartbeats <= GROUPS + 3_000 // MS_PER_SLOT

"""Invariants C1, C4 and T11 for consumer groups under random operations and lost responses. No partition ever has two owners."""

from __future__ import annotations

import random

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.coordinator.records import LogRecord, decode_batches
from raftkafka.group.state import GroupState
from tests.coordinator.fake_log import FakeLog
from tests.group.consumer.classic_member import Classic
from tests.group.consumer.members import Member, described, named
from tests.group.harness import World
from tests.sweeps import with_sweep

AGAIN = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.FENCED_INSTANCE_ID)


class Walk:
    """Applies random operations to five consumer protocol members and two classic members."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.log = FakeLog()
        self.world = World(log=self.log)
        self.new = [Member(self.world, name, instance="static" if name == "E" else None) for name in "ABCDE"]
        self.old = [Classic(self.world, cooperative=True) for _ in range(2)]
        self.sizes = 4

    def step(self) -> None:
        member, old = self.rng.choice(self.new), self.rng.choice(self.old)
        match self.rng.randrange(12):
            case 0 | 1 | 2:
                self.heartbeat(member)
            case 3:
                member.confirm()
            case 4:
                member.send(topic_partitions=named(member.partitions))  # the response is lost
            case 5:
                self.leave(member)
            case 6 | 7:
                self.beat(old)
            case 8 if self.rng.random() < 0.3:
                self.world.fail_over()
            case 9 if self.sizes < 8:
                self.sizes += 1
                self.world.topics.change("orders", self.sizes)
            case _:
                self.world.advance(self.rng.choice((1, 50, 3_000, 20_000)))
        self.check()

    def heartbeat(self, member: Member) -> None:
        code = member.beat(**member.all_fields()) if member.epoch > 0 else member.join()
        if code in AGAIN or code is ErrorCode.GROUP_ID_NOT_FOUND:
            member.epoch, member.partitions = 0, []

    def leave(self, member: Member) -> None:
        member.leave()
        member.epoch, member.partitions = 0, []

    def beat(self, old: Classic) -> None:
        if old.beat() in (*AGAIN, ErrorCode.ILLEGAL_GENERATION, ErrorCode.NOT_COORDINATOR):
            old.forget()

    def check(self) -> None:
        """Checks that no partition has two owners, and that the state equals the replay of the log."""
        table = self.world.coordinator.table("g")
        group = table.consumers.get("g")
        replayed = GroupState()
        for record in decode_batches(self.log.read(0, 0, 1 << 30))[0]:
            assert isinstance(record, LogRecord)
            replayed.replay(record)
        assert replayed.consumers == table.state.consumers
        if group is None:
            return
        held = [
            partition
            for current_assignment in group.current_assignments.values()
            for partition in (*current_assignment.assigned, *current_assignment.revoked)
        ]
        assert len(held) == len(set(held)), f"two owners: {group}"
        for member in self.new:
            current_assignment = group.current_assignments.get(member.name)
            if current_assignment is not None and member.epoch == current_assignment.epoch:
                assert set(member.partitions) <= {*current_assignment.assigned, *current_assignment.revoked}, (
                    f"{member.name} holds a partition that it does not own: {group}"
                )


@pytest.mark.slow
@pytest.mark.parametrize("seed", with_sweep(range(60), sample=range(10)))
@pytest.mark.long
def test_no_partition_has_two_owners_and_all_are_eventually_assigned(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(120):
        walk.step()
    walk.old.clear()
    for _ in range(24):  # the classic members stop sending heartbeats, and their sessions expire
        walk.world.advance(2_000)
        for member in walk.new:
            walk.heartbeat(member)
            member.confirm()
        walk.check()
    assert described(walk.world).group_state == "Stable"
    assert sorted(partition for member in walk.new for _, partition in member.partitions) == list(range(walk.sizes))

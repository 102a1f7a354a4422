"""A classic group with hundreds of members is upgraded and downgraded in short steps."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.messages.leave_group import MemberIdentity
from tests.group.consumer.classic_member import Classic
from tests.group.consumer.members import Member, described
from tests.group.harness import Topics, World
from tests.group.steps import short_steps

MEMBERS, PARTITIONS = 200, 400


@pytest.fixture
def world() -> World:
    return World(topics=Topics({OFFSETS_TOPIC: 1, "orders": PARTITIONS}))


def classic_group(world: World) -> list[Classic]:
    """Returns the members of a Stable classic group that owns all partitions."""
    members = [Classic(world, cooperative=True) for _ in range(MEMBERS)]
    for _ in range(4):
        for member in members:
            member.beat()
        world.advance(10)
    assert held(members) == list(range(PARTITIONS))
    return members


def held(members: list[Classic], *others: Member) -> list[int]:
    return sorted(
        [*(each for member in members for each in member.partitions), *(each for other in others for _, each in other.partitions)]
    )


def begin_to_join(world: World, member: Member) -> None:
    """Sends the first heartbeat, which starts the upgrade of a large group."""
    assert member.join() == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert world.scheduler


@pytest.mark.slow
def test_large_group_upgrades_and_downgrades_in_short_steps(world: World) -> None:
    old, new = classic_group(world), Member(world, "N")
    with short_steps(world):
        begin_to_join(world, new)
        assert old[0].beat() == ErrorCode.NONE, "the classic group keeps working during the upgrade"
        world.work()
        assert new.join() == ErrorCode.NONE
        world.work()
        assert sum(len(member.assignment.topic_partitions) > 0 for member in described(world).members) == MEMBERS
        for _ in range(6):
            world.advance(1_000)
            assert {member.beat() for member in old} == {ErrorCode.NONE}
            new.beat()
            new.confirm()
            assert len(set(held(old, new))) == len(held(old, new)), "a partition has two owners"
        assert held(old, new) == list(range(PARTITIONS))
        assert new.partitions

        assert new.leave() == ErrorCode.NONE
        assert old[0].beat() == ErrorCode.NONE
        world.work()
        assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND
        for _ in range(8):
            world.advance(100)
            assert {member.beat() for member in old} <= {ErrorCode.NONE, None}, "the generation must remain valid"
    assert held(old) == list(range(PARTITIONS))


def test_members_that_change_during_an_upgrade_are_converted_again(world: World) -> None:
    old, new = classic_group(world), Member(world, "N")
    begin_to_join(world, new)
    while len(world.coordinator.table("g").upgrades["g"].group.members) < MEMBERS // 2:
        world.scheduler.run(world.now_ms)
    world.leave(MemberIdentity(member_id=old[0].member_id))
    assert [member.beat() for member in old[1:10]] == [None] * 9, "they wait for the others"
    world.work()
    assert new.join() == ErrorCode.NONE
    given = {
        member.member_id: member.assignment.topic_partitions[0].partitions for member in described(world).members if member.member_id != "N"
    }
    assert given == {member.member_id: member.partitions for member in old[1:]}
    assert old[1].beat() == ErrorCode.NONE, "a member with a pending join is told to rejoin"

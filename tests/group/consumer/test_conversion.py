"""A group migrates between protocols while it has members. No member loses its partitions, and no partition has two owners."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.framing import write_versioned
from raftkafka.protocol.messages.consumer_protocol import AssignedTopicPartition, ConsumerProtocolAssignment
from raftkafka.protocol.messages.leave_group import MemberIdentity
from tests.group.consumer.classic_member import Classic
from tests.group.consumer.members import Member, described, orders, reconcile_all
from tests.group.harness import World, subscription


def assignment(*partitions: int, user_data: bytes | None = None) -> bytes:
    topics = [AssignedTopicPartition(topic="orders", partitions=list(partitions))] if partitions else []
    return write_versioned(ConsumerProtocolAssignment(assigned_partitions=topics, user_data=user_data), 1)


def classic_group(world: World, *members: Classic) -> None:
    """Makes these members a Stable classic group that shares the four partitions."""
    for member in members:
        member.member_id = world.join(protocols=member.protocols).value.member_id
    joins = [world.join(member.member_id, protocols=member.protocols) for member in members]
    world.advance(0)
    share = 4 // len(members)
    given = {member.member_id: list(range(index * share, (index + 1) * share)) for index, member in enumerate(members)}
    protocol = joins[0].value.protocol_name
    leader = joins[0].value.leader
    for member in sorted(members, key=lambda each: each.member_id != leader):
        member.generation = joins[0].value.generation_id
        assignments = {member_id: assignment(*each) for member_id, each in given.items()} if member.member_id == leader else None
        world.sync(member.member_id, member.generation, assignments, protocol=protocol)
        member.partitions = given[member.member_id]


@pytest.mark.parametrize("cooperative", [False, True])
def test_group_upgrades_and_downgrades_online(cooperative: bool) -> None:
    world = World()
    old = [Classic(world, cooperative=cooperative) for _ in range(2)]
    classic_group(world, *old)
    new = Member(world, "N")
    assert new.join() == ErrorCode.NONE
    assert new.has == []
    assert described(world).group_epoch == 2
    for _ in range(3):
        world.advance(10)
        assert [member.beat() for member in old] == [ErrorCode.NONE] * 2
        reconcile_all(new, rounds=1)
    assert sorted([*old[0].partitions, *old[1].partitions, *(partition for _, partition in new.partitions)]) == [0, 1, 2, 3]
    assert new.has
    assert [member.member_type for member in described(world).members if member.member_id != "N"] == [0, 0]

    new.leave()
    assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    for _ in range(8):
        for member in old:
            assert member.beat() in (ErrorCode.NONE, None), "the generation must remain valid"
    assert sorted(old[0].partitions + old[1].partitions) == [0, 1, 2, 3]
    assert all(member.partitions for member in old)


def test_downgrade_fences_members_that_have_not_reached_the_group_epoch() -> None:
    world = World()
    old = Classic(world)
    classic_group(world, old)
    new = Member(world, "N")
    new.join()
    new.leave()
    assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert old.beat() == ErrorCode.ILLEGAL_GENERATION
    assert new.beat() == ErrorCode.GROUP_ID_NOT_FOUND
    assert (old.join(), old.partitions) == (ErrorCode.NONE, [0, 1, 2, 3])


def test_static_member_that_replaces_the_last_consumer_member_downgrades_the_group() -> None:
    world = World()
    Member(world, "N", instance="one").join()
    old = Classic(world, instance="one")
    assert (old.join(), old.partitions) == (ErrorCode.NONE, [0, 1, 2, 3])
    assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    world.fail_over()
    assert world.heartbeat(old.member_id, old.generation, instance="one") == ErrorCode.NONE


def test_upgrade_tells_pending_joins_to_rejoin() -> None:
    world = World()
    old = [Classic(world) for _ in range(2)]
    classic_group(world, *old)
    waiting = world.join(old[0].member_id, protocols=old[0].protocols)
    assert not waiting
    Member(world, "N").join()
    assert waiting.value.error_code == ErrorCode.REBALANCE_IN_PROGRESS


@pytest.mark.parametrize(("assignor", "stays"), [("custom", True), ("cooperative-sticky", False)])
def test_only_a_custom_assignor_with_user_data_prevents_an_upgrade(assignor: str, stays: bool) -> None:
    """librdkafka's sticky assignors store a member's previous partitions in the user data of its assignment."""
    world = World()
    protocols = {assignor: subscription("orders")}
    member_id = world.new_id(protocols=protocols)
    joined = world.join(member_id, protocols=protocols)
    world.advance(0)
    given = {member_id: assignment(0, user_data=b"mine")}
    world.sync(member_id, joined.value.generation_id, given, protocol=assignor)
    world.fail_over()
    assert Member(world, "N").join() == (ErrorCode.GROUP_ID_NOT_FOUND if stays else ErrorCode.NONE)
    assert world.heartbeat(member_id, joined.value.generation_id) == (ErrorCode.NONE if stays else ErrorCode.REBALANCE_IN_PROGRESS)


def test_disabled_migration_rejects_members_of_the_other_protocol() -> None:
    world = World(group_consumer_migration_policy="disabled")
    old = Classic(world)
    classic_group(world, old)
    assert Member(world, "N").join() == ErrorCode.GROUP_ID_NOT_FOUND
    new = Member(world, "N", group="h")
    new.join()
    assert world.join(group="h").value.error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL


def test_empty_group_changes_its_type_and_keeps_its_offsets() -> None:
    world = World(group_consumer_migration_policy="disabled")
    old = Classic(world)
    classic_group(world, old)
    world.commit_code(5, member_id=old.member_id, generation=old.generation)
    world.leave(MemberIdentity(member_id=old.member_id))
    world.advance(0)
    new = Member(world, "N")
    assert new.join() == ErrorCode.NONE
    assert (new.has, world.offset()) == (orders(0, 1, 2, 3), 5)
    new.leave()
    assert world.join().value.error_code == ErrorCode.MEMBER_ID_REQUIRED
    assert described(world).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert world.offset() == 5


def test_static_member_changes_protocol_without_a_rebalance() -> None:
    world = World()
    new, other = Member(world, "N", instance="one"), Member(world, "M")
    new.join()
    world.advance(10)
    other.join()
    reconcile_all(new, other)
    old = Classic(world, instance="one")
    assert old.join() == ErrorCode.NONE
    assert old.partitions == [partition for _, partition in new.partitions]
    assert new.beat() == ErrorCode.FENCED_INSTANCE_ID


def test_mixed_group_survives_a_coordinator_failover() -> None:
    world = World()
    old = Classic(world, cooperative=True)
    classic_group(world, old)
    new = Member(world, "N")
    new.join()
    world.fail_over()
    for _ in range(3):
        old.beat()
        reconcile_all(new, rounds=1)
    assert sorted([*old.partitions, *(partition for _, partition in new.partitions)]) == [0, 1, 2, 3]


def test_expired_classic_member_is_admitted_without_its_old_partitions() -> None:
    world = World()
    Member(world, "N").join()
    dead = Classic(world, cooperative=True)
    dead.member_id, dead.partitions = "taken-for-dead", [1]
    assert (dead.join(), dead.member_id, dead.partitions) == (ErrorCode.NONE, "taken-for-dead", [])

"""Static members: KIP-345, KIP-814, and rule C5."""

from __future__ import annotations

from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.protocol.messages.leave_group import MemberIdentity
from tests.coordinator.fake_log import FakeLog
from tests.group.harness import World, subscription


def stable_static(world: World, *instances: str, **times: Any) -> dict[str, str]:
    """Creates a Stable group of static members, and returns their member ids by instance id. The first is the leader."""
    joins = [world.join(instance=instance, **times) for instance in instances]
    world.advance(0)
    members = {instance: join.value.member_id for instance, join in zip(instances, joins, strict=True)}
    for instance, member_id in members.items():
        world.sync(member_id, 1, {each: each.encode() for each in members.values()}, instance=instance)
    return members


def test_static_member_joins_without_member_id_required() -> None:
    world = World()
    join = world.join(instance="one")
    world.advance(0)
    assert join.value.error_code == ErrorCode.NONE
    assert join.value.member_id.startswith("one-")


def test_next_incarnation_takes_over_assignment_without_a_rebalance() -> None:
    world = World()
    members = stable_static(world, "one", "two")
    response = world.join(instance="two").value
    assert response.error_code == ErrorCode.NONE
    assert response.generation_id == 1
    assert response.member_id != members["two"]
    assert response.leader == members["one"]
    assert world.sync(response.member_id, 1, instance="two").value.assignment == members["two"].encode()
    assert world.heartbeat(members["one"], 1) == ErrorCode.NONE


def test_new_incarnation_of_the_leader_skips_the_assignment_from_version_9_on() -> None:
    """KIP-814: the leader gets the member list so that it can monitor their topics, but must not compute a new assignment."""
    world = World()
    members = stable_static(world, "one", "two")
    response = world.join(instance="one").value
    assert response.skip_assignment
    assert response.leader == response.member_id
    assert [member.member_id for member in response.members] == [response.member_id, members["two"]]


def test_new_incarnation_of_the_leader_in_an_old_version_sees_its_old_id_as_the_leader() -> None:
    world = World()
    members = stable_static(world, "one", "two")
    response = world.join(instance="one", version=8).value
    assert response.leader == members["one"]
    assert response.members == []


def test_old_incarnation_is_fenced_everywhere() -> None:
    world = World()
    members = stable_static(world, "one")
    world.join(instance="one")
    old = members["one"]
    assert world.heartbeat(old, 1, instance="one") == ErrorCode.FENCED_INSTANCE_ID
    assert world.heartbeat(old, 1) == ErrorCode.UNKNOWN_MEMBER_ID
    assert world.sync(old, 1, instance="one").value.error_code == ErrorCode.FENCED_INSTANCE_ID
    assert world.join(old, instance="one").value.error_code == ErrorCode.FENCED_INSTANCE_ID
    assert world.commit_code(1, member_id=old, generation=1, instance="one") == ErrorCode.FENCED_INSTANCE_ID
    left = world.leave(MemberIdentity(member_id=old, group_instance_id="one")).value
    assert left.members[0].error_code == ErrorCode.FENCED_INSTANCE_ID


def test_old_incarnation_that_waits_in_a_join_is_fenced_at_once() -> None:
    world = World(group_initial_rebalance_delay_ms=3_000)
    first = world.join(instance="one")
    second = world.join(instance="one")
    assert first.value.error_code == ErrorCode.FENCED_INSTANCE_ID
    world.advance(3_000)
    assert second.value.generation_id == 1


def test_new_incarnation_during_the_sync_phase_triggers_a_rebalance() -> None:
    world = World()
    joins = [world.join(instance=instance) for instance in ("one", "two")]
    world.advance(0)
    waiting = world.sync(joins[1].value.member_id, 1, instance="two")
    new = world.join(instance="two")
    assert waiting.value.error_code == ErrorCode.FENCED_INSTANCE_ID
    assert not new
    assert world.join(joins[0].value.member_id, instance="one").value.generation_id == 2
    assert new.value.generation_id == 2


def test_new_incarnation_with_another_protocol_triggers_a_rebalance() -> None:
    world = World()
    stable_static(world, "one")
    response = world.join(instance="one", protocols={"sticky": subscription("orders"), "range": subscription("orders")})
    assert response.value.generation_id == 2
    assert response.value.protocol_name == "sticky"


def test_replacement_waits_for_its_commit_and_is_undone_if_the_append_fails() -> None:
    log = FakeLog()
    world = World(log=log)
    members = stable_static(world, "one")
    log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    assert world.join(instance="one").value.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert world.heartbeat(members["one"], 1, instance="one") == ErrorCode.NONE
    log.refusal = None
    log.commits_at_once = False
    waiting = world.join(instance="one")
    assert not waiting
    world.commit()
    assert waiting.value.generation_id == 1


def test_static_member_keeps_its_place_in_a_rebalance_that_it_misses() -> None:
    world = World()
    times: dict[str, Any] = {"session_ms": 100_000, "rebalance_ms": 5_000}
    members = stable_static(world, "one", "two", **times)
    rejoin = world.join(members["one"], instance="one", **times)
    world.advance(5_000)
    assert [member.group_instance_id for member in rejoin.value.members] == ["one", "two"]
    late = world.join(members["two"], instance="two", **times)
    assert late.value.generation_id == 2


def test_administrator_removes_a_static_member_by_its_instance_id() -> None:
    world = World()
    stable_static(world, "one", "two")
    response = world.leave(MemberIdentity(group_instance_id="two")).value
    assert response.members[0].error_code == ErrorCode.NONE
    assert list(world.coordinator.table("g").classic_groups["g"].static_members) == ["one"]


def test_static_members_survive_a_failover() -> None:
    world = World()
    members = stable_static(world, "one", "two")
    world.fail_over()
    assert world.heartbeat(members["two"], 1, instance="two") == ErrorCode.NONE
    response = world.join(instance="two").value
    assert (response.generation_id, response.leader) == (1, members["one"])


def test_replacement_that_is_fenced_before_its_commit_gets_one_response() -> None:
    """The fenced member must not get a second response when its commit times out."""
    log = FakeLog()
    world = World(log=log)
    stable_static(world, "one")
    log.commits_at_once = False
    second, third = world.join(instance="one"), world.join(instance="one")
    assert second.value.error_code == ErrorCode.FENCED_INSTANCE_ID
    world.advance(5_000)
    assert third.value.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE


def test_replacement_joins_the_rebalance_that_begins_before_it_is_committed() -> None:
    log = FakeLog()
    world = World(log=log)
    stable_static(world, "one")
    log.commits_at_once = False
    new = world.join(instance="one")
    other = world.join(instance="two", protocols={"sticky": b"", "range": subscription("orders")})
    assert new.value.generation_id == other.value.generation_id == 2
    world.commit()


def test_replacement_waits_in_the_rebalance_that_began_before_it_is_committed() -> None:
    log = FakeLog()
    world = World(log=log)
    members = stable_static(world, "one", "two")
    log.commits_at_once = False
    new = world.join(instance="one")
    world.join(instance="three")
    world.commit()
    assert not new
    assert world.join(members["two"], instance="two").value.generation_id == 2
    assert new.value.generation_id == 2


def test_joined_member_becomes_leader_when_the_static_leader_misses_a_rebalance() -> None:
    world = World()
    times: dict[str, Any] = {"session_ms": 100_000, "rebalance_ms": 5_000}
    members = stable_static(world, "one", "two", **times)
    changed = {"range": subscription("clicks")}
    rejoin = world.join(members["two"], instance="two", protocols=changed, **times)
    world.advance(5_000)
    assert rejoin.value.leader == members["two"]
    assert len(rejoin.value.members) == 2


def test_rebalance_that_no_static_member_joins_waits_for_one() -> None:
    world = World()
    times: dict[str, Any] = {"session_ms": 100_000, "rebalance_ms": 5_000}
    members = stable_static(world, "one", "two", "three", **times)
    world.leave(MemberIdentity(group_instance_id="three"))
    world.advance(12_000)
    assert world.heartbeat(members["one"], 1, instance="one") == ErrorCode.REBALANCE_IN_PROGRESS
    rejoin = world.join(members["two"], instance="two", **times)
    world.advance(5_000)
    assert rejoin.value.generation_id == 2
    assert rejoin.value.leader == members["two"]

"""A lapsed broker session or a stalled process pauses the group coordinator. Dead members still expire, and live ones do not."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.config.group import GroupConfig
from raftkafka.group.classic_group import ClassicGroup, ClassicGroupState
from tests.coordinator.fake_log import FakeLog
from tests.group.consumer.members import Member
from tests.group.harness import World

SESSION_MS = 10_000


def lapse(world: World, duration_ms: int, *, expired: bool = False) -> None:
    world.session.lapse(expired=expired)
    world.coordinator.tick(*world.time)
    world.advance(duration_ms)
    world.session.renew()
    world.coordinator.tick(*world.time)
    world.work()


def stall(world: World, duration_ms: int) -> None:
    """Stalls the process. When it resumes, it ticks before it reads its sockets."""
    world.coordinator.tick(*world.time)  # a running node ticks several times a second, for its own heartbeats
    world.now_ms += duration_ms
    world.coordinator.tick(*world.time)


def group_of(world: World) -> ClassicGroup:
    return world.coordinator.table("g").classic_groups["g"]


@pytest.mark.parametrize(("serving_ms", "lapsed_ms"), [(5_000, 1_000), (100, 100), (20, 180)])
def test_dead_members_expire_on_time_despite_repeated_lapses(serving_ms: int, lapsed_ms: int) -> None:
    world = World(group_config=GroupConfig(consumer_session_timeout_ms=SESSION_MS))
    world.stable()
    Member(world, "m", group="new").join()
    end_ms = world.now_ms + SESSION_MS + 2_000
    while world.now_ms < end_ms:
        world.advance(serving_ms)
        lapse(world, lapsed_ms)
    assert not group_of(world).members
    assert not world.coordinator.table("new").consumers["new"].members


def test_dead_member_expires_despite_repeated_stalls() -> None:
    world = World()
    world.stable()
    for _ in range(5):
        world.advance(1_500)
        stall(world, 1_000)
    assert not group_of(world).members


@pytest.mark.parametrize("duration_ms", [7_000, 7_010, 60_000])
@pytest.mark.parametrize("outage", [lapse, stall])
def test_live_member_survives_an_outage_longer_than_the_rest_of_its_session(outage: Callable[[World, int], None], duration_ms: int) -> None:
    world = World()
    (member,) = world.stable()
    world.advance(3_000)
    outage(world, duration_ms)
    world.advance(3_000)
    assert world.heartbeat(member, 1) == ErrorCode.NONE


def test_time_in_which_heartbeats_were_rejected_does_not_count() -> None:
    world = World()
    (member,) = world.stable()
    for _ in range(20):
        lapse(world, 1_000, expired=True)
        world.advance(400)
    assert member in group_of(world).members
    world.advance(2_000)
    assert not group_of(world).members


def test_new_leader_epoch_does_not_restart_sessions() -> None:
    world = World()
    world.stable()
    world.advance(SESSION_MS - 1)
    world.coordinator.elected(0, 2, *world.time)
    world.advance(1)
    assert not group_of(world).members


def test_parked_join_completes_after_a_lapse() -> None:
    world = World()
    (first,) = world.stable()
    parked = world.join(world.new_id())
    lapse(world, 500)
    assert not parked
    world.join(first)
    assert (parked.value.error_code, parked.value.generation_id) == (ErrorCode.NONE, 2)


def test_member_whose_join_was_released_on_expiry_stays_for_one_session() -> None:
    world = World()
    (first,) = world.stable(session_ms=60_000)
    second = world.new_id()
    parked = world.join(second)
    lapse(world, 0, expired=True)
    assert parked.value.error_code == ErrorCode.NOT_COORDINATOR
    assert list(group_of(world).members) == [first, second]
    world.advance(SESSION_MS)
    assert list(group_of(world).members) == [first]


@pytest.mark.parametrize(("expired", "code"), [(False, ErrorCode.NONE), (True, ErrorCode.NOT_COORDINATOR)])
def test_assignment_written_before_a_lapse_makes_the_group_stable(expired: bool, code: ErrorCode) -> None:
    world = World(log=FakeLog(commits_at_once=False))
    member = world.new_id()
    world.join(member)
    world.advance(0)
    parked = world.sync(member, 1, {member: b"all"})
    lapse(world, 10_000, expired=expired)
    world.commit()
    assert parked.value.error_code == code
    assert group_of(world).state is ClassicGroupState.STABLE
    assert world.sync(member, 1).value.assignment == b"all"


def test_offsets_of_a_topic_deleted_during_a_lapse_are_removed_afterwards() -> None:
    world = World()
    world.commit_offset(5)
    world.session.lapse()
    world.delete_topic("orders")
    lapse(world, 100)
    assert world.coordinator.table("g").state.offset_count == 0

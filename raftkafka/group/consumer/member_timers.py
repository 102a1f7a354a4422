"""Starts the timers of consumer group members. The coordinator removes a member when any of its timers expires.

| timer | runs |
| --- | --- |
| session | from the last heartbeat |
| revocation | while the member has partitions to revoke at one epoch |
| rejoin | from the time that a classic member is told to rejoin |
| sync | from a classic member's JoinGroup until its SyncGroup |

A new coordinator restarts the session and revocation timers.
"""

from __future__ import annotations

from functools import partial

from raftkafka.base.scheduler import CooperativeTask, for_each
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerGroup, ConsumerGroupState
from raftkafka.group.consumer.leaving import remove_expired_member
from raftkafka.group.consumer.timer_keys import TimerKey, member_sync_key, rejoin_key, revocation_key
from raftkafka.group.consumer.values import MemberState
from raftkafka.group.group_table import US_PER_TIMER, GroupTable, heartbeat_key
from raftkafka.group.modern.pacing import Pacing


def start_session_timer(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """Restarts the member's session timer."""
    classic = group.members[member_id].classic
    timeout_ms = classic.session_timeout_ms if classic is not None else table.group_config(group.group_id).consumer_session_timeout_ms
    _schedule(table, heartbeat_key(group.group_id, member_id), timeout_ms, "its session has expired", instant)


def update_revocation_timer(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """Starts the revocation timer if the member has partitions to revoke, and cancels it otherwise. Classic members do not use it."""
    key = revocation_key(group.group_id, member_id)
    member = group.members[member_id]
    if member.classic is None and group.current_assignment(member_id).state is MemberState.UNREVOKED_PARTITIONS:
        _schedule(table, key, member.rebalance_timeout_ms, "it did not revoke its partitions in time", instant)
    else:
        table.timers.cancel(key)


def start_rejoin_timer(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """Starts the rejoin timer of a classic member. A timer that is already running is not extended."""
    key = rejoin_key(group.group_id, member_id)
    if key not in table.timers:
        _schedule(table, key, group.members[member_id].rebalance_timeout_ms, "it did not rejoin in time", instant)


def start_sync_timer(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """Replaces the rejoin timer of a classic member that has joined with the sync timer."""
    table.timers.cancel(rejoin_key(group.group_id, member_id))
    key = member_sync_key(group.group_id, member_id)
    _schedule(table, key, group.members[member_id].rebalance_timeout_ms, "it did not send SyncGroup in time", instant)


def _schedule(table: GroupTable, key: TimerKey, timeout_ms: int, reason: str, instant: Instant) -> None:
    _, group_id, member_id = key
    table.timers.schedule(key, instant.now_ms + timeout_ms, partial(remove_expired_member, table, group_id, member_id, reason))


def start_timers_after_upgrade(table: GroupTable, group: ConsumerGroup) -> CooperativeTask:
    """Gives every member of a group that was just upgraded a full session timeout."""

    def watch(member_id: str) -> None:
        if member_id in group.members:
            start_session_timer(table, group, member_id, table.now())

    return for_each(sorted(group.members), watch, us_each=US_PER_TIMER)


def start_timers_after_load(table: GroupTable, group: ConsumerGroup) -> CooperativeTask:
    """Starts the timers of all members after the group was loaded. Every member gets a full session timeout."""

    def watch(member_id: str) -> None:
        start_session_timer(table, group, member_id, table.now())
        update_revocation_timer(table, group, member_id, table.now())

    yield from for_each(sorted(group.members), watch, us_each=2 * US_PER_TIMER)
    is_stable = group.state is ConsumerGroupState.STABLE
    group.pacing = Pacing(changed_ms=None if is_stable else table.now().now_ms)

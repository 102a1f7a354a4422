"""The timers of members: their sessions, and how long they may take over something that they were told.

| timer | runs | and then |
| --- | --- | --- |
| session | from the last heartbeat | the member is removed |
| revocation | while it has something to give back, at one epoch | the same |
| rejoin | a member of the classic protocol was told to join again | the same |
| sync | it has joined, and was not heard of since | the same |

A new coordinator starts the first two afresh.
"""

from __future__ import annotations

from functools import partial

from raftkafka.base.slices import Work, for_each
from raftkafka.coordinator.timers import Instant
from raftkafka.group.consumer.consumer_group import ConsumerGroup, ConsumerGroupState
from raftkafka.group.consumer.pace import Pace
from raftkafka.group.consumer.values import MemberState
from raftkafka.group.group_table import US_PER_WATCHED, GroupTable, heartbeat_key

TimerKey = tuple[str, str, str]


def revocation_key(group_id: str, member_id: str) -> TimerKey:
    """The timer of a member that has something to give back."""
    return ("revocation", group_id, member_id)


def rejoin_key(group_id: str, member_id: str) -> TimerKey:
    """The timer of a classic member that has to join again."""
    return ("rejoin", group_id, member_id)


def newcomer_key(group_id: str, member_id: str) -> TimerKey:
    """The timer of a classic member that was given its id, and has to join with it."""
    return ("newcomer", group_id, member_id)


def member_sync_key(group_id: str, member_id: str) -> TimerKey:
    """The timer of a classic member that has joined."""
    return ("member-sync", group_id, member_id)


def cancel_timers(table: GroupTable, group_id: str, member_id: str) -> None:
    """The member is gone."""
    for key in (heartbeat_key, revocation_key, rejoin_key, member_sync_key):
        table.timers.cancel(key(group_id, member_id))


def watch_session(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """Lets the member's session end after its time from now, unless it is heard of before."""
    classic = group.members[member_id].classic
    timeout_ms = classic.session_timeout_ms if classic is not None else table.consumer_settings(group.group_id).session_timeout_ms
    _schedule(table, heartbeat_key(group.group_id, member_id), timeout_ms, "its session has expired", instant)


def watch_revocation(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """Gives the member its rebalance timeout while it has something to give back; one of the classic protocol has other timers."""
    key = revocation_key(group.group_id, member_id)
    member = group.members[member_id]
    if member.classic is None and group.holding(member_id).state is MemberState.UNREVOKED_PARTITIONS:
        _schedule(table, key, member.rebalance_timeout_ms, "it did not give back partitions in time", instant)
    else:
        table.timers.cancel(key)


def watch_rejoin(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """A classic member was told to join again; being told once more gives it no more time."""
    key = rejoin_key(group.group_id, member_id)
    if key not in table.timers:
        _schedule(table, key, group.members[member_id].rebalance_timeout_ms, "it did not join again in time", instant)


def watch_sync(table: GroupTable, group: ConsumerGroup, member_id: str, instant: Instant) -> None:
    """A classic member has joined, and is to ask for its partitions."""
    table.timers.cancel(rejoin_key(group.group_id, member_id))
    key = member_sync_key(group.group_id, member_id)
    _schedule(table, key, group.members[member_id].rebalance_timeout_ms, "it did not sync in time", instant)


def _schedule(table: GroupTable, key: TimerKey, timeout_ms: int, why: str, instant: Instant) -> None:
    from raftkafka.group.consumer.leaving import remove_late  # which in turn cancels these timers

    _, group_id, member_id = key
    table.timers.schedule(key, instant.now_ms + timeout_ms, partial(remove_late, table, group_id, member_id, why))


def watch_others(table: GroupTable, group: ConsumerGroup) -> Work:
    """The group was a classic one until now: everybody has a whole session to be heard of."""

    def watch(member_id: str) -> None:
        if member_id in group.members:
            watch_session(table, group, member_id, table.now())

    return for_each(sorted(group.members), watch, us_each=US_PER_WATCHED)


def watch_all(table: GroupTable, group: ConsumerGroup) -> Work:
    """A new coordinator begins: everybody has a whole session to be heard of."""

    def watch(member_id: str) -> None:
        watch_session(table, group, member_id, table.now())
        watch_revocation(table, group, member_id, table.now())

    yield from for_each(sorted(group.members), watch, us_each=2 * US_PER_WATCHED)
    is_settled = group.state is ConsumerGroupState.STABLE
    group.pace = Pace(changed_ms=None if is_settled else table.now().now_ms)

"""The keys of a consumer group member's timers. `member_timers.py` starts these timers, and removing a member cancels them."""

from __future__ import annotations

from raftkafka.group.group_table import GroupTable, heartbeat_key

TimerKey = tuple[str, str, str]


def revocation_key(group_id: str, member_id: str) -> TimerKey:
    """Returns the timer key for a member that must revoke partitions."""
    return ("revocation", group_id, member_id)


def rejoin_key(group_id: str, member_id: str) -> TimerKey:
    """Returns the timer key for a classic member that must rejoin."""
    return ("rejoin", group_id, member_id)


def member_sync_key(group_id: str, member_id: str) -> TimerKey:
    """Returns the timer key for a classic member that has joined and must send SyncGroup."""
    return ("member-sync", group_id, member_id)


def cancel_timers(table: GroupTable, group_id: str, member_id: str) -> None:
    """Cancels the timers of a member that has been removed."""
    for key in (heartbeat_key, revocation_key, rejoin_key, member_sync_key):
        table.timers.cancel(key(group_id, member_id))

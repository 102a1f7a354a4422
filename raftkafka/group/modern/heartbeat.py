"""The steps that ConsumerGroupHeartbeat and ShareGroupHeartbeat have in common, including the removal of expired members."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.runtime import Committed
from raftkafka.coordinator.timers import Instant
from raftkafka.group.group_table import GroupTable, heartbeat_key
from raftkafka.group.modern.draft import Draft
from raftkafka.group.modern.group import G, ModernGroup
from raftkafka.group.modern.pacing import Intervals

RETRY_MS = 1_000
"""The delay before the removal of an expired member is retried after a failed append."""


def require_not_blank(**fields: str | None) -> None:
    """Raises INVALID_REQUEST for the first field that is set but blank. The keywords are Kafka's field names."""
    for name, value in fields.items():
        if value is not None and not value.strip():
            raise ApiError(ErrorCode.INVALID_REQUEST, f"{name} can't be empty.")


def require_member(group: ModernGroup[Any, Any], member_id: str) -> None:
    """Raises UNKNOWN_MEMBER_ID unless the member is in the group."""
    if member_id not in group.members:
        raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {group.group_id}.")


def require_room(group: ModernGroup[Any, Any], member_id: str, group_type: str, max_size: int) -> None:
    """Raises GROUP_MAX_SIZE_REACHED if the group is full and the member is not in it."""
    if member_id not in group.members and len(group.members) >= max_size:
        raise ApiError(ErrorCode.GROUP_MAX_SIZE_REACHED, f"The {group_type} group has reached its maximum capacity of {max_size} members.")


def fenced_epoch(group_type: str, sent: int, current: int, detail: str = "") -> ApiError:
    """Returns the error for a member that has sent an epoch that the coordinator does not accept."""
    return ApiError(
        ErrorCode.FENCED_MEMBER_EPOCH,
        f"The {group_type} group member has a {'greater' if sent > current else 'smaller'} member epoch ({sent}) than the one known by"
        f" the group coordinator ({current}){detail}. The member must abandon all its partitions and rejoin.",
    )


def next_interval_ms(table: GroupTable, group: ModernGroup[Any, Any], intervals: Intervals, instant: Instant) -> int:
    """Reserves a slot for a member's next heartbeat, and returns the heartbeat interval for the response."""
    wanted_ms = group.pacing.heartbeat_interval_ms(intervals, members=len(group.members), now_ms=instant.now_ms)
    return table.heartbeat_scheduler.take(instant.now_ms, soonest_ms=wanted_ms, latest_ms=intervals.heartbeat_ms)


def write_draft(table: GroupTable, draft: Draft[G, Any], committed: Committed, instant: Instant) -> None:
    """Appends the draft's records. Without changes, `committed` still waits for the earlier records that the response depends on."""
    if draft.changes:
        table.append(draft.records(), committed, instant)
    else:
        table.after_commit(committed, instant)


def adopt_pacing(table: GroupTable, group: G, draft: Draft[G, Any]) -> None:
    """Copies the in-memory state of a written draft to the real group, which the draft's records may just have created."""
    group.pacing = draft.group.pacing
    group.pacing.seen_topics = table.topics.version()


def expire_member(
    table: GroupTable,
    groups: Mapping[str, G],
    group_id: str,
    member_id: str,
    remove: Callable[[G, Committed, Instant], None],
    instant: Instant,
) -> None:
    """Calls `remove` for a member whose timer has expired, if it is still in the group. Retries later if the append fails."""
    group = groups.get(group_id)
    if group is None or member_id not in group.members:
        return
    try:
        remove(group, table.reporting(group_id), instant)
    except ApiError as error:
        table.report_write_failure(group_id, error)
        again = partial(expire_member, table, groups, group_id, member_id, remove)
        table.timers.schedule(heartbeat_key(group_id, member_id), instant.now_ms + RETRY_MS, again)

"""ShareGroupHeartbeat: the request with which a member of a share group joins, keeps its session alive and leaves.

A member gets its target assignment with its next heartbeat, because no other member has to revoke partitions first. The response contains
the assignment if it has changed, or if the request contains a subscription, as it does after a lost response.

Sources: KIP-932; Apache Kafka's GroupMetadataManager, which runs its checks in the same order.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.scheduler import CooperativeTask, for_each
from raftkafka.coordinator.errors import respond_on_commit
from raftkafka.coordinator.runtime import Committed
from raftkafka.coordinator.timers import Instant
from raftkafka.group.context import RequestContext
from raftkafka.group.group_table import US_PER_TIMER, GroupTable, heartbeat_key
from raftkafka.group.modern.changes import CurrentAssignmentChange, MemberChange, heartbeat_assignment, removal_of_member
from raftkafka.group.modern.heartbeat import (
    adopt_pacing,
    expire_member,
    fenced_epoch,
    next_interval_ms,
    require_member,
    require_not_blank,
    require_room,
    write_draft,
)
from raftkafka.group.modern.values import JOIN_EPOCH, LEAVE_EPOCH
from raftkafka.group.share.partition_states import initialize_missing
from raftkafka.group.share.share_group import ShareDraft, ShareGroup
from raftkafka.group.share.target import (
    assign,
    has_unassigned_partitions,
    is_large,
    refresh_group_epoch,
    report_assigned,
    start_assignment_task,
)
from raftkafka.group.share.values import Member, ShareAssignment
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse

HeartbeatDone = Callable[[ShareGroupHeartbeatResponse], None]

MAX_MEMBER_ID_LENGTH = 36


def validate(request: ShareGroupHeartbeatRequest) -> None:
    """Raises `ApiError` if the request is invalid regardless of the state of the group."""
    if not 0 < len(request.member_id) <= MAX_MEMBER_ID_LENGTH:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Invalid member id in the request.")
    require_not_blank(MemberId=request.member_id, GroupId=request.group_id, RackId=request.rack_id)
    if request.member_epoch < LEAVE_EPOCH:
        raise ApiError(ErrorCode.INVALID_REQUEST, "MemberEpoch is invalid.")
    if request.member_epoch == JOIN_EPOCH and not request.subscribed_topic_names:
        raise ApiError(ErrorCode.INVALID_REQUEST, "SubscribedTopicNames must be set in first request.")


def heartbeat(
    table: GroupTable, request: ShareGroupHeartbeatRequest, context: RequestContext, done: HeartbeatDone, instant: Instant
) -> None:
    """Handles ShareGroupHeartbeat, and calls `done` when its records are committed. Raises `ApiError` to reject the request."""
    member_id, joins = request.member_id, request.member_epoch == JOIN_EPOCH
    group = table.shares.get(request.group_id)
    if group is None and (not joins or request.group_id in table.state.groups):
        raise table.not_found(request.group_id, "share", subject="Group" if request.member_epoch == LEAVE_EPOCH else "Share group")
    group = group or ShareGroup(request.group_id)
    intervals = table.share_intervals(group.group_id)
    if request.member_epoch == LEAVE_EPOCH:
        require_member(group, member_id)
        left = ShareGroupHeartbeatResponse(member_id=member_id, member_epoch=LEAVE_EPOCH)
        remove(table, group, member_id, "left", respond_on_commit(left, done), instant)
        return
    require_room(group, member_id, "share", table.settings.group_share_max_size)
    if not joins:
        _check_epoch(group, member_id, request.member_epoch)
    draft, target_epoch = ShareDraft(group), group.target_epoch
    before = group.members.get(member_id)
    member = _updated_member(before or Member(), request, context)
    if member != before:
        draft.put(MemberChange(member_id, member))
    resubscribes = before is None or before.topics != member.topics
    refresh_group_epoch(draft, table.topics, changed=resubscribes or has_unassigned_partitions(group))
    pacing, size = draft.group.pacing, len(draft.group.members)
    is_due = draft.group.epoch > draft.group.target_epoch and pacing.may_assign(intervals, members=size, now_ms=instant.now_ms)
    if is_due and not is_large(draft.group):
        assign(table, draft, instant)
        pacing.assigned_ms = pacing.changed_ms = instant.now_ms
    known = draft.group.current_assignment(member_id)
    current_assignment = known
    if known.epoch != draft.group.target_epoch or resubscribes:
        # The target assignment may be older than the subscription.
        wanted = {table.topics.id_of(name) for name in member.topics}
        target = frozenset(partition for partition in draft.group.targets.get(member_id, ()) if partition.topic_id in wanted)
        previous_epoch = known.previous_epoch if known.epoch == draft.group.target_epoch else known.epoch
        current_assignment = ShareAssignment(epoch=draft.group.target_epoch, previous_epoch=previous_epoch, partitions=target)
        draft.put(CurrentAssignmentChange(member_id, current_assignment))
    response = ShareGroupHeartbeatResponse(member_id=member_id, member_epoch=current_assignment.epoch)
    is_new = current_assignment is not known and current_assignment.partitions != known.partitions
    if request.subscribed_topic_names is not None or is_new:
        response.assignment = heartbeat_assignment(current_assignment.partitions)
    response.heartbeat_interval_ms = next_interval_ms(table, draft.group, intervals, instant)
    _write(table, draft, member_id, respond_on_commit(response, done), instant)
    current = table.shares[group.group_id]
    if current.target_epoch != target_epoch:
        report_assigned(table, current)
    elif is_due:
        start_assignment_task(table, current)


def _check_epoch(group: ShareGroup, member_id: str, epoch: int) -> None:
    """Raises `ApiError` unless the member is in the group and sends its current epoch, or its previous one after a lost response."""
    require_member(group, member_id)
    current_assignment = group.current_assignment(member_id)
    if epoch > current_assignment.epoch:
        raise fenced_epoch("share", epoch, current_assignment.epoch)
    if epoch not in (current_assignment.epoch, current_assignment.previous_epoch):
        detail = f", and it does not match the previous member epoch ({current_assignment.previous_epoch})"
        raise fenced_epoch("share", epoch, current_assignment.epoch, detail)


def _updated_member(member: Member, request: ShareGroupHeartbeatRequest, context: RequestContext) -> Member:
    """Returns the member updated with the fields of the request. Fields that the request omits keep their values."""
    names = request.subscribed_topic_names
    return attrs.evolve(
        member,
        rack_id=member.rack_id if request.rack_id is None else request.rack_id,
        client_id=context.client_id or "",
        client_host=context.client_host,
        topics=member.topics if names is None else tuple(sorted(set(names))),
    )


def _write(table: GroupTable, draft: ShareDraft, member_id: str, committed: Committed, instant: Instant) -> None:
    """Writes the draft and restarts the member's session timer. Raises `ApiError`, with no effect, if the append fails."""
    write_draft(table, draft, committed, instant)
    group = table.shares[draft.group.group_id]
    adopt_pacing(table, group, draft)
    start_session_timer(table, group.group_id, member_id, instant)
    initialize_missing(table, group, instant)


# --- removing members


def remove(table: GroupTable, group: ShareGroup, member_id: str, reason: str, committed: Committed, instant: Instant) -> None:
    """Removes a member from the group. Raises `ApiError` if the append fails, and the member then remains."""
    draft = ShareDraft(group)
    draft.put(*removal_of_member(member_id))
    refresh_group_epoch(draft, table.topics, changed=True)
    table.append(draft.records(), committed, instant)
    table.timers.cancel(heartbeat_key(group.group_id, member_id))
    group.pacing.changed_ms = instant.now_ms
    table.observe("group-members-removed", group=group.group_id, members=member_id, epoch=group.epoch, reason=reason)


def start_session_timer(table: GroupTable, group_id: str, member_id: str, instant: Instant) -> None:
    """Restarts the member's session timer."""
    timeout_ms = table.group_config(group_id).share_session_timeout_ms
    table.timers.schedule(heartbeat_key(group_id, member_id), instant.now_ms + timeout_ms, partial(_expire, table, group_id, member_id))


def _expire(table: GroupTable, group_id: str, member_id: str, instant: Instant) -> None:
    def remove_member(group: ShareGroup, committed: Committed, now: Instant) -> None:
        remove(table, group, member_id, "its session has expired", committed, now)

    expire_member(table, table.shares, group_id, member_id, remove_member, instant)


def start_timers_after_load(table: GroupTable, group: ShareGroup) -> CooperativeTask:
    """Starts the session timers after the group was loaded. Every member gets a full session timeout."""

    def watch(member_id: str) -> None:
        start_session_timer(table, group.group_id, member_id, table.now())

    yield from for_each(sorted(group.members), watch, us_each=US_PER_TIMER)
    group.pacing.changed_ms = table.now().now_ms

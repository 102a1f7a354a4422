"""The transitions of a classic rebalance: starting it, completing its join phase, and expiring members.

The first rebalance of an Empty group waits `group.initial.rebalance.delay.ms` for more members. The wait repeats while new members arrive,
up to the rebalance timeout. Any other rebalance waits until all members have rejoined, up to their longest rebalance timeout. Dynamic
members that have not rejoined by then are removed. Static members are kept until their sessions expire.

Sources: KIP-134, KIP-345, KIP-568, KAFKA-9752 (pending syncs); Apache Kafka's `GroupMetadataManager`.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import CooperativeTask, for_each
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import UNKNOWN_MEMBER_ID, ClassicGroup, ClassicGroupState, Member, SendResponse
from raftkafka.group.group_table import US_PER_TIMER, GroupTable, heartbeat_key, join_key, sync_key
from raftkafka.protocol.messages.sync_group import SyncGroupResponse


def rebalance_or_complete_join(table: GroupTable, group: ClassicGroup, reason: str, instant: Instant) -> None:
    """Starts a rebalance after a membership change. If one is already being prepared, checks whether its join phase can end."""
    if group.can_rebalance:
        prepare_rebalance(table, group, reason, instant)
    else:
        complete_join_if_all_joined(table, group, instant)


def prepare_rebalance(table: GroupTable, group: ClassicGroup, reason: str, instant: Instant) -> None:
    """Starts a rebalance. Members that are waiting for an assignment are told to rejoin."""
    if group.state is ClassicGroupState.COMPLETING_REBALANCE:
        fail_syncs(table, group, ErrorCode.REBALANCE_IN_PROGRESS, instant)
    group.pending_sync.clear()
    table.timers.cancel(sync_key(group.group_id))
    is_initial = group.state is ClassicGroupState.EMPTY
    group.transition_to(ClassicGroupState.PREPARING_REBALANCE, instant.wall_ms)
    table.observe("group-rebalancing", group=group.group_id, generation=group.generation, reason=reason)
    if is_initial:
        delay_ms = table.settings.group_initial_rebalance_delay_ms
        remaining_ms = max(group.rebalance_timeout_ms - delay_ms, 0)
        _schedule_initial(table, group, delay_ms=delay_ms, remaining_ms=remaining_ms, instant=instant)
    elif _may_complete(table, group):
        complete_join(table, group, instant)
    else:
        _schedule_completion(table, group, instant)


def complete_join_if_all_joined(table: GroupTable, group: ClassicGroup, instant: Instant) -> None:
    """Ends the join phase early if all members have joined. An initial rebalance always waits for its full delay."""
    is_initial = group.previous_state is ClassicGroupState.EMPTY
    if group.state is ClassicGroupState.PREPARING_REBALANCE and not is_initial and _may_complete(table, group):
        complete_join(table, group, instant)


def _may_complete(table: GroupTable, group: ClassicGroup) -> bool:
    if table.settings.unsafe_skips(Rule.WAIT_FOR_ALL_MEMBERS):
        return True
    return group.has_all_members_joined


def complete_join(table: GroupTable, group: ClassicGroup, instant: Instant) -> None:
    """Ends the join phase: removes the dynamic members that have not rejoined, and sends the new generation to those that have."""
    if group.state is not ClassicGroupState.PREPARING_REBALANCE:
        return
    table.timers.cancel(join_key(group.group_id))
    for member in list(group.members.values()):
        if member.awaiting_join is None and member.group_instance_id is None:
            group.remove(member.member_id)
            table.timers.cancel(heartbeat_key(group.group_id, member.member_id))
    if group.members and not group.elect_joined_leader():
        # Only static members are left and none has joined: wait until they do, or until their sessions end.
        _schedule_completion(table, group, instant)
        return
    group.next_generation(instant.wall_ms)
    if group.members:
        _send_generation(table, group, instant)
    else:
        _write_empty(table, group, instant)


def _write_empty(table: GroupTable, group: ClassicGroup, instant: Instant) -> None:
    table.observe("group-empty", group=group.group_id, generation=group.generation)
    try:
        table.write(group, {}, table.reporting(group.group_id), instant)
    except ApiError as error:
        # The log still holds the previous generation. After a failover, its members would be loaded and would expire again.
        table.report_write_failure(group.group_id, error)


def _send_generation(table: GroupTable, group: ClassicGroup, instant: Instant) -> None:
    table.observe("group-generation", group=group.group_id, generation=group.generation, members=len(group.members), leader=group.leader)
    responses: list[SendResponse] = []
    for member in group.members.values():
        responses += member.take_join_response(group.join_response(member.member_id, with_members=group.is_leader(member.member_id)))
        schedule_heartbeat(table, group, member, instant)
        member.is_new = False
        group.pending_sync[member.member_id] = None
    table.respond_all(responses)
    generation = group.generation
    table.timers.schedule(
        sync_key(group.group_id),
        instant.now_ms + group.rebalance_timeout_ms,
        lambda later: _expire_pending_sync(table, group, generation, later),
    )


def _schedule_initial(table: GroupTable, group: ClassicGroup, *, delay_ms: int, remaining_ms: int, instant: Instant) -> None:
    def expired(later: Instant) -> None:
        if group.state is not ClassicGroupState.PREPARING_REBALANCE:
            return
        if group.new_member_added and remaining_ms != 0:
            group.new_member_added = False
            _schedule_initial(
                table,
                group,
                delay_ms=min(table.settings.group_initial_rebalance_delay_ms, remaining_ms),
                remaining_ms=max(remaining_ms - delay_ms, 0),
                instant=later,
            )
        else:
            complete_join(table, group, later)

    table.timers.schedule(join_key(group.group_id), instant.now_ms + delay_ms, expired)


def _schedule_completion(table: GroupTable, group: ClassicGroup, instant: Instant) -> None:
    table.timers.schedule(
        join_key(group.group_id),
        instant.now_ms + group.rebalance_timeout_ms,
        lambda later: complete_join(table, group, later),
    )


def _expire_pending_sync(table: GroupTable, group: ClassicGroup, generation: int, instant: Instant) -> None:
    """Removes the members of this generation that never sent SyncGroup, and starts a new rebalance without them."""
    if generation != group.generation or group.state not in (ClassicGroupState.COMPLETING_REBALANCE, ClassicGroupState.STABLE):
        return
    if not group.pending_sync:
        return
    removed = list(group.pending_sync)
    for member_id in removed:
        group.remove(member_id)
        table.timers.cancel(heartbeat_key(group.group_id, member_id))
    prepare_rebalance(table, group, f"no SyncGroup in time from {', '.join(removed)}", instant)


def fail_syncs(table: GroupTable, group: ClassicGroup, code: ErrorCode, instant: Instant) -> None:
    """Clears the assignments of a generation that will not become Stable, and fails the pending SyncGroup requests."""
    responses: list[SendResponse] = []
    for member in group.members.values():
        member.assignment = b""
        send = member.take_sync_response(SyncGroupResponse(error_code=code))
        if send:
            schedule_heartbeat(table, group, member, instant)
        responses += send
    table.respond_all(responses)


def schedule_heartbeat(table: GroupTable, group: ClassicGroup, member: Member, instant: Instant, timeout_ms: int | None = None) -> None:
    """Restarts the member's session timer, with its session timeout or with `timeout_ms`."""
    member_id = member.member_id
    table.timers.schedule(
        heartbeat_key(group.group_id, member_id),
        instant.now_ms + (member.session_timeout_ms if timeout_ms is None else timeout_ms),
        lambda later: expire_heartbeat(table, group, member_id, later),
    )


def start_session_timers(table: GroupTable, group: ClassicGroup) -> CooperativeTask:
    """Starts the session of every member. Each session counts from the step that starts it, because a lapse may pause this task."""

    def watch(member: Member) -> None:
        if group.members.get(member.member_id) is member:
            schedule_heartbeat(table, group, member, table.now())

    return for_each(list(group.members.values()), watch, us_each=US_PER_TIMER)


def expire_heartbeat(table: GroupTable, group: ClassicGroup, member_id: str, instant: Instant) -> None:
    """Removes a member or pending member whose session timer has expired."""
    if group.state is ClassicGroupState.DEAD:
        return
    if member_id in group.pending_members:
        group.remove(member_id)
        if group.state is ClassicGroupState.PREPARING_REBALANCE and _may_complete(table, group):
            complete_join(table, group, instant)
        return
    member = group.members.get(member_id)
    if member is None or member.has_satisfied_heartbeat:
        return
    table.observe("group-member-expired", group=group.group_id, member=member_id)
    remove_member(table, group, member)
    if group.state in (ClassicGroupState.STABLE, ClassicGroupState.COMPLETING_REBALANCE):
        rebalance_or_complete_join(table, group, f"the session of {member_id} has expired", instant)
    elif group.state is ClassicGroupState.PREPARING_REBALANCE and _may_complete(table, group):
        complete_join(table, group, instant)


def remove_member(table: GroupTable, group: ClassicGroup, member: Member) -> None:
    """Removes a member. Its pending requests get UNKNOWN_MEMBER_ID, so that the client joins again as a new member."""
    table.timers.cancel(heartbeat_key(group.group_id, member.member_id))
    member.reject_pending(ErrorCode.UNKNOWN_MEMBER_ID, member_id=UNKNOWN_MEMBER_ID)
    group.remove(member.member_id)

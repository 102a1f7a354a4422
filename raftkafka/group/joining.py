"""JoinGroup: a member joins a group, or rejoins it for the next generation.

From version 4 on, a dynamic member without an id first receives one with MEMBER_ID_REQUIRED (KIP-394). A static member without an id
replaces its previous incarnation. That needs no rebalance if the group is Stable and would select the same protocol (KIP-345, KIP-814).

The checks run in Apache Kafka's order: empty group id, session timeout, unknown group, group size, protocols, member.
"""

from __future__ import annotations

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.config.broker import BrokerSettings
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import UNKNOWN_MEMBER_ID, ClassicGroup, ClassicGroupState, JoinDone, Member, join_error
from raftkafka.group.context import RequestContext
from raftkafka.group.group_table import GroupTable, heartbeat_key
from raftkafka.group.rebalance import expire_heartbeat, rebalance_or_complete_join, schedule_heartbeat
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse

NEW_MEMBER_JOIN_TIMEOUT_MS = 300_000
"""How long a new member may wait in its first JoinGroup. As in Kafka, there is no config for this."""
_FIRST_VERSION_REQUIRING_MEMBER_ID = 4
_FIRST_VERSION_WITH_SKIP_ASSIGNMENT = 9


def rejection_of(request: JoinGroupRequest, settings: BrokerSettings) -> JoinGroupResponse | None:
    """Returns the error response for a request that is invalid regardless of the state of the group, or None if it is valid."""
    if not request.group_id:
        return join_error(request.member_id, ErrorCode.INVALID_GROUP_ID)
    if not settings.group_min_session_timeout_ms <= request.session_timeout_ms <= settings.group_max_session_timeout_ms:
        return join_error(request.member_id, ErrorCode.INVALID_SESSION_TIMEOUT)
    return None


@attrs.frozen(kw_only=True)
class _Join:
    """A JoinGroup request that is being handled."""

    request: JoinGroupRequest
    context: RequestContext
    done: JoinDone
    instant: Instant
    protocols: dict[str, bytes]

    @property
    def rebalance_timeout_ms(self) -> int:
        """The member's rebalance timeout. Version 0 has none, so the session timeout is used instead."""
        has_own = self.context.api_version >= 1 and self.request.rebalance_timeout_ms >= 0
        return self.request.rebalance_timeout_ms if has_own else self.request.session_timeout_ms

    @property
    def reason(self) -> str:
        return self.request.reason or "not provided"

    def reject(self, member_id: str, code: ErrorCode) -> None:
        self.done(join_error(member_id, code))


def join(table: GroupTable, request: JoinGroupRequest, context: RequestContext, done: JoinDone, instant: Instant) -> None:
    """Handles JoinGroup, and calls `done` now or when the join phase ends. Raises `ApiError` for errors that name no member."""
    if request.group_id in table.shares:
        raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    consumer_group = table.consumers.get(request.group_id)
    if consumer_group is not None:
        from raftkafka.group.consumer import classic_members, downgrade  # deferred to shorten startup

        if not consumer_group.is_empty:
            classic_members.join(table, consumer_group, request, context, done, instant)
            return
        if request.member_id == UNKNOWN_MEMBER_ID:
            downgrade.delete_empty_group(table, consumer_group, instant)
    protocols = {protocol.name: bytes(protocol.metadata) for protocol in request.protocols}
    joining = _Join(request=request, context=context, done=done, instant=instant, protocols=protocols)
    group = table.find(request.group_id)
    if group is None and request.member_id != UNKNOWN_MEMBER_ID:
        joining.reject(request.member_id, ErrorCode.UNKNOWN_MEMBER_ID)
        return
    if group is None or table.state.groups[group.group_id] is None:  # A group without a record would disappear with its last offset.
        group = table.create(request.group_id, instant)
    if not group.accepts(request.member_id, table.settings.group_max_size):
        group.remove(request.member_id)
        table.timers.cancel(heartbeat_key(group.group_id, request.member_id))
        joining.reject(UNKNOWN_MEMBER_ID, ErrorCode.GROUP_MAX_SIZE_REACHED)
    elif not group.supports(request.protocol_type, protocols):
        joining.reject(request.member_id, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    elif request.member_id == UNKNOWN_MEMBER_ID:
        _join_unknown(table, group, joining)
    elif request.member_id in group.pending_members:
        if request.group_instance_id is not None:
            raise ApiError(ErrorCode.UNKNOWN_SERVER_ERROR, "A member id that was issued to a dynamic member has no instance id.")
        _add_member(table, group, joining, request.member_id)
    else:
        _join_known(table, group, joining)


def _join_unknown(table: GroupTable, group: ClassicGroup, joining: _Join) -> None:
    """Handles a JoinGroup request without a member id."""
    instance_id = joining.request.group_instance_id
    prefix = joining.context.client_id or "" if instance_id is None else instance_id
    member_id = table.new_member_id(prefix)
    if instance_id is not None:
        old_member_id = group.static_members.get(instance_id)
        if old_member_id is None:
            _add_member(table, group, joining, member_id)
        else:
            _replace_static_member(table, group, joining, old_member_id, member_id)
    elif joining.context.api_version >= _FIRST_VERSION_REQUIRING_MEMBER_ID:
        group.pending_members[member_id] = None
        table.timers.schedule(
            heartbeat_key(group.group_id, member_id),
            joining.instant.now_ms + joining.request.session_timeout_ms,
            lambda later: expire_heartbeat(table, group, member_id, later),
        )
        joining.reject(member_id, ErrorCode.MEMBER_ID_REQUIRED)
    else:
        _add_member(table, group, joining, member_id)


def _join_known(table: GroupTable, group: ClassicGroup, joining: _Join) -> None:
    """Handles a JoinGroup request with a member id."""
    member_id = joining.request.member_id
    try:
        member = group.validate_member(member_id, joining.request.group_instance_id)
    except ApiError as error:
        joining.reject(member_id, error.code)
        return
    if group.state is ClassicGroupState.PREPARING_REBALANCE:
        _update_and_rebalance(table, group, joining, member, "joins the rebalance")
    elif group.state is ClassicGroupState.STABLE and group.is_leader(member_id):
        # The leader may have seen a change that no member's metadata shows, such as new partitions.
        _update_and_rebalance(table, group, joining, member, "is the leader and joins again")
    elif list(member.protocols.items()) != list(joining.protocols.items()):
        _update_and_rebalance(table, group, joining, member, "rejoins with changed metadata")
    else:
        # The member may have missed the response to its first JoinGroup, so it gets the same generation again.
        joining.done(group.join_response(member_id, with_members=group.is_leader(member_id)))


def _add_member(table: GroupTable, group: ClassicGroup, joining: _Join, member_id: str) -> None:
    request, context = joining.request, joining.context
    if not group.members:
        group.protocol_type = request.protocol_type
    member = Member(
        member_id=member_id,
        group_instance_id=request.group_instance_id,
        client_id=context.client_id or "",
        client_host=context.client_host,
        rebalance_timeout_ms=joining.rebalance_timeout_ms,
        session_timeout_ms=request.session_timeout_ms,
        protocols=joining.protocols,
        is_new=True,
        awaiting_join=joining.done,
    )
    if group.state is ClassicGroupState.PREPARING_REBALANCE and group.previous_state is ClassicGroupState.EMPTY:
        group.new_member_added = True
    group.add(member)
    # A new member sends no heartbeats while it waits, and its client may have exited, so the wait has its own timeout.
    schedule_heartbeat(table, group, member, joining.instant, timeout_ms=NEW_MEMBER_JOIN_TIMEOUT_MS)
    rebalance_or_complete_join(table, group, f"{member_id} is new; client reason: {joining.reason}", joining.instant)


def _update(member: Member, joining: _Join) -> None:
    member.protocols = joining.protocols
    member.rebalance_timeout_ms = joining.rebalance_timeout_ms
    member.session_timeout_ms = joining.request.session_timeout_ms
    # A repeated JoinGroup replaces the earlier one, which the client has stopped waiting for.
    member.awaiting_join = joining.done


def _update_and_rebalance(table: GroupTable, group: ClassicGroup, joining: _Join, member: Member, what: str) -> None:
    _update(member, joining)
    rebalance_or_complete_join(table, group, f"{member.member_id} {what}; client reason: {joining.reason}", joining.instant)


def _replace_static_member(table: GroupTable, group: ClassicGroup, joining: _Join, old_member_id: str, member_id: str) -> None:
    """Replaces a static member with its new incarnation, and fences the old member id."""
    table.timers.cancel(heartbeat_key(group.group_id, old_member_id))
    old_leader = group.leader
    old = group.members[old_member_id]
    member = group.replace_static_member(old_member_id, member_id)
    _update(member, joining)
    schedule_heartbeat(table, group, member, joining.instant)
    reason = f"static member {member.group_instance_id} is now {member_id}; client reason: {joining.reason}"
    table.observe("group-static-member-replaced", group=group.group_id, old_member=old_member_id, member=member_id)
    if group.state is ClassicGroupState.STABLE and group.select_protocol() == group.protocol:
        _write_replacement(table, group, joining, old=old, member=member, old_leader=old_leader)
    else:
        # In CompletingRebalance, the leader may already have computed an assignment for the old member id.
        rebalance_or_complete_join(table, group, reason, joining.instant)


def _write_replacement(
    table: GroupTable, group: ClassicGroup, joining: _Join, *, old: Member, member: Member, old_leader: str | None
) -> None:
    """Writes the new member id of a static member in a Stable group. The generation and the assignment stay the same."""
    skips_assignment = joining.context.api_version >= _FIRST_VERSION_WITH_SKIP_ASSIGNMENT

    def committed(error: ApiError | None, _: Instant) -> None:
        if error is not None:
            # The record may still be committed, so the replacement is kept. The client retries without a member id.
            member.complete_join(join_error(UNKNOWN_MEMBER_ID, client_error(error)))
            return
        if group.state is not ClassicGroupState.STABLE:
            # A rebalance has begun in the meantime. This JoinGroup is part of it, and gets its response with the next generation.
            return
        is_leader = skips_assignment and group.is_leader(member.member_id)
        response = group.join_response(member.member_id, with_members=is_leader, skip_assignment=is_leader)
        if not skips_assignment and old_leader is not None:
            # An old client would compute a new assignment if it saw itself as the leader, so we name its previous member id instead.
            response.leader = old_leader
        member.complete_join(response)

    assignments = {each.member_id: each.assignment for each in group.members.values()}
    try:
        table.write(group, assignments, committed, joining.instant)
    except ApiError as error:
        member.complete_join(join_error(UNKNOWN_MEMBER_ID, client_error(error)))
        restored = group.replace_static_member(member.member_id, old.member_id)
        restored.protocols = old.protocols
        restored.session_timeout_ms = old.session_timeout_ms
        restored.rebalance_timeout_ms = old.rebalance_timeout_ms
        table.timers.cancel(heartbeat_key(group.group_id, member.member_id))
        schedule_heartbeat(table, group, restored, joining.instant)

"""LeaveGroup: members leave, or an admin client removes static members by instance id (from version 3 on, KIP-345)."""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.errors import respond_on_commit
from raftkafka.coordinator.timers import Instant
from raftkafka.group.classic_group import UNKNOWN_MEMBER_ID, ClassicGroup, ClassicGroupState
from raftkafka.group.group_table import GroupTable, heartbeat_key
from raftkafka.group.rebalance import rebalance_or_complete_join, remove_member
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse

_FIRST_VERSION_WITH_MEMBERS = 3


def leave_response(results: list[MemberResponse], api_version: int) -> LeaveGroupResponse:
    """Returns the response for this version: one error code per member, or a single code before version 3."""
    if api_version >= _FIRST_VERSION_WITH_MEMBERS:
        return LeaveGroupResponse(members=results)
    return LeaveGroupResponse(error_code=results[0].error_code)


def leave(
    table: GroupTable, request: LeaveGroupRequest, api_version: int, done: Callable[[LeaveGroupResponse], None], instant: Instant
) -> None:
    """Handles LeaveGroup. The response is sent when the resulting records are committed."""
    identities = request.members if api_version >= _FIRST_VERSION_WITH_MEMBERS else [MemberIdentity(member_id=request.member_id)]
    consumer_group = table.consumers.get(request.group_id)
    if consumer_group is not None:
        from raftkafka.group.consumer import classic_members  # deferred to shorten startup

        def left_consumer_group(results: list[MemberResponse], code: ErrorCode) -> None:
            done(leave_response(results, api_version) if code is ErrorCode.NONE else LeaveGroupResponse(error_code=code))

        classic_members.leave(table, consumer_group, identities, left_consumer_group, instant)
        return
    group = table.find(request.group_id)
    results = [
        MemberResponse(
            member_id=identity.member_id,
            group_instance_id=identity.group_instance_id,
            error_code=ErrorCode.UNKNOWN_MEMBER_ID if group is None else _remove(table, group, identity),
        )
        for identity in identities
    ]
    response = leave_response(results, api_version)
    left = [result.member_id or result.group_instance_id or "" for result in results if result.error_code == ErrorCode.NONE]
    if group is None or not left:
        done(response)
        return
    table.observe("group-members-left", group=group.group_id, members=", ".join(left))
    if group.state is not ClassicGroupState.EMPTY:
        rebalance_or_complete_join(table, group, f"left: {', '.join(left)}", instant)
    table.after_commit(respond_on_commit(response, done), instant)


def _remove(table: GroupTable, group: ClassicGroup, identity: MemberIdentity) -> ErrorCode:
    """Removes one member, and returns the error code for it."""
    member_id = identity.member_id
    if member_id == UNKNOWN_MEMBER_ID:
        owner = group.static_members.get(identity.group_instance_id or "")
        if identity.group_instance_id is None or owner is None:
            return ErrorCode.UNKNOWN_MEMBER_ID
        remove_member(table, group, group.members[owner])
        return ErrorCode.NONE
    if member_id in group.pending_members:
        group.remove(member_id)
        table.timers.cancel(heartbeat_key(group.group_id, member_id))
        return ErrorCode.NONE
    try:
        remove_member(table, group, group.validate_member(member_id, identity.group_instance_id))
    except ApiError as error:
        return error.code
    return ErrorCode.NONE

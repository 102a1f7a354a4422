"""DescribeGroups and ListGroups."""

from __future__ import annotations

from collections.abc import Iterator

from raftkafka.base.errors import ErrorCode
from raftkafka.group.classic_group import ClassicGroup, ClassicGroupState, Member
from raftkafka.group.consumer_protocol import CONSUMER_PROTOCOL_TYPE
from raftkafka.group.group_table import GroupTable
from raftkafka.protocol.messages.describe_groups import DescribedGroup, DescribedGroupMember
from raftkafka.protocol.messages.list_groups import ListedGroup, ListGroupsRequest

CLASSIC, CONSUMER, SHARE = "classic", "consumer", "share"
"""The group types, as ListGroups returns them."""

_FIRST_VERSION_WITH_GROUP_ID_NOT_FOUND = 6


def describe(table: GroupTable, group_id: str, api_version: int) -> DescribedGroup:
    """Describes a classic group. Member metadata is included only while it is Stable. An unknown group is reported as Dead."""
    group = table.find(group_id)
    if group is None:
        described = DescribedGroup(group_id=group_id, group_state=ClassicGroupState.DEAD.value)
        if api_version >= _FIRST_VERSION_WITH_GROUP_ID_NOT_FOUND:
            described.error_code = ErrorCode.GROUP_ID_NOT_FOUND
            described.error_message = table.not_found(group_id, CLASSIC).message
        return described
    is_stable = group.state is ClassicGroupState.STABLE
    return DescribedGroup(
        group_id=group_id,
        group_state=group.state.value,
        protocol_type=group.protocol_type or "",
        protocol_data=(group.protocol or "") if is_stable else "",
        members=[_describe_member(group, member, with_metadata=is_stable) for member in group.members.values()],
    )


def _describe_member(group: ClassicGroup, member: Member, *, with_metadata: bool) -> DescribedGroupMember:
    return DescribedGroupMember(
        member_id=member.member_id,
        group_instance_id=member.group_instance_id,
        client_id=member.client_id,
        client_host=member.client_host,
        member_metadata=member.protocols[group.protocol or ""] if with_metadata else b"",
        member_assignment=member.assignment,
    )


def list_groups(table: GroupTable, request: ListGroupsRequest) -> list[ListedGroup]:
    """Returns the groups that match the state and type filters, ignoring case. An empty filter matches all groups."""
    states = {state.lower().strip() for state in request.states_filter}
    types = {group_type.lower() for group_type in request.types_filter}
    listed = []
    for group in _all(table):
        if (not states or group.group_state.lower() in states) and (not types or group.group_type in types):
            listed.append(group)
    return listed


def _all(table: GroupTable) -> Iterator[ListedGroup]:
    for group_id in table.state.groups:
        yield _listed(table, group_id)
    for group_id, share_group in table.shares.items():
        yield ListedGroup(group_id=group_id, protocol_type=SHARE, group_state=share_group.state.value, group_type=SHARE)


def _listed(table: GroupTable, group_id: str) -> ListedGroup:
    consumer_group = table.consumers.get(group_id)
    if consumer_group is not None:
        state = consumer_group.state.value
        return ListedGroup(group_id=group_id, protocol_type=CONSUMER_PROTOCOL_TYPE, group_state=state, group_type=CONSUMER)
    # A group without in-memory state is Empty, so it can be listed without creating that state.
    classic_group, metadata = table.classic_groups.get(group_id), table.state.groups[group_id]
    state = (ClassicGroupState.EMPTY if classic_group is None else classic_group.state).value
    protocol_type = (classic_group.protocol_type if classic_group is not None else metadata and metadata.protocol_type) or ""
    return ListedGroup(group_id=group_id, protocol_type=protocol_type, group_state=state, group_type=CLASSIC)

"""ShareGroupDescribe: a group, its members and their assignments."""

from __future__ import annotations

from collections.abc import Generator
from functools import partial

from raftkafka.base.errors import ErrorCode
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.describing import describe_assignment, describe_group
from raftkafka.group.share.share_group import ShareGroup
from raftkafka.protocol.messages.share_group_describe import DescribedGroup, Member

ASSIGNOR = "simple"


def describe(table: GroupTable, group_id: str) -> Generator[int, None, DescribedGroup]:
    """Describes the group as of the first step. A group of another type gets GROUP_ID_NOT_FOUND."""
    group = table.shares.get(group_id)
    if group is None:
        reason = table.not_found(group_id, "share").message
        return DescribedGroup(group_id=group_id, error_code=ErrorCode.GROUP_ID_NOT_FOUND, error_message=reason)
    return (yield from describe_group(DescribedGroup, group, ASSIGNOR, partial(_member, topics=table.topics)))


def _member(group: ShareGroup, member_id: str, topics: TopicResolver) -> Member:
    member, current_assignment = group.members[member_id], group.current_assignment(member_id)
    return Member(
        member_id=member_id,
        rack_id=member.rack_id,
        member_epoch=current_assignment.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=list(member.topics),
        assignment=describe_assignment(current_assignment.partitions, topics),
    )

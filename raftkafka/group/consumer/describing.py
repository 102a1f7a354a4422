"""ConsumerGroupDescribe: a group, its members, and their current and target assignments."""

from __future__ import annotations

from collections.abc import Generator
from functools import partial

from raftkafka.base.errors import ErrorCode
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.group.consumer.target import preferred_assignor
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.modern.describing import describe_assignment, describe_group
from raftkafka.protocol.messages.consumer_group_describe import DescribedGroup, Member

_CLASSIC_MEMBER, _CONSUMER_MEMBER = 0, 1


def describe(table: GroupTable, group_id: str) -> Generator[int, None, DescribedGroup]:
    """Describes the group as of the first step. A classic group gets GROUP_ID_NOT_FOUND, so clients fall back to DescribeGroups."""
    group = table.consumers.get(group_id)
    if group is None:
        reason = table.not_found(group_id, "consumer").message
        return DescribedGroup(group_id=group_id, error_code=ErrorCode.GROUP_ID_NOT_FOUND, error_message=reason)
    assignor = preferred_assignor(group, table.settings)
    return (yield from describe_group(DescribedGroup, group, assignor, partial(_member, topics=table.topics)))


def _member(group: ConsumerGroup, member_id: str, topics: TopicResolver) -> Member:
    member, current_assignment = group.members[member_id], group.current_assignment(member_id)
    return Member(
        member_id=member_id,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        member_epoch=current_assignment.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=list(member.topics),
        subscribed_topic_regex=member.regex,
        assignment=describe_assignment((*current_assignment.assigned, *current_assignment.revoked), topics),
        target_assignment=describe_assignment(group.target(member_id), topics),
        member_type=_CONSUMER_MEMBER if member.classic is None else _CLASSIC_MEMBER,
    )

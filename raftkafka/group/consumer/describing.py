"""ConsumerGroupDescribe: a group, its members, and their current and target assignments."""

from __future__ import annotations

from collections.abc import Generator, Iterable

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.slices import for_each
from raftkafka.group.consumer.changes import by_topic
from raftkafka.group.consumer.consumer_group import ConsumerGroup
from raftkafka.group.consumer.target import preferred_assignor
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.protocol.messages.consumer_group_describe import Assignment, DescribedGroup, Member, TopicPartitions

_CLASSIC_MEMBER, _CONSUMER_MEMBER = 0, 1


US_PER_MEMBER = 10
"""The estimated CPU time, in microseconds, to describe one member."""


def describe(table: GroupTable, group_id: str) -> Generator[int, None, DescribedGroup]:
    """Describes the group as of the first step. A classic group gets GROUP_ID_NOT_FOUND, so clients fall back to DescribeGroups."""
    group = table.consumers.get(group_id)
    if group is None:
        is_classic = group_id in table.state.groups
        reason = f"Group {group_id} is not a consumer group." if is_classic else f"Group {group_id} not found."
        return DescribedGroup(group_id=group_id, error_code=ErrorCode.GROUP_ID_NOT_FOUND, error_message=reason)
    group = group.copy()
    described = DescribedGroup(
        group_id=group_id,
        group_state=group.state.value,
        group_epoch=group.epoch,
        assignment_epoch=group.target_epoch,
        assignor_name=preferred_assignor(group, table.consumer_settings(group_id)),
    )

    def describe_member(member_id: str) -> None:
        described.members.append(_member(group, member_id, table.topics))

    yield from for_each(sorted(group.members), describe_member, us_each=US_PER_MEMBER)
    return described


def _member(group: ConsumerGroup, member_id: str, topics: TopicResolver) -> Member:
    member, holding = group.members[member_id], group.holding(member_id)
    return Member(
        member_id=member_id,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        member_epoch=holding.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=list(member.topics),
        subscribed_topic_regex=member.regex or None,
        assignment=_assignment((*holding.assigned, *holding.revoked), topics),
        target_assignment=_assignment(group.target(member_id), topics),
        member_type=_CONSUMER_MEMBER if member.classic is None else _CLASSIC_MEMBER,
    )


def _assignment(partitions: Iterable[PartitionKey], topics: TopicResolver) -> Assignment:
    """Groups the partitions by topic, and omits deleted topics."""
    named = [(topics.name_of(topic_id), topic_id, numbers) for topic_id, numbers in by_topic(partitions).items()]
    return Assignment(
        topic_partitions=[
            TopicPartitions(topic_id=topic_id, topic_name=name, partitions=numbers) for name, topic_id, numbers in named if name
        ]
    )

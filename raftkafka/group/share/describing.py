"""ShareGroupDescribe: a group, its members and their assignments."""

from __future__ import annotations

from collections.abc import Generator

from raftkafka.base.errors import ErrorCode
from raftkafka.base.slices import for_each
from raftkafka.group.consumer.changes import by_topic
from raftkafka.group.consumer.values import Partitions
from raftkafka.group.context import TopicResolver
from raftkafka.group.group_table import GroupTable
from raftkafka.group.share.share_group import ShareGroup
from raftkafka.protocol.messages.share_group_describe import Assignment, DescribedGroup, Member, TopicPartitions

ASSIGNOR = "simple"


US_PER_MEMBER = 10
"""About how long it takes to describe one."""


def describe(table: GroupTable, group_id: str) -> Generator[int, None, DescribedGroup]:
    """Describes the group as of the first step. A group of another type gets GROUP_ID_NOT_FOUND."""
    group = table.shares.get(group_id)
    if group is None:
        reason = f"Group {group_id} is not a share group." if group_id in table.state.groups else f"Group {group_id} not found."
        return DescribedGroup(group_id=group_id, error_code=ErrorCode.GROUP_ID_NOT_FOUND, error_message=reason)
    group = group.copy()
    described = DescribedGroup(
        group_id=group_id,
        group_state=group.state.value,
        group_epoch=group.epoch,
        assignment_epoch=group.target_epoch,
        assignor_name=ASSIGNOR,
    )

    def describe_member(member_id: str) -> None:
        described.members.append(_member(group, member_id, table.topics))

    yield from for_each(sorted(group.members), describe_member, us_each=US_PER_MEMBER)
    return described


def _member(group: ShareGroup, member_id: str, topics: TopicResolver) -> Member:
    member, reading = group.members[member_id], group.reading(member_id)
    return Member(
        member_id=member_id,
        rack_id=member.rack_id,
        member_epoch=reading.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=list(member.topics),
        assignment=_assignment(reading.partitions, topics),
    )


def _assignment(partitions: Partitions, topics: TopicResolver) -> Assignment:
    """By topic; one that is gone has no name, and is left out."""
    named = [(topics.name_of(topic_id), topic_id, numbers) for topic_id, numbers in by_topic(partitions).items()]
    return Assignment(
        topic_partitions=[
            TopicPartitions(topic_id=topic_id, topic_name=name, partitions=numbers) for name, topic_id, numbers in named if name
        ]
    )

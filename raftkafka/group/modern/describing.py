"""The common part of ConsumerGroupDescribe and ShareGroupDescribe, whose responses use the same field names."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from typing import TypeVar

from raftkafka.base.ids import PartitionKey
from raftkafka.base.scheduler import for_each
from raftkafka.group.context import TopicResolver
from raftkafka.group.modern.changes import by_topic
from raftkafka.group.modern.group import G
from raftkafka.protocol.messages.consumer_group_describe import Assignment, TopicPartitions

US_PER_MEMBER = 10
"""The estimated CPU time, in microseconds, to describe one member."""

R = TypeVar("R")


def describe_group(
    response_type: Callable[..., R], group: G, assignor: str, describe_member: Callable[[G, str], object]
) -> Generator[int, None, R]:
    """Describes a snapshot of the group, a few members per step."""
    snapshot = group.copy()
    members: list[object] = []
    yield from for_each(
        sorted(snapshot.members), lambda member_id: members.append(describe_member(snapshot, member_id)), us_each=US_PER_MEMBER
    )
    return response_type(
        group_id=snapshot.group_id,
        group_state=snapshot.state.value,
        group_epoch=snapshot.epoch,
        assignment_epoch=snapshot.target_epoch,
        assignor_name=assignor,
        members=members,
    )


def describe_assignment(partitions: Iterable[PartitionKey], topics: TopicResolver) -> Assignment:
    """Groups the partitions by topic, and omits deleted topics."""
    named = [(topics.name_of(topic_id), topic_id, numbers) for topic_id, numbers in by_topic(partitions).items()]
    existing = [TopicPartitions(topic_id=topic_id, topic_name=name, partitions=numbers) for name, topic_id, numbers in named if name]
    return Assignment(topic_partitions=existing)

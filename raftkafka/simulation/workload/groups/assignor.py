"""The partition assignors that a group leader runs in the classic protocol.

Range (eager): all members revoke all their partitions, and each member then gets a contiguous range of each topic's partitions.

Cooperative-sticky (KIP-429): members keep the partitions they own, up to a fair share. A partition that has to move stays unassigned for
one generation. Its owner revokes it and rejoins, and the next generation assigns it to another member.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.ids import partitions_by_topic
from raftkafka.protocol.framing import read_versioned, write_versioned
from raftkafka.protocol.messages.consumer_protocol import (
    AssignedTopicPartition,
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    OwnedTopicPartition,
)
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition

PROTOCOL_VERSION = 1


def encode_subscription(topics: Sequence[str], owned: Sequence[TopicAndPartition]) -> bytes:
    """Encodes the subscription that a member sends in JoinGroup."""
    parts = [OwnedTopicPartition(topic=topic, partitions=partitions) for topic, partitions in partitions_by_topic(owned).items()]
    return write_versioned(ConsumerProtocolSubscription(topics=list(topics), owned_partitions=parts), PROTOCOL_VERSION)


def encode_assignment(topic_partitions: Sequence[TopicAndPartition]) -> bytes:
    """Encodes the assignment that the group leader sends in SyncGroup."""
    parts = [
        AssignedTopicPartition(topic=topic, partitions=partitions) for topic, partitions in partitions_by_topic(topic_partitions).items()
    ]
    return write_versioned(ConsumerProtocolAssignment(assigned_partitions=parts), PROTOCOL_VERSION)


def decode_assignment(data: bytes) -> list[TopicAndPartition]:
    """Returns the partitions in an encoded assignment. Empty bytes mean no partitions."""
    if not data:
        return []
    assignment, _ = read_versioned(ConsumerProtocolAssignment, data)
    return [(part.topic, partition) for part in assignment.assigned_partitions for partition in part.partitions]


def assign_range(subscriptions: Mapping[str, bytes], partition_counts: Mapping[str, int]) -> dict[str, list[TopicAndPartition]]:
    """Returns the range assignment by member id. If the partitions do not divide evenly, the members with the lowest ids get one more."""
    members = sorted(subscriptions)
    assigned: dict[str, list[TopicAndPartition]] = {member: [] for member in members}
    topics_of = {member: read_versioned(ConsumerProtocolSubscription, subscriptions[member])[0].topics for member in members}
    for topic, count in sorted(partition_counts.items()):
        interested = [member for member in members if topic in topics_of[member]]
        if not interested:
            continue
        share, rest = divmod(count, len(interested))
        start = 0
        for index, member in enumerate(interested):
            size = share + 1 if index < rest else share
            assigned[member] += [(topic, partition) for partition in range(start, start + size)]
            start += size
    return assigned


def assign_cooperative(subscriptions: Mapping[str, bytes], partition_counts: Mapping[str, int]) -> dict[str, list[TopicAndPartition]]:
    """Returns this generation's cooperative-sticky assignment by member id. All members must subscribe to the same topics."""
    members = sorted(subscriptions)
    topic_partitions = [(topic, partition) for topic, count in sorted(partition_counts.items()) for partition in range(count)]
    owner: dict[TopicAndPartition, str] = {}
    for member in members:
        subscription, _ = read_versioned(ConsumerProtocolSubscription, subscriptions[member])
        for part in subscription.owned_partitions:
            for partition in part.partitions:
                owner.setdefault((part.topic, partition), member)
    # Each member keeps its share of the partitions that it owns. While spare partitions are left, a member may keep one more.
    share, spare = divmod(len(topic_partitions), len(members))
    assigned: dict[str, list[TopicAndPartition]] = {member: [] for member in members}
    free: list[TopicAndPartition] = []
    for topic_partition in topic_partitions:
        member = owner.get(topic_partition, "")
        if not member:
            free.append(topic_partition)
        elif len(assigned[member]) < share:
            assigned[member].append(topic_partition)
        elif len(assigned[member]) == share and spare > 0:
            assigned[member].append(topic_partition)
            spare -= 1
        # Otherwise no member gets the partition in this generation, because its owner must revoke it first.
    for topic_partition in free:
        member = min(members, key=lambda candidate: len(assigned[candidate]))
        assigned[member].append(topic_partition)
    return assigned

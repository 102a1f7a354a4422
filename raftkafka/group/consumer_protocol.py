"""The subscriptions and assignments that consumers embed in JoinGroup and SyncGroup of the classic protocol.

For a classic group, the coordinator reads only the subscribed topics. For classic members of a consumer group, it reads subscriptions and
writes assignments itself.
"""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import PartitionKey, partition_keys
from raftkafka.group.context import TopicResolver
from raftkafka.protocol.framing import read_message, write_versioned
from raftkafka.protocol.messages.consumer_protocol import (
    AssignedTopicPartition,
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    OwnedTopicPartition,
)

CONSUMER_PROTOCOL_TYPE = "consumer"

_VERSION_BYTES = 2
_LAST_VERSION = 3
"""The latest version that we know. Later versions begin with the same fields."""


def subscribed_topics(subscriptions: Iterable[bytes]) -> frozenset[str] | None:
    """Returns the union of the subscribed topics, or None if any subscription cannot be parsed.

    Every version of a subscription begins with the fields of version 0, so all of them are parsed as version 0.
    """
    topics: set[str] = set()
    for subscription in frozenset(subscriptions):  # most members of a group have identical subscriptions
        try:
            topics.update(read_message(ConsumerProtocolSubscription, 0, subscription, _VERSION_BYTES)[0].topics)
        except DecodeError:
            return None
    return frozenset(topics)


def read_subscription(data: bytes) -> ConsumerProtocolSubscription:
    """Parses a member's subscription, including its owned partitions. Raises `DecodeError`."""
    return read_message(ConsumerProtocolSubscription, _version_of(data), data, _VERSION_BYTES)[0]


def read_assignment(data: bytes) -> ConsumerProtocolAssignment:
    """Parses the assignment that the group leader gave to a member. Raises `DecodeError`."""
    return read_message(ConsumerProtocolAssignment, _version_of(data), data, _VERSION_BYTES)[0]


def keys_of(listed: Iterable[AssignedTopicPartition | OwnedTopicPartition], topics: TopicResolver) -> frozenset[PartitionKey]:
    """Returns the partitions that a subscription or an assignment lists by topic name. Unknown topics are omitted."""
    return frozenset(
        partition
        for topic in listed
        if (topic_id := topics.id_of(topic.topic)) is not None
        for partition in partition_keys(topic_id, topic.partitions)
    )


def write_assignment(partitions: Iterable[PartitionKey], topics: TopicResolver, subscription: bytes) -> bytes:
    """Encodes an assignment as a group leader would, in the version of the member's subscription. Deleted topics are omitted."""
    by_name: dict[str, list[int]] = {}
    for topic_id, partition in sorted(partitions):
        name = topics.name_of(topic_id)
        if name is not None:
            by_name.setdefault(name, []).append(partition)
    assigned = [AssignedTopicPartition(topic=name, partitions=each) for name, each in sorted(by_name.items())]
    return write_versioned(ConsumerProtocolAssignment(assigned_partitions=assigned), _version_of(subscription))


def _version_of(data: bytes) -> int:
    if len(data) < _VERSION_BYTES:
        raise DecodeError("the consumer protocol data is too short to contain a version")
    version = int.from_bytes(data[:_VERSION_BYTES], signed=True)
    if version < 0:
        raise DecodeError(f"invalid consumer protocol version {version}")
    return min(version, _LAST_VERSION)

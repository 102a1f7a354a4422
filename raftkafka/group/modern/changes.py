"""The changes that consumer groups and share groups have in common, and the framing of their records. None stands for a tombstone."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from itertools import chain
from typing import Any, Generic, TypeVar

import attrs

from raftkafka.base.ids import PartitionKey, TopicId, partition_keys
from raftkafka.coordinator.records import CoordinatorRecord, decode_key, encode_key, type_of_key
from raftkafka.group.modern.values import Partitions
from raftkafka.protocol.framing import read_versioned, write_versioned
from raftkafka.protocol.messages.consumer_group_heartbeat import Assignment, TopicPartitions

M = TypeVar("M")
A = TypeVar("A")
C = TypeVar("C")

Decoders = Mapping[int, tuple[type[Any], type[Any], Callable[[Any, Any], C]]]
"""For each record type: the key class, the value class, and the function that builds a change from the decoded key and value."""


@attrs.frozen
class EpochChange:
    """Sets the group epoch; None deletes the group. `metadata_hash` is the hash of the subscribed topics' metadata at that epoch."""

    epoch: int | None
    metadata_hash: int = 0


@attrs.frozen
class MemberChange(Generic[M]):
    """Sets a member's metadata and subscription; None removes the member."""

    member_id: str
    member: M | None


@attrs.frozen
class TargetEpochChange:
    """Records that the target assignment belongs to this group epoch, and was computed at the wall-clock time `assigned_ms`."""

    epoch: int | None
    assigned_ms: int = 0


@attrs.frozen
class TargetChange:
    """Sets a member's target assignment."""

    member_id: str
    partitions: Partitions | None


@attrs.frozen
class CurrentAssignmentChange(Generic[A]):
    """Sets a member's current assignment."""

    member_id: str
    current_assignment: A | None


CommonChange = EpochChange | MemberChange[M] | TargetEpochChange | TargetChange | CurrentAssignmentChange[A]


def removal_of_member(member_id: str) -> tuple[CommonChange[Any, Any], ...]:
    """Returns the changes that remove a member."""
    return CurrentAssignmentChange(member_id, None), TargetChange(member_id, None), MemberChange(member_id, None)


def put_or_remove(entries: dict[str, M], key: str, value: M | None) -> None:
    """Applies a change to a dictionary: sets the value, or removes the key for a tombstone."""
    if value is None:
        entries.pop(key, None)
    else:
        entries[key] = value


def encode_change(group_id: str, change: object, key_type: int, key: object, value: object | None) -> CoordinatorRecord:
    """Returns the record for a change, given its key and value messages."""
    return CoordinatorRecord(encode_key(key_type, key), None if value is None else write_versioned(value, 0), (group_id, change))


def decode_change(decoders: Decoders[C], key: bytes, value: bytes | None) -> tuple[str, C]:
    """Returns the group id and the change of a record whose type is in `decoders`. Raises `DecodeError`."""
    key_class, value_class, change = decoders[type_of_key(key)]
    read_key = decode_key(key_class, key)
    read_value = None if value is None else read_versioned(value_class, value)[0]
    return read_key.group_id, change(read_key, read_value)


def read_epoch(key: Any, value: Any) -> EpochChange:
    """Returns the change for a decoded record of a group epoch."""
    return EpochChange(None) if value is None else EpochChange(value.epoch, value.metadata_hash)


def read_target_epoch(key: Any, value: Any) -> TargetEpochChange:
    """Returns the change for a decoded record of a target assignment epoch."""
    return TargetEpochChange(None) if value is None else TargetEpochChange(value.assignment_epoch, value.assignment_timestamp)


def read_target(key: Any, value: Any) -> TargetChange:
    """Returns the change for a decoded record of a member's target assignment."""
    return TargetChange(key.member_id, None if value is None else partitions_in(value.topic_partitions))


def by_topic(partitions: Iterable[PartitionKey]) -> dict[TopicId, list[int]]:
    """Returns the partition numbers grouped by topic id, with both sorted."""
    topics: defaultdict[TopicId, list[int]] = defaultdict(list)
    for topic_id, partition in partitions:
        topics[topic_id].append(partition)
    return {topic_id: sorted(topics[topic_id]) for topic_id in sorted(topics)}


def heartbeat_assignment(partitions: Iterable[PartitionKey]) -> Assignment:
    """Returns the partitions in the form of a heartbeat response."""
    topics = by_topic(partitions).items()
    return Assignment(topic_partitions=[TopicPartitions(topic_id=topic_id, partitions=numbers) for topic_id, numbers in topics])


def partitions_in(topics: Iterable[Any]) -> Partitions:
    """Returns the partitions of a message that lists them by topic id."""
    return frozenset(chain.from_iterable(partition_keys(TopicId(bytes(topic.topic_id)), topic.partitions) for topic in topics))

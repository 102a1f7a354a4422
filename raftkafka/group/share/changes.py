"""The records of share groups in `__consumer_offsets`: Kafka's types 10 to 15, with values of version 0. A value of None is a tombstone."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, assert_never

import attrs

from raftkafka.base.ids import TopicId
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.modern.changes import (
    CommonChange,
    CurrentAssignmentChange,
    Decoders,
    EpochChange,
    MemberChange,
    TargetChange,
    TargetEpochChange,
    by_topic,
    decode_change,
    encode_change,
    partitions_in,
    read_epoch,
    read_target,
    read_target_epoch,
)
from raftkafka.group.modern.values import Partitions
from raftkafka.group.share.values import Member, PartitionStates, ShareAssignment, TopicStates
from raftkafka.protocol.messages import share_group_records as schemas


@attrs.frozen
class StatesChange:
    """Sets which partitions have durable state."""

    states: PartitionStates | None


Change = CommonChange[Member, ShareAssignment] | StatesChange


def encode(group_id: str, change: Change) -> CoordinatorRecord:
    """Returns the record for a change."""
    key: object
    value: object | None = None
    match change:
        case MemberChange(member_id, member):
            key_type, key = 10, schemas.ShareGroupMemberMetadataKey(group_id=group_id, member_id=member_id)
            if member is not None:
                value = schemas.ShareGroupMemberMetadataValue(
                    rack_id=member.rack_id,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    subscribed_topic_names=list(member.topics),
                )
        case EpochChange(epoch, metadata_hash):
            key_type, key = 11, schemas.ShareGroupMetadataKey(group_id=group_id)
            if epoch is not None:
                value = schemas.ShareGroupMetadataValue(epoch=epoch, metadata_hash=metadata_hash)
        case TargetEpochChange(epoch, assigned_ms):
            key_type, key = 12, schemas.ShareGroupTargetAssignmentMetadataKey(group_id=group_id)
            if epoch is not None:
                value = schemas.ShareGroupTargetAssignmentMetadataValue(assignment_epoch=epoch, assignment_timestamp=assigned_ms)
        case TargetChange(member_id, partitions):
            key_type = 13
            key = schemas.ShareGroupTargetAssignmentMemberKey(group_id=group_id, member_id=member_id)
            if partitions is not None:
                value = schemas.ShareGroupTargetAssignmentMemberValue(topic_partitions=_topics(partitions))
        case CurrentAssignmentChange(member_id, current_assignment):
            key_type = 14
            key = schemas.ShareGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member_id)
            if current_assignment is not None:
                value = schemas.ShareGroupCurrentMemberAssignmentValue(
                    member_epoch=current_assignment.epoch,
                    previous_member_epoch=current_assignment.previous_epoch,
                    assigned_partitions=_topics(current_assignment.partitions),
                )
        case StatesChange(states):
            key_type, key = 15, schemas.ShareGroupStatePartitionMetadataKey(group_id=group_id)
            if states is not None:
                value = _states_value(states)
        case _:
            assert_never(change)
    return encode_change(group_id, change, key_type, key, value)


def decode(key: bytes, value: bytes | None) -> tuple[str, Change]:
    """Returns the group id and the change of a record whose key passes `records.is_share_group_key`. Raises `DecodeError`."""
    return decode_change(_DECODERS, key, value)


def _topics(partitions: Partitions) -> list[schemas.TopicPartitions]:
    return [schemas.TopicPartitions(topic_id=topic_id, partitions=numbers) for topic_id, numbers in by_topic(partitions).items()]


def _states_value(states: PartitionStates) -> schemas.ShareGroupStatePartitionMetadataValue:
    def described(topics: Mapping[TopicId, TopicStates]) -> list[schemas.TopicPartitionsInfo]:
        return [
            schemas.TopicPartitionsInfo(topic_id=topic_id, topic_name=name, partitions=sorted(partitions))
            for topic_id, (name, partitions) in sorted(topics.items())
        ]

    return schemas.ShareGroupStatePartitionMetadataValue(
        initializing_topics=described(states.initializing),
        initialized_topics=described(states.initialized),
        deleting_topics=[schemas.TopicInfo(topic_id=topic_id, topic_name=name) for topic_id, name in sorted(states.deleting.items())],
    )


# --- decoding


def _read_member(key: Any, value: Any) -> Change:
    if value is None:
        return MemberChange(key.member_id, None)
    member = Member(
        rack_id=value.rack_id,
        client_id=value.client_id,
        client_host=value.client_host,
        topics=tuple(sorted(set(value.subscribed_topic_names))),
    )
    return MemberChange(key.member_id, member)


def _read_share_assignment(key: Any, value: Any) -> Change:
    if value is None:
        return CurrentAssignmentChange(key.member_id, None)
    partitions = partitions_in(value.assigned_partitions)
    current_assignment = ShareAssignment(epoch=value.member_epoch, previous_epoch=value.previous_member_epoch, partitions=partitions)
    return CurrentAssignmentChange(key.member_id, current_assignment)


def _read_states(key: Any, value: Any) -> Change:
    def topics(described: Iterable[schemas.TopicPartitionsInfo]) -> dict[TopicId, TopicStates]:
        return {TopicId(bytes(each.topic_id)): TopicStates(each.topic_name, frozenset(each.partitions)) for each in described}

    if value is None:
        return StatesChange(None)
    states = PartitionStates(
        initializing=topics(value.initializing_topics),
        initialized=topics(value.initialized_topics),
        deleting={TopicId(bytes(each.topic_id)): each.topic_name for each in value.deleting_topics},
    )
    return StatesChange(states)


_DECODERS: Decoders[Change] = {
    10: (schemas.ShareGroupMemberMetadataKey, schemas.ShareGroupMemberMetadataValue, _read_member),
    11: (schemas.ShareGroupMetadataKey, schemas.ShareGroupMetadataValue, read_epoch),
    12: (schemas.ShareGroupTargetAssignmentMetadataKey, schemas.ShareGroupTargetAssignmentMetadataValue, read_target_epoch),
    13: (schemas.ShareGroupTargetAssignmentMemberKey, schemas.ShareGroupTargetAssignmentMemberValue, read_target),
    14: (schemas.ShareGroupCurrentMemberAssignmentKey, schemas.ShareGroupCurrentMemberAssignmentValue, _read_share_assignment),
    15: (schemas.ShareGroupStatePartitionMetadataKey, schemas.ShareGroupStatePartitionMetadataValue, _read_states),
}

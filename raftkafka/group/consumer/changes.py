"""The changes to a consumer group and their records in `__consumer_offsets`: Kafka's types 3 to 8 and 16, with value version 0.

A change whose value is None deletes the key, so its record is a tombstone. Type 4, which Kafka wrote before 4.1, is not needed and is
skipped.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, assert_never

import attrs

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import PartitionKey, TopicId, partition_keys
from raftkafka.coordinator.records import CoordinatorRecord
from raftkafka.group.consumer.values import ClassicProtocols, CurrentAssignment, Member, MemberState, ResolvedRegex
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
    read_epoch,
    read_target,
    read_target_epoch,
)
from raftkafka.group.modern.values import Partitions
from raftkafka.protocol.messages import consumer_group_records as schemas


@attrs.frozen
class RegexChange:
    """Sets the topics that a regular expression matches."""

    regex: str
    resolved: ResolvedRegex | None


Change = CommonChange[Member, CurrentAssignment] | RegexChange


def encode(group_id: str, change: Change) -> CoordinatorRecord:
    """Returns the record for a change."""
    key: object
    value: object | None
    match change:
        case EpochChange(epoch, metadata_hash):
            key_type, key = 3, schemas.ConsumerGroupMetadataKey(group_id=group_id)
            value = None if epoch is None else schemas.ConsumerGroupMetadataValue(epoch=epoch, metadata_hash=metadata_hash)
        case MemberChange(member_id, member):
            key_type, key = 5, schemas.ConsumerGroupMemberMetadataKey(group_id=group_id, member_id=member_id)
            value = None if member is None else _member_value(member)
        case TargetEpochChange(epoch, assigned_ms):
            key_type, key = 6, schemas.ConsumerGroupTargetAssignmentMetadataKey(group_id=group_id)
            value = None
            if epoch is not None:
                value = schemas.ConsumerGroupTargetAssignmentMetadataValue(assignment_epoch=epoch, assignment_timestamp=assigned_ms)
        case TargetChange(member_id, partitions):
            key_type = 7
            key = schemas.ConsumerGroupTargetAssignmentMemberKey(group_id=group_id, member_id=member_id)
            value = None if partitions is None else _target_value(partitions)
        case CurrentAssignmentChange(member_id, current_assignment):
            key_type = 8
            key = schemas.ConsumerGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member_id)
            value = None if current_assignment is None else _current_assignment_value(current_assignment)
        case RegexChange(regex, resolved):
            key_type = 16
            key = schemas.ConsumerGroupRegularExpressionKey(group_id=group_id, regular_expression=regex)
            value = None
            if resolved is not None:
                value = schemas.ConsumerGroupRegularExpressionValue(
                    topics=list(resolved.topics), version=resolved.version, timestamp=resolved.resolved_ms
                )
        case _:
            assert_never(change)
    return encode_change(group_id, change, key_type, key, value)


def decode(key: bytes, value: bytes | None) -> tuple[str, Change]:
    """Returns the group id and the change of a record whose key passes `records.is_consumer_group_key`. Raises `DecodeError`."""
    return decode_change(_DECODERS, key, value)


def _member_value(member: Member) -> schemas.ConsumerGroupMemberMetadataValue:
    classic = None
    if member.classic is not None:
        classic = schemas.ClassicMemberMetadata(
            session_timeout_ms=member.classic.session_timeout_ms,
            supported_protocols=[schemas.ClassicProtocol(name=name, metadata=metadata) for name, metadata in member.classic.protocols],
        )
    return schemas.ConsumerGroupMemberMetadataValue(
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=list(member.topics),
        subscribed_topic_regex=member.regex,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        server_assignor=member.assignor,
        classic_member_metadata=classic,
    )


def _target_value(partitions: Partitions) -> schemas.ConsumerGroupTargetAssignmentMemberValue:
    return schemas.ConsumerGroupTargetAssignmentMemberValue(
        topic_partitions=[schemas.TopicPartition(topic_id=topic_id, partitions=each) for topic_id, each in by_topic(partitions).items()]
    )


def _current_assignment_value(current_assignment: CurrentAssignment) -> schemas.ConsumerGroupCurrentMemberAssignmentValue:
    return schemas.ConsumerGroupCurrentMemberAssignmentValue(
        member_epoch=current_assignment.epoch,
        previous_member_epoch=current_assignment.previous_epoch,
        state=int(current_assignment.state),
        assigned_partitions=_with_epochs(current_assignment.assigned),
        partitions_pending_revocation=_with_epochs(current_assignment.revoked),
    )


def _with_epochs(held: Mapping[PartitionKey, int]) -> list[schemas.TopicPartitions]:
    topics: defaultdict[TopicId, list[tuple[int, int]]] = defaultdict(list)
    for (topic_id, partition), epoch in held.items():
        topics[topic_id].append((partition, epoch))
    found = []
    for topic_id in sorted(topics):
        partitions, epochs = zip(*sorted(topics[topic_id]), strict=True)
        found.append(schemas.TopicPartitions(topic_id=topic_id, partitions=list(partitions), assignment_epochs=list(epochs)))
    return found


# --- decoding


def _read_member(key: Any, value: Any) -> Change:
    if value is None:
        return MemberChange(key.member_id, None)
    classic = None
    if value.classic_member_metadata is not None:
        protocols = tuple((each.name, bytes(each.metadata)) for each in value.classic_member_metadata.supported_protocols)
        classic = ClassicProtocols(session_timeout_ms=value.classic_member_metadata.session_timeout_ms, protocols=protocols)
    member = Member(
        instance_id=value.instance_id,
        rack_id=value.rack_id,
        client_id=value.client_id,
        client_host=value.client_host,
        topics=tuple(sorted(set(value.subscribed_topic_names))),
        regex=value.subscribed_topic_regex or "",
        rebalance_timeout_ms=value.rebalance_timeout_ms,
        assignor=value.server_assignor,
        classic=classic,
    )
    return MemberChange(key.member_id, member)


def _read_current_assignment(key: Any, value: Any) -> Change:
    if value is None:
        return CurrentAssignmentChange(key.member_id, None)
    try:
        state = MemberState(value.state)
    except ValueError:
        raise DecodeError(f"unknown member state {value.state}") from None
    current_assignment = CurrentAssignment(
        epoch=value.member_epoch,
        previous_epoch=value.previous_member_epoch,
        state=state,
        assigned=_assignment_epochs(value.assigned_partitions, value.member_epoch),
        revoked=_assignment_epochs(value.partitions_pending_revocation, value.member_epoch),
    )
    return CurrentAssignmentChange(key.member_id, current_assignment)


def _assignment_epochs(topics: Iterable[Any], member_epoch: int) -> dict[PartitionKey, int]:
    """Returns the assignment epoch of each partition. Records from before KIP-1251 have none, so the member epoch is used instead."""
    held: dict[PartitionKey, int] = {}
    for topic in topics:
        epochs = topic.assignment_epochs or [member_epoch] * len(topic.partitions)
        if len(epochs) != len(topic.partitions):
            raise DecodeError(f"{len(epochs)} epochs for {len(topic.partitions)} partitions")
        held.update(zip(partition_keys(TopicId(bytes(topic.topic_id)), topic.partitions), epochs, strict=True))
    return held


def _read_regex(key: Any, value: Any) -> Change:
    if value is None:
        return RegexChange(key.regular_expression, None)
    resolved = ResolvedRegex(topics=tuple(value.topics), version=value.version, resolved_ms=value.timestamp)
    return RegexChange(key.regular_expression, resolved)


_DECODERS: Decoders[Change] = {
    3: (schemas.ConsumerGroupMetadataKey, schemas.ConsumerGroupMetadataValue, read_epoch),
    5: (schemas.ConsumerGroupMemberMetadataKey, schemas.ConsumerGroupMemberMetadataValue, _read_member),
    6: (schemas.ConsumerGroupTargetAssignmentMetadataKey, schemas.ConsumerGroupTargetAssignmentMetadataValue, read_target_epoch),
    7: (schemas.ConsumerGroupTargetAssignmentMemberKey, schemas.ConsumerGroupTargetAssignmentMemberValue, read_target),
    8: (schemas.ConsumerGroupCurrentMemberAssignmentKey, schemas.ConsumerGroupCurrentMemberAssignmentValue, _read_current_assignment),
    16: (schemas.ConsumerGroupRegularExpressionKey, schemas.ConsumerGroupRegularExpressionValue, _read_regex),
}

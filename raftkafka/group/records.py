"""The `__consumer_offsets` records of classic groups and committed offsets, as Python values and in Kafka's binary format.

A key is a record type (int16) followed by its fields. A value is a version (int16) followed by its fields, or None for a tombstone. We read
all versions, and write the same ones as Apache Kafka 4.3: version 3 for group metadata, and version 4 for offsets (version 1 if the client
sets its own retention time).

The records of consumer groups are in `consumer.changes`, and those of share groups in `share.changes`. Streams group records are ignored.
"""

from __future__ import annotations

import struct

import attrs

from raftkafka.base.ids import NO_TOPIC_ID, TopicId, TopicPartition
from raftkafka.coordinator.records import CoordinatorRecord, decode_key, encode_key, type_of_key
from raftkafka.protocol.framing import read_versioned, write_versioned
from raftkafka.protocol.messages import coordinator_records as schemas

_TYPE = struct.Struct(">h")
_LEGACY_OFFSET_COMMIT_TYPE = 0
_OFFSET_COMMIT_TYPE = 1
_OFFSET_COMMIT_TYPES = (_LEGACY_OFFSET_COMMIT_TYPE, _OFFSET_COMMIT_TYPE)
_GROUP_METADATA_TYPE = 2
CONSUMER_GROUP_TYPES = frozenset({3, 5, 6, 7, 8, 16})
SHARE_GROUP_TYPES = frozenset(range(10, 16))
"""The record types of consumer groups and share groups. All are below 256, so the first byte of every key is 0."""
_GROUP_METADATA_VERSION = 3
_OFFSET_VERSION = 4
_OFFSET_VERSION_WITH_EXPIRY = 1
OFFSET_KEY_PREFIX = _TYPE.pack(_OFFSET_COMMIT_TYPE)
"""The first bytes of an offset record's key. The group, the topic and the partition follow."""

_PLAIN_OFFSET = struct.Struct(">xxqixq")
_NO_TAGS, _TOPIC_ID_TAG = b"\x00", b"\x01\x00\x10"
_PLAIN_VERSION, _PLAIN_SIZES = _TYPE.pack(_OFFSET_VERSION), (24, 42)
"""The version and the sizes of a typical offset value: current version, no metadata, and without or with a topic id."""


@attrs.frozen(kw_only=True)
class MemberMetadata:
    """A member as stored in the log. `subscription` is its metadata for the selected protocol."""

    member_id: str
    group_instance_id: str | None = None
    client_id: str
    client_host: str
    rebalance_timeout_ms: int
    session_timeout_ms: int
    subscription: bytes
    assignment: bytes


@attrs.frozen(kw_only=True)
class GroupMetadata:
    """One generation of a classic group as stored in the log. It loads as Stable if it has members, and as Empty otherwise."""

    protocol_type: str = ""
    generation: int = 0
    protocol: str | None = None
    leader: str | None = None
    state_timestamp_ms: int = -1
    members: tuple[MemberMetadata, ...] = ()


@attrs.frozen(kw_only=True)
class CommittedOffset:
    """The position of a group in a partition; `expire_timestamp_ms` is -1 when the broker's retention applies."""

    offset: int
    leader_epoch: int = -1
    metadata: str = ""
    commit_timestamp_ms: int
    expire_timestamp_ms: int = -1
    topic_id: TopicId = NO_TOPIC_ID


@attrs.frozen
class GroupChange:
    """A decoded group metadata record. None deletes the group."""

    group_id: str
    metadata: GroupMetadata | None


@attrs.frozen
class OffsetChange:
    """A decoded offset record. None deletes the offset."""

    group_id: str
    topic: str
    partition: int
    committed: CommittedOffset | None


def group_record(group_id: str, metadata: GroupMetadata | None) -> CoordinatorRecord:
    """Returns the record that sets a group's metadata, or a tombstone if `metadata` is None."""
    key = encode_key(_GROUP_METADATA_TYPE, schemas.GroupMetadataKey(group=group_id))
    if metadata is None:
        return CoordinatorRecord(key, None, (group_id, None))
    value = schemas.GroupMetadataValue(
        protocol_type=metadata.protocol_type,
        generation=metadata.generation,
        protocol=metadata.protocol,
        leader=metadata.leader,
        current_state_timestamp=metadata.state_timestamp_ms,
        members=[
            schemas.MemberMetadata(
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                rebalance_timeout=member.rebalance_timeout_ms,
                session_timeout=member.session_timeout_ms,
                subscription=member.subscription,
                assignment=member.assignment,
            )
            for member in metadata.members
        ],
    )
    return CoordinatorRecord(key, write_versioned(value, _GROUP_METADATA_VERSION), (group_id, metadata))


def offset_record(group_id: str, topic: str, partition: int, committed: CommittedOffset | None) -> CoordinatorRecord:
    """Returns the record that commits an offset, or a tombstone if `committed` is None."""
    key = encode_key(_OFFSET_COMMIT_TYPE, schemas.OffsetCommitKey(group=group_id, topic=topic, partition=partition))
    if committed is None:
        return CoordinatorRecord(key, None)
    return CoordinatorRecord(key, encode_offset(committed))


def encode_offset(committed: CommittedOffset) -> bytes:
    """Encodes the value of an offset record."""
    value = schemas.OffsetCommitValue(
        offset=committed.offset,
        leader_epoch=committed.leader_epoch,
        metadata=committed.metadata,
        commit_timestamp=committed.commit_timestamp_ms,
        expire_timestamp=committed.expire_timestamp_ms,
        topic_id=committed.topic_id,
    )
    return write_versioned(value, _OFFSET_VERSION if committed.expire_timestamp_ms < 0 else _OFFSET_VERSION_WITH_EXPIRY)


def is_plain_offset(value: bytes) -> bool:
    """Returns whether an offset value has the typical layout, which is known to be valid without decoding it."""
    return len(value) in _PLAIN_SIZES and value[:2] == _PLAIN_VERSION and value[14] == 1 and value[23:26] in (_NO_TAGS, _TOPIC_ID_TAG)


def decode_offset(value: bytes) -> CommittedOffset:
    """Decodes the value of an offset record. Raises `DecodeError`."""
    if is_plain_offset(value):
        offset, leader_epoch, commit_timestamp_ms = _PLAIN_OFFSET.unpack_from(value)
        topic_id = TopicId(value[26:]) if len(value) > _PLAIN_SIZES[0] else NO_TOPIC_ID
        return CommittedOffset(offset=offset, leader_epoch=leader_epoch, commit_timestamp_ms=commit_timestamp_ms, topic_id=topic_id)
    read, _ = read_versioned(schemas.OffsetCommitValue, value)
    return CommittedOffset(
        offset=read.offset,
        leader_epoch=read.leader_epoch,
        metadata=read.metadata,
        commit_timestamp_ms=read.commit_timestamp,
        expire_timestamp_ms=read.expire_timestamp,
        topic_id=TopicId(read.topic_id),
    )


def decode_change(key: bytes, value: bytes | None) -> GroupChange | OffsetChange | None:
    """Decodes a group metadata or offset record. Returns None for any other type. Raises `DecodeError`."""
    if is_offset_key(key):
        group_id, partition, stored = read_offset(key, value)
        return OffsetChange(group_id, partition.topic, partition.partition, None if stored is None else decode_offset(stored))
    group_id_of_metadata = read_group_key(key)
    if group_id_of_metadata is None:
        return None
    return GroupChange(group_id_of_metadata, None if value is None else decode_group(value))


def is_offset_key(key: bytes) -> bool:
    """Returns whether the key is that of an offset record. Raises `DecodeError` if it is too short to have a type."""
    return type_of_key(key) in _OFFSET_COMMIT_TYPES


def read_offset(key: bytes, value: bytes | None) -> tuple[str, TopicPartition, bytes | None]:
    """Returns the group id, the partition and the value of an offset record. `decode_offset` reads the value. Raises `DecodeError`."""
    offset_key = decode_key(schemas.OffsetCommitKey, key)
    partition = TopicPartition(offset_key.topic, offset_key.partition)
    if value is not None and type_of_key(key) == _LEGACY_OFFSET_COMMIT_TYPE:
        old, _ = read_versioned(schemas.LegacyOffsetCommitValue, value)
        value = encode_offset(CommittedOffset(offset=old.offset, metadata=old.metadata, commit_timestamp_ms=old.commit_timestamp))
    elif value is not None and not is_plain_offset(value):
        decode_offset(value)
    return offset_key.group, partition, value


def read_group_key(key: bytes) -> str | None:
    """Returns the group id of a group metadata record, or None for any other type. Raises `DecodeError`."""
    if type_of_key(key) != _GROUP_METADATA_TYPE:
        return None
    return decode_key(schemas.GroupMetadataKey, key).group


def is_consumer_group_key(key: bytes) -> bool:
    """Returns whether the key is that of a consumer group record. Raises `DecodeError` if it is too short to have a type."""
    return type_of_key(key) in CONSUMER_GROUP_TYPES


def is_share_group_key(key: bytes) -> bool:
    """Returns whether the key is that of a share group record. Raises `DecodeError` if it is too short to have a type."""
    return type_of_key(key) in SHARE_GROUP_TYPES


def decode_group(data: bytes) -> GroupMetadata:
    """Decodes the value of a group metadata record. Raises `DecodeError`."""
    value, _ = read_versioned(schemas.GroupMetadataValue, data)
    return GroupMetadata(
        protocol_type=value.protocol_type,
        generation=value.generation,
        protocol=value.protocol,
        leader=value.leader,
        state_timestamp_ms=value.current_state_timestamp,
        members=tuple(
            MemberMetadata(
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                # Version 0 has no rebalance timeout, so the session timeout is used for both.
                rebalance_timeout_ms=member.rebalance_timeout if member.rebalance_timeout >= 0 else member.session_timeout,
                session_timeout_ms=member.session_timeout,
                subscription=bytes(member.subscription),
                assignment=bytes(member.assignment),
            )
            for member in value.members
        ),
    )

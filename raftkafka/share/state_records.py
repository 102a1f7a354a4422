"""The records of `__share_group_state`, as Python values and in Kafka's binary format.

A key is a record type (int16) followed by its fields. A value is a version (int16) followed by its fields, or None for a tombstone. We
write only full snapshots (type 0), because the topic is compacted. Kafka's incremental updates (type 1) are skipped when reading.
"""

from __future__ import annotations

import attrs

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.records import CoordinatorRecord, decode_key, encode_key, type_of_key
from raftkafka.coordinator.share_states import NO_START_OFFSET, DeliveryState, ShareKey, StateBatch
from raftkafka.protocol.framing import read_versioned, write_versioned
from raftkafka.protocol.messages import share_state_records as schemas

_SNAPSHOT_TYPE = 0


@attrs.frozen(kw_only=True)
class ShareState:
    """The durable state of a share-partition. `delivery_complete_count` counts acknowledged and archived records after the start."""

    state_epoch: int
    leader_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    delivery_complete_count: int = 0
    state_batches: tuple[StateBatch, ...] = ()
    snapshot_epoch: int = 0
    """A sequence number that increases with each write of this state."""
    created_ms: int = 0
    written_ms: int = 0


def state_record(key: ShareKey, state: ShareState | None) -> CoordinatorRecord:
    """Returns the record that sets the state of a share-partition, or a tombstone if `state` is None."""
    (topic_id, partition) = key.partition
    schema = schemas.ShareSnapshotKey(group_id=key.group_id, topic_id=topic_id, partition=partition)
    encoded = encode_key(_SNAPSHOT_TYPE, schema)
    if state is None:
        return CoordinatorRecord(encoded, None)
    value = schemas.ShareSnapshotValue(
        snapshot_epoch=state.snapshot_epoch,
        state_epoch=state.state_epoch,
        leader_epoch=state.leader_epoch,
        start_offset=state.start_offset,
        delivery_complete_count=state.delivery_complete_count,
        create_timestamp=state.created_ms,
        write_timestamp=state.written_ms,
        state_batches=[
            schemas.StateBatch(
                first_offset=first_offset, last_offset=end_offset - 1, delivery_state=int(fate), delivery_count=delivery_count
            )
            for first_offset, end_offset, fate, delivery_count in state.state_batches
        ],
    )
    return CoordinatorRecord(encoded, write_versioned(value, 0))


def read_key(key: bytes) -> ShareKey | None:
    """Returns the share-partition of a snapshot record, or None for any other type. Raises `DecodeError`."""
    if type_of_key(key) != _SNAPSHOT_TYPE:
        return None
    read = decode_key(schemas.ShareSnapshotKey, key)
    return ShareKey(read.group_id, PartitionKey(TopicId(bytes(read.topic_id)), read.partition))


def decode_state(value: bytes) -> ShareState:
    """Decodes the value of a snapshot record. Raises `DecodeError`."""
    read, _ = read_versioned(schemas.ShareSnapshotValue, value)
    try:
        batches = tuple(
            StateBatch(each.first_offset, each.last_offset + 1, DeliveryState(each.delivery_state), each.delivery_count)
            for each in read.state_batches
        )
    except ValueError as error:
        raise DecodeError(f"invalid delivery state: {error}") from None
    return ShareState(
        state_epoch=read.state_epoch,
        leader_epoch=read.leader_epoch,
        start_offset=read.start_offset,
        delivery_complete_count=max(0, read.delivery_complete_count),
        state_batches=batches,
        snapshot_epoch=read.snapshot_epoch,
        created_ms=read.create_timestamp,
        written_ms=read.write_timestamp,
    )

"""The records of `__share_group_state` (KIP-932). They are encoded as in `coordinator_records`.

Source: the classes of Apache Kafka 4.3.1.
"""

from __future__ import annotations

from raftkafka.protocol.schema import INT8, INT16, INT32, INT64, STRING, UUID, array, field, message, struct


@message("0", flexible="none")
class ShareSnapshotKey:
    group_id: str = field(STRING, "0")
    topic_id: bytes = field(UUID, "0")
    partition: int = field(INT32, "0")


@struct
class StateBatch:
    first_offset: int = field(INT64, "0+")
    last_offset: int = field(INT64, "0+")
    delivery_state: int = field(INT8, "0+")
    delivery_count: int = field(INT16, "0+")


@message("0", flexible="0+")
class ShareSnapshotValue:
    snapshot_epoch: int = field(INT32, "0+")
    state_epoch: int = field(INT32, "0+")
    leader_epoch: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")
    delivery_complete_count: int = field(INT32, "0+", tag=0, default=-1)
    create_timestamp: int = field(INT64, "0+")
    write_timestamp: int = field(INT64, "0+")
    state_batches: list[StateBatch] = field(array(StateBatch), "0+")


@message("0", flexible="none")
class ShareUpdateKey:
    group_id: str = field(STRING, "0")
    topic_id: bytes = field(UUID, "0")
    partition: int = field(INT32, "0")


@message("0", flexible="0+")
class ShareUpdateValue:
    snapshot_epoch: int = field(INT32, "0+")
    leader_epoch: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")
    delivery_complete_count: int = field(INT32, "0+", tag=0, default=-1)
    state_batches: list[StateBatch] = field(array(StateBatch), "0+")

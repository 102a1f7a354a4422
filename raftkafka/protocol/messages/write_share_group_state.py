"""WriteShareGroupState (key 85), versions 0 to 1."""

from __future__ import annotations

from raftkafka.protocol.messages.read_share_group_state import StateBatch
from raftkafka.protocol.schema import FIRST_OWN_TAG, INT16, INT32, INT64, STRING, UUID, array, field, message, struct


@struct
class PartitionData:
    partition: int = field(INT32, "0+")
    state_epoch: int = field(INT32, "0+")
    leader_epoch: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")
    delivery_complete_count: int = field(INT32, "1+", default=-1)
    state_batches: list[StateBatch] = field(array(StateBatch), "0+")
    # Apache Kafka does not have this field. See `broker.coordinators.share_state_fence`.
    share_coordinator_epoch: int = field(INT32, "0+", tag=FIRST_OWN_TAG, default=-1)


@struct
class WriteStateData:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[PartitionData] = field(array(PartitionData), "0+")


@message("0-1", flexible="0+")
class WriteShareGroupStateRequest:
    group_id: str = field(STRING, "0+")
    topics: list[WriteStateData] = field(array(WriteStateData), "0+")


@struct
class PartitionResult:
    partition: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)


@struct
class WriteStateResult:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[PartitionResult] = field(array(PartitionResult), "0+")


@message("0-1", flexible="0+")
class WriteShareGroupStateResponse:
    results: list[WriteStateResult] = field(array(WriteStateResult), "0+")

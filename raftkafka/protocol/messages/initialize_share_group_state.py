"""InitializeShareGroupState (key 83), version 0."""

from __future__ import annotations

from raftkafka.protocol.messages.write_share_group_state import WriteStateResult
from raftkafka.protocol.schema import FIRST_OWN_TAG, INT32, INT64, STRING, UUID, array, field, message, struct


@struct
class PartitionData:
    partition: int = field(INT32, "0+")
    state_epoch: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")
    # Apache Kafka does not have these two fields. See `broker.coordinators.share_state_fence`.
    share_coordinator_epoch: int = field(INT32, "0+", tag=FIRST_OWN_TAG, default=-1)
    group_coordinator_epoch: int = field(INT32, "0+", tag=FIRST_OWN_TAG + 1, default=-1)


@struct
class InitializeStateData:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[PartitionData] = field(array(PartitionData), "0+")


@message("0", flexible="0+")
class InitializeShareGroupStateRequest:
    group_id: str = field(STRING, "0+")
    topics: list[InitializeStateData] = field(array(InitializeStateData), "0+")


@message("0", flexible="0+")
class InitializeShareGroupStateResponse:
    results: list[WriteStateResult] = field(array(WriteStateResult), "0+")

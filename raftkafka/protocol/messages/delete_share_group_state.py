"""DeleteShareGroupState (key 86), version 0."""

from __future__ import annotations

from raftkafka.protocol.messages.write_share_group_state import WriteStateResult
from raftkafka.protocol.schema import FIRST_OWN_TAG, INT32, STRING, UUID, array, field, message, struct


@struct
class PartitionData:
    partition: int = field(INT32, "0+")
    # Apache Kafka does not have these two fields. See `broker.coordinators.share_state_fence`.
    share_coordinator_epoch: int = field(INT32, "0+", tag=FIRST_OWN_TAG, default=-1)
    group_coordinator_epoch: int = field(INT32, "0+", tag=FIRST_OWN_TAG + 1, default=-1)


@struct
class DeleteStateData:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[PartitionData] = field(array(PartitionData), "0+")


@message("0", flexible="0+")
class DeleteShareGroupStateRequest:
    group_id: str = field(STRING, "0+")
    topics: list[DeleteStateData] = field(array(DeleteStateData), "0+")


@message("0", flexible="0+")
class DeleteShareGroupStateResponse:
    results: list[WriteStateResult] = field(array(WriteStateResult), "0+")

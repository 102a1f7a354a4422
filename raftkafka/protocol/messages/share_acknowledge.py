"""ShareAcknowledge (key 79), versions 1 to 2."""

from __future__ import annotations

from raftkafka.protocol.messages.share_fetch import AcknowledgementBatch as AcknowledgementBatch
from raftkafka.protocol.messages.share_fetch import LeaderIdAndEpoch as LeaderIdAndEpoch
from raftkafka.protocol.messages.share_fetch import NodeEndpoint as NodeEndpoint
from raftkafka.protocol.schema import BOOL, INT16, INT32, STRING, UUID, array, field, message, struct


@struct
class AcknowledgePartition:
    partition_index: int = field(INT32, "0+")
    acknowledgement_batches: list[AcknowledgementBatch] = field(array(AcknowledgementBatch), "0+")


@struct
class AcknowledgeTopic:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[AcknowledgePartition] = field(array(AcknowledgePartition), "0+")


@message("1-2", flexible="0+")
class ShareAcknowledgeRequest:
    group_id: str | None = field(STRING, "0+", nullable="0+", default=None)
    member_id: str | None = field(STRING, "0+", nullable="0+")
    share_session_epoch: int = field(INT32, "0+")
    is_renew_ack: bool = field(BOOL, "2+")
    topics: list[AcknowledgeTopic] = field(array(AcknowledgeTopic), "0+")


@struct
class PartitionData:
    partition_index: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)
    current_leader: LeaderIdAndEpoch = field(LeaderIdAndEpoch, "0+")


@struct
class ShareAcknowledgeTopicResponse:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[PartitionData] = field(array(PartitionData), "0+")


@message("1-2", flexible="0+")
class ShareAcknowledgeResponse:
    throttle_time_ms: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)
    acquisition_lock_timeout_ms: int = field(INT32, "2+")
    responses: list[ShareAcknowledgeTopicResponse] = field(array(ShareAcknowledgeTopicResponse), "0+")
    node_endpoints: list[NodeEndpoint] = field(array(NodeEndpoint), "0+")

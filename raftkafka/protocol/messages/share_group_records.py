"""The `__consumer_offsets` records of share groups (KIP-932). They are encoded as in `coordinator_records`."""

from __future__ import annotations

from raftkafka.protocol.schema import INT8, INT32, INT64, STRING, UUID, array, field, message, struct


@message("0", flexible="none")
class ShareGroupMemberMetadataKey:
    group_id: str = field(STRING, "0")
    member_id: str = field(STRING, "0")


@message("0", flexible="0+")
class ShareGroupMemberMetadataValue:
    rack_id: str | None = field(STRING, "0+", nullable="0+")
    client_id: str = field(STRING, "0+")
    client_host: str = field(STRING, "0+")
    subscribed_topic_names: list[str] = field(array(STRING), "0+")


@message("0", flexible="none")
class ShareGroupMetadataKey:
    group_id: str = field(STRING, "0")


@message("0", flexible="0+")
class ShareGroupMetadataValue:
    epoch: int = field(INT32, "0+")
    metadata_hash: int = field(INT64, "0+")


@message("0", flexible="none")
class ShareGroupTargetAssignmentMetadataKey:
    group_id: str = field(STRING, "0")


@message("0", flexible="0+")
class ShareGroupTargetAssignmentMetadataValue:
    assignment_epoch: int = field(INT32, "0+")
    assignment_timestamp: int = field(INT64, "0+", tag=0)


@struct
class TopicPartitions:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[int] = field(array(INT32), "0+")


@message("0", flexible="none")
class ShareGroupTargetAssignmentMemberKey:
    group_id: str = field(STRING, "0")
    member_id: str = field(STRING, "0")


@message("0", flexible="0+")
class ShareGroupTargetAssignmentMemberValue:
    topic_partitions: list[TopicPartitions] = field(array(TopicPartitions), "0+")


@message("0", flexible="none")
class ShareGroupCurrentMemberAssignmentKey:
    group_id: str = field(STRING, "0")
    member_id: str = field(STRING, "0")


@message("0", flexible="0+")
class ShareGroupCurrentMemberAssignmentValue:
    member_epoch: int = field(INT32, "0+")
    previous_member_epoch: int = field(INT32, "0+")
    state: int = field(INT8, "0+")
    assigned_partitions: list[TopicPartitions] = field(array(TopicPartitions), "0+")


@struct
class TopicPartitionsInfo:
    topic_id: bytes = field(UUID, "0+")
    topic_name: str = field(STRING, "0+")
    partitions: list[int] = field(array(INT32), "0+")


@struct
class TopicInfo:
    topic_id: bytes = field(UUID, "0+")
    topic_name: str = field(STRING, "0+")


@message("0", flexible="none")
class ShareGroupStatePartitionMetadataKey:
    group_id: str = field(STRING, "0")


@message("0", flexible="0+")
class ShareGroupStatePartitionMetadataValue:
    initializing_topics: list[TopicPartitionsInfo] = field(array(TopicPartitionsInfo), "0+")
    initialized_topics: list[TopicPartitionsInfo] = field(array(TopicPartitionsInfo), "0+")
    deleting_topics: list[TopicInfo] = field(array(TopicInfo), "0+")

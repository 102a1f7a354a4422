"""WriteTxnMarkers (key 27), versions 1 to 2. The tagged fields are our own: see `broker.coordinators.marker_stamps`."""

from __future__ import annotations

from raftkafka.protocol.schema import BOOL, FIRST_OWN_TAG, INT8, INT16, INT32, INT64, STRING, UUID, array, field, message, struct


@struct
class WritableTxnMarkerTopic:
    name: str = field(STRING, "0+")
    partition_indexes: list[int] = field(array(INT32), "0+")
    topic_id: bytes = field(UUID, "1+", tag=FIRST_OWN_TAG)
    leader_epochs: list[int] = field(array(INT32), "1+", tag=FIRST_OWN_TAG + 1)


@struct
class MarkerStamp:
    state_topic_id: bytes = field(UUID, "1+")
    state_partition: int = field(INT32, "1+")
    sequence: int = field(INT64, "1+")


@struct
class WritableTxnMarker:
    producer_id: int = field(INT64, "0+")
    producer_epoch: int = field(INT16, "0+")
    transaction_result: bool = field(BOOL, "0+")
    topics: list[WritableTxnMarkerTopic] = field(array(WritableTxnMarkerTopic), "0+")
    coordinator_epoch: int = field(INT32, "0+")
    transaction_version: int = field(INT8, "2+")
    stamp: MarkerStamp = field(MarkerStamp, "1+", tag=FIRST_OWN_TAG)


@message("1-2", flexible="1+")
class WriteTxnMarkersRequest:
    markers: list[WritableTxnMarker] = field(array(WritableTxnMarker), "0+")


@struct
class WritableTxnMarkerPartitionResult:
    partition_index: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")


@struct
class WritableTxnMarkerTopicResult:
    name: str = field(STRING, "0+")
    partitions: list[WritableTxnMarkerPartitionResult] = field(array(WritableTxnMarkerPartitionResult), "0+")


@struct
class WritableTxnMarkerResult:
    producer_id: int = field(INT64, "0+")
    topics: list[WritableTxnMarkerTopicResult] = field(array(WritableTxnMarkerTopicResult), "0+")


@message("1-2", flexible="1+")
class WriteTxnMarkersResponse:
    markers: list[WritableTxnMarkerResult] = field(array(WritableTxnMarkerResult), "0+")

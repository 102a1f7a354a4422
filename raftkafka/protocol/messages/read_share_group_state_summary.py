"""ReadShareGroupStateSummary (key 87), versions 0 to 1."""

from __future__ import annotations

from raftkafka.protocol.messages.read_share_group_state import ReadStateData
from raftkafka.protocol.schema import INT16, INT32, INT64, STRING, UUID, array, field, message, struct


@message("0-1", flexible="0+")
class ReadShareGroupStateSummaryRequest:
    group_id: str = field(STRING, "0+")
    topics: list[ReadStateData] = field(array(ReadStateData), "0+")


@struct
class PartitionResult:
    partition: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)
    state_epoch: int = field(INT32, "0+")
    leader_epoch: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")
    delivery_complete_count: int = field(INT32, "1+", default=-1)


@struct
class ReadStateSummaryResult:
    topic_id: bytes = field(UUID, "0+")
    partitions: list[PartitionResult] = field(array(PartitionResult), "0+")


@message("0-1", flexible="0+")
class ReadShareGroupStateSummaryResponse:
    results: list[ReadStateSummaryResult] = field(array(ReadStateSummaryResult), "0+")

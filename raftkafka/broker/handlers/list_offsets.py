"""ListOffsets (2), versions 1 to 11: returns the offset for a timestamp, or the start or end offset of a log.

The special timestamps are:
- -1: latest. This is the high watermark, or the last stable offset for read_committed.
- -2: earliest.
- -3: the record with the largest timestamp (from version 7).
- -4: earliest local (from version 8). Nothing is tiered, so this is the log start offset.
- -5: latest tiered (from version 9). The result is always offset -1.

A new leader that does not know the high watermark yet returns OFFSET_NOT_AVAILABLE, or LEADER_NOT_AVAILABLE before version 5 (KIP-207).

Not implemented: tiered storage (timestamps -5 and -6 return no offset).
"""

from __future__ import annotations

from collections import Counter

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)
from raftkafka.replication.offset_queries import EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST_TIERED, MAX_TIMESTAMP

FIRST_WITH_OFFSET_NOT_AVAILABLE = 5
_FIRST_VERSION_OF = {MAX_TIMESTAMP: 7, EARLIEST_LOCAL: 8, LATEST_TIERED: 9, EARLIEST_PENDING_UPLOAD: 11}
"""The first version that allows each special timestamp."""


def handle(services: Services, request: ListOffsetsRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each partition.

    Late or repeated copy: A group coordinator sends this request to compute the lag of a share group. It changes nothing.
    """
    topics = []
    for topic in request.topics:
        seen = Counter(partition.partition_index for partition in topic.partitions)
        results = []
        for partition in topic.partitions:
            try:
                if seen[partition.partition_index] > 1:
                    raise ApiError(ErrorCode.INVALID_REQUEST, "the request lists this partition twice")
                results.append(_lookup(services, topic.name, partition, request, context.api_version))
            except ApiError as error:
                code = _code_in(context.api_version, error.code)
                results.append(ListOffsetsPartitionResponse(partition_index=partition.partition_index, error_code=code))
        topics.append(ListOffsetsTopicResponse(name=topic.name, partitions=results))
    respond(ListOffsetsResponse(topics=topics))


def _code_in(version: int, code: ErrorCode) -> ErrorCode:
    if code == ErrorCode.OFFSET_NOT_AVAILABLE and version < FIRST_WITH_OFFSET_NOT_AVAILABLE:
        return ErrorCode.LEADER_NOT_AVAILABLE
    return code


def _lookup(
    services: Services, name: str, partition: ListOffsetsPartition, request: ListOffsetsRequest, version: int
) -> ListOffsetsPartitionResponse:
    key = services.partition_key(name, partition.partition_index)
    if version < _FIRST_VERSION_OF.get(partition.timestamp, 1):
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, f"timestamp {partition.timestamp} is not supported in version {version}")
    found = services.replicas.list_offsets(
        key,
        partition.timestamp,
        isolation_level=request.isolation_level,
        current_leader_epoch=partition.current_leader_epoch,
        replica_id=request.replica_id,
    )
    return ListOffsetsPartitionResponse(
        partition_index=partition.partition_index, timestamp=found.timestamp, offset=found.offset, leader_epoch=found.leader_epoch
    )

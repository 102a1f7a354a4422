"""AlterReplicaLogDirs (34), versions 1 to 2: moves replicas between the log directories of this broker (KIP-113).

The response only confirms that a move has started. DescribeLogDirs shows its progress. The error is LOG_DIR_NOT_FOUND for an unknown
directory, and KAFKA_STORAGE_ERROR if the directory or the log is offline. If this broker has no replica of the partition, it returns
REPLICA_NOT_AVAILABLE but remembers the directory. A replica that a later reassignment adds is created there.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.alter_replica_log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopicResult,
)


def handle(services: Services, request: AlterReplicaLogDirsRequest, context: RequestContext, respond: Respond) -> None:
    """Starts the moves, and responds with a result for each partition."""
    respond(_response(request, lambda place, path: _start_move(services, place, path)))


def error_response(request: AlterReplicaLogDirsRequest, error: ApiError, version: int) -> AlterReplicaLogDirsResponse:
    """Builds a response with this error for every partition."""
    return _response(request, lambda place, path: error.code)


def _response(request: AlterReplicaLogDirsRequest, error_of: Callable[[TopicPartition, str], ErrorCode]) -> AlterReplicaLogDirsResponse:
    """Builds the response, grouped by topic and in request order."""
    topics: dict[str, list[AlterReplicaLogDirPartitionResult]] = {}
    for directory in request.dirs:
        for topic in directory.topics:
            for index in topic.partitions:
                code = error_of(TopicPartition(topic.name, index), directory.path)
                topics.setdefault(topic.name, []).append(AlterReplicaLogDirPartitionResult(partition_index=index, error_code=code))
    return AlterReplicaLogDirsResponse(
        results=[AlterReplicaLogDirTopicResult(topic_name=name, partitions=partitions) for name, partitions in topics.items()]
    )


def _start_move(services: Services, place: TopicPartition, path: str) -> ErrorCode:
    try:
        services.logs.move(place, path)
    except ApiError as error:
        return error.code
    return ErrorCode.NONE

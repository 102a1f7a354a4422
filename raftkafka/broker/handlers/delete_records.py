"""DeleteRecords (21), versions 0 to 2: deletes the records before an offset, in partitions that this broker leads.

- An offset of -1 means the high watermark. An offset above the high watermark gets OFFSET_OUT_OF_RANGE.
- The response is sent when every live replica has advanced its log start offset, and contains the lowest of them. After `timeout_ms` the
  error is REQUEST_TIMED_OUT.
- Internal topics are rejected with INVALID_TOPIC_EXCEPTION, and topics that are only compacted with POLICY_VIOLATION.
- Consumers cannot read the records after the response. Their segments are deleted at a later retention check.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import is_internal
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.delete_records import (
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)
from raftkafka.replication.delete_records import UNKNOWN_LOW_WATERMARK, DeletedRecords


def handle(services: Services, request: DeleteRecordsRequest, context: RequestContext, respond: Respond) -> None:
    """Advances the log start offsets, and responds when the followers have done the same."""
    topics: list[DeleteRecordsTopicResult] = []
    entries: list[tuple[PartitionKey, int]] = []
    waiting: list[DeleteRecordsPartitionResult] = []
    for topic in request.topics:
        results = []
        image = services.image.topics.by_name.get(topic.name)
        for partition in topic.partitions:
            result = _result(partition.partition_index)
            results.append(result)
            if image is None or partition.partition_index not in image.partitions:
                result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            elif is_internal(topic.name):
                result.error_code = ErrorCode.INVALID_TOPIC_EXCEPTION
            else:
                entries.append((PartitionKey(image.topic_id, partition.partition_index), partition.offset))
                waiting.append(result)
        topics.append(DeleteRecordsTopicResult(name=topic.name, partitions=results))

    def done(deleted: list[DeletedRecords]) -> None:
        for result, each in zip(waiting, deleted, strict=True):
            result.error_code = each.error_code
            result.low_watermark = UNKNOWN_LOW_WATERMARK if each.error_code else each.low_watermark
        respond(DeleteRecordsResponse(topics=topics))

    services.replicas.delete_records(entries, timeout_ms=request.timeout_ms, now_ms=context.now_ms, done=respond.later(done))


def error_response(request: DeleteRecordsRequest, error: ApiError, version: int) -> DeleteRecordsResponse:
    """Builds a response with this error for every partition."""
    return DeleteRecordsResponse(
        topics=[
            DeleteRecordsTopicResult(name=topic.name, partitions=[_result(each.partition_index, error.code) for each in topic.partitions])
            for topic in request.topics
        ]
    )


def _result(partition_index: int, error_code: int = ErrorCode.NONE) -> DeleteRecordsPartitionResult:
    return DeleteRecordsPartitionResult(partition_index=partition_index, low_watermark=UNKNOWN_LOW_WATERMARK, error_code=error_code)

"""OffsetFetch (9), versions 1 to 10: returns the committed offsets of a group.

- From version 8, a request holds several groups. Version 10 identifies topics by id.
- Groups and topics are in the order of the request, except that unknown topic ids and unauthorized topics come last, as in Kafka.
- With `require_stable`, a partition whose offset an open transaction may change gets UNSTABLE_OFFSET_COMMIT (KIP-447).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponseTopic,
)


def handle(services: Services, request: OffsetFetchRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.offset_fetch(request, context, respond)


def error_response(request: OffsetFetchRequest, error: ApiError, version: int) -> OffsetFetchResponse:
    """Builds an error response. Version 1 has error codes only for the partitions."""
    if version >= 8:
        groups = [OffsetFetchResponseGroup(group_id=group.group_id, error_code=error.code) for group in request.groups]
        return OffsetFetchResponse(groups=groups)
    if version >= 2:
        return OffsetFetchResponse(error_code=error.code)
    topics = []
    for topic in request.topics or ():
        partitions = [
            OffsetFetchResponsePartition(partition_index=index, committed_offset=-1, error_code=error.code)
            for index in topic.partition_indexes
        ]
        topics.append(OffsetFetchResponseTopic(name=topic.name, partitions=partitions))
    return OffsetFetchResponse(topics=topics)

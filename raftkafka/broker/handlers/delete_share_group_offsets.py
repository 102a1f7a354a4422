"""DeleteShareGroupOffsets (92), version 0: deletes an empty share group's offsets for some topics (KIP-932)."""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)


def handle(services: Services, request: DeleteShareGroupOffsetsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_share_groups(services)
    services.groups.delete_share_group_offsets(request, context, respond)


def error_response(request: DeleteShareGroupOffsetsRequest, error: ApiError, version: int) -> DeleteShareGroupOffsetsResponse:
    """Builds an error response. TOPIC_AUTHORIZATION_FAILED is reported per topic, and any other error for the whole request."""
    if error.code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
        topics = [
            DeleteShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, error_code=error.code, error_message=error.message)
            for topic in request.topics
        ]
        return DeleteShareGroupOffsetsResponse(responses=topics)
    return DeleteShareGroupOffsetsResponse(error_code=error.code, error_message=error.message or None)

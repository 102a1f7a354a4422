"""DeleteShareGroupOffsets (92), version 0: a share group without members forgets where it is in topics (KIP-932)."""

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

API_KEY = 92


def handle(services: Services, request: DeleteShareGroupOffsetsRequest, context: RequestContext, respond: Respond) -> None:
    """The group's coordinator decides; NOT_COORDINATOR when that is another broker."""
    require_share_groups(services)
    services.groups.delete_share_group_offsets(request, context, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)


def refuse(request: DeleteShareGroupOffsetsRequest, error: ApiError, version: int) -> DeleteShareGroupOffsetsResponse:
    """The error instead of an answer; that of a missing right to a topic is said of each, since the others go on."""
    if error.code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
        topics = [
            DeleteShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, error_code=error.code, error_message=error.message)
            for topic in request.topics
        ]
        return DeleteShareGroupOffsetsResponse(responses=topics)
    return DeleteShareGroupOffsetsResponse(error_code=error.code, error_message=error.message or None)

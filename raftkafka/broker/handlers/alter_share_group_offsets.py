"""AlterShareGroupOffsets (91), version 0: a share group without members begins somewhere else (KIP-932)."""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)

API_KEY = 91


def handle(services: Services, request: AlterShareGroupOffsetsRequest, context: RequestContext, respond: Respond) -> None:
    """The group's coordinator decides; NOT_COORDINATOR when that is another broker."""
    require_share_groups(services)
    services.groups.alter_share_group_offsets(request, context, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)


def refuse(request: AlterShareGroupOffsetsRequest, error: ApiError, version: int) -> AlterShareGroupOffsetsResponse:
    """The error instead of an answer; that of a missing right to a topic is said of each, since the others go on."""
    if error.code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
        topics = [
            AlterShareGroupOffsetsResponseTopic(
                topic_name=topic.topic_name,
                partitions=[
                    AlterShareGroupOffsetsResponsePartition(
                        partition_index=each.partition_index, error_code=error.code, error_message=error.message
                    )
                    for each in topic.partitions
                ],
            )
            for topic in request.topics
        ]
        return AlterShareGroupOffsetsResponse(responses=topics)
    return AlterShareGroupOffsetsResponse(error_code=error.code, error_message=error.message or None)

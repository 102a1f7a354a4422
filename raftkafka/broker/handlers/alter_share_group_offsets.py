"""AlterShareGroupOffsets (91), version 0: sets the start offsets of an empty share group (KIP-932)."""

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


def handle(services: Services, request: AlterShareGroupOffsetsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_share_groups(services)
    services.groups.alter_share_group_offsets(request, context, respond)


def error_response(request: AlterShareGroupOffsetsRequest, error: ApiError, version: int) -> AlterShareGroupOffsetsResponse:
    """Builds an error response. TOPIC_AUTHORIZATION_FAILED is reported per partition, and any other error for the whole request."""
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

"""ConsumerGroupDescribe (69), versions 0 and 1: consumer groups of KIP-848, with what their members have and should have.

- GROUP_ID_NOT_FOUND for a classic group: clients ask for it with DescribeGroups then. Version 1 says which protocol each member speaks.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.consumer_group_heartbeat import require_consumer_groups
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)

API_KEY = 69


def handle(services: Services, request: ConsumerGroupDescribeRequest, context: RequestContext, respond: Respond) -> None:
    """The group's coordinator decides; NOT_COORDINATOR when that is another broker."""
    require_consumer_groups(services)
    services.groups.consumer_group_describe(request, context, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)


def refuse(request: ConsumerGroupDescribeRequest, error: ApiError, version: int) -> ConsumerGroupDescribeResponse:
    """The error for each group."""
    groups = [
        DescribedGroup(group_id=group_id, error_code=error.code, error_message=error.message or None) for group_id in request.group_ids
    ]
    return ConsumerGroupDescribeResponse(groups=groups)

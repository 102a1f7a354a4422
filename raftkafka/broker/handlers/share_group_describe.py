"""ShareGroupDescribe (77), version 1: describes share groups, their members and the members' assignments (KIP-932)."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.share_group_describe import DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse


def handle(services: Services, request: ShareGroupDescribeRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_share_groups(services)
    services.groups.share_group_describe(request, context, respond)


def error_response(request: ShareGroupDescribeRequest, error: ApiError, version: int) -> ShareGroupDescribeResponse:
    """Builds a response with this error for every group."""
    groups = [
        DescribedGroup(group_id=group_id, error_code=error.code, error_message=error.message or None) for group_id in request.group_ids
    ]
    return ShareGroupDescribeResponse(groups=groups)

"""DescribeGroups (15), versions 0 to 6: returns the state, members and assignments of groups.

- For an unknown group, version 6 returns GROUP_ID_NOT_FOUND, and older versions return the state Dead (KIP-1043).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.describe_groups import DescribedGroup, DescribeGroupsRequest, DescribeGroupsResponse


def handle(services: Services, request: DescribeGroupsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.describe_groups(request, context, respond)


def error_response(request: DescribeGroupsRequest, error: ApiError, version: int) -> DescribeGroupsResponse:
    """Builds an error response."""
    return DescribeGroupsResponse(groups=[DescribedGroup(group_id=group_id, error_code=error.code) for group_id in request.groups])

"""DeleteGroups (42), versions 0 to 3: deletes empty groups and their offsets."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.delete_groups import DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse


def handle(services: Services, request: DeleteGroupsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.delete_groups(request, context, respond)


def error_response(request: DeleteGroupsRequest, error: ApiError, version: int) -> DeleteGroupsResponse:
    """Builds an error response."""
    return DeleteGroupsResponse(results=[DeletableGroupResult(group_id=name, error_code=error.code) for name in request.groups_names])

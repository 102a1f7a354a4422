"""CreateAcls (30), versions 1 to 3: adds ACLs on the active controller. Every live broker enforces them before the response is sent."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.describe_acls import require_authorizer
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import forward
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.create_acls import AclCreationResult, CreateAclsRequest, CreateAclsResponse


def handle(services: Services, request: CreateAclsRequest, context: RequestContext, respond: Respond) -> None:
    """Forwards the request to the active controller."""
    require_authorizer(services)
    forward(services, request, context, respond)


def error_response(request: CreateAclsRequest, error: ApiError, version: int) -> CreateAclsResponse:
    """Builds a response with this error for every ACL."""
    return CreateAclsResponse(
        results=[AclCreationResult(error_code=error.code, error_message=error.message or None)] * len(request.creations)
    )

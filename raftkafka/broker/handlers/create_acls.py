"""CreateAcls (30), versions 1 to 3: adds ACLs on the active controller. Every live broker enforces them before the response is sent."""

from __future__ import annotations

from raftkafka.broker.handlers.describe_acls import require_authorizer
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import controller_error_response, forward
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.create_acls import CreateAclsRequest


def handle(services: Services, request: CreateAclsRequest, context: RequestContext, respond: Respond) -> None:
    """Forwards the request to the active controller."""
    require_authorizer(services)
    forward(services, request, context, respond)


error_response = controller_error_response

"""UnregisterBroker (64), version 0: deletes the registration of a decommissioned broker."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import forward
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse


def handle(services: Services, request: UnregisterBrokerRequest, context: RequestContext, respond: Respond) -> None:
    """Forwards the request to the active controller."""
    forward(services, request, UnregisterBrokerResponse, error_response, context, respond)


def error_response(request: UnregisterBrokerRequest, error: ApiError, version: int) -> UnregisterBrokerResponse:
    """Builds an error response."""
    return UnregisterBrokerResponse(error_code=error.code, error_message=error.message or None)

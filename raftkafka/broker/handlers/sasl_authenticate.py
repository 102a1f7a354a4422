"""SaslAuthenticate (36), versions 0 to 2: returns ILLEGAL_SASL_STATE on a listener without SASL.

On SASL listeners, `network/authentication.py` handles the request instead.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.sasl_handshake import NOT_A_SASL_LISTENER
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse


def handle(services: Services, request: SaslAuthenticateRequest, context: RequestContext, respond: Respond) -> None:
    """Rejects the request, because this listener does not use SASL."""
    raise ApiError(ErrorCode.ILLEGAL_SASL_STATE, NOT_A_SASL_LISTENER)


def error_response(request: SaslAuthenticateRequest, error: ApiError, version: int) -> SaslAuthenticateResponse:
    """Builds an error response."""
    return SaslAuthenticateResponse(error_code=error.code, error_message=error.message or None)

"""SaslHandshake (17), versions 0 to 1, on a listener without SASL: ILLEGAL_SASL_STATE. Where there is SASL `broker.logins` answers."""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

API_KEY = 17
MISPLACED = "This listener has no SASL: a client needs security.protocol=PLAINTEXT or SSL here."


def handle(services: Services, request: SaslHandshakeRequest, context: RequestContext, respond: Respond) -> None:
    """Nobody logs in here."""
    raise ApiError(ErrorCode.ILLEGAL_SASL_STATE, MISPLACED)


def refuse(request: SaslHandshakeRequest, error: ApiError, version: int) -> SaslHandshakeResponse:
    """The error instead of an answer."""
    return SaslHandshakeResponse(error_code=error.code)

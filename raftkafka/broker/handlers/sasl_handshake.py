"""SaslHandshake (17), versions 0 to 1: returns ILLEGAL_SASL_STATE on a listener without SASL.

On SASL listeners, `network/authentication.py` handles the request instead.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest

NOT_A_SASL_LISTENER = "This listener does not use SASL. Set security.protocol=PLAINTEXT or SSL on the client."


def handle(services: Services, request: SaslHandshakeRequest, context: RequestContext, respond: Respond) -> None:
    """Rejects the request, because this listener does not use SASL."""
    raise ApiError(ErrorCode.ILLEGAL_SASL_STATE, NOT_A_SASL_LISTENER)

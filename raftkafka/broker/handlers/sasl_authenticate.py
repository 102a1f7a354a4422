"""SaslAuthenticate (36), versions 0 to 2: returns ILLEGAL_SASL_STATE on a listener without SASL.

On SASL listeners, `network/authentication.py` handles the request instead.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers import sasl_handshake
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse

handle = sasl_handshake.handle


def error_response(request: SaslAuthenticateRequest, error: ApiError, version: int) -> SaslAuthenticateResponse:
    """Builds an error response."""
    return SaslAuthenticateResponse(error_code=error.code, error_message=error.message or None)

"""UnregisterBroker (64), version 0: deletes the registration of a decommissioned broker."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse

handle = forward


def error_response(request: UnregisterBrokerRequest, error: ApiError, version: int) -> UnregisterBrokerResponse:
    """Builds an error response."""
    return UnregisterBrokerResponse(error_code=error.code, error_message=error.message or None)

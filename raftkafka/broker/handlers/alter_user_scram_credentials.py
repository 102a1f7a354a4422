"""AlterUserScramCredentials (51), version 0: adds and removes SCRAM credentials on the active controller (KIP-554)."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    changes_of,
)

handle = forward


def error_response(request: AlterUserScramCredentialsRequest, error: ApiError, version: int) -> AlterUserScramCredentialsResponse:
    """Builds a response with this error for every user."""
    names = dict.fromkeys(change.name for change in changes_of(request))
    message = error.message or None
    results = [AlterUserScramCredentialsResult(user=name, error_code=error.code, error_message=message) for name in names]
    return AlterUserScramCredentialsResponse(results=results)

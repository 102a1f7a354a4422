"""AlterClientQuotas (49), versions 0 to 1: sets and removes the quotas of users, client ids and IP addresses (KIP-546).

Not implemented: host names as IP entities (use an address, because nodes may resolve a name differently).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse, AlteredEntryData

handle = forward


def error_response(request: AlterClientQuotasRequest, error: ApiError, version: int) -> AlterClientQuotasResponse:
    """Builds a response with this error for every entity."""
    return AlterClientQuotasResponse(
        entries=[
            AlteredEntryData(error_code=error.code, error_message=error.message or None, entity=entry.entity) for entry in request.entries
        ]
    )

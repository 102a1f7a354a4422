"""BalanceCluster (10001, specific to raftkafka), version 0: describes the load and the planned moves, and optionally runs a balancing
round.

The API is not advertised, because Kafka clients do not know it. `raftkafka balance` uses it.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.balance_cluster import BalanceClusterRequest, BalanceClusterResponse

handle = forward


def error_response(request: BalanceClusterRequest, error: ApiError, version: int) -> BalanceClusterResponse:
    """Builds an error response."""
    return BalanceClusterResponse(error_code=error.code, error_message=error.message or None)

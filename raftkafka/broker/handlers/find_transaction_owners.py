"""FindTransactionOwners (10003, specific to raftkafka), version 0: returns the partitions in the unfinished transactions of some producers.

Only brokers send it, so it needs CLUSTER_ACTION. Unlike ListTransactions it is never filtered by ACLs, and it fails as a whole unless this
broker can confirm the state of every requested partition of `__transaction_state` (`transaction.ownership`).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.find_transaction_owners import FindTransactionOwnersRequest, FindTransactionOwnersResponse

API_KEY = ApiKey.FIND_TRANSACTION_OWNERS


def handle(services: Services, request: FindTransactionOwnersRequest, context: RequestContext, respond: Respond) -> None:
    """Responds after one replication round trip on each requested partition."""
    services.transactions.find_owners(request, respond, Instant(context.now_ms, context.wall_ms))


def error_response(request: FindTransactionOwnersRequest, error: ApiError, version: int) -> FindTransactionOwnersResponse:
    """Builds an error response."""
    return FindTransactionOwnersResponse(error_code=error.code)

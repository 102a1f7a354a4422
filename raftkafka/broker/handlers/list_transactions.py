"""ListTransactions (66), versions 0 to 2: lists the transactional ids that this broker coordinates (KIP-664).

An id must match all filters:
- States, by exact name. An unknown state matches nothing and is listed in the response.
- Producer ids.
- From version 1, a minimum transaction duration. An id that never had a transaction always matches.
- From version 2, a regular expression that the whole id must match.
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest


def handle(services: Services, request: ListTransactionsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the transaction coordinator, which returns COORDINATOR_LOAD_IN_PROGRESS while any partition is loading."""
    services.transactions.list_transactions(request, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)

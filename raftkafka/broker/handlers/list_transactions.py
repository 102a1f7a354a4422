"""ListTransactions (66), versions 0 to 2: the transactional ids that this broker coordinates (KIP-664).

- Filters, which must all hold: states by their exact names (unknown ones are named in the answer, and match nothing) and producer ids; from
  version 1 how long ago the transaction has begun (one that never had any has begun before all times); from version 2 a regular expression
  that the whole id must match.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse

API_KEY = 66


def handle(services: Services, request: ListTransactionsRequest, context: RequestContext, respond: Respond) -> None:
    """COORDINATOR_LOAD_IN_PROGRESS while any of them is being loaded."""
    services.transactions.list_transactions(request, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)


def refuse(request: ListTransactionsRequest, error: ApiError, version: int) -> ListTransactionsResponse:
    """The error instead of a list."""
    return ListTransactionsResponse(error_code=error.code)

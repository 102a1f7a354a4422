"""DescribeTransactions (65), version 0: returns the coordinator's state for transactional ids (KIP-664)."""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest


def handle(services: Services, request: DescribeTransactionsRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each id. An id that another broker coordinates gets NOT_COORDINATOR."""
    services.transactions.describe(request, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)

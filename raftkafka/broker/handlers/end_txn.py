"""EndTxn (26), versions 0 to 5: commits or aborts a producer's transaction (KIP-98).

- The response is sent when the decision is replicated. The markers are written to the partitions afterwards.
- A retry gets the same outcome. From version 5, each transaction has its own producer epoch and the response contains the next one, so a
  delayed request cannot end a later transaction (KIP-890). In older versions it ends the transaction that is open when it arrives.
- Before version 2, PRODUCER_FENCED is returned as INVALID_PRODUCER_EPOCH.
"""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.legacy_errors import hide_fencing
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from raftkafka.transaction.values import TRANSACTION_VERSION_2, Producer

FIRST_VERSION_WITH_FENCED = 2
FIRST_VERSION_WITH_OWN_EPOCH = 5


def handle(services: Services, request: EndTxnRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the transaction coordinator. The error is NOT_COORDINATOR if another broker has that role."""

    def send_response(code: ErrorCode, producer: Producer) -> None:
        shown = hide_fencing(code, knows_fenced=context.api_version >= FIRST_VERSION_WITH_FENCED)
        respond(EndTxnResponse(error_code=shown, producer_id=producer.producer_id, producer_epoch=producer.epoch))

    services.transactions.end(
        request.transactional_id,
        Producer(request.producer_id, request.producer_epoch),
        commits=request.committed,
        client_version=TRANSACTION_VERSION_2 if context.api_version >= FIRST_VERSION_WITH_OWN_EPOCH else 0,
        done=send_response,
        now_ms=context.now_ms,
        wall_ms=context.wall_ms,
    )

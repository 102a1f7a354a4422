"""EndTxn (26), versions 0 to 5: a producer commits or aborts its transaction (KIP-98).

- The answer leaves when the decision is replicated; the partitions hear of it after that.
- Who asks again is told the same outcome. From version 5 on each transaction has an epoch of its own, and the answer has the next one: a
  request that comes late ends nothing (KIP-890). Before, it ends whatever transaction is open then.
- PRODUCER_FENCED is said as INVALID_PRODUCER_EPOCH before version 2.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.legacy_errors import hide_fencing
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from raftkafka.transaction.values import EPOCH_FOR_EACH, Producer

API_KEY = 26
FIRST_VERSION_WITH_FENCED = 2
FIRST_VERSION_WITH_OWN_EPOCH = 5


def handle(services: Services, request: EndTxnRequest, context: RequestContext, respond: Respond) -> None:
    """The transaction's coordinator decides; NOT_COORDINATOR when that is another broker."""

    def answer(code: ErrorCode, producer: Producer) -> None:
        shown = hide_fencing(code, knows_fenced=context.api_version >= FIRST_VERSION_WITH_FENCED)
        respond(EndTxnResponse(error_code=shown, producer_id=producer.producer_id, producer_epoch=producer.epoch))

    services.transactions.end(
        request.transactional_id,
        Producer(request.producer_id, request.producer_epoch),
        commits=request.committed,
        client_version=EPOCH_FOR_EACH if context.api_version >= FIRST_VERSION_WITH_OWN_EPOCH else 0,
        done=answer,
        now_ms=context.now_ms,
        wall_ms=context.wall_ms,
    )


def refuse(request: EndTxnRequest, error: ApiError, version: int) -> EndTxnResponse:
    """The error instead of an answer."""
    return EndTxnResponse(error_code=error.code)

"""TxnOffsetCommit (28), versions 0 to 6: commits a group's offsets as part of a transaction (KIP-98).

- Before it writes the first offset, the group coordinator verifies with the transaction coordinator that the group is in the transaction.
  From version 5, it adds the group to the transaction instead (KIP-890).
- The response is sent when the offsets are replicated. A consumer that requires stable offsets waits until the transaction ends (KIP-447).
- Version 6 identifies topics by id, and returns GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH instead of ILLEGAL_GENERATION (KIP-1319).
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.txn_offset_commit import TxnOffsetCommitRequest


def handle(services: Services, request: TxnOffsetCommitRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.txn_offset_commit(request, context, respond)

"""WriteTxnMarkers (27), versions 1 and 2: writes commit and abort markers to partitions that this broker leads (KIP-98).

- Transaction coordinators send it. `kafka-transactions abort` sends it for a hanging transaction (KIP-664).
- The response is sent when every marker is replicated or rejected.
- Version 2 carries the transaction version (KIP-1228). If each transaction has its own producer epoch, the marker has the next epoch, so a
  duplicated marker cannot end a later transaction.
"""

from __future__ import annotations

from raftkafka.broker.coordinators.marker_writes import write_markers
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.write_txn_markers import WriteTxnMarkersRequest


def handle(services: Services, request: WriteTxnMarkersRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each partition.

    Late or repeated copy: It is harmless after any delay and also if the leadership has returned. A coordinator stamps each copy with the
    partition's leader epoch and with a position that grows. This broker rejects a copy for another leader epoch, and a copy whose position
    is not higher than all that it has seen. The copy that completes a transaction has the highest stamp of all its copies, so no other copy
    can follow it in the log. `broker.coordinators.marker_stamps` has the proof, and `tests/simulation/test_late_markers.py` tests each
    path. A marker without a stamp (from a tool or from release 0.4.0) is fenced only by its producer epoch and its coordinator epoch.
    """
    write_markers(services, request, respond, instant=Instant(context.now_ms, context.wall_ms))

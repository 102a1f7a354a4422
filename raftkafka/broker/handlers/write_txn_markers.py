"""WriteTxnMarkers (27), versions 1 and 2: transactions end in partitions that this broker leads (KIP-98).

- Sent by transaction coordinators, and by `kafka-transactions abort` for a transaction that no coordinator knows (KIP-664).
- The answer leaves when every marker is replicated, or refused.
- Version 2 says whether each transaction has an epoch of its own (KIP-1228): its marker then has the next one, and ends nothing when it
  comes again.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.coordinators.marker_writes import write_markers
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

API_KEY = 27


def handle(services: Services, request: WriteTxnMarkersRequest, context: RequestContext, respond: Respond) -> None:
    """Answers each partition for itself."""
    write_markers(services, request, respond, instant=Instant(context.now_ms, context.wall_ms))


def refuse(request: WriteTxnMarkersRequest, error: ApiError, version: int) -> WriteTxnMarkersResponse:
    """The error for every partition."""
    return WriteTxnMarkersResponse(
        markers=[
            WritableTxnMarkerResult(
                producer_id=marker.producer_id,
                topics=[
                    WritableTxnMarkerTopicResult(
                        name=topic.name,
                        partitions=[
                            WritableTxnMarkerPartitionResult(partition_index=index, error_code=error.code)
                            for index in topic.partition_indexes
                        ],
                    )
                    for topic in marker.topics
                ],
            )
            for marker in request.markers
        ]
    )

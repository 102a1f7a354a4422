"""AddOffsetsToTxn (25), versions 0 to 4: adds a consumer group's offsets to a transaction (KIP-98).

- The coordinator adds the group's partition of `__consumer_offsets`. Producers that use transaction version 2 do not send this request,
  because the group coordinator adds the partition for them (KIP-890).
- Before version 2, PRODUCER_FENCED is returned as INVALID_PRODUCER_EPOCH.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import create_topics
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.legacy_errors import hide_fencing
from raftkafka.broker.services import Services
from raftkafka.coordinator.partitions import partition_for
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from raftkafka.transaction.values import Producer

FIRST_VERSION_WITH_FENCED = 2


def handle(services: Services, request: AddOffsetsToTxnRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the transaction coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    offsets = services.image.topics.by_name.get(OFFSETS_TOPIC)
    if offsets is None:

        def created(errors: dict[str, ApiError]) -> None:
            if OFFSETS_TOPIC in services.image.topics.by_name:
                handle(services, request, context, respond)
                return
            raise errors.get(OFFSETS_TOPIC) or ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, "the offsets topic has just been created")

        create_topics(services, [OFFSETS_TOPIC], respond.later(created), now_ms=context.now_ms)
        return

    def send_response(code: ErrorCode) -> None:
        shown = hide_fencing(code, knows_fenced=context.api_version >= FIRST_VERSION_WITH_FENCED)
        respond(AddOffsetsToTxnResponse(error_code=shown))

    services.transactions.add_partitions(
        request.transactional_id,
        Producer(request.producer_id, request.producer_epoch),
        [TopicPartition(OFFSETS_TOPIC, partition_for(request.group_id, len(offsets.partitions)))],
        client_version=0,
        done=send_response,
        now_ms=context.now_ms,
        wall_ms=context.wall_ms,
    )

"""AddOffsetsToTxn (25), versions 0 to 4: a transaction will commit offsets of this group (KIP-98).

- What is added is the partition of `__consumer_offsets` that the group belongs to. Producers with an epoch for each transaction do not ask:
  the group's coordinator adds it (KIP-890).
- PRODUCER_FENCED is said as INVALID_PRODUCER_EPOCH before version 2.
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

API_KEY = 25
FIRST_VERSION_WITH_FENCED = 2


def handle(services: Services, request: AddOffsetsToTxnRequest, context: RequestContext, respond: Respond) -> None:
    """The transaction's coordinator decides; NOT_COORDINATOR when that is another broker."""
    offsets = services.image.topics.by_name.get(OFFSETS_TOPIC)
    if offsets is None:

        def created(refusals: dict[str, ApiError]) -> None:
            raise refusals.get(OFFSETS_TOPIC) or ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, "the offsets topic has just been created")

        create_topics(services, [OFFSETS_TOPIC], respond.later(created), now_ms=context.now_ms)
        return

    def answer(code: ErrorCode) -> None:
        shown = hide_fencing(code, knows_fenced=context.api_version >= FIRST_VERSION_WITH_FENCED)
        respond(AddOffsetsToTxnResponse(error_code=shown))

    services.transactions.add_partitions(
        request.transactional_id,
        Producer(request.producer_id, request.producer_epoch),
        [TopicPartition(OFFSETS_TOPIC, partition_for(request.group_id, len(offsets.partitions)))],
        client_version=0,
        done=answer,
        now_ms=context.now_ms,
        wall_ms=context.wall_ms,
    )


def refuse(request: AddOffsetsToTxnRequest, error: ApiError, version: int) -> AddOffsetsToTxnResponse:
    """The error instead of an answer."""
    return AddOffsetsToTxnResponse(error_code=error.code)

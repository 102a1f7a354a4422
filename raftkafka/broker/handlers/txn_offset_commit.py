"""TxnOffsetCommit (28), versions 0 to 6: offsets of a group that count when their transaction is committed (KIP-98).

- The group's coordinator asks that of the transaction before the first offset: whether the group was added to it, or, from version 5 on, to
  add it (KIP-890).
- The answer leaves when the offsets are replicated. Who asks for stable offsets waits for the end of the transaction (KIP-447).
- Version 6 names topics by id, and returns GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH instead of ILLEGAL_GENERATION (KIP-1319).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)

API_KEY = 28


def handle(services: Services, request: TxnOffsetCommitRequest, context: RequestContext, respond: Respond) -> None:
    """The group's coordinator decides; NOT_COORDINATOR when that is another broker."""
    services.groups.txn_offset_commit(request, context, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)


def refuse(request: TxnOffsetCommitRequest, error: ApiError, version: int) -> TxnOffsetCommitResponse:
    """The error for every partition."""
    return TxnOffsetCommitResponse(
        topics=[
            TxnOffsetCommitResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    TxnOffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=error.code)
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )

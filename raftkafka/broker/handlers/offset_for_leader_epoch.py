"""OffsetForLeaderEpoch (23), versions 2 to 4: returns the end offset of a leader epoch in the leader's log (KIP-101, KIP-279, KIP-320).

Consumers use it to detect that the log was truncated below their position. Followers use the diverging epoch in Fetch responses instead.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition,
    OffsetForLeaderTopicResult,
)


def handle(services: Services, request: OffsetForLeaderEpochRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each partition."""
    topics = []
    for topic in request.topics:
        results = []
        for partition in topic.partitions:
            try:
                results.append(_lookup(services, topic.topic, partition))
            except ApiError as error:
                results.append(EpochEndOffset(partition=partition.partition, error_code=error.code))
        topics.append(OffsetForLeaderTopicResult(topic=topic.topic, partitions=results))
    respond(OffsetForLeaderEpochResponse(topics=topics))


def _lookup(services: Services, name: str, requested: OffsetForLeaderPartition) -> EpochEndOffset:
    key = services.partition_key(name, requested.partition)
    epoch, end_offset = services.replicas.offset_for_leader_epoch(
        key, current_leader_epoch=requested.current_leader_epoch, epoch=requested.leader_epoch
    )
    return EpochEndOffset(partition=requested.partition, leader_epoch=epoch, end_offset=end_offset)

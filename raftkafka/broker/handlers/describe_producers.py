"""DescribeProducers (61), version 0: returns the producer state of partitions that this broker leads (KIP-664)."""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.topics.creation import validate_topic_name
from raftkafka.protocol.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    PartitionResponse,
    ProducerState,
    TopicResponse,
)


def handle(services: Services, request: DescribeProducersRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each partition."""
    topics = []
    for topic in request.topics:
        partitions = []
        for index in topic.partition_indexes:
            try:
                partitions.append(PartitionResponse(partition_index=index, active_producers=_producers(services, topic.name, index)))
            except ApiError as error:
                partitions.append(PartitionResponse(partition_index=index, error_code=error.code, error_message=error.message or None))
        topics.append(TopicResponse(name=topic.name, partitions=partitions))
    respond(DescribeProducersResponse(topics=topics))


def _producers(services: Services, name: str, index: int) -> list[ProducerState]:
    if name not in services.image.topics.by_name:
        validate_topic_name(name)
    return [
        ProducerState(
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            last_sequence=producer.last_sequence,
            last_timestamp=producer.last_timestamp_ms,
            coordinator_epoch=producer.coordinator_epoch,
            current_txn_start_offset=-1 if producer.current_txn_first_offset is None else producer.current_txn_first_offset,
        )
        for producer in services.replicas.describe_producers(services.partition_key(name, index))
    ]

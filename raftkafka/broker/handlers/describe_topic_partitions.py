"""DescribeTopicPartitions (75), version 0: returns a page of partitions with their ISR, ELR and last known ELR (KIP-966).

- Topics are sorted by name. An empty topic list means all topics. `kafka-topics --describe` uses this API.
- A page holds up to `response_partition_limit` partitions, and at most `max.request.partition.size.limit`. The cursor marks the start of
  the next page, and must point into a requested topic.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE
from raftkafka.broker.authorization.authorized_operations import TOPIC_OPERATIONS
from raftkafka.broker.authorization.checks import client_of
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import is_internal, missing_topic_error
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.metadata.topics import PartitionRegistration, TopicImage
from raftkafka.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)


def handle(services: Services, request: DescribeTopicPartitionsRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with one page."""
    cursor = request.cursor
    names = sorted({topic.name for topic in request.topics} or _describable_topics(services, context))
    if cursor is not None:
        if cursor.partition_index < 0 or (request.topics and cursor.topic_name not in names):
            raise ApiError(ErrorCode.INVALID_REQUEST, f"invalid cursor {cursor.topic_name}-{cursor.partition_index}")
        names = [name for name in names if name >= cursor.topic_name]
    left = max(1, min(request.response_partition_limit, services.config.max_request_partition_size_limit))
    alive: set[int] = {broker.node_id for broker in services.alive_brokers()}
    response = DescribeTopicPartitionsResponse()
    for name in names:
        topic = services.image.topics.by_name.get(name)
        if topic is None:
            response.topics.append(_unknown(name))
            continue
        first = cursor.partition_index if cursor is not None and cursor.topic_name == name else 0
        if left == 0:
            response.next_cursor = Cursor(topic_name=name, partition_index=first)
            break
        indexes = [index for index in sorted(topic.partitions) if index >= first]
        response.topics.append(_topic(services, topic, indexes[:left], alive))
        if len(indexes) > left:
            response.next_cursor = Cursor(topic_name=name, partition_index=indexes[left])
            break
        left -= len(indexes)
    respond(response)


def _describable_topics(services: Services, context: RequestContext) -> list[str]:
    """Returns the topics that the client may DESCRIBE. They are filtered before paging, because the cursor could reveal another topic."""
    client = client_of(services, context)
    return [name for name in services.image.topics.by_name if client is None or client.may(Operation.DESCRIBE, AclResource.TOPIC, name)]


def _unknown(name: str) -> DescribeTopicPartitionsResponseTopic:
    return DescribeTopicPartitionsResponseTopic(error_code=missing_topic_error(name), name=name, is_internal=is_internal(name))


def _topic(services: Services, topic: TopicImage, indexes: list[int], alive: set[int]) -> DescribeTopicPartitionsResponseTopic:
    return DescribeTopicPartitionsResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=is_internal(topic.name),
        partitions=[_partition(services, index, topic.partitions[index], alive) for index in indexes],
        topic_authorized_operations=TOPIC_OPERATIONS,
    )


def _partition(
    services: Services, index: int, partition: PartitionRegistration, alive: set[int]
) -> DescribeTopicPartitionsResponsePartition:
    has_leader = partition.leader in alive
    return DescribeTopicPartitionsResponsePartition(
        error_code=ErrorCode.NONE if has_leader else ErrorCode.LEADER_NOT_AVAILABLE,
        partition_index=index,
        leader_id=partition.leader if has_leader else NO_NODE,
        leader_epoch=partition.leader_epoch,
        replica_nodes=list(partition.replicas),
        isr_nodes=list(partition.isr),
        eligible_leader_replicas=list(partition.elr),
        last_known_elr=list(partition.last_known_elr),
        offline_replicas=services.offline_replicas(partition, alive),
    )

"""Metadata (3), versions 0 to 13: returns the brokers, the topics and their partition leaders.

- In version 0, an empty list means all topics. From version 1, null means all topics and an empty list means none.
- Topics can be requested by id only from version 12. In versions 10 and 11 the id must be null (KAFKA-10774). The names in a request that
  contains an id are ignored.
- An unknown topic is created if both `auto.create.topics.enable` and the request allow it. It stays unknown until it exists.
- If a leader's connection to this broker has just closed, the response waits briefly for the election (`membership/suspects.py`).
- A partition without a leader has LEADER_NOT_AVAILABLE. If the leader lacks the client's listener, the error is LISTENER_NOT_FOUND, or
  LEADER_NOT_AVAILABLE before version 6.
- A broker whose session has expired does not name itself as the leader of a partition that has probably moved. It returns
  LEADER_NOT_AVAILABLE, so that the client retries. If the client requested such a topic by name, or a topic that must be created, the
  broker disconnects it, so that it tries other brokers.
- A topic that is requested twice appears once in the response. Unknown topic ids come first and unknown names last, as in Kafka.
- With `like.kafka`, the response does not wait for an election.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NO_TOPIC_ID, NodeId, PartitionKey, TopicId
from raftkafka.broker.authorization.authorized_operations import cluster_operations, topic_operations
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import create_topics, is_internal, missing_topic_error
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.requested_topics import FIRST_VERSION_WITH_TOPIC_IDS, normalize_topics
from raftkafka.broker.services import Services
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.topics import PartitionRegistration, TopicImage
from raftkafka.protocol.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)


def handle(services: Services, request: MetadataRequest, context: RequestContext, respond: Respond) -> None:
    """Starts to create the missing topics, and responds with the current metadata."""
    request = normalize_topics(request, context.api_version)
    has_ids = any(requested.name is None or requested.topic_id != NO_TOPIC_ID for requested in request.topics or [])
    if has_ids and context.api_version < FIRST_VERSION_WITH_TOPIC_IDS:
        raise ApiError(ErrorCode.INVALID_REQUEST, "requesting topics by id requires version 12 or later")
    missing = _topics_to_create(services, request)
    if missing:
        create_topics(services, missing, lambda _: None, now_ms=context.now_ms, requested_by=context)

    def send_response() -> None:
        if not ((missing or _may_have_lost_leadership(services, request)) and services.disconnect_if_isolated(context.connection)):
            respond(_describe(services, request, context))

    if request.topics and len(services.image.brokers) > 1 and not services.config.like_kafka:
        services.suspects.hold(lambda: _leaders(services, request), respond.later(send_response), context.now_ms)
    else:
        send_response()


def error_response(request: MetadataRequest, error: ApiError, version: int) -> MetadataResponse:
    """Builds an error response. Each topic carries the error, and from version 13 the top-level error code does too."""
    topics = [
        MetadataResponseTopic(error_code=error.code, name=topic.name if version >= 12 else topic.name or "", topic_id=topic.topic_id)
        for topic in request.topics or []
    ]
    return MetadataResponse(topics=topics, error_code=error.code)


def _leaders(services: Services, request: MetadataRequest) -> set[NodeId]:
    """Returns the partition leaders of the requested topics."""
    return {partition.leader for topic in _known(services, request) for partition in topic.partitions.values()}


def _known(services: Services, request: MetadataRequest) -> list[TopicImage]:
    """Returns the requested topics that exist."""
    topics = services.image.topics
    requested = [
        topics.by_name.get(topic.name) if topic.name else topics.by_id.get(TopicId(topic.topic_id)) for topic in request.topics or []
    ]
    return [topic for topic in requested if topic is not None]


def _may_have_lost_leadership(services: Services, request: MetadataRequest) -> bool:
    """Returns whether the metadata names this broker as the leader of a requested partition that has probably moved to another broker."""
    if not services.replicas.has_lost_session:
        return False
    return any(
        partition.leader == services.node_id and services.replicas.is_probably_replaced(PartitionKey(topic.topic_id, index))
        for topic in _known(services, request)
        for index, partition in topic.partitions.items()
    )


def _topics_to_create(services: Services, request: MetadataRequest) -> list[str]:
    if not request.topics or not request.allow_auto_topic_creation or not services.config.auto_create_topics_enable:
        return []
    by_name = services.image.topics.by_name
    return [topic.name for topic in request.topics if topic.name is not None and topic.name not in by_name]


def _describe(services: Services, request: MetadataRequest, context: RequestContext) -> MetadataResponse:
    brokers = _addresses(services.alive_brokers(), context)
    return MetadataResponse(
        brokers=brokers,
        cluster_id=services.cluster_id,
        cluster_authorized_operations=cluster_operations(request.include_cluster_authorized_operations),
        controller_id=_controller_id(services, brokers),
        topics=_topics(services, request, context, {broker.node_id for broker in brokers}),
    )


def _addresses(brokers: Sequence[BrokerRegistration], context: RequestContext) -> list[MetadataResponseBroker]:
    """Returns the addresses of brokers on the client's listener. Brokers without that listener are omitted."""
    return [
        MetadataResponseBroker(node_id=broker.node_id, host=address.host, port=address.port, rack=broker.rack)
        for broker in brokers
        if (address := broker.endpoint(context.listener)) is not None
    ]


def _controller_id(services: Services, brokers: list[MetadataResponseBroker]) -> int:
    """Returns the active controller if the client can reach it as a broker. Otherwise returns any broker, because all forward (KIP-590)."""
    ids = [broker.node_id for broker in brokers]
    controller = services.channel.controller
    if controller in ids:
        return controller
    return ids[0] if ids else NO_NODE


def _topics(services: Services, request: MetadataRequest, context: RequestContext, reachable: set[int]) -> list[MetadataResponseTopic]:
    topics = services.image.topics
    wants_all = request.topics is None or (context.api_version == 0 and not request.topics)
    if wants_all:
        listed = [_topic(services, topic, reachable, context.api_version) for _, topic in sorted(topics.by_name.items())]
    else:
        listed = [_requested_topic(services, requested, reachable, context.api_version) for requested in request.topics or []]
        listed.sort(key=lambda topic: (topic.name is not None, topic.error_code != ErrorCode.NONE))
    for topic in listed:
        if topic.error_code == ErrorCode.NONE:
            topic.topic_authorized_operations = topic_operations(request.include_topic_authorized_operations)
    return listed


def _requested_topic(services: Services, requested: MetadataRequestTopic, reachable: set[int], version: int) -> MetadataResponseTopic:
    topics = services.image.topics
    if requested.name is None:
        by_id = topics.by_id.get(TopicId(requested.topic_id))
        if by_id is None:
            return MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=requested.topic_id)
        return _topic(services, by_id, reachable, version)
    topic = topics.by_name.get(requested.name)
    if topic is not None:
        return _topic(services, topic, reachable, version)
    return MetadataResponseTopic(
        error_code=missing_topic_error(requested.name), name=requested.name, is_internal=is_internal(requested.name)
    )


def _topic(services: Services, topic: TopicImage, reachable: set[int], version: int) -> MetadataResponseTopic:
    def describe() -> Iterator[MetadataResponsePartition]:
        for index, partition in sorted(topic.partitions.items()):
            yield _partition(services, PartitionKey(topic.topic_id, index), partition, reachable, version)

    if services.replicas.has_lost_session:  # not cached, because the result then depends on the time
        partitions = list(describe())
    else:
        partitions = services.topic_metadata_cache.partitions(
            topic, services.image.brokers, reachable, is_old=version < 6, describe=describe
        )
    return MetadataResponseTopic(name=topic.name, topic_id=topic.topic_id, is_internal=is_internal(topic.name), partitions=partitions)


def _partition(
    services: Services, key: PartitionKey, partition: PartitionRegistration, reachable: set[int], version: int
) -> MetadataResponsePartition:
    leader = partition.leader
    code = ErrorCode.NONE
    if leader not in reachable:
        code = ErrorCode.LEADER_NOT_AVAILABLE if leader == NO_NODE or version < 6 else ErrorCode.LISTENER_NOT_FOUND
        leader = NO_NODE
    elif leader == services.node_id and services.replicas.is_probably_replaced(key):
        code, leader = ErrorCode.LEADER_NOT_AVAILABLE, NO_NODE
    return MetadataResponsePartition(
        error_code=code,
        partition_index=key.partition,
        leader_id=leader,
        leader_epoch=partition.leader_epoch,
        replica_nodes=list(partition.replicas),
        isr_nodes=list(partition.isr),
        offline_replicas=services.offline_replicas(partition, reachable),
    )

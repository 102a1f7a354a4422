"""Metadata (3), versions 0 to 13: brokers, topics and who leads what.

- Version 0: an empty list asks for all topics; from version 1 null asks for all and an empty list for none.
- Topics can be asked for by id only from version 12; versions 10 and 11 carry an id that must be null (KAFKA-10774).
  The names in a request that contains an id are ignored.
- An unknown topic is created when `auto.create.topics.enable` and the client allow it; the answer waits until the topic is usable.
- An answer that would name a leader whose connection to this broker has just ended waits a moment for the election (`broker.suspects`).
- A partition without a leader carries LEADER_NOT_AVAILABLE, one whose leader lacks this listener LISTENER_NOT_FOUND (before version 6 the
  former, too).
- A broker whose session has expired does not name itself as a leader where another one probably leads by now: LEADER_NOT_AVAILABLE
  makes the client ask again. Who asks for topics by name, or for one that has to be created, is disconnected, and tries the others.
- librdkafka is told of fenced brokers too. It forgets a broker that is not listed, and what waits for a coordinator there waits for ever:
  a transaction, also when the broker has returned and others coordinate it.
- A topic that is asked for twice is answered once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NO_TOPIC_ID, NodeId, PartitionKey, TopicId
from raftkafka.broker.authorization.authorized_operations import cluster_operations, topic_operations
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import code_of_missing, create_topics, is_internal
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

API_KEY = 3


def handle(services: Services, request: MetadataRequest, context: RequestContext, respond: Respond) -> None:
    """Answers at once, or after the topics that had to be created exist."""
    request = normalize_topics(request, context.api_version)
    has_ids = any(asked.name is None or asked.topic_id != NO_TOPIC_ID for asked in request.topics or [])
    if has_ids and context.api_version < FIRST_VERSION_WITH_TOPIC_IDS:
        raise ApiError(ErrorCode.INVALID_REQUEST, "topics can be asked for by id only from version 12")
    missing = _topics_to_create(services, request, context)

    def answer() -> None:
        if not (_should_ask_others(services, request) and services.disconnect_if_isolated(context.connection)):
            respond(_describe(services, request, context, {}))

    if not missing:
        if request.topics and len(services.image.brokers) > 1:
            services.suspects.hold(lambda: _leaders(services, request), respond.later(answer), context.now_ms)
        else:
            answer()
        return

    def created(errors: dict[str, ApiError]) -> None:
        if not (errors and services.disconnect_if_isolated(context.connection)):
            respond(_describe(services, request, context, errors))

    create_topics(services, missing, respond.later(created), now_ms=context.now_ms)


def refuse(request: MetadataRequest, error: ApiError, version: int) -> MetadataResponse:
    """From version 13 the response has an error of its own; before, each topic carries it."""
    topics = [
        MetadataResponseTopic(error_code=error.code, name=topic.name if version >= 12 else topic.name or "", topic_id=topic.topic_id)
        for topic in request.topics or []
    ]
    return MetadataResponse(topics=topics, error_code=error.code)


def _leaders(services: Services, request: MetadataRequest) -> set[NodeId]:
    """The leaders that the answer to a request for certain topics would name."""
    return {partition.leader for topic in _known(services, request) for partition in topic.partitions.values()}


def _known(services: Services, request: MetadataRequest) -> list[TopicImage]:
    """The topics that are asked for and exist."""
    topics = services.image.topics
    asked = [topics.by_name.get(topic.name) if topic.name else topics.by_id.get(TopicId(topic.topic_id)) for topic in request.topics or []]
    return [topic for topic in asked if topic is not None]


def _should_ask_others(services: Services, request: MetadataRequest) -> bool:
    """Whether this broker would have to name itself as the leader of what it may lead no more."""
    if not services.replicas.has_lost_session:
        return False
    return any(
        partition.leader == services.node_id and services.replicas.is_probably_replaced(PartitionKey(topic.topic_id, index))
        for topic in _known(services, request)
        for index, partition in topic.partitions.items()
    )


def _topics_to_create(services: Services, request: MetadataRequest, context: RequestContext) -> list[str]:
    if not request.topics or not request.allow_auto_topic_creation or not services.config.auto_create_topics_enable:
        return []
    by_name = services.image.topics.by_name
    return [topic.name for topic in request.topics if topic.name is not None and topic.name not in by_name]


def _describe(services: Services, request: MetadataRequest, context: RequestContext, errors: dict[str, ApiError]) -> MetadataResponse:
    alive = _addresses(services.alive_brokers(), context)
    brokers = alive
    if context.connection.uses_librdkafka and len(alive) < len(services.image.brokers):
        brokers = _addresses([broker for _, broker in sorted(services.image.brokers.items())], context)
    return MetadataResponse(
        brokers=brokers,
        cluster_id=services.cluster_id,
        cluster_authorized_operations=cluster_operations(request.include_cluster_authorized_operations),
        controller_id=_controller_id(services, alive),
        topics=_topics(services, request, context, errors, {broker.node_id for broker in alive}),
    )


def _addresses(brokers: Sequence[BrokerRegistration], context: RequestContext) -> list[MetadataResponseBroker]:
    """Where this client reaches them; those that lack its listener are left out."""
    return [
        MetadataResponseBroker(node_id=broker.node_id, host=address.host, port=address.port, rack=broker.rack)
        for broker in brokers
        if (address := broker.endpoint(context.listener)) is not None
    ]


def _controller_id(services: Services, brokers: list[MetadataResponseBroker]) -> int:
    """The active controller when it is a broker that this client can reach; else any such broker: each forwards (KIP-590)."""
    ids = [broker.node_id for broker in brokers]
    controller = services.channel.controller
    if controller in ids:
        return controller
    return ids[0] if ids else NO_NODE


def _topics(
    services: Services,
    request: MetadataRequest,
    context: RequestContext,
    errors: dict[str, ApiError],
    reachable: set[int],
) -> list[MetadataResponseTopic]:
    topics = services.image.topics
    wants_all = request.topics is None or (context.api_version == 0 and not request.topics)
    if wants_all:
        listed = [_topic(services, topic, reachable, context.api_version) for _, topic in sorted(topics.by_name.items())]
    else:
        listed = [_asked_topic(services, asked, errors, reachable, context.api_version) for asked in request.topics or []]
    for topic in listed:
        if topic.error_code == ErrorCode.NONE:
            topic.topic_authorized_operations = topic_operations(request.include_topic_authorized_operations)
    return listed


def _asked_topic(
    services: Services, asked: MetadataRequestTopic, errors: dict[str, ApiError], reachable: set[int], version: int
) -> MetadataResponseTopic:
    topics = services.image.topics
    if asked.name is None:
        by_id = topics.by_id.get(TopicId(asked.topic_id))
        if by_id is None:
            return MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=asked.topic_id)
        return _topic(services, by_id, reachable, version)
    topic = topics.by_name.get(asked.name)
    if topic is not None:
        return _topic(services, topic, reachable, version)
    error = errors.get(asked.name)
    code = error.code if error is not None else code_of_missing(asked.name)
    return MetadataResponseTopic(error_code=code, name=asked.name, is_internal=is_internal(asked.name))


def _topic(services: Services, topic: TopicImage, reachable: set[int], version: int) -> MetadataResponseTopic:
    def describe() -> Iterator[MetadataResponsePartition]:
        for index, partition in sorted(topic.partitions.items()):
            yield _partition(services, PartitionKey(topic.topic_id, index), partition, reachable, version)

    if services.replicas.has_lost_session:  # what this broker leads then changes with the time
        partitions = list(describe())
    else:
        partitions = services.described_topics.partitions(topic, services.image.brokers, reachable, is_old=version < 6, describe=describe)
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

"""The rights to records, which handlers ask for themselves: Produce and Fetch have codecs of their own, and a session reads
topics that its requests do not name.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.base.rules import Rule
from raftkafka.broker.authorization.checks import client_of, refusal
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.protocol.fetch_codec import FetchPartitionResult, FetchRequestData
from raftkafka.protocol.produce_codec import ProducePartition, ProduceRequestData
from raftkafka.security.authorizer import Client


def _client(services: Services, context: RequestContext) -> Client:
    client = client_of(services, context)
    assert client is not None
    return client


def take_out_unwritable(
    services: Services, context: RequestContext, request: ProduceRequestData
) -> list[tuple[ProducePartition, ApiError]]:
    """Takes out of a produce request what its client may not write, and returns that. A topic id that nobody knows names nothing."""
    client, by_id = _client(services, context), services.image.topics.by_id
    transactional_id = request.transactional_id
    if transactional_id is not None and not client.may(Operation.WRITE, AclResource.TRANSACTIONAL_ID, transactional_id):
        refused = [(partition, refusal(AclResource.TRANSACTIONAL_ID)) for partition in request.partitions]
        request.partitions = []
        return refused
    allowed, refused = [], []
    for partition in request.partitions:
        topic = by_id.get(TopicId(partition.topic_id or b"")) if partition.topic is None else None
        name = partition.topic if topic is None else topic.name
        if name is None or client.may(Operation.WRITE, AclResource.TOPIC, name):
            allowed.append(partition)
        else:
            refused.append((partition, refusal(AclResource.TOPIC)))
    request.partitions = allowed
    return refused


def refused_follower(services: Services, context: RequestContext, request: FetchRequestData) -> list[FetchPartitionResult] | None:
    """The answer to who fetches as another broker and is none; nothing that it says of its log may count (CVE-2018-1288)."""
    if _client(services, context).may_of_cluster(Operation.CLUSTER_ACTION):
        return None
    return [
        FetchPartitionResult(each.topic, each.topic_id, each.partition, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        for each in request.partitions
    ]


def readable(services: Services, context: RequestContext, request: FetchRequestData) -> Callable[[str], bool] | None:
    """Whether a client may read a topic, for each topic of its fetch session at each fetch; None: it may read all."""
    client = _client(services, context)
    if client.authorizer.is_super_user(client.principal):
        return None
    if request.session_epoch > 0 and Rule.ASK_AT_EVERY_FETCH in services.config.disabled_rules:
        return None
    return lambda topic: client.may(Operation.READ, AclResource.TOPIC, topic)


def right_to_share(services: Services, context: RequestContext) -> Callable[[TopicId], None]:
    """What refuses a topic that a member of a share group may not read, each time that its session would."""
    client = client_of(services, context)

    def require(topic_id: TopicId) -> None:
        if client is not None:
            topic = services.image.topics.by_id.get(topic_id)
            if topic is None:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, "this broker knows no such topic")
            if not client.may(Operation.READ, AclResource.TOPIC, topic.name):
                raise refusal(AclResource.TOPIC)

    return require


def sends_reader_away(services: Services, context: RequestContext) -> bool:
    """Disconnects who asks for records while this broker cannot be sure of his rights; whether it did."""
    if services.authorizer is None or services.has_current_acls(context.now_ms):
        return False
    services.close_connection(context.connection, "this broker may not know yet which rights were taken away: others do")
    return True

"""Authorization for producing and consuming records.

The handlers call these functions themselves, because Produce and Fetch have their own codecs, and because a fetch session reads topics that
its requests do not list.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.base.rules import Rule
from raftkafka.broker.authorization.checks import authorization_error, client_of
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


def remove_unauthorized_partitions(
    services: Services, context: RequestContext, request: ProduceRequestData
) -> list[tuple[ProducePartition, ApiError]]:
    """Removes the unauthorized partitions from a Produce request and returns them with their errors.

    An unknown topic id is left for the handler to reject.
    """
    client, by_id = _client(services, context), services.image.topics.by_id
    transactional_id = request.transactional_id
    if transactional_id is not None and not client.may(Operation.WRITE, AclResource.TRANSACTIONAL_ID, transactional_id):
        rejected = [(partition, authorization_error(AclResource.TRANSACTIONAL_ID)) for partition in request.partitions]
        request.partitions = []
        return rejected
    allowed, rejected = [], []
    for partition in request.partitions:
        topic = by_id.get(TopicId(partition.topic_id or b"")) if partition.topic is None else None
        name = partition.topic if topic is None else topic.name
        if name is None or client.may(Operation.WRITE, AclResource.TOPIC, name):
            allowed.append(partition)
        else:
            rejected.append((partition, authorization_error(AclResource.TOPIC)))
    request.partitions = allowed
    return rejected


def reject_unauthorized_follower(
    services: Services, context: RequestContext, request: FetchRequestData
) -> list[FetchPartitionResult] | None:
    """Returns error results if a client without CLUSTER_ACTION fetches as a follower, and None otherwise.

    The leader must not trust the log position in such a request (CVE-2018-1288).
    """
    if _client(services, context).may_on_cluster(Operation.CLUSTER_ACTION):
        return None
    return [
        FetchPartitionResult(each.topic, each.topic_id, each.partition, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        for each in request.partitions
    ]


def readable(services: Services, context: RequestContext, request: FetchRequestData) -> Callable[[str], bool] | None:
    """Returns a predicate that tests READ on a topic, or None if the client may read all topics.

    The predicate is applied to every topic of the fetch session on every fetch.
    """
    client = _client(services, context)
    if client.authorizer.is_super_user(client.principal):
        return None
    unsafe_trust_sessions = Rule.AUTHORIZE_EVERY_FETCH in services.config.disabled_rules
    if request.session_epoch > 0 and unsafe_trust_sessions:
        return None  # a fetch session keeps reading after its ACL is removed
    return lambda topic: client.may(Operation.READ, AclResource.TOPIC, topic)


def share_read_check(services: Services, context: RequestContext) -> Callable[[TopicId], None]:
    """Returns a function that raises `ApiError` if a share consumer lacks READ on a topic. The share session calls it on every access."""
    client = client_of(services, context)

    def require(topic_id: TopicId) -> None:
        if client is not None:
            topic = services.image.topics.by_id.get(topic_id)
            if topic is None:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, "the topic does not exist on this broker")
            if not client.may(Operation.READ, AclResource.TOPIC, topic.name):
                raise authorization_error(AclResource.TOPIC)

    return require


def disconnect_if_acls_stale(services: Services, context: RequestContext) -> bool:
    """Disconnects a consumer if this broker's ACLs may be stale. Returns whether it closed the connection."""
    if services.authorizer is None or services.has_current_acls(context.now_ms):
        return False
    services.reset_connection(context.connection, "this broker's ACLs may be stale; try another broker")
    return True

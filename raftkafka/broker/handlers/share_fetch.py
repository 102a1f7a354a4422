"""ShareFetch (78), versions 1 and 2: a share consumer acknowledges records and acquires new ones (KIP-932).

- Version 2 can set a strict limit on the number of records (KIP-1206), and renew acquisition locks (KIP-1222).
- The first response of a session lists every partition. Later responses omit partitions without records, errors or acknowledgements.
- A broker that does not lead a partition returns the leader and its endpoint. `consumer_byte_rate` applies to share consumers too.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey, TopicId
from raftkafka.broker.authorization.records import disconnect_if_acls_stale, share_read_check
from raftkafka.broker.handlers.fetch import apply_fetch_quota
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages import share_fetch
from raftkafka.protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse

_LEADER_MOVED_CODES = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)


def handle(services: Services, request: ShareFetchRequest, context: RequestContext, respond: Respond) -> None:
    """Responds when the acknowledgements are written, and either records are available or the wait has timed out."""
    require_share_groups(services)
    if disconnect_if_acls_stale(services, context):
        return
    connection = context.connection

    def room() -> int:
        return min(services.config.fetch_max_bytes, connection.room() - sum(map(len, connection.out)))

    def send_response(response: ShareFetchResponse) -> None:
        add_leader_hints(services, response, share_fetch, context.listener)
        if services.quotas.limits_fetch:
            size_bytes = sum(len(partition.records or b"") for topic in response.responses for partition in topic.partitions)
            response.throttle_time_ms = apply_fetch_quota(services, context, size_bytes)
        respond(response)

    services.share.leader.fetch(
        request,
        respond.later(send_response),
        context.instant,
        connection=connection,
        room=room,
        authorize=share_read_check(services, context),
    )


def add_leader_hints(services: Services, response: Any, messages: Any, listener: str) -> None:
    """Adds leader hints for the partitions that this broker does not lead. `messages` is the module that defines the response."""
    endpoints: dict[int, Any] = {}
    for key, partition in _moved_partitions(response.responses):
        registration = services.image.partition(key)
        if registration is None or registration.leader in (NO_NODE, services.node_id):
            continue
        partition.current_leader = messages.LeaderIdAndEpoch(leader_id=registration.leader, leader_epoch=registration.leader_epoch)
        address = services.endpoint(NodeId(registration.leader), listener)
        if address is not None:
            rack = services.image.brokers[registration.leader].rack
            endpoints[registration.leader] = messages.NodeEndpoint(
                node_id=registration.leader, host=address.host, port=address.port, rack=rack
            )
    response.node_endpoints = list(endpoints.values())


def _moved_partitions(topics: Iterable[Any]) -> Iterable[tuple[PartitionKey, Any]]:
    for topic in topics:
        for partition in topic.partitions:
            if partition.error_code in _LEADER_MOVED_CODES:
                yield PartitionKey(TopicId(bytes(topic.topic_id)), partition.partition_index), partition

"""FindCoordinator (10), versions 0 to 6: returns the coordinator of a group, a transactional id or a share-partition.

- The coordinator is the leader of the partition of `__consumer_offsets`, `__transaction_state` or `__share_group_state` that the key hashes
  to. The key of a share-partition is `group:topic id:partition`. From version 4, a request holds several keys.
- The first request creates that internal topic, and the response waits until the topic is usable.
- A broker whose session has expired does not name itself as the coordinator. It disconnects the client, which then tries another broker.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import create_topics
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.messages.find_coordinator import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

TOPIC_OF_KEY_TYPE = {0: OFFSETS_TOPIC, 1: TRANSACTIONS_TOPIC, 2: SHARE_STATE_TOPIC}


def handle(services: Services, request: FindCoordinatorRequest, context: RequestContext, respond: Respond) -> None:
    """Responds at once, or after the internal topic has been created."""
    topic = TOPIC_OF_KEY_TYPE.get(request.key_type)
    if topic is None:
        raise ApiError(ErrorCode.INVALID_REQUEST, "the key type must be 0 (group), 1 (transaction) or 2 (share-partition)")

    def send_response(creation_error: ApiError | None) -> None:
        coordinators = [_coordinator(services, topic, key, context.listener, creation_error) for key in _keys(request, context.api_version)]
        if not (any(each.error_code for each in coordinators) and services.disconnect_if_isolated(context.connection)):
            respond(_response(coordinators, context.api_version))

    if topic in services.image.topics.by_name:
        send_response(None)
        return

    if services.config.like_kafka:
        create_topics(services, [topic], lambda _: None, now_ms=context.now_ms)
        send_response(None)
        return

    def created(errors: dict[str, ApiError]) -> None:
        send_response(errors.get(topic))

    create_topics(services, [topic], respond.later(created), now_ms=context.now_ms)


def error_response(request: FindCoordinatorRequest, error: ApiError, version: int) -> FindCoordinatorResponse:
    """Builds a response with this error for every key."""
    return _response([_error_result(key, error) for key in _keys(request, version)], version)


def _coordinator(services: Services, topic_name: str, key: str, listener: str, creation_error: ApiError | None) -> Coordinator:
    """Returns the coordinator of a key, or an error entry. `creation_error` is the error from creating the internal topic, if any."""
    try:
        if creation_error is not None:
            raise creation_error
        return _locate(services, topic_name, key, listener)
    except ApiError as error:
        return _error_result(key, error)


def _locate(services: Services, topic_name: str, key: str, listener: str) -> Coordinator:
    topic = services.image.topics.by_name.get(topic_name)
    if topic is None:
        raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, f"{topic_name} is being created")
    leader = topic.partitions[partition_for(key, len(topic.partitions))].leader
    if leader == services.node_id and services.channel.is_isolated:
        raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, "this broker is isolated from the controller and may be replaced")
    address = services.endpoint(leader, listener) if leader != NO_NODE else None
    if address is None:
        raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, f"the partition of {topic_name} has no leader now")
    return Coordinator(key=key, node_id=leader, host=address.host, port=address.port)


def _keys(request: FindCoordinatorRequest, version: int) -> list[str]:
    return request.coordinator_keys if version >= 4 else [request.key]


def _error_result(key: str, error: ApiError) -> Coordinator:
    return Coordinator(key=key, node_id=-1, host="", port=-1, error_code=error.code, error_message=error.message or None)


def _response(coordinators: list[Coordinator], version: int) -> FindCoordinatorResponse:
    if version >= 4:
        return FindCoordinatorResponse(coordinators=coordinators)
    first = coordinators[0]
    return FindCoordinatorResponse(
        node_id=first.node_id, host=first.host, port=first.port, error_code=first.error_code, error_message=first.error_message
    )

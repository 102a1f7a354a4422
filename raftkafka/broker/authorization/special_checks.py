"""The authorization checks of the APIs that cannot be composed from the building blocks in `checks.py`."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.authorization.checks import (
    AuthorizationRequest,
    AuthorizationResult,
    any_of,
    authorization_error,
    require_each,
    require_on_cluster,
    split,
)
from raftkafka.broker.requests.requested_topics import normalize_topics
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages import describe_share_group_offsets, offset_delete, offset_fetch

_DENIED = ErrorCode.TOPIC_AUTHORIZATION_FAILED
_TRANSACTIONAL_KEY, _SHARE_KEY = 1, 2


def metadata(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Authorizes a Metadata request.

    A listed topic is denied if the client may not DESCRIBE it, or if the request would auto-create it and the client may not CREATE it. A
    request for all topics returns only those that the client may DESCRIBE.
    """
    client, request = incoming.client, normalize_topics(incoming.request, incoming.version)
    if request.topics is None or (incoming.version == 0 and not request.topics):

        def finish(response: Any) -> None:
            response.topics = [topic for topic in response.topics if client.may(Operation.DESCRIBE, AclResource.TOPIC, topic.name or "")]

        return AuthorizationResult(request, finish=finish)
    creates = incoming.creates_topics and request.allow_auto_topic_creation and not client.may_on_cluster(Operation.CREATE)

    def may(topic: Any) -> bool:
        name = incoming.topic_name(topic)
        if name is None:
            return True  # the handler rejects an unknown topic id
        if not client.may(Operation.DESCRIBE, AclResource.TOPIC, name):
            return False
        exists = name in incoming.image.topics.by_name
        return exists or not creates or client.may(Operation.CREATE, AclResource.TOPIC, name)

    outcome = split(request, "topics", may, authorization_error(AclResource.TOPIC))
    if outcome.request is None and incoming.version > 0:
        outcome.request = attrs.evolve(incoming.request, topics=[])  # every client may list the brokers
    return outcome


def find_coordinator(incoming: AuthorizationRequest) -> AuthorizationResult:
    client, request = incoming.client, incoming.request

    def may(key: str) -> bool:
        if request.key_type == _SHARE_KEY:
            return client.may_on_cluster(Operation.CLUSTER_ACTION)
        return client.may(Operation.DESCRIBE, kind, key)

    kind = AclResource.TRANSACTIONAL_ID if request.key_type == _TRANSACTIONAL_KEY else AclResource.GROUP
    error = authorization_error(AclResource.CLUSTER if request.key_type == _SHARE_KEY else kind)
    if incoming.version >= 4:
        return split(request, "coordinator_keys", may, error)
    if not may(request.key):
        raise error
    return AuthorizationResult(request)


def create_topics(incoming: AuthorizationRequest) -> AuthorizationResult:
    if incoming.client.may_on_cluster(Operation.CREATE):
        return AuthorizationResult(incoming.request)
    return _split_by_name(incoming, AclResource.TOPIC, Operation.CREATE, "topics")


def delete_topics(incoming: AuthorizationRequest) -> AuthorizationResult:
    field = "topics" if incoming.version >= 6 else "topic_names"
    check = any_of(require_on_cluster(Operation.DELETE), require_each(AclResource.TOPIC, Operation.DELETE, field))
    return check(incoming)


def init_producer_id(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Authorizes InitProducerId. Without a transactional id, WRITE on any topic also allows idempotent writes (KIP-679)."""
    client, transactional_id = incoming.client, incoming.request.transactional_id
    if transactional_id is not None:
        if not client.may(Operation.WRITE, AclResource.TRANSACTIONAL_ID, transactional_id):
            raise authorization_error(AclResource.TRANSACTIONAL_ID)
    elif not client.may_on_cluster(Operation.IDEMPOTENT_WRITE) and not client.may_on_any(Operation.WRITE, AclResource.TOPIC):
        raise authorization_error(AclResource.CLUSTER)
    return AuthorizationResult(incoming.request)


def add_partitions_to_txn(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Authorizes AddPartitionsToTxn. Only brokers send version 4 and later. In older versions, one denied topic fails the whole request."""
    client, request = incoming.client, incoming.request
    if incoming.version >= 4:
        return require_on_cluster(Operation.CLUSTER_ACTION)(incoming)
    if not client.may(Operation.WRITE, AclResource.TRANSACTIONAL_ID, request.v3_and_below_transactional_id):
        raise authorization_error(AclResource.TRANSACTIONAL_ID)
    outcome = _split_by_name(incoming, AclResource.TOPIC, Operation.WRITE, "v3_and_below_topics")
    if outcome.rejected and outcome.request is not None:
        outcome.rejected.append((outcome.request, ApiError(ErrorCode.OPERATION_NOT_ATTEMPTED)))
        outcome.request = None
    return outcome


def configs(operation: Operation) -> Any:
    """Returns a check that requires `operation` on each config resource. Resources other than topics and groups count as the cluster."""

    def kind(resource: Any) -> AclResource:
        if resource.resource_type == ResourceType.TOPIC:
            return AclResource.TOPIC
        return AclResource.GROUP if resource.resource_type == ResourceType.GROUP else AclResource.CLUSTER

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        client = incoming.client

        def may(resource: Any) -> bool:
            if kind(resource) == AclResource.CLUSTER:
                return client.may_on_cluster(operation)
            return client.may(operation, kind(resource), resource.resource_name)

        resources = incoming.request.resources
        rejected = [resource for resource in resources if not may(resource)]
        if not rejected:
            return AuthorizationResult(incoming.request)
        allowed = [resource for resource in resources if may(resource)]
        parts = [(attrs.evolve(incoming.request, resources=[resource]), authorization_error(kind(resource))) for resource in rejected]
        return AuthorizationResult(attrs.evolve(incoming.request, resources=allowed) if allowed else None, parts)

    return check


def offset_delete_topics(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Requires READ on each topic. The errors are built here because the handler's error response has no per-topic entries."""
    outcome = _split_by_name(incoming, AclResource.TOPIC, Operation.READ, "topics")
    rejected = [topic for part, _ in outcome.rejected for topic in part.topics]
    if not rejected:
        return outcome

    def finish(response: Any) -> None:
        response.topics += [
            offset_delete.OffsetDeleteResponseTopic(
                name=topic.name,
                partitions=[
                    offset_delete.OffsetDeleteResponsePartition(partition_index=each.partition_index, error_code=_DENIED)
                    for each in topic.partitions
                ],
            )
            for topic in rejected
        ]

    return AuthorizationResult(outcome.request or attrs.evolve(incoming.request, topics=[]), finish=finish)


def offset_fetch_groups(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Requires DESCRIBE on each group and each listed topic. A request for all topics returns only those that the client may DESCRIBE."""
    if incoming.version >= 8:
        topic_error = partial(_denied_offsets, offset_fetch.OffsetFetchResponseTopics, offset_fetch.OffsetFetchResponsePartitions)
        return _offsets_of_groups(incoming, topic_error)
    request = incoming.request
    if not incoming.client.may(Operation.DESCRIBE, AclResource.GROUP, request.group_id):
        raise authorization_error(AclResource.GROUP)
    topics, denied = _allowed(incoming, request.topics)
    topic_error = partial(_denied_offsets, offset_fetch.OffsetFetchResponseTopic, offset_fetch.OffsetFetchResponsePartition)
    return AuthorizationResult(
        attrs.evolve(request, topics=topics), finish=lambda response: _finish_offsets(incoming, response, denied, topic_error)
    )


def share_group_offsets(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Authorizes DescribeShareGroupOffsets in the same way as OffsetFetch."""
    return _offsets_of_groups(incoming, _denied_share_offsets)


def _offsets_of_groups(incoming: AuthorizationRequest, topic_error: Callable[[Any], Any]) -> AuthorizationResult:
    """Authorizes a request for the offsets of several groups. `topic_error` builds the result of a topic that is denied."""
    outcome = _split_by_name(incoming, AclResource.GROUP, Operation.DESCRIBE, "groups", name_field="group_id")
    if outcome.request is None:
        return outcome
    denied_of: dict[str, list[Any]] = {}
    groups = []
    for group in outcome.request.groups:
        topics, denied_of[group.group_id] = _allowed(incoming, group.topics)
        groups.append(attrs.evolve(group, topics=topics))

    def finish(response: Any) -> None:
        for group in response.groups:
            _finish_offsets(incoming, group, denied_of.get(group.group_id, []), topic_error)

    outcome.request, outcome.finish = attrs.evolve(outcome.request, groups=groups), finish
    return outcome


def _split_by_name(
    incoming: AuthorizationRequest, resource_type: AclResource, operation: Operation, field: str, *, name_field: str = "name"
) -> AuthorizationResult:
    """Like `require_each`, for items that always have a name. An empty name is checked like any other."""

    def may(item: Any) -> bool:
        return incoming.client.may(operation, resource_type, getattr(item, name_field))

    return split(incoming.request, field, may, authorization_error(resource_type))


def _denied_offsets(topic_type: Any, partition_type: Any, topic: Any) -> Any:
    rejected = [
        partition_type(partition_index=index, committed_offset=-1, metadata="", error_code=_DENIED) for index in topic.partition_indexes
    ]
    named = {"topic_id": topic.topic_id} if getattr(topic, "topic_id", None) else {}
    return topic_type(name=topic.name, partitions=rejected, **named)


def _denied_share_offsets(topic: Any) -> Any:
    partition_type = describe_share_group_offsets.DescribeShareGroupOffsetsResponsePartition
    rejected = [partition_type(partition_index=index, start_offset=-1, error_code=_DENIED) for index in topic.partitions]
    return describe_share_group_offsets.DescribeShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, partitions=rejected)


def _allowed(incoming: AuthorizationRequest, topics: list[Any] | None) -> tuple[list[Any] | None, list[Any]]:
    """Splits topics into those that the client may DESCRIBE and the rest."""
    if topics is None:
        return None, []
    return [topic for topic in topics if _may_describe(incoming, topic)], [topic for topic in topics if not _may_describe(incoming, topic)]


def _may_describe(incoming: AuthorizationRequest, topic: Any) -> bool:
    name = incoming.topic_name(topic)
    return name is None or incoming.client.may(Operation.DESCRIBE, AclResource.TOPIC, name)


def _finish_offsets(incoming: AuthorizationRequest, response: Any, denied: list[Any], topic_error: Callable[[Any], Any]) -> None:
    """Removes the topics that the client may not DESCRIBE from the response, and adds errors for those that the request listed."""
    response.topics = [topic for topic in response.topics if _may_describe(incoming, topic)]
    response.topics += map(topic_error, denied)

"""The authorization checks of the APIs that cannot be composed from the building blocks in `checks.py`."""

from __future__ import annotations

from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.authorization.checks import Question, Verdict, refusal, split
from raftkafka.broker.requests.requested_topics import normalize_topics
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages import describe_share_group_offsets, offset_delete, offset_fetch

_DENIED = ErrorCode.TOPIC_AUTHORIZATION_FAILED
_TRANSACTIONAL_KEY, _SHARE_KEY = 1, 2


def metadata(question: Question) -> Verdict:
    """Authorizes a Metadata request.

    A listed topic is denied if the client may not DESCRIBE it, or if the request would auto-create it and the client may not CREATE it. A
    request for all topics returns only those that the client may DESCRIBE.
    """
    client, request = question.client, normalize_topics(question.request, question.version)
    if request.topics is None or (question.version == 0 and not request.topics):

        def finish(response: Any) -> None:
            response.topics = [topic for topic in response.topics if client.may(Operation.DESCRIBE, AclResource.TOPIC, topic.name or "")]

        return Verdict(request, finish=finish)
    creates = question.creates_topics and request.allow_auto_topic_creation and not client.may_of_cluster(Operation.CREATE)

    def may(topic: Any) -> bool:
        name = question.topic_name(topic)
        if name is None:
            return True  # the handler rejects an unknown topic id
        if not client.may(Operation.DESCRIBE, AclResource.TOPIC, name):
            return False
        exists = name in question.image.topics.by_name
        return exists or not creates or client.may(Operation.CREATE, AclResource.TOPIC, name)

    verdict = split(request, "topics", may, refusal(AclResource.TOPIC))
    if verdict.request is None and question.version > 0:
        verdict.request = attrs.evolve(question.request, topics=[])  # every client may list the brokers
    return verdict


def find_coordinator(question: Question) -> Verdict:
    client, request = question.client, question.request

    def may(key: str) -> bool:
        if request.key_type == _SHARE_KEY:
            return client.may_of_cluster(Operation.CLUSTER_ACTION)
        return client.may(Operation.DESCRIBE, kind, key)

    kind = AclResource.TRANSACTIONAL_ID if request.key_type == _TRANSACTIONAL_KEY else AclResource.GROUP
    error = refusal(AclResource.CLUSTER if request.key_type == _SHARE_KEY else kind)
    if question.version >= 4:
        return split(request, "coordinator_keys", may, error)
    if not may(request.key):
        raise error
    return Verdict(request)


def create_topics(question: Question) -> Verdict:
    client = question.client
    if client.may_of_cluster(Operation.CREATE):
        return Verdict(question.request)
    return split(
        question.request, "topics", lambda topic: client.may(Operation.CREATE, AclResource.TOPIC, topic.name), refusal(AclResource.TOPIC)
    )


def delete_topics(question: Question) -> Verdict:
    client = question.client
    if client.may_of_cluster(Operation.DELETE):
        return Verdict(question.request)

    def may(topic: Any) -> bool:
        name = question.topic_name(topic)
        return name is None or client.may(Operation.DELETE, AclResource.TOPIC, name)

    return split(question.request, "topics" if question.version >= 6 else "topic_names", may, refusal(AclResource.TOPIC))


def init_producer_id(question: Question) -> Verdict:
    """Authorizes InitProducerId. Without a transactional id, WRITE on any topic also allows idempotent writes (KIP-679)."""
    client, transactional_id = question.client, question.request.transactional_id
    if transactional_id is not None:
        if not client.may(Operation.WRITE, AclResource.TRANSACTIONAL_ID, transactional_id):
            raise refusal(AclResource.TRANSACTIONAL_ID)
    elif not client.may_of_cluster(Operation.IDEMPOTENT_WRITE) and not client.may_of_any(Operation.WRITE, AclResource.TOPIC):
        raise refusal(AclResource.CLUSTER)
    return Verdict(question.request)


def add_partitions_to_txn(question: Question) -> Verdict:
    """Authorizes AddPartitionsToTxn. Only brokers send version 4 and later. In older versions, one denied topic fails the whole request."""
    client, request = question.client, question.request
    if question.version >= 4:
        if not client.may_of_cluster(Operation.CLUSTER_ACTION):
            raise refusal(AclResource.CLUSTER)
        return Verdict(request)
    if not client.may(Operation.WRITE, AclResource.TRANSACTIONAL_ID, request.v3_and_below_transactional_id):
        raise refusal(AclResource.TRANSACTIONAL_ID)
    verdict = split(
        request,
        "v3_and_below_topics",
        lambda topic: client.may(Operation.WRITE, AclResource.TOPIC, topic.name),
        refusal(AclResource.TOPIC),
    )
    if verdict.refused and verdict.request is not None:
        verdict.refused.append((verdict.request, ApiError(ErrorCode.OPERATION_NOT_ATTEMPTED)))
        verdict.request = None
    return verdict


def configs(operation: Operation) -> Any:
    """Returns a check that requires `operation` on each config resource. Resources other than topics and groups count as the cluster."""

    def kind(resource: Any) -> AclResource:
        if resource.resource_type == ResourceType.TOPIC:
            return AclResource.TOPIC
        return AclResource.GROUP if resource.resource_type == ResourceType.GROUP else AclResource.CLUSTER

    def judge(question: Question) -> Verdict:
        client = question.client

        def may(resource: Any) -> bool:
            if kind(resource) == AclResource.CLUSTER:
                return client.may_of_cluster(operation)
            return client.may(operation, kind(resource), resource.resource_name)

        resources = question.request.resources
        refused = [resource for resource in resources if not may(resource)]
        if not refused:
            return Verdict(question.request)
        allowed = [resource for resource in resources if may(resource)]
        parts = [(attrs.evolve(question.request, resources=[resource]), refusal(kind(resource))) for resource in refused]
        return Verdict(attrs.evolve(question.request, resources=allowed) if allowed else None, parts)

    return judge


def offset_delete_topics(question: Question) -> Verdict:
    """Requires READ on each topic. The errors are built here because the handler's error response has no per-topic entries."""
    client = question.client
    verdict = split(
        question.request, "topics", lambda topic: client.may(Operation.READ, AclResource.TOPIC, topic.name), refusal(AclResource.TOPIC)
    )
    refused = [topic for part, _ in verdict.refused for topic in part.topics]
    if not refused:
        return verdict

    def finish(response: Any) -> None:
        response.topics += [
            offset_delete.OffsetDeleteResponseTopic(
                name=topic.name,
                partitions=[
                    offset_delete.OffsetDeleteResponsePartition(partition_index=each.partition_index, error_code=_DENIED)
                    for each in topic.partitions
                ],
            )
            for topic in refused
        ]

    return Verdict(verdict.request or attrs.evolve(question.request, topics=[]), finish=finish)


def offset_fetch_groups(question: Question) -> Verdict:
    """Requires DESCRIBE on each group and each listed topic. A request for all topics returns only those that the client may DESCRIBE."""
    client, request = question.client, question.request

    def may_describe_group(group_id: str) -> bool:
        return client.may(Operation.DESCRIBE, AclResource.GROUP, group_id)

    if question.version < 8:
        if not may_describe_group(request.group_id):
            raise refusal(AclResource.GROUP)
        topics, denied = _allowed(question, request.topics)
        response_types = (offset_fetch.OffsetFetchResponseTopic, offset_fetch.OffsetFetchResponsePartition)
        return Verdict(
            attrs.evolve(request, topics=topics), finish=lambda response: _finish_offsets(question, response, denied, response_types)
        )
    verdict = split(request, "groups", lambda group: may_describe_group(group.group_id), refusal(AclResource.GROUP))
    if verdict.request is None:
        return verdict
    denied_of: dict[str, list[Any]] = {}
    groups = []
    for group in verdict.request.groups:
        topics, denied_of[group.group_id] = _allowed(question, group.topics)
        groups.append(attrs.evolve(group, topics=topics))
    newer_types = (offset_fetch.OffsetFetchResponseTopics, offset_fetch.OffsetFetchResponsePartitions)

    def finish(response: Any) -> None:
        for group in response.groups:
            _finish_offsets(question, group, denied_of.get(group.group_id, []), newer_types)

    verdict.request, verdict.finish = attrs.evolve(verdict.request, groups=groups), finish
    return verdict


def share_group_offsets(question: Question) -> Verdict:
    """Authorizes DescribeShareGroupOffsets in the same way as OffsetFetch."""
    client = question.client
    verdict = split(
        question.request,
        "groups",
        lambda group: client.may(Operation.DESCRIBE, AclResource.GROUP, group.group_id),
        refusal(AclResource.GROUP),
    )
    if verdict.request is None:
        return verdict
    denied_of: dict[str, list[Any]] = {}
    groups = []
    for group in verdict.request.groups:
        topics, denied_of[group.group_id] = _allowed(question, group.topics)
        groups.append(attrs.evolve(group, topics=topics))

    def finish(response: Any) -> None:
        for group in response.groups:
            group.topics = [topic for topic in group.topics if _may_know(question, topic)]
            group.topics += map(_denied_share_offsets, denied_of.get(group.group_id, ()))

    verdict.request, verdict.finish = attrs.evolve(verdict.request, groups=groups), finish
    return verdict


def _denied_share_offsets(topic: Any) -> Any:
    partition_type = describe_share_group_offsets.DescribeShareGroupOffsetsResponsePartition
    refused = [partition_type(partition_index=index, start_offset=-1, error_code=_DENIED) for index in topic.partitions]
    return describe_share_group_offsets.DescribeShareGroupOffsetsResponseTopic(topic_name=topic.topic_name, partitions=refused)


def _allowed(question: Question, topics: list[Any] | None) -> tuple[list[Any] | None, list[Any]]:
    """Splits topics into those that the client may DESCRIBE and the rest."""
    if topics is None:
        return None, []
    return [topic for topic in topics if _may_know(question, topic)], [topic for topic in topics if not _may_know(question, topic)]


def _may_know(question: Question, topic: Any) -> bool:
    name = question.topic_name(topic)
    return name is None or question.client.may(Operation.DESCRIBE, AclResource.TOPIC, name)


def _finish_offsets(question: Question, response: Any, denied: list[Any], response_types: tuple[Any, Any]) -> None:
    """Removes the topics that the client may not DESCRIBE from the response, and adds errors for those that the request listed."""
    topic_type, partition_type = response_types
    response.topics = [topic for topic in response.topics if _may_know(question, topic)]
    for topic in denied:
        refused = [
            partition_type(partition_index=index, committed_offset=-1, metadata="", error_code=_DENIED) for index in topic.partition_indexes
        ]
        named = {"topic_id": topic.topic_id} if getattr(topic, "topic_id", None) else {}
        response.topics.append(topic_type(name=topic.name, partitions=refused, **named))

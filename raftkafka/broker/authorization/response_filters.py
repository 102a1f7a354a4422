"""Filters that remove from a response everything that the client may not DESCRIBE, and fill in the client's authorized operations."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.authorization.authorized_operations import (
    CLUSTER_POSSIBLE,
    GROUP_POSSIBLE,
    NOT_REQUESTED,
    TOPIC_POSSIBLE,
)
from raftkafka.broker.authorization.checks import AclCheck, AuthorizationRequest, AuthorizationResult
from raftkafka.metadata.acls import CLUSTER_NAME, AclResource, Operation
from raftkafka.security.authorizer import Client

ResponseFilter = Callable[[Client, Any], None]


def filter_response(finish: ResponseFilter) -> AclCheck:
    """Returns a check that allows the request and applies `finish` to its response."""

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        client = incoming.client
        return AuthorizationResult(incoming.request, finish=lambda response: finish(client, response))

    return check


def keep_describable(field: str, resource_type: AclResource, name: str) -> ResponseFilter:
    """Returns a filter that removes from the list in `field` every item that the client may not DESCRIBE."""

    def finish(client: Client, response: Any) -> None:
        items = getattr(response, field) or []
        setattr(response, field, [each for each in items if client.may(Operation.DESCRIBE, resource_type, getattr(each, name) or "")])

    return finish


def filter_listed_groups(client: Client, response: Any) -> None:
    """Filters a ListGroups response. A client with DESCRIBE on the cluster sees all groups."""
    if not client.may_on_cluster(Operation.DESCRIBE):
        keep_describable("groups", AclResource.GROUP, "group_id")(client, response)


def filter_transaction_topics(client: Client, response: Any) -> None:
    """Removes from a DescribeTransactions response the topics that the client may not DESCRIBE."""
    for state in response.transaction_states:
        keep_describable("topics", AclResource.TOPIC, "topic")(client, state)


def filter_described_groups(client: Client, response: Any) -> None:
    """Hides a group in a ConsumerGroupDescribe or ShareGroupDescribe response unless the client may DESCRIBE its assigned topics."""
    for index, group in enumerate(response.groups):
        topics = {
            part.topic_name
            for member in group.members
            for assignment in (member.assignment, getattr(member, "target_assignment", member.assignment))
            for part in assignment.topic_partitions
        }
        if not all(client.may(Operation.DESCRIBE, AclResource.TOPIC, name) for name in topics):
            response.groups[index] = type(group)(
                group_id=group.group_id,
                error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
                error_message="The group has described topic(s) that the client is not authorized to describe.",
            )


def fill_authorized_operations(client: Client, response: Any) -> None:
    """Fills the `authorized_operations` fields that the client requested with its actual permissions."""
    if getattr(response, "cluster_authorized_operations", NOT_REQUESTED) != NOT_REQUESTED:
        knows = client.may_on_cluster(Operation.DESCRIBE)
        response.cluster_authorized_operations = client.operations(CLUSTER_POSSIBLE, AclResource.CLUSTER, CLUSTER_NAME) if knows else 0
    for topic in getattr(response, "topics", ()):
        if topic.topic_authorized_operations != NOT_REQUESTED:
            topic.topic_authorized_operations = client.operations(TOPIC_POSSIBLE, AclResource.TOPIC, topic.name or "")
    for group in getattr(response, "groups", ()):
        if group.authorized_operations != NOT_REQUESTED:
            group.authorized_operations = client.operations(GROUP_POSSIBLE, AclResource.GROUP, group.group_id)


def filter_created_configs(client: Client, response: Any) -> None:
    """Removes a new topic's configs from a CreateTopics response unless the client has DESCRIBE_CONFIGS on the topic."""
    for topic in response.topics:
        if topic.error_code == ErrorCode.NONE and not client.may(Operation.DESCRIBE_CONFIGS, AclResource.TOPIC, topic.name):
            topic.topic_config_error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
            topic.num_partitions = topic.replication_factor = -1
            topic.configs = None

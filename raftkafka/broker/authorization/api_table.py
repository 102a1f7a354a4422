"""The authorization check of each API, and the code that applies it to a request."""

from __future__ import annotations

from collections.abc import Mapping
from operator import attrgetter
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.authorization import response_filters, special_checks
from raftkafka.broker.authorization.checks import (
    AclCheck,
    AuthorizationRequest,
    AuthorizationResult,
    all_of,
    allow_all,
    any_of,
    authorization_error,
    client_of,
    join,
    require,
    require_each,
    require_on_cluster,
    sort_like,
)
from raftkafka.broker.authorization.response_filters import filter_response
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.metadata.image import MetadataImage
from raftkafka.security.authorizer import Client

GROUP, TOPIC, TRANSACTIONAL_ID = AclResource.GROUP, AclResource.TOPIC, AclResource.TRANSACTIONAL_ID
READ, WRITE, DELETE, ALTER, DESCRIBE = Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.DESCRIBE
CLUSTER_ACTION = Operation.CLUSTER_ACTION


def _subscribed(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Rejects a group heartbeat if the member lacks DESCRIBE on any topic that it subscribes to."""
    names = incoming.request.subscribed_topic_names or ()
    if not all(incoming.client.may(DESCRIBE, TOPIC, name) for name in names):
        raise authorization_error(TOPIC)
    return AuthorizationResult(incoming.request)


def _readable(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Rejects a change to a share group's offsets if the client lacks READ on any of the topics."""
    names = [incoming.topic_name(topic) for topic in incoming.request.topics]
    if not all(name is None or incoming.client.may(READ, TOPIC, name) for name in names):
        raise authorization_error(TOPIC)
    return AuthorizationResult(incoming.request)


def _balance_without_execution(incoming: AuthorizationRequest) -> AuthorizationResult:
    if incoming.request.execute:
        raise authorization_error(AclResource.CLUSTER)
    return require_on_cluster(DESCRIBE)(incoming)


_AUTHORIZED_OPERATIONS = filter_response(response_filters.fill_authorized_operations)

CHECKS: Mapping[int, AclCheck] = {
    2: require_each(TOPIC, DESCRIBE, "topics"),
    3: all_of(special_checks.metadata, _AUTHORIZED_OPERATIONS),
    8: all_of(require(GROUP, READ, "group_id"), require_each(TOPIC, READ, "topics")),
    9: special_checks.offset_fetch_groups,
    10: special_checks.find_coordinator,
    11: require(GROUP, READ, "group_id"),
    12: require(GROUP, READ, "group_id"),
    13: require(GROUP, READ, "group_id"),
    14: require(GROUP, READ, "group_id"),
    15: all_of(require_each(GROUP, DESCRIBE, "groups"), _AUTHORIZED_OPERATIONS),
    16: filter_response(response_filters.filter_listed_groups),
    17: allow_all,
    18: allow_all,
    19: all_of(special_checks.create_topics, filter_response(response_filters.filter_created_configs)),
    20: special_checks.delete_topics,
    21: require_each(TOPIC, DELETE, "topics"),
    22: special_checks.init_producer_id,
    23: any_of(require_on_cluster(CLUSTER_ACTION), require_each(TOPIC, DESCRIBE, "topics")),
    24: special_checks.add_partitions_to_txn,
    25: all_of(require(TRANSACTIONAL_ID, WRITE, "transactional_id"), require(GROUP, READ, "group_id")),
    26: require(TRANSACTIONAL_ID, WRITE, "transactional_id"),
    27: require_on_cluster(ALTER, CLUSTER_ACTION),
    28: all_of(require(TRANSACTIONAL_ID, WRITE, "transactional_id"), require(GROUP, READ, "group_id"), require_each(TOPIC, READ, "topics")),
    29: require_on_cluster(DESCRIBE),
    30: require_on_cluster(ALTER),
    31: require_on_cluster(ALTER),
    32: special_checks.configs(Operation.DESCRIBE_CONFIGS),
    33: special_checks.configs(Operation.ALTER_CONFIGS),
    34: require_on_cluster(ALTER),
    35: require_on_cluster(DESCRIBE),
    36: allow_all,
    37: require_each(TOPIC, ALTER, "topics"),
    42: require_each(GROUP, DELETE, "groups_names"),
    43: require_on_cluster(ALTER),
    44: special_checks.configs(Operation.ALTER_CONFIGS),
    45: require_on_cluster(ALTER),
    46: require_on_cluster(DESCRIBE),
    47: all_of(require(GROUP, DELETE, "group_id"), special_checks.offset_delete_topics),
    48: require_on_cluster(Operation.DESCRIBE_CONFIGS),
    49: require_on_cluster(Operation.ALTER_CONFIGS),
    50: require_on_cluster(DESCRIBE),
    51: require_on_cluster(ALTER),
    55: require_on_cluster(DESCRIBE),
    57: require_on_cluster(ALTER),
    60: _AUTHORIZED_OPERATIONS,
    61: require_each(TOPIC, READ, "topics"),
    64: require_on_cluster(ALTER),
    65: all_of(require_each(TRANSACTIONAL_ID, DESCRIBE, "transactional_ids"), filter_response(response_filters.filter_transaction_topics)),
    66: filter_response(response_filters.keep_describable("transaction_states", TRANSACTIONAL_ID, "transactional_id")),
    68: all_of(require(GROUP, READ, "group_id"), _subscribed),
    69: all_of(
        require_each(GROUP, DESCRIBE, "group_ids"), filter_response(response_filters.filter_described_groups), _AUTHORIZED_OPERATIONS
    ),
    74: require_on_cluster(Operation.DESCRIBE_CONFIGS),
    75: all_of(require_each(TOPIC, DESCRIBE, "topics"), _AUTHORIZED_OPERATIONS),
    76: all_of(require(GROUP, READ, "group_id"), _subscribed),
    77: all_of(
        require_each(GROUP, DESCRIBE, "group_ids"), filter_response(response_filters.filter_described_groups), _AUTHORIZED_OPERATIONS
    ),
    78: require(GROUP, READ, "group_id"),
    79: require(GROUP, READ, "group_id"),
    80: require_on_cluster(ALTER),
    81: require_on_cluster(ALTER),
    90: special_checks.share_group_offsets,
    91: all_of(require(GROUP, READ, "group_id"), _readable),
    92: all_of(require(GROUP, DELETE, "group_id"), _readable),
    10_001: any_of(require_on_cluster(ALTER), _balance_without_execution),
    10_002: require_on_cluster(DESCRIBE),
}
"""The check of each API. The Produce, Fetch, ShareFetch and ShareAcknowledge handlers check topic ACLs themselves (`records.py`)."""


def authorize(
    client: Client, api_key: int, request: Any, version: int, image: MetadataImage, *, creates_topics: bool = False
) -> AuthorizationResult:
    """Runs the API's check on a request. Raises `ApiError` if the whole request is denied with a single error."""
    return CHECKS.get(api_key, require_on_cluster(CLUSTER_ACTION))(AuthorizationRequest(client, request, version, image, creates_topics))


def authorize_and_handle(chosen: Any, services: Any, request: Any, context: Any, respond: Any) -> None:
    """Passes the authorized part of a request to the handler, and adds errors for the denied parts to the response."""
    client = client_of(services, context)
    assert client is not None
    outcome = authorize(
        client, context.api_key, request, context.api_version, services.image, creates_topics=services.config.auto_create_topics_enable
    )
    rejected = [chosen.error_response(part, error, context.api_version) for part, error in outcome.rejected]

    def finish(response: Any) -> None:
        if outcome.finish is not None:
            outcome.finish(response)
        for part in rejected:
            join(response, part)
        if rejected:
            _restore_order(context.api_key, request, response)

    if outcome.request is None:
        first = rejected.pop(0)
        for part in rejected:
            join(first, part)
        respond(first)
        return
    respond.finish = finish
    chosen.handle(services, outcome.request, context, respond)


def _restore_order(api_key: int, request: Any, response: Any) -> None:
    """Moves unauthorized entries from the end of the response to their place in the request, for the APIs where Kafka keeps that order."""
    match api_key:
        case 9 | 90:  # OffsetFetch, DescribeShareGroupOffsets
            sort_like(response.groups, attrgetter("group_id"), (group.group_id for group in request.groups))
        case 10:  # FindCoordinator
            sort_like(response.coordinators, attrgetter("key"), request.coordinator_keys)
        case 33 | 44:  # AlterConfigs, IncrementalAlterConfigs
            resource = attrgetter("resource_type", "resource_name")
            sort_like(response.responses, resource, map(resource, request.resources))


def check_forwarded(client: Client, api_key: int, request: Any, version: int, image: MetadataImage) -> None:
    """Authorizes a forwarded request again on the controller, because ACLs may have been removed since the broker checked it."""
    outcome = authorize(client, api_key, request, version, image)
    if outcome.rejected:
        raise ApiError(outcome.rejected[0][1].code or ErrorCode.CLUSTER_AUTHORIZATION_FAILED, outcome.rejected[0][1].message)

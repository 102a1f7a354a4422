"""The authorization check of each API, and the code that applies it to a request."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import Any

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
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.security.authorizer import Client

GROUP = AclResource.GROUP
TOPIC = AclResource.TOPIC
TRANSACTIONAL_ID = AclResource.TRANSACTIONAL_ID
READ = Operation.READ
WRITE = Operation.WRITE
DELETE = Operation.DELETE
ALTER = Operation.ALTER
DESCRIBE = Operation.DESCRIBE
CLUSTER_ACTION = Operation.CLUSTER_ACTION


def _subscribed(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Rejects a group heartbeat if the member lacks DESCRIBE on any topic that it subscribes to."""
    names = incoming.request.subscribed_topic_names or ()
    if not all(incoming.client.may(DESCRIBE, TOPIC, name) for name in names):
        raise authorization_error(TOPIC)
    return AuthorizationResult(incoming.request)


def _balance_without_execution(incoming: AuthorizationRequest) -> AuthorizationResult:
    if incoming.request.execute:
        raise authorization_error(AclResource.CLUSTER)
    return require_on_cluster(DESCRIBE)(incoming)


_AUTHORIZED_OPERATIONS = filter_response(response_filters.fill_authorized_operations)

CHECKS: Mapping[int, AclCheck] = {
    ApiKey.LIST_OFFSETS: require_each(TOPIC, DESCRIBE, "topics"),
    ApiKey.METADATA: all_of(special_checks.metadata, _AUTHORIZED_OPERATIONS),
    ApiKey.OFFSET_COMMIT: all_of(require(GROUP, READ, "group_id"), require_each(TOPIC, READ, "topics")),
    ApiKey.OFFSET_FETCH: special_checks.offset_fetch_groups,
    ApiKey.FIND_COORDINATOR: special_checks.find_coordinator,
    ApiKey.JOIN_GROUP: require(GROUP, READ, "group_id"),
    ApiKey.HEARTBEAT: require(GROUP, READ, "group_id"),
    ApiKey.LEAVE_GROUP: require(GROUP, READ, "group_id"),
    ApiKey.SYNC_GROUP: require(GROUP, READ, "group_id"),
    ApiKey.DESCRIBE_GROUPS: all_of(require_each(GROUP, DESCRIBE, "groups"), _AUTHORIZED_OPERATIONS),
    ApiKey.LIST_GROUPS: filter_response(response_filters.filter_listed_groups),
    ApiKey.SASL_HANDSHAKE: allow_all,
    ApiKey.API_VERSIONS: allow_all,
    ApiKey.CREATE_TOPICS: all_of(special_checks.create_topics, filter_response(response_filters.filter_created_configs)),
    ApiKey.DELETE_TOPICS: special_checks.delete_topics,
    ApiKey.DELETE_RECORDS: require_each(TOPIC, DELETE, "topics"),
    ApiKey.INIT_PRODUCER_ID: special_checks.init_producer_id,
    ApiKey.OFFSET_FOR_LEADER_EPOCH: any_of(require_on_cluster(CLUSTER_ACTION), require_each(TOPIC, DESCRIBE, "topics")),
    ApiKey.ADD_PARTITIONS_TO_TXN: special_checks.add_partitions_to_txn,
    ApiKey.ADD_OFFSETS_TO_TXN: all_of(require(TRANSACTIONAL_ID, WRITE, "transactional_id"), require(GROUP, READ, "group_id")),
    ApiKey.END_TXN: require(TRANSACTIONAL_ID, WRITE, "transactional_id"),
    ApiKey.WRITE_TXN_MARKERS: require_on_cluster(ALTER, CLUSTER_ACTION),
    ApiKey.TXN_OFFSET_COMMIT: all_of(
        require(TRANSACTIONAL_ID, WRITE, "transactional_id"), require(GROUP, READ, "group_id"), require_each(TOPIC, READ, "topics")
    ),
    ApiKey.DESCRIBE_ACLS: require_on_cluster(DESCRIBE),
    ApiKey.CREATE_ACLS: require_on_cluster(ALTER),
    ApiKey.DELETE_ACLS: require_on_cluster(ALTER),
    ApiKey.DESCRIBE_CONFIGS: special_checks.configs(Operation.DESCRIBE_CONFIGS),
    ApiKey.ALTER_CONFIGS: special_checks.configs(Operation.ALTER_CONFIGS),
    ApiKey.ALTER_REPLICA_LOG_DIRS: require_on_cluster(ALTER),
    ApiKey.DESCRIBE_LOG_DIRS: require_on_cluster(DESCRIBE),
    ApiKey.SASL_AUTHENTICATE: allow_all,
    ApiKey.CREATE_PARTITIONS: require_each(TOPIC, ALTER, "topics"),
    ApiKey.DELETE_GROUPS: require_each(GROUP, DELETE, "groups_names"),
    ApiKey.ELECT_LEADERS: require_on_cluster(ALTER),
    ApiKey.INCREMENTAL_ALTER_CONFIGS: special_checks.configs(Operation.ALTER_CONFIGS),
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: require_on_cluster(ALTER),
    ApiKey.LIST_PARTITION_REASSIGNMENTS: require_on_cluster(DESCRIBE),
    ApiKey.OFFSET_DELETE: all_of(require(GROUP, DELETE, "group_id"), special_checks.offset_delete_topics),
    ApiKey.DESCRIBE_CLIENT_QUOTAS: require_on_cluster(Operation.DESCRIBE_CONFIGS),
    ApiKey.ALTER_CLIENT_QUOTAS: require_on_cluster(Operation.ALTER_CONFIGS),
    ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS: require_on_cluster(DESCRIBE),
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: require_on_cluster(ALTER),
    ApiKey.DESCRIBE_QUORUM: require_on_cluster(DESCRIBE),
    ApiKey.UPDATE_FEATURES: require_on_cluster(ALTER),
    ApiKey.DESCRIBE_CLUSTER: _AUTHORIZED_OPERATIONS,
    ApiKey.DESCRIBE_PRODUCERS: require_each(TOPIC, READ, "topics"),
    ApiKey.UNREGISTER_BROKER: require_on_cluster(ALTER),
    ApiKey.DESCRIBE_TRANSACTIONS: all_of(
        require_each(TRANSACTIONAL_ID, DESCRIBE, "transactional_ids"), filter_response(response_filters.filter_transaction_topics)
    ),
    ApiKey.LIST_TRANSACTIONS: filter_response(
        response_filters.keep_describable("transaction_states", TRANSACTIONAL_ID, "transactional_id")
    ),
    ApiKey.CONSUMER_GROUP_HEARTBEAT: all_of(require(GROUP, READ, "group_id"), _subscribed),
    ApiKey.CONSUMER_GROUP_DESCRIBE: all_of(
        require_each(GROUP, DESCRIBE, "group_ids"), filter_response(response_filters.filter_described_groups), _AUTHORIZED_OPERATIONS
    ),
    ApiKey.LIST_CONFIG_RESOURCES: require_on_cluster(Operation.DESCRIBE_CONFIGS),
    ApiKey.DESCRIBE_TOPIC_PARTITIONS: all_of(require_each(TOPIC, DESCRIBE, "topics"), _AUTHORIZED_OPERATIONS),
    ApiKey.SHARE_GROUP_HEARTBEAT: all_of(require(GROUP, READ, "group_id"), _subscribed),
    ApiKey.SHARE_GROUP_DESCRIBE: all_of(
        require_each(GROUP, DESCRIBE, "group_ids"), filter_response(response_filters.filter_described_groups), _AUTHORIZED_OPERATIONS
    ),
    ApiKey.SHARE_FETCH: require(GROUP, READ, "group_id"),
    ApiKey.SHARE_ACKNOWLEDGE: require(GROUP, READ, "group_id"),
    ApiKey.ADD_RAFT_VOTER: require_on_cluster(ALTER),
    ApiKey.REMOVE_RAFT_VOTER: require_on_cluster(ALTER),
    ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: special_checks.share_group_offsets,
    ApiKey.ALTER_SHARE_GROUP_OFFSETS: all_of(require(GROUP, READ, "group_id"), require_each(TOPIC, READ, "topics")),
    ApiKey.DELETE_SHARE_GROUP_OFFSETS: all_of(require(GROUP, DELETE, "group_id"), require_each(TOPIC, READ, "topics")),
    ApiKey.BALANCE_CLUSTER: any_of(require_on_cluster(ALTER), _balance_without_execution),
    ApiKey.DESCRIBE_FAILURES: require_on_cluster(DESCRIBE),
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
    if outcome.request is None:
        first = rejected.pop(0)
        for part in rejected:
            join(first, part)
        respond(first)
        return
    respond.finish = lambda response: complete_response(response, context.api_key, request, outcome, rejected)
    chosen.handle(services, outcome.request, context, respond)


def complete_response(response: Any, api_key: int, request: Any, outcome: AuthorizationResult, rejected: Sequence[Any]) -> None:
    """Filters the response to the authorized part of a request, and adds the error responses in `rejected` to it."""
    if outcome.finish is not None:
        outcome.finish(response)
    for part in rejected:
        join(response, part)
    if rejected:
        _restore_order(api_key, request, response)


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

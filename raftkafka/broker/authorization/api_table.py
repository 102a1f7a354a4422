"""The authorization check of each API, and the code that applies it to a request."""

from __future__ import annotations

from collections.abc import Mapping
from operator import attrgetter
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.authorization import response_filters, special_checks
from raftkafka.broker.authorization.checks import (
    Judge,
    Question,
    Verdict,
    all_of,
    any_of,
    client_of,
    each,
    free,
    join,
    of_cluster,
    refusal,
    sort_like,
    whole,
)
from raftkafka.broker.authorization.response_filters import finishing
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.metadata.image import MetadataImage
from raftkafka.security.authorizer import Client

GROUP, TOPIC, TRANSACTIONAL_ID = AclResource.GROUP, AclResource.TOPIC, AclResource.TRANSACTIONAL_ID
READ, WRITE, DELETE, ALTER, DESCRIBE = Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.DESCRIBE
CLUSTER_ACTION = Operation.CLUSTER_ACTION


def _subscribed(question: Question) -> Verdict:
    """Rejects a group heartbeat if the member lacks DESCRIBE on any topic that it subscribes to."""
    names = question.request.subscribed_topic_names or ()
    if not all(question.client.may(DESCRIBE, TOPIC, name) for name in names):
        raise refusal(TOPIC)
    return Verdict(question.request)


def _readable(question: Question) -> Verdict:
    """Rejects a change to a share group's offsets if the client lacks READ on any of the topics."""
    names = [question.topic_name(topic) for topic in question.request.topics]
    if not all(name is None or question.client.may(READ, TOPIC, name) for name in names):
        raise refusal(TOPIC)
    return Verdict(question.request)


def _balance_without_execution(question: Question) -> Verdict:
    if question.request.execute:
        raise refusal(AclResource.CLUSTER)
    return of_cluster(DESCRIBE)(question)


_OWN_OPERATIONS = finishing(response_filters.own_operations)

JUDGES: Mapping[int, Judge] = {
    2: each(TOPIC, DESCRIBE, "topics"),
    3: all_of(special_checks.metadata, _OWN_OPERATIONS),
    8: all_of(whole(GROUP, READ, "group_id"), each(TOPIC, READ, "topics")),
    9: special_checks.offset_fetch_groups,
    10: special_checks.find_coordinator,
    11: whole(GROUP, READ, "group_id"),
    12: whole(GROUP, READ, "group_id"),
    13: whole(GROUP, READ, "group_id"),
    14: whole(GROUP, READ, "group_id"),
    15: all_of(each(GROUP, DESCRIBE, "groups"), _OWN_OPERATIONS),
    16: finishing(response_filters.groups_for_who_sees_all),
    17: free,
    18: free,
    19: all_of(special_checks.create_topics, finishing(response_filters.configs_of_created)),
    20: special_checks.delete_topics,
    21: each(TOPIC, DELETE, "topics"),
    22: special_checks.init_producer_id,
    23: any_of(of_cluster(CLUSTER_ACTION), each(TOPIC, DESCRIBE, "topics")),
    24: special_checks.add_partitions_to_txn,
    25: all_of(whole(TRANSACTIONAL_ID, WRITE, "transactional_id"), whole(GROUP, READ, "group_id")),
    26: whole(TRANSACTIONAL_ID, WRITE, "transactional_id"),
    27: of_cluster(ALTER, CLUSTER_ACTION),
    28: all_of(whole(TRANSACTIONAL_ID, WRITE, "transactional_id"), whole(GROUP, READ, "group_id"), each(TOPIC, READ, "topics")),
    29: of_cluster(DESCRIBE),
    30: of_cluster(ALTER),
    31: of_cluster(ALTER),
    32: special_checks.configs(Operation.DESCRIBE_CONFIGS),
    33: special_checks.configs(Operation.ALTER_CONFIGS),
    34: of_cluster(ALTER),
    35: of_cluster(DESCRIBE),
    36: free,
    37: each(TOPIC, ALTER, "topics"),
    42: each(GROUP, DELETE, "groups_names"),
    43: of_cluster(ALTER),
    44: special_checks.configs(Operation.ALTER_CONFIGS),
    45: of_cluster(ALTER),
    46: of_cluster(DESCRIBE),
    47: all_of(whole(GROUP, DELETE, "group_id"), special_checks.offset_delete_topics),
    48: of_cluster(Operation.DESCRIBE_CONFIGS),
    49: of_cluster(Operation.ALTER_CONFIGS),
    50: of_cluster(DESCRIBE),
    51: of_cluster(ALTER),
    55: of_cluster(DESCRIBE),
    57: of_cluster(ALTER),
    60: _OWN_OPERATIONS,
    61: each(TOPIC, READ, "topics"),
    64: of_cluster(ALTER),
    65: all_of(each(TRANSACTIONAL_ID, DESCRIBE, "transactional_ids"), finishing(response_filters.topics_of_transactions)),
    66: finishing(response_filters.only_described("transaction_states", TRANSACTIONAL_ID, "transactional_id")),
    68: all_of(whole(GROUP, READ, "group_id"), _subscribed),
    69: all_of(each(GROUP, DESCRIBE, "group_ids"), finishing(response_filters.described_groups), _OWN_OPERATIONS),
    74: of_cluster(Operation.DESCRIBE_CONFIGS),
    75: all_of(each(TOPIC, DESCRIBE, "topics"), _OWN_OPERATIONS),
    76: all_of(whole(GROUP, READ, "group_id"), _subscribed),
    77: all_of(each(GROUP, DESCRIBE, "group_ids"), finishing(response_filters.described_groups), _OWN_OPERATIONS),
    78: whole(GROUP, READ, "group_id"),
    79: whole(GROUP, READ, "group_id"),
    80: of_cluster(ALTER),
    81: of_cluster(ALTER),
    90: special_checks.share_group_offsets,
    91: all_of(whole(GROUP, READ, "group_id"), _readable),
    92: all_of(whole(GROUP, DELETE, "group_id"), _readable),
    10_001: any_of(of_cluster(ALTER), _balance_without_execution),
    10_002: of_cluster(DESCRIBE),
}
"""The check of each API. The Produce, Fetch, ShareFetch and ShareAcknowledge handlers check topic ACLs themselves (`records.py`)."""


def judge(client: Client, api_key: int, request: Any, version: int, image: MetadataImage, *, creates_topics: bool = False) -> Verdict:
    """Runs the API's check on a request. Raises `ApiError` if the whole request is denied with a single error."""
    return JUDGES.get(api_key, of_cluster(CLUSTER_ACTION))(Question(client, request, version, image, creates_topics))


def pass_judge(chosen: Any, services: Any, request: Any, context: Any, respond: Any) -> None:
    """Passes the authorized part of a request to the handler, and adds errors for the denied parts to the response."""
    client = client_of(services, context)
    assert client is not None
    verdict = judge(
        client, context.api_key, request, context.api_version, services.image, creates_topics=services.config.auto_create_topics_enable
    )
    refused = [chosen.error_response(part, error, context.api_version) for part, error in verdict.refused]

    def finish(response: Any) -> None:
        if verdict.finish is not None:
            verdict.finish(response)
        for part in refused:
            join(response, part)
        if refused:
            _restore_order(context.api_key, request, response)

    if verdict.request is None:
        first = refused.pop(0)
        for part in refused:
            join(first, part)
        respond(first)
        return
    respond.finish = finish
    chosen.handle(services, verdict.request, context, respond)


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
    verdict = judge(client, api_key, request, version, image)
    if verdict.refused:
        raise ApiError(verdict.refused[0][1].code or ErrorCode.CLUSTER_AUTHORIZATION_FAILED, verdict.refused[0][1].message)

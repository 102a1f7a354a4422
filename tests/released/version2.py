"""Describes what format version 2 adds to `contents`: transactions, consumer and share groups, users, ACLs, quotas and feature levels.

Each key of the result has the shape of the same key in `2/expected.json`.
"""

from __future__ import annotations

from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import (
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ConfigResource,
    ConfigSource,
    ResourcePatternType,
    ResourceType,
)

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.messages.api_versions import ApiVersionsRequest
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from raftkafka.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from raftkafka.protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup
from raftkafka.protocol.messages.list_groups import ListGroupsRequest
from tests.released import contents
from tests.released.requests import GROUP, coordinator_request, describe_transaction, request, retried

ENDED = ("ledger", "ledger-890")
OPEN = ("open-to-commit", "open-to-fence", "open-890")
"""Transactional ids, each with a topic of the same name. Those that end in 890 use the transaction protocol of KIP-890."""

_GROUPS_WITH_OFFSETS = ("ledger", "open-to-commit", "open-to-fence", "readers", "readers-left")
_GROUPS_OF_EACH_TYPE = ("billing", "readers", "readers-left", "workers")
_FEATURES = (
    "eligible.leader.replicas.version",
    "group.version",
    "kraft.version",
    "metadata.version",
    "share.version",
    "transaction.version",
)
"""The features to compare. Later versions may finalize additional ones."""
_SASL_PORT_OFFSET = 1000


def describe(bootstrap: str) -> dict[str, dict[str, Any]]:
    """Returns everything that `2/expected.json` lists, except the open transactions (see `unfinished`)."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    broker = bootstrap.partition(",")[0]
    found = contents.describe(bootstrap, skipped_topics=OPEN)
    found["configs"] |= {f"GROUP:{group}": _group_configs(admin, group) for group in ("workers", "readers-left")}
    transactions = {name: describe_transaction(bootstrap, name) for name in ENDED}
    return found | {
        "committed": {topic: read_values(bootstrap, topic, "read_committed") for topic in ENDED},
        "uncommitted": {topic: read_values(bootstrap, topic, "read_uncommitted") for topic in (*ENDED, *OPEN)},
        "transactions": {name: [each.transaction_state, each.producer_id, each.producer_epoch] for name, each in transactions.items()},
        "offsets": {group: committed_offsets(admin, group) for group in _GROUPS_WITH_OFFSETS},
        "kinds": _group_types(bootstrap),
        "members": _members(bootstrap, "readers-left"),
        "share": wait_until(lambda: _share_start_offsets(bootstrap, "workers"), what="the share group's start offsets"),
        "users": _users(admin),
        "logins": {
            "bob": _sees_guarded_topic(broker, user="bob", mechanism="SCRAM-SHA-256", password="not-a-secret-1"),
            "carol": _sees_guarded_topic(broker, user="carol", mechanism="SCRAM-SHA-512", password="not-a-secret-2"),
            "bob with another password": _sees_guarded_topic(broker, user="bob", mechanism="SCRAM-SHA-256", password="wrong"),
        },
        "acls": _acls(admin),
        "quotas": _quotas(broker),
        "features": _features(broker),
    }


def read_values(bootstrap: str, topic: str, isolation_level: str) -> list[str]:
    """Returns the values of all partitions of a topic, sorted."""
    consumer = Consumer({"bootstrap.servers": bootstrap, **contents.READ_TO_THE_END, "isolation.level": isolation_level})
    try:
        unfinished = set(consumer.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, 0) for partition in unfinished])
        values = []
        while unfinished:
            message = consumer.poll(TIMEOUT_S)
            assert message is not None, f"no end of partitions {unfinished} of {topic} within 20 s"
            if message.error() is None:
                values.append(message.value().decode())
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
        return sorted(values)
    finally:
        consumer.close()


def committed_offsets(admin: AdminClient, group: str) -> dict[str, int]:
    """Returns a group's committed offsets by partition."""
    result = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(TIMEOUT_S)
    return {f"{each.topic}-{each.partition}": each.offset for each in result.topic_partitions if each.offset >= 0}


def _group_configs(admin: AdminClient, group: str) -> dict[str, str]:
    (described,) = admin.describe_configs([ConfigResource(ResourceType.GROUP, group)]).values()
    return {key: entry.value for key, entry in described.result(TIMEOUT_S).items() if entry.source == ConfigSource.GROUP_CONFIG.value}


def _group_types(bootstrap: str) -> dict[str, str]:
    def types() -> dict[str, str] | None:
        """Returns None if a group is missing, which happens when its coordinator moves between two of the requests."""
        listed = {group.group_id: group.group_type.lower() for broker in bootstrap.split(",") for group in _listed_groups(broker)}
        return {group: listed[group] for group in _GROUPS_OF_EACH_TYPE} if listed.keys() >= set(_GROUPS_OF_EACH_TYPE) else None

    return wait_until(types, what=f"ListGroups names {_GROUPS_OF_EACH_TYPE}")


def _listed_groups(broker: str) -> list[Any]:
    return retried(lambda: request(broker, ListGroupsRequest()), what=f"ListGroups at {broker}").groups


def _members(bootstrap: str, group: str) -> dict[str, Any]:
    message = ConsumerGroupDescribeRequest(group_ids=[group])
    described = coordinator_request(bootstrap, GROUP, group, message, select=lambda response: response.groups[0])
    return {
        member.member_id: [
            member.member_epoch,
            sorted([each.topic_name, sorted(each.partitions)] for each in member.assignment.topic_partitions),
        ]
        for member in described.members
    }


def _share_start_offsets(bootstrap: str, group: str) -> dict[str, int]:
    """Returns the start offset of each share partition, except those whose share coordinator is still loading."""
    message = DescribeShareGroupOffsetsRequest(groups=[DescribeShareGroupOffsetsRequestGroup(group_id=group, topics=None)])
    described = coordinator_request(bootstrap, GROUP, group, message, select=lambda response: response.groups[0])
    return {
        f"{topic.topic_name}-{each.partition_index}": each.start_offset
        for topic in described.topics
        for each in topic.partitions
        if not each.error_code
    }


def _users(admin: AdminClient) -> dict[str, Any]:
    users = admin.describe_user_scram_credentials().result(TIMEOUT_S)
    return {name: sorted([each.mechanism.name, each.iterations] for each in user.scram_credential_infos) for name, user in users.items()}


def _sees_guarded_topic(broker: str, *, user: str, mechanism: str, password: str) -> bool | str:
    """Returns whether the ACLs let a user see the topic, or the words that expected.json has for a failed authentication."""
    host, _, port = broker.rpartition(":")
    errors: list[int] = []
    client = AdminClient(
        {
            "bootstrap.servers": f"{host}:{int(port) + _SASL_PORT_OFFSET}",
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": mechanism,
            "sasl.username": user,
            "sasl.password": password,
            "log_level": 0,
            "error_cb": lambda error: errors.append(error.code()),
        }
    )

    def attempt() -> list[bool | str]:
        try:
            return ["guarded" in client.list_topics(timeout=0.5).topics]
        except KafkaException:
            client.poll(0)
            return ["not let in"] if KafkaError._AUTHENTICATION in errors else []

    return wait_until(attempt, what=f"{user} is authenticated or rejected")[0]


def _acls(admin: AdminClient) -> dict[str, str]:
    everything = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    acls = {}
    for acl in admin.describe_acls(everything).result(TIMEOUT_S):
        resource = f"{acl.restype.name} {acl.resource_pattern_type.name} {acl.name}"
        acls[f"{resource} {acl.principal} {acl.host} {acl.operation.name}"] = acl.permission_type.name
    return acls


def _quotas(broker: str) -> dict[str, dict[str, float]]:
    return {
        " ".join(sorted(f"{each.entity_type}={each.entity_name}" for each in entry.entity)): {each.key: each.value for each in entry.values}
        for entry in request(broker, DescribeClientQuotasRequest()).entries
    }


def _features(broker: str) -> dict[str, int]:
    response = request(broker, ApiVersionsRequest(client_software_name="test", client_software_version="1"))
    return {each.name: each.max_version_level for each in response.finalized_features if each.name in _FEATURES}

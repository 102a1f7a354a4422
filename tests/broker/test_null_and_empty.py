"""Request fields where null and empty mean different things, or where clients send one for the other.

The expected errors are those that Apache Kafka 4.3.1 returns for the same requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID
from raftkafka.client.connection import api_of
from raftkafka.protocol.registry import APIS
from raftkafka.protocol.schema import field_specs
from raftkafka.security.authorizer import STANDARD_AUTHORIZER
from tests.broker.one_node import OneNode

pytestmark = pytest.mark.slow

ORDERS_ID, UNKNOWN_ID = b"the id of orders", b"an unknown topic"
"""`build` replaces the first one with the real id."""
SendRequest = Callable[[Any, int], Any]


class Case(NamedTuple):
    """`errors` names every error code in the response that is not NONE, in order. `results` counts the entries of one of its lists."""

    api: str
    version: int
    fields: dict[str, Any]
    errors: str = ""
    results: tuple[str, int] | None = None


def heartbeat(**fields: Any) -> dict[str, Any]:
    return {
        "group_id": "new",
        "member_id": "m",
        "rebalance_timeout_ms": 60_000,
        "subscribed_topic_names": ["orders"],
        "topic_partitions": [],
        **fields,
    }


def acl_filter(value: str | None) -> dict[str, Any]:
    any_acl = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    return {**any_acl, "resource_name_filter": value, "principal_filter": value, "host_filter": value}


def topic_config(**config: Any) -> dict[str, Any]:
    return {
        "resources": [{"resource_type": 2, "resource_name": "orders", "configs": [{"name": "retention.ms", **config}]}],
        "validate_only": True,
    }


def commit(**fields: Any) -> dict[str, Any]:
    partitions = [{"partition_index": 0, "committed_offset": 1, "committed_metadata": None}]
    return {"group_id": "simple", "generation_id_or_member_epoch": -1, "topics": [{"name": "orders", "partitions": partitions}], **fields}


def quota(entity_name: str | None) -> dict[str, Any]:
    entry = {"entity": [{"entity_type": "user", "entity_name": entity_name}], "ops": [{"key": "producer_byte_rate", "value": 1e6}]}
    return {"entries": [entry], "validate_only": True}


def reassignment(replicas: list[int] | None) -> dict[str, Any]:
    return {"topics": [{"name": "orders", "partitions": [{"partition_index": 0, "replicas": replicas}]}]}


WAIT = {"timeout_ms": 10_000}
CASES = [
    Case("Metadata", 13, {"topics": []}, results=("topics", 0)),
    Case("Metadata", 13, {"topics": [{"topic_id": ORDERS_ID, "name": None}]}, results=("topics", 1)),
    Case("Metadata", 12, {"topics": [{"topic_id": ORDERS_ID, "name": ""}]}, results=("topics", 1)),
    Case("Metadata", 13, {"topics": [{"topic_id": ORDERS_ID, "name": "other"}, {"topic_id": ORDERS_ID}, {"name": "x"}]}, "", ("topics", 1)),
    Case("Metadata", 13, {"topics": [{"topic_id": UNKNOWN_ID, "name": ""}]}, "UNKNOWN_TOPIC_ID"),
    Case("Metadata", 13, {"topics": [{"topic_id": UNKNOWN_ID, "name": "orders"}]}, "UNKNOWN_TOPIC_ID"),
    Case("Metadata", 13, {"topics": [{"name": ""}]}, "INVALID_TOPIC_EXCEPTION"),
    Case("Metadata", 11, {"topics": [{"topic_id": ORDERS_ID, "name": ""}]}, "INVALID_REQUEST"),
    Case("DeleteTopics", 6, {"topics": [{"topic_id": UNKNOWN_ID, "name": None}], **WAIT}, "UNKNOWN_TOPIC_ID"),
    Case("DeleteTopics", 6, {"topics": [{"topic_id": ORDERS_ID, "name": ""}], **WAIT}, "INVALID_REQUEST"),
    Case("DeleteTopics", 6, {"topics": [{"topic_id": NO_TOPIC_ID, "name": None}], **WAIT}, "INVALID_REQUEST"),
    Case("DeleteTopics", 6, {"topics": [{"topic_id": NO_TOPIC_ID, "name": ""}], **WAIT}, "UNKNOWN_TOPIC_OR_PARTITION"),
    Case(
        "CreateTopics",
        7,
        {
            "topics": [{"name": "t", "num_partitions": 1, "replication_factor": 1, "configs": [{"name": "retention.ms", "value": None}]}],
            **WAIT,
        },
        "INVALID_CONFIG",
    ),
    Case("CreatePartitions", 3, {"topics": [{"name": "orders", "count": 2, "assignments": None}], "validate_only": True, **WAIT}),
    Case("CreatePartitions", 3, {"topics": [{"name": "orders", "count": 2, "assignments": []}], **WAIT}, "INVALID_REPLICA_ASSIGNMENT"),
    Case("AlterPartitionReassignments", 1, reassignment(None), "NO_REASSIGNMENT_IN_PROGRESS"),
    Case("AlterPartitionReassignments", 1, reassignment([]), "INVALID_REPLICA_ASSIGNMENT"),
    Case("ListPartitionReassignments", 0, {"topics": []}, results=("topics", 0)),
    Case("ElectLeaders", 2, {"topic_partitions": []}, results=("replica_election_results", 0)),
    Case("DescribeLogDirs", 4, {"topics": []}),
    Case("DescribeConfigs", 4, {"resources": [{"resource_type": 2, "resource_name": "orders", "configuration_keys": []}]}),
    Case("AlterConfigs", 2, topic_config(value=None), "INVALID_REQUEST"),
    Case("AlterConfigs", 2, topic_config(value=""), "INVALID_CONFIG"),
    Case("IncrementalAlterConfigs", 1, topic_config(config_operation=0, value=None), "INVALID_REQUEST"),
    Case("IncrementalAlterConfigs", 1, topic_config(config_operation=1, value=None)),
    Case("IncrementalAlterConfigs", 1, topic_config(config_operation=1, value="")),
    Case("AlterClientQuotas", 1, quota(None)),
    Case("AlterClientQuotas", 1, quota(""), "INVALID_REQUEST"),
    Case("DescribeClientQuotas", 1, {"components": [{"entity_type": "user", "match_type": 0, "match": ""}]}),
    Case("DescribeClientQuotas", 1, {"components": [{"entity_type": "user", "match_type": 0, "match": None}]}, "INVALID_REQUEST"),
    Case("DescribeClientQuotas", 1, {"components": [{"entity_type": "user", "match_type": 1, "match": ""}]}, "INVALID_REQUEST"),
    Case("DescribeAcls", 3, acl_filter(None), results=("resources", 1)),
    Case("DescribeAcls", 3, acl_filter(""), results=("resources", 0)),
    Case("DescribeUserScramCredentials", 0, {"users": None}),
    Case("DescribeUserScramCredentials", 0, {"users": []}),
    Case("DescribeUserScramCredentials", 0, {"users": [{"name": ""}]}, "RESOURCE_NOT_FOUND"),
    Case("DescribeTopicPartitions", 0, {"topics": [{"name": "orders"}], "cursor": {"topic_name": ""}}, "INVALID_REQUEST"),
    Case("InitProducerId", 5, {"transactional_id": "", "transaction_timeout_ms": 1_000}, "INVALID_REQUEST"),
    Case("ListTransactions", 2, {"transactional_id_pattern": ""}),
    Case("FindCoordinator", 3, {"key": ""}),
    Case("OffsetCommit", 9, commit()),
    Case("OffsetCommit", 9, commit(group_id="")),
    Case("OffsetCommit", 9, commit(group_instance_id="")),
    Case("OffsetFetch", 7, {"group_id": "simple", "topics": None}, results=("topics", 1)),
    Case("OffsetFetch", 7, {"group_id": "simple", "topics": []}, results=("topics", 0)),
    Case("OffsetFetch", 9, {"groups": [{"group_id": "simple", "member_id": "", "topics": None}]}),
    Case("OffsetFetch", 9, {"groups": [{"group_id": "consumers", "member_id": None, "topics": None}]}),
    Case("OffsetFetch", 9, {"groups": [{"group_id": "consumers", "member_id": "", "topics": None}]}, "UNKNOWN_MEMBER_ID"),
    Case("OffsetDelete", 0, {"group_id": ""}, "INVALID_GROUP_ID"),
    Case("JoinGroup", 9, {"group_id": "", "session_timeout_ms": 10_000}, "INVALID_GROUP_ID"),
    Case("SyncGroup", 5, {"group_id": "simple", "protocol_type": None, "protocol_name": None}, "INCONSISTENT_GROUP_PROTOCOL"),
    Case("SyncGroup", 5, {"group_id": "simple", "protocol_type": "", "protocol_name": ""}, "UNKNOWN_MEMBER_ID"),
    Case("Heartbeat", 4, {"group_id": "simple", "group_instance_id": ""}, "UNKNOWN_MEMBER_ID"),
    Case("LeaveGroup", 5, {"group_id": "consumers", "members": [{"member_id": "m", "group_instance_id": ""}]}, "UNKNOWN_MEMBER_ID"),
    Case("LeaveGroup", 5, {"group_id": "consumers", "members": [{"member_id": ""}]}, "UNKNOWN_MEMBER_ID"),
    Case("LeaveGroup", 5, {"group_id": "workers", "members": [{"member_id": "m"}]}, "UNKNOWN_MEMBER_ID", ("members", 1)),
    Case("DescribeGroups", 5, {"groups": [""]}),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(member_id=""), "INVALID_REQUEST"),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(instance_id=""), "INVALID_REQUEST"),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(rack_id=""), "INVALID_REQUEST"),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(server_assignor=""), "UNSUPPORTED_ASSIGNOR"),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(topic_partitions=None), "INVALID_REQUEST"),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(subscribed_topic_names=None), "INVALID_REQUEST"),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(subscribed_topic_names=[])),
    Case("ConsumerGroupHeartbeat", 1, heartbeat(subscribed_topic_names=None, subscribed_topic_regex="")),
    Case("ConsumerGroupDescribe", 1, {"group_ids": [""]}, "INVALID_GROUP_ID"),
    Case("ShareGroupHeartbeat", 1, {"group_id": "workers", "member_id": "", "subscribed_topic_names": ["orders"]}, "INVALID_REQUEST"),
    Case("ShareGroupHeartbeat", 1, {"group_id": "workers", "member_id": "n", "subscribed_topic_names": []}, "INVALID_REQUEST"),
    Case("ShareGroupDescribe", 1, {"group_ids": [""]}, "INVALID_GROUP_ID"),
    Case("ShareFetch", 2, {"group_id": None, "member_id": "AAAAAAAAAAAAAAAAAAAABw"}, "INVALID_REQUEST"),
    Case("ShareFetch", 2, {"group_id": "workers", "member_id": ""}, "INVALID_REQUEST"),
    Case("ShareAcknowledge", 2, {"group_id": "workers", "member_id": None, "share_session_epoch": 1}, "INVALID_REQUEST"),
    Case("DescribeShareGroupOffsets", 1, {"groups": [{"group_id": "workers", "topics": []}]}),
    Case("AlterShareGroupOffsets", 0, {"group_id": ""}, "INVALID_GROUP_ID"),
    Case("DeleteShareGroupOffsets", 0, {"group_id": ""}, "INVALID_GROUP_ID"),
]
REQUESTS = {api.name: api.request for api in APIS.values()}


def build(cls: type[Any], fields: dict[str, Any], orders_id: bytes) -> Any:
    """Builds a message from nested dictionaries."""

    def convert(name: str, value: Any) -> Any:
        if isinstance(value, list):
            return [convert(name, item) for item in value]
        if isinstance(value, dict):
            wire_type: Any = field_specs(cls)[name].wire_type
            return build(getattr(wire_type, "element", wire_type), value, orders_id)
        return orders_id if value == ORDERS_ID else value

    return cls(**{name: convert(name, value) for name, value in fields.items()})


def errors_in(value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from errors_in(item)
    elif attrs.has(type(value)):
        if getattr(value, "error_code", 0):
            yield ErrorCode(value.error_code).name
        for name in field_specs(type(value)):
            yield from errors_in(getattr(value, name))


def prepare(send_request: SendRequest, orders_id: bytes) -> None:
    """Creates an ACL, a group that only has offsets, a consumer group and a share group."""
    acl = {"resource_type": 2, "resource_name": "orders", "principal": "User:alice", "host": "*", "operation": 3, "permission_type": 3}
    for case in (
        Case("CreateAcls", 3, {"creations": [acl]}),
        Case("FindCoordinator", 3, {"key": "simple"}),
        Case("OffsetCommit", 9, commit()),
        Case("ConsumerGroupHeartbeat", 1, heartbeat(group_id="consumers")),
        Case("ShareGroupHeartbeat", 1, {"group_id": "workers", "member_id": "m", "subscribed_topic_names": ["orders"]}),
    ):
        assert any(outcome(send_request, case, orders_id) == case for _ in range(100)), case


def outcome(send_request: SendRequest, case: Case, orders_id: bytes) -> Case:
    """Returns the case with the errors and the number of results that the broker returned."""
    response = send_request(build(REQUESTS[case.api], case.fields, orders_id), case.version)
    results = case.results and (case.results[0], len(getattr(response, case.results[0])))
    return case._replace(errors=" ".join(errors_in(response)), results=results)


def test_null_and_empty_fields_get_kafkas_responses() -> None:
    node = OneNode(authorizer_class_name=STANDARD_AUTHORIZER, super_users="User:ANONYMOUS", offsets_topic_num_partitions="1")
    orders_id = node.create_topic("orders")

    def send_request(request: Any, version: int) -> Any:
        node.run(10)
        return node.request(request, api_of(request).response, version=version)

    prepare(send_request, orders_id)
    assert [found for case in CASES if (found := outcome(send_request, case, orders_id)) != case] == []

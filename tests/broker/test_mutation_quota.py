"""controller_mutation_rate (KIP-599): a client that creates or deletes too many partitions is rejected, or throttled if it is old."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    EntityData,
    EntryData,
    OpData,
)
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse, DeleteTopicState
from raftkafka.protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.broker.one_node import OneNode

EXCEEDED = ErrorCode.THROTTLING_QUOTA_EXCEEDED


@pytest.fixture
def node() -> OneNode:
    """Returns a node on which the client may change two partitions per second, with a burst of 22."""
    node = OneNode()
    entry = EntryData(
        entity=[EntityData(entity_type="client-id", entity_name="test")], ops=[OpData(key="controller_mutation_rate", value=2.0)]
    )
    node.request(AlterClientQuotasRequest(entries=[entry]), AlterClientQuotasResponse, version=1)
    return node


def create(node: OneNode, *topics: tuple[str, int], version: int = 7, validate_only: bool = False) -> CreateTopicsResponse:
    wanted = [CreatableTopic(name=name, num_partitions=count, replication_factor=1) for name, count in topics]
    request = CreateTopicsRequest(topics=wanted, timeout_ms=5_000, validate_only=validate_only)
    return node.request(request, CreateTopicsResponse, version=version)


def codes(response: CreateTopicsResponse) -> dict[str, int]:
    return {topic.name: topic.error_code for topic in response.topics}


def test_changes_are_accepted_until_the_bucket_is_overdrawn(node: OneNode) -> None:
    response = create(node, ("a", 20), ("b", 10), ("c", 1))
    assert codes(response) == {"a": 0, "b": 0, "c": EXCEEDED}
    assert 3_900 <= response.throttle_time_ms <= 4_000, "the bucket had 22 tokens, 30 were taken, and it refills at 2 per second"
    (rejected,) = [topic for topic in response.topics if topic.error_code]
    assert rejected.error_message == "The throttling quota has been exceeded."
    node.run(4_100)
    assert codes(create(node, ("c", 1))) == {"c": 0}


def test_connection_is_muted_for_the_throttle_time(node: OneNode) -> None:
    connection = node.connect()
    wanted = CreateTopicsRequest(topics=[CreatableTopic(name="a", num_partitions=30, replication_factor=1)], timeout_ms=5_000)
    response = node.request(wanted, CreateTopicsResponse, version=5, connection=connection)
    assert response.throttle_time_ms > 3_900 and connection.muted
    node.run(response.throttle_time_ms)
    assert not connection.muted


def test_accepted_request_of_a_new_version_is_not_throttled(node: OneNode) -> None:
    connection = node.connect()
    wanted = CreateTopicsRequest(topics=[CreatableTopic(name="a", num_partitions=30, replication_factor=1)], timeout_ms=5_000)
    response = node.request(wanted, CreateTopicsResponse, version=7, connection=connection)
    assert response.throttle_time_ms == 0 and not connection.muted


def test_request_of_an_old_version_is_accepted_and_throttled(node: OneNode) -> None:
    create(node, ("a", 30))
    response = create(node, ("b", 2), version=5)
    assert codes(response) == {"b": 0} and response.throttle_time_ms > 3_900


def test_existing_topic_and_validate_only_cost_nothing(node: OneNode) -> None:
    create(node, ("a", 30))
    assert codes(create(node, ("a", 30))) == {"a": ErrorCode.TOPIC_ALREADY_EXISTS}
    assert codes(create(node, ("b", 30), validate_only=True)) == {"b": 0}


def test_create_partitions_and_delete_topics_cost_tokens(node: OneNode) -> None:
    create(node, ("a", 20), ("b", 10))
    grow = CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="a", count=21, assignments=None)], timeout_ms=5_000)
    assert node.request(grow, CreatePartitionsResponse, version=3).results[0].error_code == EXCEEDED
    delete = DeleteTopicsRequest(topics=[DeleteTopicState(name="b")], timeout_ms=5_000)
    assert node.request(delete, DeleteTopicsResponse, version=6).responses[0].error_code == EXCEEDED
    node.run(5_000)
    assert node.request(delete, DeleteTopicsResponse, version=6).responses[0].error_code == 0


def test_response_without_a_throttle_field_is_forwarded(node: OneNode) -> None:
    assert node.request(DescribeQuorumRequest(), DescribeQuorumResponse, version=2).error_code == 0


def test_removed_quota_no_longer_limits_mutations(node: OneNode) -> None:
    create(node, ("a", 30))
    entry = EntryData(
        entity=[EntityData(entity_type="client-id", entity_name="test")], ops=[OpData(key="controller_mutation_rate", remove=True)]
    )
    node.request(AlterClientQuotasRequest(entries=[entry]), AlterClientQuotasResponse, version=1)
    assert codes(create(node, ("b", 30))) == {"b": 0}


@pytest.mark.parametrize(("name", "replication_factor"), [("a bad name", 1), ("wide", 3)])
def test_creation_that_fails_costs_nothing(node: OneNode, name: str, replication_factor: int) -> None:
    wanted = CreateTopicsRequest(topics=[CreatableTopic(name=name, num_partitions=100, replication_factor=replication_factor)])
    assert codes(node.request(wanted, CreateTopicsResponse, version=7))[name] not in (ErrorCode.NONE, EXCEEDED)
    assert codes(create(node, ("a", 1))) == {"a": 0}


def test_growth_that_fails_costs_nothing(node: OneNode) -> None:
    create(node, ("a", 1))
    grow = CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="a", count=20_000, assignments=None)], timeout_ms=5_000)
    assert node.request(grow, CreatePartitionsResponse, version=3).results[0].error_code == ErrorCode.POLICY_VIOLATION
    assert codes(create(node, ("b", 1))) == {"b": 0}


def test_client_retries_while_a_default_quota_delays_an_internal_topic() -> None:
    node = OneNode()
    entry = EntryData(entity=[EntityData(entity_type="user", entity_name=None)], ops=[OpData(key="controller_mutation_rate", value=0.01)])
    node.request(AlterClientQuotasRequest(entries=[entry]), AlterClientQuotasResponse, version=1)
    responses = [node.request(FindCoordinatorRequest(key="any", key_type=kind), FindCoordinatorResponse, version=3) for kind in (0, 1)]
    assert [response.error_code for response in responses] == [ErrorCode.NONE, ErrorCode.COORDINATOR_NOT_AVAILABLE]


@pytest.mark.parametrize(
    ("topics", "error"), [({"b.c": 1, "b_c": 1}, EXCEEDED), ({"large": 10_000, "small": 1}, ErrorCode.POLICY_VIOLATION)]
)
def test_topic_after_a_throttled_one_does_not_escape_the_quota(node: OneNode, topics: dict[str, int], error: int) -> None:
    create(node, ("a", 30))
    assert list(codes(create(node, *topics.items())).values()) == [EXCEEDED, error]


def test_deletion_that_fails_costs_nothing(node: OneNode) -> None:
    (created,) = create(node, ("a", 20)).topics
    twice = DeleteTopicsRequest(topics=[DeleteTopicState(name="a"), DeleteTopicState(topic_id=created.topic_id)], timeout_ms=5_000)
    results = node.request(twice, DeleteTopicsResponse, version=6).responses
    assert [result.error_code for result in results] == [ErrorCode.INVALID_REQUEST]
    assert codes(create(node, ("b", 1))) == {"b": 0}

"""The error codes about topics that clients rely on match those of Apache Kafka."""

from __future__ import annotations

import importlib
import random
import re

import pytest

from raftkafka.base.errors import ApiError, CorruptRecord, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, PartitionKey
from raftkafka.broker.coordinators.share_state_messages import request_of
from raftkafka.broker.handlers import CUSTOM_APIS, SUPPORTED_APIS, handler
from raftkafka.coordinator.share_states import ShareStateRequest, StateApi
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import write_message
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse, DeleteTopicState
from raftkafka.protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse
from raftkafka.protocol.messages.describe_producers import TopicRequest as ProducersOfTopic
from raftkafka.protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequestGroup
from raftkafka.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    TopicRequest,
)
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from raftkafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest, UpdateFeaturesResponse
from raftkafka.protocol.messages.write_share_group_state import PartitionData as WrittenState
from raftkafka.protocol.messages.write_share_group_state import (
    StateBatch,
    WriteShareGroupStateRequest,
    WriteShareGroupStateResponse,
    WriteStateData,
)
from raftkafka.protocol.registry import APIS
from raftkafka.storage.record_batch import build_batch
from tests.broker.fuzzing_client import FuzzingClient
from tests.broker.one_node import OneNode
from tests.broker.records import record

INVALID_NAMES = ["", ".", "..", "a b", "a/b", "ü", "x" * 250]


@pytest.fixture
def node() -> OneNode:
    node = OneNode()
    node.create_topic("orders", partitions=2)
    return node


def metadata(node: OneNode, *names: str | None, version: int = 13, creates: bool = False) -> MetadataResponse:
    topics = [MetadataRequestTopic(name=name) for name in names]
    return node.request(MetadataRequest(topics=topics, allow_auto_topic_creation=creates), MetadataResponse, version=version)


@pytest.mark.parametrize("creates", [False, True])
def test_metadata_rejects_invalid_topic_names(node: OneNode, creates: bool) -> None:
    codes = {topic.name: topic.error_code for topic in metadata(node, *INVALID_NAMES, creates=creates).topics}
    assert codes == dict.fromkeys(INVALID_NAMES, ErrorCode.INVALID_TOPIC_EXCEPTION)


def test_metadata_lists_unknown_ids_first_and_unknown_names_last() -> None:
    node = OneNode()
    known = node.create_topic("orders")
    assert [topic.name for topic in metadata(node, "missing", "orders").topics] == ["orders", "missing"]
    by_id = MetadataRequest(topics=[MetadataRequestTopic(name=None, topic_id=each) for each in (known, b"x" * 16)])
    assert [topic.name for topic in node.request(by_id, MetadataResponse, version=12).topics] == [None, "orders"]


def test_topic_is_unknown_until_there_are_enough_brokers_to_auto_create_it() -> None:
    (topic,) = metadata(OneNode(default_replication_factor="2"), "new", creates=True).topics
    assert topic.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_describe_topic_partitions_distinguishes_invalid_from_unknown_topics(node: OneNode) -> None:
    request = DescribeTopicPartitionsRequest(topics=[TopicRequest(name="a b"), TopicRequest(name="missing")], response_partition_limit=10)
    response = node.request(request, DescribeTopicPartitionsResponse, version=0)
    codes = {topic.name: topic.error_code for topic in response.topics}
    assert codes == {"a b": ErrorCode.INVALID_TOPIC_EXCEPTION, "missing": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}


@pytest.mark.parametrize("cursor", [Cursor(topic_name="orders", partition_index=-1), Cursor(topic_name="other", partition_index=0)])
def test_cursor_must_point_into_a_requested_topic(node: OneNode, cursor: Cursor) -> None:
    request = DescribeTopicPartitionsRequest(topics=[TopicRequest(name="orders")], cursor=cursor)
    (topic,) = node.request(request, DescribeTopicPartitionsResponse, version=0).topics
    assert (topic.error_code, topic.partitions) == (ErrorCode.INVALID_REQUEST, [])


def test_describe_producers_distinguishes_invalid_from_unknown_topics(node: OneNode) -> None:
    topics = [ProducersOfTopic(name=name, partition_indexes=[0]) for name in ("a b", "missing")]
    response = node.request(DescribeProducersRequest(topics=topics), DescribeProducersResponse, version=0)
    codes = [topic.partitions[0].error_code for topic in response.topics]
    assert codes == [ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]


@pytest.mark.parametrize(("version", "code"), [(3, ErrorCode.NOT_LEADER_OR_FOLLOWER), (4, ErrorCode.KAFKA_STORAGE_ERROR)])
def test_old_produce_versions_get_not_leader_for_a_storage_error(node: OneNode, version: int, code: ErrorCode) -> None:
    """Source: KIP-112."""
    for log in node.node.components.logs:
        log.failed(CorruptRecord("a batch is damaged"))
    data = PartitionProduceData(index=0, records=build_batch([record(b"a")]))
    request = ProduceRequest(acks=1, timeout_ms=1_000, topic_data=[TopicProduceData(name="orders", partition_data=[data])])
    response = node.request(request, ProduceResponse, version=version)
    assert response.responses[0].partition_responses[0].error_code == code


@pytest.mark.parametrize(("version", "code"), [(5, ErrorCode.NOT_LEADER_OR_FOLLOWER), (6, ErrorCode.KAFKA_STORAGE_ERROR)])
def test_old_fetch_versions_get_not_leader_for_a_storage_error(node: OneNode, version: int, code: ErrorCode) -> None:
    """Source: KIP-112."""
    for log in node.node.components.logs:
        log.failed(CorruptRecord("a batch is damaged"))
    requested = FetchTopic(topic="orders", partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1_000)])
    response = node.request(FetchRequest(max_wait_ms=0, topics=[requested]), FetchResponse, version=version)
    assert response.responses[0].partitions[0].error_code == code


def test_metadata_lists_a_duplicated_topic_once(node: OneNode) -> None:
    names = [topic.name for topic in metadata(node, "orders", "missing", "orders", "missing").topics]
    assert names == ["orders", "missing"]


def test_null_topic_name_is_rejected_before_metadata_version_12(node: OneNode) -> None:
    (topic,) = metadata(node, None, version=11).topics
    assert (topic.name, topic.error_code) == ("", ErrorCode.INVALID_REQUEST)


@pytest.mark.parametrize(("version", "code"), [(4, ErrorCode.LEADER_NOT_AVAILABLE), (5, ErrorCode.OFFSET_NOT_AVAILABLE)])
def test_old_list_offsets_versions_get_leader_not_available(
    node: OneNode, monkeypatch: pytest.MonkeyPatch, version: int, code: ErrorCode
) -> None:
    def not_known_yet(*args: object, **settings: object) -> None:
        raise ApiError(ErrorCode.OFFSET_NOT_AVAILABLE)

    monkeypatch.setattr(node.node.components.services.replicas, "list_offsets", not_known_yet)
    requested = ListOffsetsTopic(name="orders", partitions=[ListOffsetsPartition(partition_index=0, timestamp=-1)])
    response = node.request(ListOffsetsRequest(topics=[requested]), ListOffsetsResponse, version=version)
    assert response.topics[0].partitions[0].error_code == code


def test_delete_topics_rejects_a_duplicated_topic_once(node: OneNode) -> None:
    node.create_topic("payments")
    node.create_topic("both-ways")
    by_id = next(topic.topic_id for topic in metadata(node, "both-ways").topics)
    wanted = [DeleteTopicState(name=name) for name in ("orders", "payments", "orders", "both-ways")] + [DeleteTopicState(topic_id=by_id)]
    response = node.request(DeleteTopicsRequest(topics=wanted, timeout_ms=1_000), DeleteTopicsResponse, version=6)
    codes = [(topic.name, topic.error_code) for topic in response.responses]
    assert codes == [("orders", ErrorCode.INVALID_REQUEST), ("payments", ErrorCode.NONE), ("both-ways", ErrorCode.INVALID_REQUEST)]
    assert [topic.error_code for topic in metadata(node, "orders", "both-ways", "payments").topics] == [0, 0, 3]


@pytest.mark.parametrize("key", [76, 77, 78, 79, 83, 84, 85, 86, 87, 90, 91, 92])
def test_disabled_share_apis_return_unsupported_version(node: OneNode, key: int) -> None:
    """If the API were not advertised, a client would wait forever for a broker that supports it. An error is reported to the user."""
    update = FeatureUpdateKey(feature="share.version", max_version_level=0, upgrade_type=2)
    node.request(UpdateFeaturesRequest(timeout_ms=1_000, feature_updates=[update]), UpdateFeaturesResponse, version=2)
    api = APIS[key]
    request = api.request()
    for groups in ("group_ids", "groups"):
        if hasattr(request, groups):
            setattr(request, groups, ["g"] if groups == "group_ids" else [DescribeShareGroupOffsetsRequestGroup(group_id="g")])
    if key in range(83, 88):
        request = request_of(StateApi(key), "g", {PartitionKey(NO_TOPIC_ID, 0): ShareStateRequest()})
    for version in range(api.min_version, api.max_version + 1):
        response = node.request(request, api.response, version=version)
        rejected = response.groups[0] if hasattr(response, "groups") else response
        rejected = response.results[0].partitions[0] if hasattr(response, "results") else rejected
        assert rejected.error_code == ErrorCode.UNSUPPORTED_VERSION


def test_every_handler_module_names_its_api() -> None:
    for key, name in {**SUPPORTED_APIS, **CUSTOM_APIS}.items():
        module = importlib.import_module(f"raftkafka.broker.handlers.{name}")
        assert re.search(rf"\b{APIS[key].name} \({key}\b", module.__doc__ or ""), name


def test_default_error_response_has_the_error_for_each_requested_partition() -> None:
    request = DescribeProducersRequest(topics=[ProducersOfTopic(name="t", partition_indexes=[3, 1])])
    error = ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, "denied")
    (topic,) = handler(ApiKey.DESCRIBE_PRODUCERS).error_response(request, error, 0).topics
    results = [(topic.name, each.partition_index, each.error_code, each.error_message) for each in topic.partitions]
    assert results == [("t", 3, error.code, "denied"), ("t", 1, error.code, "denied")]


@pytest.mark.parametrize("api_key", sorted({*SUPPORTED_APIS, *CUSTOM_APIS} - {ApiKey.PRODUCE, ApiKey.FETCH}))
def test_every_api_can_build_an_error_response(api_key: int) -> None:
    api, client = APIS[api_key], FuzzingClient(random.Random(api_key), name="g", topic_ids=[NO_TOPIC_ID])
    for version in range(api.min_version, api.max_version + 1):
        response = handler(api_key).error_response(client.request(api.request, version), ApiError(ErrorCode.INVALID_REQUEST), version)
        assert isinstance(response, api.response)
        write_message(response, version)


def test_write_share_state_rejects_unknown_delivery_state(node: OneNode) -> None:
    batch = StateBatch(first_offset=0, last_offset=0, delivery_state=9, delivery_count=1)
    part = WrittenState(partition=0, state_batches=[batch])
    request = WriteShareGroupStateRequest(group_id="g", topics=[WriteStateData(topic_id=bytes(16), partitions=[part])])
    (topic,) = node.request(request, WriteShareGroupStateResponse, version=0).results
    assert [partition.error_code for partition in topic.partitions] == [ErrorCode.INVALID_REQUEST]

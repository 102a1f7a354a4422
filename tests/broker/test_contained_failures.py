"""An unexpected exception affects only its own request, partition or group, and the node keeps serving."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NoReturn

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.failures import ALWAYS_LOGGED_COUNT, UNEXPECTED_FAILURE, Failures
from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.handlers import describe_cluster, handler
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from raftkafka.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from raftkafka.protocol.messages.describe_failures import DescribeFailuresRequest, DescribeFailuresResponse
from raftkafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from raftkafka.protocol.messages.produce import ProduceRequest
from raftkafka.replication import fetch_service
from raftkafka.storage import log_manager
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import build_batch
from tests.broker.one_node import OneNode
from tests.broker.records import produce, produce_values, record


class InjectedError(Exception):
    """The unexpected exception that the tests inject."""


def fail(*args: object, **kwargs: object) -> NoReturn:
    raise InjectedError("injected by the test")


@pytest.fixture
def node() -> OneNode:
    node = OneNode()
    node.create_topic("t", partitions=2)
    produce_values(node, "t", b"a", b"b")
    return node


def logged_failures(node: OneNode) -> list[ObservedEvent]:
    return [observed for observed in node.observed if observed.kind == UNEXPECTED_FAILURE]


@contextmanager
def expect_one_contained_failure(node: OneNode) -> Iterator[None]:
    """Asserts that the block causes exactly one logged and counted error with a traceback, and that the node still works afterwards."""
    before = len(logged_failures(node))
    yield
    failures = logged_failures(node)[before:]
    assert [failure.fields["error"] for failure in failures] == ["InjectedError: injected by the test"]
    assert "raise InjectedError" in failures[0].fields["traceback"]
    assert failures[0].fields["count"] == before + 1
    counted = node.request(DescribeFailuresRequest(), DescribeFailuresResponse, version=0)
    assert (counted.count, counted.places[0].last_error) == (before + 1, "InjectedError: injected by the test")
    assert produce_values(node, "t", b"afterwards").error_code == ErrorCode.NONE


def metadata(node: OneNode, connection: Connection | None = None) -> MetadataResponse:
    request = MetadataRequest(topics=[MetadataRequestTopic(name="t")])
    return node.request(request, MetadataResponse, version=12, connection=connection)


def test_handler_exception_returns_an_error_and_keeps_the_connection(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    connection = node.connect()
    handler(ApiKey.DESCRIBE_CLUSTER)  # imports the handler module
    with expect_one_contained_failure(node):
        with monkeypatch.context() as patch:
            patch.setattr(describe_cluster, "cluster_operations", fail)
            response = node.request(DescribeClusterRequest(), DescribeClusterResponse, version=0, connection=connection)
        assert response.error_code == ErrorCode.UNKNOWN_SERVER_ERROR
        assert metadata(node, connection).topics[0].name == "t"
    assert node.closed == []


def test_encoding_error_fails_only_its_request(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node.node.components.services, "cluster_id", 17)
    response = node.request(DescribeClusterRequest(), DescribeClusterResponse, version=0)
    assert response.error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    assert len(logged_failures(node)) == 1


@pytest.mark.parametrize(("names", "version", "closes"), [(None, 9, True), (["t"], 9, False), (None, 13, False)])
def test_failure_is_never_returned_as_an_empty_result(
    node: OneNode, monkeypatch: pytest.MonkeyPatch, names: list[str] | None, version: int, closes: bool
) -> None:
    """A response without topics would tell a consumer that all of them were deleted."""
    topics = None if names is None else [MetadataRequestTopic(name=name) for name in names]
    connection = node.connect()
    monkeypatch.setattr("raftkafka.broker.handlers.metadata._describe", fail)
    node.send(connection, encode_request(3, version, 1, "test", MetadataRequest(topics=topics))[4:])
    assert bool(node.closed) is closes
    assert len(node.frames(connection)) == (0 if closes else 1)


def test_connection_is_closed_if_no_error_response_is_possible(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    bad, good = node.connect(), node.connect()
    monkeypatch.setattr("raftkafka.broker.handlers.produce.decode_produce_request", fail)
    node.send(bad, encode_request(0, 9, 1, "test", ProduceRequest(acks=1, timeout_ms=0, topic_data=[]))[4:])
    assert [connection for connection, _ in node.closed] == [bad]
    assert len(logged_failures(node)) == 1
    assert metadata(node, good).topics


def test_exception_in_an_early_request_is_contained(monkeypatch: pytest.MonkeyPatch) -> None:
    node = OneNode(is_up=False)
    connection = node.connect()
    handler(ApiKey.DESCRIBE_CLUSTER)
    with monkeypatch.context() as patch:
        patch.setattr(describe_cluster, "cluster_operations", fail)
        node.send(connection, encode_request(60, 0, 1, "test", DescribeClusterRequest())[4:])
        node.run(2_000)
    assert len(node.frames(connection)) == 1
    assert len(logged_failures(node)) == 1
    assert metadata(node).brokers


def test_exception_in_a_handler_continuation_is_contained(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """FindCoordinator continues when the offsets topic exists, while the node is processing the controller's response."""
    with expect_one_contained_failure(node):
        with monkeypatch.context() as patch:
            patch.setattr("raftkafka.broker.handlers.find_coordinator._coordinator", fail)
            response = node.request(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, version=3)
        assert response.error_code == ErrorCode.UNKNOWN_SERVER_ERROR


@pytest.mark.parametrize("max_wait_ms", [0, 100])
def test_read_exception_fails_only_its_partition(node: OneNode, monkeypatch: pytest.MonkeyPatch, max_wait_ms: int) -> None:
    read = fetch_service.read

    def read_but_the_first(replicas: Any, fetched: Any, **limits: Any) -> Any:
        return fail() if fetched.request.partition == 0 else read(replicas, fetched, **limits)

    requested = [FetchPartition(partition=index, fetch_offset=0, partition_max_bytes=1_000) for index in (0, 1)]
    request = FetchRequest(max_wait_ms=max_wait_ms, min_bytes=1, max_bytes=1_000, topics=[FetchTopic(topic="t", partitions=requested)])
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr(fetch_service, "read", read_but_the_first)
        response = node.request(request, FetchResponse, version=4)
        codes = {each.partition_index: each.error_code for each in response.responses[0].partitions}
        assert codes == {0: ErrorCode.UNKNOWN_SERVER_ERROR, 1: ErrorCode.NONE}


def test_exception_in_a_long_poll_does_not_affect_the_producer(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    connection = node.connect()
    requested = [FetchPartition(partition=0, fetch_offset=2, partition_max_bytes=1_000)]
    request = FetchRequest(max_wait_ms=10_000, min_bytes=1, max_bytes=1_000, topics=[FetchTopic(topic="t", partitions=requested)])
    node.send(connection, encode_request(1, 4, 1, "test", request)[4:])
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr(fetch_service, "read", fail)
        assert produce_values(node, "t", b"c").error_code == ErrorCode.NONE
        assert len(node.frames(connection)) == 1


def test_exception_in_list_offsets_returns_an_error(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    requested = [ListOffsetsTopic(name="t", partitions=[ListOffsetsPartition(partition_index=0, timestamp=-3)])]
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr(PartitionLog, "offset_of_max_timestamp", fail)
        response = node.request(ListOffsetsRequest(replica_id=-1, topics=requested), ListOffsetsResponse, version=7)
        assert response.topics[0].partitions[0].error_code == ErrorCode.UNKNOWN_SERVER_ERROR


def test_exception_before_an_append_returns_an_error(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr("raftkafka.storage.partition_log.read_produced_batch", fail)
        assert produce_values(node, "t", b"c").error_code == ErrorCode.UNKNOWN_SERVER_ERROR


def test_exception_during_an_append_takes_only_that_log_offline(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    node.create_topic("bad")
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr("raftkafka.storage.segment.LogSegment.append", fail)
        assert produce_values(node, "bad", b"c").error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    assert produce_values(node, "bad", b"d").error_code == ErrorCode.KAFKA_STORAGE_ERROR


@pytest.mark.parametrize(
    "place",
    ["lifecycle.retention.LogRetention._apply", "cleaner.log_cleaner.LogCleaner._best_plan", "cleaner.log_cleaner.LogCleaner._work"],
)
def test_exception_in_retention_or_compaction_is_contained(monkeypatch: pytest.MonkeyPatch, place: str) -> None:
    node = OneNode(log_retention_check_interval_ms="1000", log_cleaner_backoff_ms="1000")
    node.create_topic("t", cleanup_policy="compact", segment_ms="1", min_cleanable_dirty_ratio="0")
    with monkeypatch.context() as patch:
        patch.setattr(f"raftkafka.storage.{place}", fail)
        for number in range(3):
            assert produce(node, "t", build_batch([record(b"a", key=b"k", timestamp=node.now_ms + number)])).error_code == ErrorCode.NONE
            node.run(20_000)
    assert logged_failures(node)
    assert produce(node, "t", build_batch([record(b"a", key=b"k")])).error_code == ErrorCode.NONE


def test_exception_while_opening_a_log_fails_only_its_partition(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    node.create_topic("good")
    opening_log = log_manager.opening_log

    def open_but_one(disk: Any, directory: str, **about: Any) -> Any:
        return fail() if directory.endswith("t-0") else opening_log(disk, directory, **about)

    with monkeypatch.context() as patch:
        patch.setattr(log_manager, "opening_log", open_but_one)
        node.restart()
        node.run(10_000)
    assert produce_values(node, "good", b"a").error_code == ErrorCode.NONE
    assert produce_values(node, "t", b"a").error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert len(logged_failures(node)) == 1


def test_records_stay_deleted_if_building_the_response_fails(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    request = DeleteRecordsRequest(
        topics=[DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(partition_index=0, offset=1)])], timeout_ms=1_000
    )
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr("raftkafka.broker.handlers.delete_records.DeleteRecordsResponse", fail, raising=True)
        connection = node.connect()
        node.send(connection, encode_request(21, 2, 1, "test", request)[4:])
        assert [closed for closed, _ in node.closed] == [connection]
    assert node.request(request, DeleteRecordsResponse, version=2).topics[0].partitions[0].low_watermark == 1


# The controller. Brokers retry a request on the next controller, so a request that crashed one controller would crash them all.


@pytest.mark.parametrize(
    "place",
    [
        "raftkafka.controller.controller.decide_create_topics",
        "raftkafka.metadata.image.MetadataImage.apply",
        "raftkafka.broker.quorum.controller_host.complete_response",
    ],
)
def test_controller_exception_returns_an_error_and_leaves_no_partial_change(
    node: OneNode, monkeypatch: pytest.MonkeyPatch, place: str
) -> None:
    request = CreateTopicsRequest(topics=[CreatableTopic(name="new", num_partitions=1, replication_factor=1)], timeout_ms=5_000)
    offset = node.node.components.services.image.offset
    with expect_one_contained_failure(node), monkeypatch.context() as patch:
        patch.setattr(place, fail)
        response = node.request(request, CreateTopicsResponse, version=7)
        assert response.topics[0].error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    if not place.endswith("complete_response"):  # in that case the topic was created before the exception
        assert node.node.components.services.image.offset == offset
        assert node.request(request, CreateTopicsResponse, version=7).topics[0].error_code == ErrorCode.NONE


def test_balancer_is_retried_after_an_exception(node: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr("raftkafka.controller.balancing.balancer.Balancer.decide", fail)
        node.run(10_000)
    assert 1 <= len(logged_failures(node)) <= 20
    assert node.create_topic("later")


# Groups.


def commit(node: OneNode, group: str, offset: int) -> int:
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
    request = OffsetCommitRequest(group_id=group, topics=[OffsetCommitRequestTopic(name="t", partitions=[partition])])
    return int(node.request(request, OffsetCommitResponse, version=8).topics[0].partitions[0].error_code)


def join(node: OneNode, group: str) -> JoinGroupResponse:
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    request = JoinGroupRequest(
        group_id=group, session_timeout_ms=10_000, rebalance_timeout_ms=10_000, protocol_type="x", protocols=protocols
    )
    return node.request(request, JoinGroupResponse, version=3)


@pytest.fixture
def coordinator(node: OneNode) -> OneNode:
    node.request(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, version=3)
    assert commit(node, "g", 1) == ErrorCode.NONE
    return node


def test_exception_in_offset_commit_reloads_the_groups_from_the_log(coordinator: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    with expect_one_contained_failure(coordinator), monkeypatch.context() as patch:
        patch.setattr("raftkafka.group.commits.offset_record", fail)
        assert commit(coordinator, "g", 5) == ErrorCode.UNKNOWN_SERVER_ERROR
    coordinator.run(10)
    assert commit(coordinator, "g", 6) == ErrorCode.NONE


def test_exception_in_join_group_leaves_no_partial_member(coordinator: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    with expect_one_contained_failure(coordinator), monkeypatch.context() as patch:
        patch.setattr("raftkafka.group.rebalance.prepare_rebalance", fail)
        assert join(coordinator, "g").error_code == ErrorCode.NOT_COORDINATOR  # like every request that waited on this coordinator
    coordinator.run(10)
    joined = join(coordinator, "g")
    assert joined.error_code == ErrorCode.NONE
    assert [member.member_id for member in joined.members] == [joined.member_id]


def test_exception_in_a_group_timer_is_contained(coordinator: OneNode, monkeypatch: pytest.MonkeyPatch) -> None:
    assert join(coordinator, "g").error_code == ErrorCode.NONE
    with expect_one_contained_failure(coordinator), monkeypatch.context() as patch:
        patch.setattr("raftkafka.group.rebalance.remove_member", fail)
        patch.setattr("raftkafka.group.rebalance._expire_pending_sync", fail)
        coordinator.run(11_000)
    assert commit(coordinator, "g", 7) == ErrorCode.NONE


def test_repeated_exception_does_not_flood_the_log() -> None:
    lines: list[ObservedEvent] = []
    failures = Failures(lines.append)
    for _ in range(1_000):
        with pytest.raises(InjectedError) as caught:
            fail()
        assert failures.contain(caught.value).code is ErrorCode.UNKNOWN_SERVER_ERROR
    assert failures.count == 1_000
    assert ALWAYS_LOGGED_COUNT < len(lines) < 2 * ALWAYS_LOGGED_COUNT

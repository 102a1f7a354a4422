"""Tests the request routing and retries of `ClusterClient` against scripted brokers."""

from __future__ import annotations

import contextlib
import struct
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from typing import Any

import pytest
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.bootstrap import parse_bootstrap
from raftkafka.client.cluster import PartitionsUnavailable, Unreachable, Unsupported, open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.protocol.framing import RequestHeader, encode_response, read_message, read_request_header
from raftkafka.protocol.messages.api_versions import ApiVersion, ApiVersionsResponse
from raftkafka.protocol.messages.delete_groups import DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse
from raftkafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse
from raftkafka.protocol.messages.find_coordinator import Coordinator, FindCoordinatorResponse
from raftkafka.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from raftkafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
    ListOffsetsTopicResponse,
)
from raftkafka.protocol.messages.metadata import (
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from raftkafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from raftkafka.protocol.registry import APIS
from raftkafka.tools import groups
from raftkafka.tools.run import exit_code_of

DISCONNECT = object()
"""A scripted response that closes the connection instead of responding."""


class Broker:
    """A fake broker that records its requests. It has a script of responses for each API, and repeats the last response of a script."""

    def __init__(self, node_id: int, port: int) -> None:
        self.node_id = node_id
        self.port = port
        self.requested: list[str] = []
        self.responses: dict[str, Iterator[Any]] = {}

    def script(self, name: str, *responses: Any) -> None:
        def endless() -> Iterator[Any]:
            yield from responses
            while True:
                yield responses[-1]

        self.responses[name] = endless()

    async def serve(self, stream: trio.SocketStream) -> None:
        received = b""
        async for chunk in stream:
            received += chunk
            while len(received) >= 4 and len(received) >= 4 + struct.unpack_from(">i", received)[0]:
                (size,) = struct.unpack_from(">i", received)
                frame, received = memoryview(received)[4 : 4 + size], received[4 + size :]
                answer = self._respond(frame)
                if answer is None:
                    return
                await stream.send_all(answer)

    def _respond(self, frame: memoryview) -> bytes | None:
        header, offset = read_request_header(frame)
        api = APIS[header.api_key]
        if api.name == "ApiVersions":
            keys = [ApiVersion(api_key=each.key, min_version=each.min_version, max_version=each.max_version) for each in APIS.values()]
            served = [key for key in keys if APIS[key.api_key].name in self.responses or key.api_key == header.api_key]
            return encode_response(header, ApiVersionsResponse(api_keys=served))
        self.requested.append(api.name)
        response = next(self.responses[api.name])
        if callable(response):
            request, _ = read_message(api.request, header.api_version, frame, offset)
            response = response(request, header)
        return None if response is DISCONNECT else encode_response(header, response)


@contextlib.asynccontextmanager
async def brokers(count: int) -> AsyncIterator[list[Broker]]:
    """Starts fake brokers 1, 2, ... whose metadata lists all of them. It lists no topics until a test scripts some."""
    async with trio.open_nursery() as nursery:
        made = []
        for node_id in range(1, count + 1):
            listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
            broker = Broker(node_id, listeners[0].socket.getsockname()[1])
            start: Callable[..., Awaitable[None]] = trio.serve_listeners
            nursery.start_soon(start, broker.serve, listeners)
            made.append(broker)
        for broker in made:
            broker.script("Metadata", metadata(made))
        yield made
        nursery.cancel_scope.cancel()


def metadata(known: Sequence[Broker], leaders: Sequence[int] = (), *, error: ErrorCode = ErrorCode.NONE) -> MetadataResponse:
    """Returns metadata with these brokers and a topic `t` whose partitions have these leaders."""
    partitions = [MetadataResponsePartition(partition_index=index, leader_id=leader) for index, leader in enumerate(leaders)]
    return MetadataResponse(
        brokers=[MetadataResponseBroker(node_id=each.node_id, host="127.0.0.1", port=each.port) for each in known],
        topics=[MetadataResponseTopic(name="t", error_code=error, partitions=partitions)] if leaders or error else [],
    )


def deleted(code: ErrorCode = ErrorCode.NONE) -> DeleteTopicsResponse:
    return DeleteTopicsResponse(responses=[DeletableTopicResult(name="t", error_code=code)])


def offsets(broker_id: int, code: ErrorCode = ErrorCode.NONE) -> Callable[[ListOffsetsRequest, RequestHeader], ListOffsetsResponse]:
    """Returns a ListOffsets handler that reports the broker's id as the offset of every requested partition."""

    def answer(request: ListOffsetsRequest, _: RequestHeader) -> ListOffsetsResponse:
        return ListOffsetsResponse(
            topics=[
                ListOffsetsTopicResponse(
                    name=topic.name,
                    partitions=[
                        ListOffsetsPartitionResponse(partition_index=each.partition_index, error_code=code, offset=broker_id)
                        for each in topic.partitions
                    ],
                )
                for topic in request.topics
            ]
        )

    return answer


def ask_offsets(partitions: Sequence[TopicPartition]) -> ListOffsetsRequest:
    requested = [ListOffsetsPartition(partition_index=each.partition, timestamp=-1) for each in partitions]
    return ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name="t", partitions=requested)])


def given(responses: Sequence[tuple[Sequence[TopicPartition], Any]]) -> dict[int, int]:
    """Returns the offset of each partition, taken from the final response for that partition."""
    return {
        each.partition_index: each.offset
        for final, response in responses
        for each in response.topics[0].partitions
        if TopicPartition("t", each.partition_index) in final
    }


async def test_request_goes_to_the_named_broker() -> None:
    async with brokers(2) as (first, second):
        for broker in (first, second):
            broker.script("ListGroups", ListGroupsResponse())
        async with open_cluster(f"127.0.0.1:{first.port}") as cluster:
            await cluster.send(ListGroupsRequest(), 2)
            await cluster.send(ListGroupsRequest())
            with pytest.raises(Unreachable, match=r"^Broker 9 is not reachable: it is not among the live brokers"):
                await cluster.send(ListGroupsRequest(), 9, 0.2)
    assert second.requested == ["ListGroups"]
    assert first.requested.count("ListGroups") == 1


async def test_dead_bootstrap_server_is_skipped() -> None:
    async with brokers(1) as (only,), open_cluster(f"127.0.0.1:1,127.0.0.1:{only.port}") as cluster:
        assert [broker.node_id for broker in await cluster.brokers()] == [1]


async def test_an_api_that_the_broker_lacks_is_unsupported() -> None:
    async with brokers(1) as (only,), open_cluster(f"127.0.0.1:{only.port}") as cluster:
        assert cluster.supports(3)
        assert not cluster.supports(20)
        with pytest.raises(Unsupported, match=r"^The broker does not support DeleteTopics\.$"):
            await cluster.send(DeleteTopicsRequest())


async def test_broken_connection_retries_a_read_but_not_a_mutation() -> None:
    async with brokers(1) as (only,):
        only.script("ListGroups", DISCONNECT, ListGroupsResponse())
        only.script("DeleteTopics", DISCONNECT, deleted())
        async with open_cluster(f"127.0.0.1:{only.port}") as cluster:
            await cluster.send(ListGroupsRequest())
            with pytest.raises(RequestFailed) as raised:
                await cluster.send_to_controller(DeleteTopicsRequest())
    assert not raised.value.definite
    assert only.requested == ["ListGroups", "ListGroups", "DeleteTopics"]


async def test_broker_that_disconnects_the_client_is_tried_last() -> None:
    async with brokers(2) as (isolated, working):
        isolated.script("Metadata", DISCONNECT)
        async with open_cluster(f"127.0.0.1:{isolated.port},127.0.0.1:{working.port}") as cluster:
            assert len(await cluster.brokers()) == 2
    assert isolated.requested == ["Metadata"]


async def test_not_controller_is_retried() -> None:
    async with brokers(1) as (only,):
        only.script("DeleteTopics", deleted(ErrorCode.NOT_CONTROLLER), deleted(ErrorCode.NOT_CONTROLLER), deleted())
        async with open_cluster(f"127.0.0.1:{only.port}") as cluster:
            assert await cluster.send_to_controller(DeleteTopicsRequest()) == deleted()
        only.script("DeleteTopics", deleted(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
        async with open_cluster(f"127.0.0.1:{only.port}") as cluster:
            assert await cluster.send_to_controller(DeleteTopicsRequest()) == deleted(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    assert len(only.requested) == 4


async def test_coordinator_is_rediscovered_after_it_moves_or_fails() -> None:
    async with brokers(2) as (first, second):

        def coordinator(node_id: int, port: int) -> FindCoordinatorResponse:
            return FindCoordinatorResponse(coordinators=[Coordinator(key="g", node_id=node_id, host="127.0.0.1", port=port)])

        def group_deleted(code: ErrorCode) -> DeleteGroupsResponse:
            return DeleteGroupsResponse(results=[DeletableGroupResult(group_id="g", error_code=code)])

        loading = FindCoordinatorResponse(coordinators=[Coordinator(key="g", error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)])
        first.script("FindCoordinator", loading, coordinator(9, 1), coordinator(1, first.port), coordinator(2, second.port))
        first.script("DeleteGroups", group_deleted(ErrorCode.NOT_COORDINATOR))
        second.script("DeleteGroups", group_deleted(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS), group_deleted(ErrorCode.NONE))
        async with open_cluster(f"127.0.0.1:{first.port}") as cluster:
            assert await cluster.send_to_coordinator("g", DeleteGroupsRequest(groups_names=["g"])) == group_deleted(ErrorCode.NONE)
    assert (first.requested.count("DeleteGroups"), second.requested.count("DeleteGroups")) == (1, 2)


async def test_coordinator_that_keeps_loading_is_not_retried_beyond_the_timeout() -> None:
    async with brokers(1) as (only,):
        loading = ListGroupsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        only.script("ListGroups", loading)
        async with open_cluster(f"127.0.0.1:{only.port}", timeout_s=1) as cluster:
            with trio.fail_after(20):
                assert await cluster.send_when_loaded(ListGroupsRequest(), 1) == loading


async def test_coordinator_error_of_a_partition_is_retried() -> None:
    def committed(code: ErrorCode) -> OffsetCommitResponse:
        return OffsetCommitResponse(topics=[OffsetCommitResponseTopic(partitions=[OffsetCommitResponsePartition(error_code=code)])])

    async with brokers(1) as (only,):
        coordinator = Coordinator(key="g", node_id=1, host="127.0.0.1", port=only.port)
        only.script("FindCoordinator", FindCoordinatorResponse(coordinators=[coordinator]))
        only.script("OffsetCommit", committed(ErrorCode.NOT_COORDINATOR), committed(ErrorCode.NONE))
        async with open_cluster(f"127.0.0.1:{only.port}") as cluster:
            assert await cluster.send_to_coordinator("g", OffsetCommitRequest(group_id="g")) == committed(ErrorCode.NONE)


async def test_error_of_list_groups_is_no_bug_of_kafka_groups(capsys: pytest.CaptureFixture[str]) -> None:
    async with brokers(1) as (only,):
        only.script("ListGroups", ListGroupsResponse(error_code=ErrorCode.UNKNOWN_SERVER_ERROR))
        arguments = ["--bootstrap-server", f"127.0.0.1:{only.port}", "--list"]
        assert await trio.to_thread.run_sync(exit_code_of, lambda: groups.main(arguments)) == 1
    assert "UnknownServerException" in capsys.readouterr().err


async def test_partitions_are_routed_to_their_leaders() -> None:
    async with brokers(2) as (first, second):
        first.script("Metadata", metadata([first, second], [1, 2, 1]))
        first.script("ListOffsets", offsets(1))
        second.script("ListOffsets", offsets(2))
        async with open_cluster(f"127.0.0.1:{first.port}") as cluster:
            responses = await cluster.send_to_leaders([TopicPartition("t", index) for index in (2, 1, 0)], ask_offsets)
    assert given(responses) == {0: 1, 1: 2, 2: 1}


async def test_leader_is_rediscovered_after_it_moves_or_fails() -> None:
    async with brokers(2) as (first, second):
        gone = Broker(3, 1)
        first.script(
            "Metadata", metadata([first, second, gone], [1, 3]), metadata([first, second], [2, -1]), metadata([first, second], [2, 1])
        )
        first.script("ListOffsets", offsets(1, ErrorCode.NOT_LEADER_OR_FOLLOWER), offsets(1))
        second.script("ListOffsets", offsets(2))
        async with open_cluster(f"127.0.0.1:{first.port}") as cluster:
            responses = await cluster.send_to_leaders([TopicPartition("t", index) for index in range(2)], ask_offsets)
    assert given(responses) == {0: 2, 1: 1}


@pytest.mark.parametrize(
    ("leaders", "error", "expected"),
    [
        ((1, -1), ErrorCode.NONE, ErrorCode.LEADER_NOT_AVAILABLE),
        ((1,), ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        ((), ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.TOPIC_AUTHORIZATION_FAILED),
    ],
)
async def test_a_partition_without_a_leader_is_named_with_the_reason(
    leaders: tuple[int, ...], error: ErrorCode, expected: ErrorCode
) -> None:
    wanted = TopicPartition("t", 1)
    async with brokers(1) as (only,):
        only.script("Metadata", metadata([only], leaders, error=error))
        only.script("ListOffsets", offsets(1))
        async with open_cluster(f"127.0.0.1:{only.port}") as cluster:
            with pytest.raises(PartitionsUnavailable) as raised:
                await cluster.send_to_leaders([TopicPartition("t", 0), wanted], ask_offsets, 0.4)
    assert raised.value.partitions[wanted] is expected
    assert given(raised.value.responses) == ({0: 1} if leaders else {})


async def test_unreachable_cluster_reports_the_reason() -> None:
    reported: list[str] = []
    with pytest.raises(Unreachable, match=r"^No broker is reachable: cannot connect to 127\.0\.0\.1:1\.$"):
        async with open_cluster("127.0.0.1:1", timeout_s=0.35, on_unreachable=reported.append):
            pass
    assert reported == ["cannot connect to 127.0.0.1:1"]


async def test_attempt_that_the_deadline_cuts_short_does_not_hide_the_reason(autojump_clock, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = []

    async def refuse_and_then_stall(host: str, port: int) -> None:
        attempts.append(port)
        if len(attempts) == 1:
            raise ConnectionRefusedError
        await trio.sleep_forever()

    monkeypatch.setattr(trio, "open_tcp_stream", refuse_and_then_stall)
    with pytest.raises(Unreachable, match="cannot connect to"):
        async with open_cluster("127.0.0.1:1", timeout_s=1):
            pass
    assert len(attempts) == 2


@pytest.mark.parametrize("text", ["", "localhost", "localhost:", "9092", "localhost:0", "localhost:99999", "a:1,b"])
def test_invalid_bootstrap_list_is_rejected(text: str) -> None:
    with pytest.raises(ValueError):
        parse_bootstrap(text)


def test_bootstrap_list_is_parsed() -> None:
    assert parse_bootstrap("a:1, [::1]:2,PLAINTEXT://b:3,:4,") == [("a", 1), ("::1", 2), ("b", 3), ("localhost", 4)]

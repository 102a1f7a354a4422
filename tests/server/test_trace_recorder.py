"""Tests that tracing records a node's messages without changing its behaviour."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from raftkafka.base.ids import NodeId
from raftkafka.base.observed import observed
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID
from raftkafka.protocol.framing import encode_request, start_request
from raftkafka.protocol.messages.metadata import MetadataRequest
from raftkafka.server.recent_events import RecentEvents
from raftkafka.server.sampling import GUARANTEED_REQUESTS, MAX_SAMPLED_REQUESTS
from raftkafka.server.trace_recorder import GROWTH_EVERY, TracedNode, TraceRecorder, key_of
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values


def request(number: int) -> memoryview:
    return memoryview(bytearray(encode_request(3, 12, number, "a client", MetadataRequest(topics=None))[4:]))


def traced() -> tuple[OneNode, TracedNode, TraceRecorder]:
    one = OneNode()
    node = TracedNode(one.node)
    recorder = TraceRecorder(one.node)
    node.recorders.append(recorder)
    return one, node, recorder


def connection() -> Connection:
    return Connection(listener="PLAINTEXT", peer="127.0.0.1:5000")


def test_request_and_response_are_recorded() -> None:
    one, node, recorder = traced()
    client = connection()
    node.connection_opened(client)
    node.frame_received(client, request(1), one.now_ms)
    node.process_pending(one.now_ms)
    recorded = [(row[1], row[2], row[4], row[5], row[7]) for row in recorder.drain()["messages"] if row[7] == "Metadata"]
    assert recorded == [("a client", "n1", "client", False, "Metadata"), ("n1", "a client", "client", True, "Metadata")]
    assert client.out, "the response must still reach the server"


def test_excluded_client_is_not_recorded() -> None:
    one, node, _ = traced()
    recorder = TraceRecorder(one.node, without={"a client"})
    node.recorders.append(recorder)
    node.frame_received(connection(), request(1), one.now_ms)
    node.process_pending(one.now_ms)
    assert [row for row in recorder.drain()["messages"] if row[7] == "Metadata"] == []


def test_drain_returns_only_new_messages_and_changed_replicas() -> None:
    _, _, recorder = traced()
    assert next(row[1] for row in recorder.drain()["replicas"]) == "quorum"
    again = recorder.drain()
    assert (again["messages"], again["replicas"]) == ([], [])


def test_messages_above_the_limit_are_only_counted() -> None:
    one, node, recorder = traced()
    client = connection()
    for number in range(MAX_SAMPLED_REQUESTS + 50):
        node.frame_received(client, request(number), one.now_ms)
    drain: dict[str, Any] = recorder.drain()
    assert len(drain["messages"]) == MAX_SAMPLED_REQUESTS
    assert drain["leftOut"] == 50


def test_inter_node_messages_are_recorded_by_their_sender() -> None:
    one, node, recorder = traced()
    other = Connection(listener="PLAINTEXT", peer="127.0.0.1:5000")
    other.node_id = NodeId(2)
    node.connection_opened(other)
    node.frame_received(other, request(1), one.now_ms)
    node.process_pending(one.now_ms)
    drain = recorder.drain()
    assert [row[1] for row in drain["arrived"]] == ["n2"]
    assert [(row[1], row[2], row[5], row[7]) for row in drain["messages"] if row[7] == "Metadata"] == [("n1", "n2", True, "Metadata")]


def test_a_node_that_authenticates_first_is_shown_by_its_id() -> None:
    _, _, recorder = traced()
    other = Connection(listener="PLAINTEXT", peer="127.0.0.1:5000")
    recorder.received(other, memoryview(start_request(17, 1, 1, NODE_CLIENT_ID))[4:])
    other.node_id = NodeId(2)
    recorder.received(other, request(1))
    drain = recorder.drain()
    assert [row[1] for row in drain["arrived"]] == ["n2"]
    assert drain["messages"] == []


def test_busy_node_reports_log_growth_only_in_every_nth_update() -> None:
    one, _, recorder = traced()
    one.create_topic("orders")

    def recorded_after(values: Sequence[bytes]) -> list[int]:
        """Produces one record before each update, and returns the indexes of the updates that include the replica."""
        found = []
        for number, value in enumerate(values):
            recorder.spent_s = 1.0
            produce_values(one, "orders", value)
            if any(row[1] == "orders-0" for row in recorder.drain()["replicas"]):
                found.append(number)
        return found

    recorder.drain()
    recorded = recorded_after([b"x"] * (2 * GROWTH_EVERY + 1))
    assert len(recorded) == 3, recorded
    assert recorded[2] - recorded[1] == GROWTH_EVERY


def test_failed_recorder_is_removed_without_affecting_the_node() -> None:
    one, node, recorder = traced()
    recorder._reader = None  # type: ignore[assignment]
    client = connection()
    node.frame_received(client, request(1), one.now_ms)
    node.process_pending(one.now_ms)
    assert client.out
    assert node.recorders == []
    assert isinstance(recorder.failure, AttributeError)


def test_equal_frames_have_equal_keys_at_both_ends() -> None:
    assert key_of(b"a frame") == key_of(bytes(bytearray(b"a frame")))
    assert key_of(b"a frame") != key_of(b"another")


def test_node_at_its_lowest_sampling_rate_still_records_each_connection() -> None:
    one, node, recorder = traced()
    recorder.spent_s = 1e6
    recorder.drain()
    clients = [connection(), connection()]
    for client in clients:
        for number in range(20):
            node.frame_received(client, request(number), one.now_ms)
    assert len([row for row in recorder.drain()["messages"] if row[7] == "Metadata"]) == len(clients) * GUARANTEED_REQUESTS


def test_first_update_has_the_leadership_events_from_before_the_trace() -> None:
    recent = RecentEvents()
    for partition in ("orders-0", "__consumer_offsets-0"):
        recent.note(observed("isr-changed", partition=partition, isr=[1, 3]))
    recent.note(observed("group-stable", group="readers"))
    recorder = TraceRecorder(OneNode().node, earlier=recent.events)
    assert [row[1:] for row in recorder.drain()["earlier"]] == [["n1", "isr", "orders-0", "isr is now 1,3", {"ko": "이제 ISR은 1,3입니다"}]]
    assert recorder.drain()["earlier"] == []

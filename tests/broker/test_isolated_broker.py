"""A broker that is isolated from the controller disconnects clients that need current leaders, coordinators or new producer ids."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from raftkafka.replication.replicas import Replicas
from tests.broker.one_node import OneNode

API_KEY, VERSION = 3, 12
NEW_PRODUCER = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=-1)
NAMED = MetadataRequest(topics=[MetadataRequestTopic(name="t")])


def isolated_node(*, in_sync: tuple[int, ...]) -> OneNode:
    """Returns a node that leads the topic `t` and whose session has expired."""
    node = OneNode()
    key = PartitionKey(TopicId(node.create_topic("t")), 0)
    replicas = node.node.components.replicas
    partition = replicas.partition(key)
    assert partition is not None and partition.leader is not None
    partition.leader.maximal_isr = frozenset(map(NodeId, in_sync))
    lose_session(node)
    return node


def lose_session(node: OneNode) -> None:
    lifecycle = node.node.components.lifecycle
    assert lifecycle is not None
    lifecycle.session.is_lost = lambda now_ms: True  # type: ignore[method-assign]
    lifecycle.heartbeat_now(node.now_ms)
    node.run(1_100)
    assert lifecycle.session.is_expired(node.now_ms)


def is_disconnected(node: OneNode, request: object, *, api_key: int, version: int) -> bool:
    """Returns whether the node disconnects the client at once, without a response."""
    connection = node.connect()
    node.send(connection, encode_request(api_key, version, 7, "test", request)[4:])
    return [each for each, _ in node.closed] == [connection] and node.frames(connection) == []


def test_metadata_request_for_a_named_topic_is_disconnected() -> None:
    """librdkafka keeps querying the same broker as long as it has no connection to another one."""
    assert is_disconnected(isolated_node(in_sync=(1, 2, 3)), NAMED, api_key=API_KEY, version=VERSION)


def test_metadata_request_that_needs_auto_creation_is_disconnected() -> None:
    request = MetadataRequest(topics=[MetadataRequestTopic(name="new")], allow_auto_topic_creation=True)
    assert is_disconnected(isolated_node(in_sync=(1, 2, 3)), request, api_key=API_KEY, version=VERSION)


def test_new_producer_is_disconnected_when_no_ids_are_left() -> None:
    """The broker cannot get the next block of ids from the controller."""
    assert is_disconnected(isolated_node(in_sync=(1, 2, 3)), NEW_PRODUCER, api_key=22, version=4)


def test_new_producer_gets_an_id_while_the_block_lasts() -> None:
    node = OneNode()
    first = node.request(NEW_PRODUCER, InitProducerIdResponse, version=4)
    lose_session(node)
    second = node.request(NEW_PRODUCER, InitProducerIdResponse, version=4)
    assert (second.error_code, second.producer_id) == (ErrorCode.NONE, first.producer_id + 1)


def test_find_coordinator_is_disconnected_if_the_coordinator_may_have_moved() -> None:
    node = OneNode()
    request = FindCoordinatorRequest(key_type=0, coordinator_keys=["group"])
    assert node.request(request, FindCoordinatorResponse, version=4).coordinators[0].node_id == 1
    lose_session(node)
    assert is_disconnected(node, request, api_key=10, version=4)


def test_last_running_broker_responds_instead_of_disconnecting(monkeypatch: pytest.MonkeyPatch) -> None:
    """The client has no other broker to go to."""
    monkeypatch.setattr(Replicas, "quorum_seems_down", True)
    node = OneNode()
    request = FindCoordinatorRequest(key_type=0, coordinator_keys=["group"])
    assert node.request(request, FindCoordinatorResponse, version=4).coordinators[0].node_id == 1
    lose_session(node)
    assert node.request(request, FindCoordinatorResponse, version=4).coordinators[0].error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert node.request(NEW_PRODUCER, InitProducerIdResponse, version=4).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert node.closed == []


def test_metadata_request_for_all_topics_gets_leader_not_available() -> None:
    node = isolated_node(in_sync=(1, 2, 3))
    (topic,) = node.request(MetadataRequest(topics=None), MetadataResponse, version=VERSION).topics
    assert (topic.partitions[0].error_code, topic.partitions[0].leader_id) == (ErrorCode.LEADER_NOT_AVAILABLE, -1)


def test_connection_with_pending_responses_stays_open() -> None:
    """Otherwise a non-idempotent producer would resend records that may be committed."""
    node = isolated_node(in_sync=(1, 2, 3))
    connection = node.connect()
    waiting = connection.reserve(api_key=3, now_ms=0, is_gate=True)  # A gate holds back responses, but delays no request.
    node.send(connection, encode_request(API_KEY, VERSION, 7, "test", NAMED)[4:])
    node.run(1_000)
    assert node.closed == []
    waiting.complete([])
    assert connection.out


def test_only_isr_member_still_names_itself_as_leader() -> None:
    node = isolated_node(in_sync=(1,))
    (topic,) = node.request(NAMED, MetadataResponse, version=VERSION).topics
    assert topic.partitions[0].leader_id == 1

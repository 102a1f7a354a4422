"""The effect of removing or raising a quota or a throttle on the clients and tasks that are waiting for it."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.config.dynamic import MOVE_RATE
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.api_versions import ApiVersionsRequest
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from raftkafka.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values
from tests.broker.test_client_quotas import Ticks, alter, fetch, produce
from tests.broker.test_connection_limits import admit, connection_quota, limits
from tests.broker.test_log_directories import Node
from tests.broker.test_mutation_quota import codes, create

BROKER_RESOURCE, SET, DELETE = 4, 0, 1


def throttled_by(key: str, limit: float = 1) -> tuple[OneNode, Connection]:
    """Returns a node, and a connection that has exceeded this quota and has then sent one more request."""
    node = OneNode()
    node.create_topic("t")
    produce_values(node, "t", b"x" * 5_000)
    alter(node, key, limit)
    connection = node.connect()
    if key == "producer_byte_rate":
        produce(node, connection, 50_000)
    elif key == "consumer_byte_rate":
        fetch(node, connection, 0)
    elif key == "controller_mutation_rate":
        topic = CreatableTopic(name="a", num_partitions=30, replication_factor=1)
        node.request(CreateTopicsRequest(topics=[topic], timeout_ms=5_000), CreateTopicsResponse, version=5, connection=connection)
    else:
        node.node.components.services.request_timer = Ticks()
        while not connection.muted:
            node.request(ListGroupsRequest(), ListGroupsResponse, version=4, connection=connection)
    node.send(connection, encode_request(18, 0, 1, "test", ApiVersionsRequest())[4:])
    assert connection.muted
    return node, connection


@pytest.mark.parametrize("limit", [None, 1_000_000_000], ids=["removed", "raised"])
@pytest.mark.parametrize("key", ["producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage"])
def test_lifting_a_quota_frees_new_connections_and_leaves_a_muted_one_muted(key: str, limit: int | None) -> None:
    node, connection = throttled_by(key)
    alter(node, key, limit)
    node.run(10)
    assert connection.muted and node.frames(connection) == []
    other = node.connect()
    produce(node, other, 50_000)
    fetch(node, other, 0)
    assert not other.muted


def test_a_connection_that_is_muted_twice_waits_until_the_later_time() -> None:
    node = OneNode()
    connection = node.connect()
    for wait_ms in (500, 1_000, 200):
        node.node.components.services.muted.mute(connection, node.now_ms + wait_ms)
    node.run(900)
    assert connection.muted
    node.run(200)
    assert not connection.muted


def test_the_controller_accepts_mutations_soon_after_the_quota_is_raised() -> None:
    node, _ = throttled_by("controller_mutation_rate", 0.1)
    assert codes(create(node, ("b", 1))) == {"b": ErrorCode.THROTTLING_QUOTA_EXCEEDED}
    alter(node, "controller_mutation_rate", 1_000)
    node.run(50)
    assert codes(create(node, ("b", 1))) == {"b": 0}


def test_waits_for_connection_rates_last_at_most_one_window() -> None:
    of_broker = limits(max_connection_creation_rate="1")
    assert max(admit(of_broker).pause_ms for _ in range(100)) == 1_000
    of_address = limits(connection_quota(1_000))
    for _ in range(100):
        admit(of_address)
    of_address.configure(OneNode().node.components.services.config, connection_quota(1))
    assert admit(of_address).close_after_ms == 1_000


def set_move_rate(node: Node, broker: str, rate: str | None) -> None:
    config = AlterableConfig(name=MOVE_RATE, value=rate, config_operation=DELETE if rate is None else SET)
    request = IncrementalAlterConfigsRequest(
        resources=[AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configs=[config])]
    )
    (result,) = node.request(request, IncrementalAlterConfigsResponse, version=1).responses
    assert result.error_code == 0, result.error_message


@pytest.mark.parametrize(("broker", "before", "after"), [("1", "1", None), ("1", "1", "1000000000"), ("1", "0", None), ("", "1", None)])
def test_a_log_directory_move_continues_when_its_throttle_is_lifted(broker: str, before: str, after: str | None) -> None:
    node = Node()
    partitions = node.partitions_in("a")
    set_move_rate(node, broker, before)
    for partition in partitions:
        node.produce(partition, bytes(1_000))
        assert node.move(partition, "b") == ErrorCode.NONE
    node.run(2_000)
    assert len(node.partitions_in("a")) == 1, "the first chunk is copied at once, and the second waits"
    set_move_rate(node, broker, after)
    node.run(100)
    assert not node.partitions_in("a")

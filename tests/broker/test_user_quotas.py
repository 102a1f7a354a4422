"""A user's quota applies to the connections that have authenticated as that user, and to no others."""

from __future__ import annotations

import pytest

from raftkafka.broker.network.connection import ANONYMOUS, Connection
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values
from tests.broker.test_client_quotas import Ticks, alter, fetch, produce

ALICE = "CN=alice,O=a:b"


def after_heavy_use(node: OneNode, key: str, principal: str) -> Connection:
    """Returns a connection of this principal that has used far more than a quota of 1 allows."""
    connection = node.connect()
    connection.principal = principal
    if key == "producer_byte_rate":
        produce(node, connection, 5_000)
    elif key == "consumer_byte_rate":
        fetch(node, connection, 0)
    elif key == "controller_mutation_rate":
        topic = CreatableTopic(name=f"t{len(node.node.components.services.image.topics.by_name)}", num_partitions=13, replication_factor=1)
        node.request(CreateTopicsRequest(topics=[topic], timeout_ms=5_000), CreateTopicsResponse, version=5, connection=connection)
    else:
        node.node.components.services.request_timer = Ticks()
        for _ in range(50):
            if not connection.muted:
                node.request(ListGroupsRequest(), ListGroupsResponse, version=4, connection=connection)
    return connection


@pytest.mark.slow
@pytest.mark.parametrize("key", ["producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage"])
def test_user_quota_throttles_only_that_user_until_it_is_removed(key: str) -> None:
    node = OneNode()
    node.create_topic("t")
    produce_values(node, "t", b"x" * 5_000)
    alter(node, key, 1, ("user", ALICE))
    assert not after_heavy_use(node, key, "User:bob").muted
    assert not after_heavy_use(node, key, ANONYMOUS).muted
    assert after_heavy_use(node, key, f"User:{ALICE}").muted
    alter(node, key, None, ("user", ALICE))
    assert not after_heavy_use(node, key, f"User:{ALICE}").muted


def test_default_user_quota_is_separate_for_each_user() -> None:
    node = OneNode()
    node.create_topic("t")
    alter(node, "producer_byte_rate", 800, ("user", None))
    muted = [after_heavy_use(node, "producer_byte_rate", f"User:{name}").muted for name in ("alice", "bob", "alice")]
    assert muted == [False, False, True]

"""During a burst of hundreds of group requests, producers are still served and every member gets a response."""

from __future__ import annotations

import importlib
import itertools

import pytest

from raftkafka.broker.requests.group_request_throttle import LAZY_MODULES, MAX_BURST
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values

MEMBERS = 300
HEARTBEAT = 68


def _with_coordinator(node: OneNode) -> OneNode:
    node.create_topic("orders")
    node.request(FindCoordinatorRequest(coordinator_keys=["readers"]), FindCoordinatorResponse, version=4)
    node.run(1_000)
    return node


def _joining(number: int) -> bytes:
    request = ConsumerGroupHeartbeatRequest(
        group_id="readers", member_id=f"m{number}", rebalance_timeout_ms=60_000, subscribed_topic_names=["orders"], topic_partitions=[]
    )
    return encode_request(HEARTBEAT, 1, number, "test", request)[4:]


def test_producers_are_served_during_a_burst_of_heartbeats() -> None:
    node = _with_coordinator(OneNode())
    connections = [node.connect() for _ in range(MEMBERS)]
    for number, connection in enumerate(connections):
        node.send(connection, _joining(number))
    assert sum(bool(node.frames(connection)) for connection in connections) == MAX_BURST
    assert produce_values(node, "orders", b"a").error_code == 0
    node.send(connections[-1], _joining(MEMBERS))
    node.node.connection_closed(connections[-1], node.now_ms)
    steps = 0
    while node.node.components.scheduler:
        node.tick()
        steps += 1
    assert steps > MEMBERS // MAX_BURST // 2, "a few at a time"
    members = {member for table in _tables(node) for member in table}
    assert members == {f"m{number}" for number in range(MEMBERS - 1)}
    assert all(node.frames(connection) for connection in connections[MAX_BURST:-1])
    assert node.node.components.router.order.waiting_count == 0, "a request behind a dropped one is dropped too"


@pytest.mark.parametrize("modules", [LAZY_MODULES[HEARTBEAT], ("group.missing", "group.lost")])
def test_producers_are_served_while_group_modules_are_imported(monkeypatch: pytest.MonkeyPatch, modules: tuple[str]) -> None:
    monkeypatch.setitem(LAZY_MODULES, HEARTBEAT, modules)
    node = _with_coordinator(OneNode(request_timer=lambda: 0))
    first, later = node.connect(), node.connect()
    node.send(first, _joining(0))
    for _ in modules:
        node.tick()
        assert produce_values(node, "orders", b"a").error_code == 0
        assert not node.frames(first)
    node.tick()
    assert node.frames(first)
    node.send(later, _joining(1))
    assert node.frames(later)


@pytest.mark.parametrize("module", sorted(set(itertools.chain(*LAZY_MODULES.values()))))
def test_lazily_imported_modules_exist(module: str) -> None:
    assert importlib.import_module(f"raftkafka.{module}").__file__


def _tables(node: OneNode) -> list[list[str]]:
    groups = node.node.components.groups
    return [list(group.members) for number in groups.partitions() for group in groups.active_table(number, 0).consumers.values()]  # type: ignore[union-attr]

"""A node that runs for weeks keeps nothing of the topics, groups and producers that are gone."""

from __future__ import annotations

import gc
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest
import trio
import trio.testing

from raftkafka.broker.quorum import metadata_publisher
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import api_of
from raftkafka.cluster.bench import churn
from tests.broker.one_node import OneNode

pytestmark = pytest.mark.slow

PROPERTIES = {
    **{key: str(value) for key, value in churn.SETTINGS.items()},
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}
CYCLES = 60
EXPIRY_MS = 40_000
"""After this time, everything that a cycle has left behind has expired."""


class VirtualClient(ClusterClient):
    """A client with one connection to a node in virtual time."""

    def __init__(self, node: OneNode) -> None:
        super().__init__([], client_id="test", timeout_s=60, request_timeout_s=60)
        self._node = node
        self._open = node.connect()

    async def send(self, message: object, *_routing: Any, max_version: int | None = None, **_options: Any) -> Any:
        api = api_of(message)
        self._node.run(10)
        return self._node.request(message, api.response, version=max_version or api.max_version, connection=self._open)

    async def close(self) -> None:
        self._node.disconnect(self._open)


def run_cycles(node: OneNode, numbers: range) -> None:
    """Runs the benchmark's cycles, and waits until their leftovers have expired."""

    async def run() -> None:
        for number in numbers:
            client = VirtualClient(node)
            await churn.run_cycle(client, number)
            await client.close()

    trio.run(run, clock=trio.testing.MockClock(autojump_threshold=0))
    node.run(EXPIRY_MS)
    node.observed.clear()


def live_objects() -> Counter[str]:
    """Counts the objects of raftkafka's classes by class name, including those that only the garbage collector would free."""
    return Counter(type(each).__qualname__ for each in gc.get_objects() if str(type(each).__module__).startswith("raftkafka."))


@pytest.fixture
def no_garbage_collector() -> Iterator[None]:
    """Stops the collector. A server runs it rarely, and never for the objects that it created during startup."""
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("no_garbage_collector")
def test_a_churn_of_topics_groups_and_producers_leaves_no_objects_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metadata_publisher, "MAX_ENTRIES_BETWEEN_SNAPSHOTS", 10)
    node = OneNode(**PROPERTIES)
    run_cycles(node, range(CYCLES))
    before = live_objects()
    run_cycles(node, range(CYCLES, 2 * CYCLES))
    growth = live_objects() - before
    # Only every third cycle uses the same kind of group.
    assert {name: count for name, count in growth.items() if count >= CYCLES // 3} == {}

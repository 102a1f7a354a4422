"""Tests the counts of unhealthy partitions that the console sends to its live view."""

from __future__ import annotations

import json

import attrs
import pytest
import trio

from raftkafka.cluster.processes import ProcessState
from raftkafka.console.polling.watcher import Snapshot
from raftkafka.console.routes.trace import _machine, _send_node_states, _without_bidi_controls
from tests.console.test_event_log import HEALTHY, node, partition

ONE_DOWN = attrs.evolve(
    node(HEALTHY, 3, process=ProcessState.STOPPED, is_responsive=False), partitions=(partition(0, 1, [1, 2]), partition(1, 2, [1, 2]))
)
TWO_DOWN = attrs.evolve(
    node(ONE_DOWN, 2, process=ProcessState.STOPPED, is_responsive=False), quorum=attrs.evolve(HEALTHY.quorum, leader_id=-1)
)
"""Without a controller the metadata cannot change, so it still names the old leaders."""


@pytest.mark.parametrize(("snapshot", "under", "offline"), [(HEALTHY, 0, 0), (ONE_DOWN, 2, 0), (TWO_DOWN, 2, 2)])
async def test_live_view_counts_partitions_as_the_cluster_view_does(snapshot: Snapshot, under: int, offline: int) -> None:
    send, receive = trio.open_memory_channel[str](0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_send_node_states, lambda: snapshot, lambda: 7, send)
        health = json.loads(await receive.receive())["health"]
        nursery.cancel_scope.cancel()
    assert health == {"under": under, "offline": offline, "internal": {"under": 0, "offline": 0}, "lag": 7}


async def test_counts_are_unknown_until_a_node_has_listed_the_partitions() -> None:
    send, receive = trio.open_memory_channel[str](0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_send_node_states, lambda: attrs.evolve(TWO_DOWN, partitions=(), has_metadata=False), lambda: None, send)
        health = json.loads(await receive.receive())["health"]
        nursery.cancel_scope.cancel()
    assert (health["under"], health["offline"], health["lag"]) == (None, None, None)


def test_only_the_isolated_side_of_a_network_partition_is_labelled() -> None:
    snapshot = node(node(node(HEALTHY, 1, cut=(2, 3), is_responsive=False, fenced=True), 2, cut=(1,)), 3, cut=(1,))
    assert [_machine(snapshot, each)["text"] for each in snapshot.nodes] == ["cut", "", ""]


def test_client_id_cannot_reverse_a_line_of_the_trace() -> None:
    line = json.dumps(["a\\\u202eb joins"], ensure_ascii=False)
    assert json.loads(_without_bidi_controls(line)) == [r"a\\u202eb joins"]

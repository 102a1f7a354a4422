"""Tests the counts of unhealthy partitions that the console sends to its live view."""

from __future__ import annotations

import json
from typing import Any

import pytest
import trio

from raftkafka.console.polling.lag import TotalLag
from raftkafka.console.routes.trace import _machine, _send_node_states, _without_bidi_controls
from tests.cluster.scenes import HEALTHY, Scene

ONE_DOWN = HEALTHY.kill(3).settled()
TWO_DOWN = ONE_DOWN.kill(2)
"""Without a controller the metadata cannot change, so it still names the old leaders."""


async def health_of(scene: Scene, lag: TotalLag | None = None) -> dict[str, Any]:
    send, receive = trio.open_memory_channel[str](0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_send_node_states, scene.snapshot, lambda: lag, send)
        health: dict[str, Any] = json.loads(await receive.receive())["health"]
        nursery.cancel_scope.cancel()
    return health


@pytest.mark.parametrize(("scene", "under", "offline", "internal"), [(HEALTHY, 0, 0, 0), (ONE_DOWN, 3, 0, 0), (TWO_DOWN, 3, 3, None)])
async def test_live_view_counts_partitions_as_the_cluster_view_does(scene: Scene, under: int, offline: int, internal: int | None) -> None:
    health = await health_of(scene, TotalLag(records=7, markers=2))
    assert health == {"under": under, "offline": offline, "internal": {"under": internal, "offline": internal}, "lag": 7, "markers": 2}


async def test_counts_are_unknown_until_a_node_has_listed_the_partitions() -> None:
    health = await health_of(TWO_DOWN.kill(1))
    assert (health["under"], health["offline"], health["lag"]) == (None, None, None)


def test_only_the_isolated_side_of_a_network_partition_is_labelled() -> None:
    assert [_machine(node)["text"] for node in HEALTHY.isolate(1).snapshot().nodes] == ["cut", "", ""]


def test_client_id_cannot_reverse_a_line_of_the_trace() -> None:
    line = json.dumps(["a\\\u202eb joins"], ensure_ascii=False)
    assert json.loads(_without_bidi_controls(line)) == [r"a\\u202eb joins"]

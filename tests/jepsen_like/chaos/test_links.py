"""The patterns of network partitions, which the simulator and real clusters share."""

from __future__ import annotations

import pytest

from raftkafka.faults import links


def reached_by(node: int, nodes: range, cuts: list[tuple[int, int]]) -> frozenset[int]:
    return frozenset(other for other in nodes if (node, other) not in cuts)


@pytest.mark.parametrize("count", range(3, 10))
def test_every_node_of_a_ring_reaches_a_different_majority(count: int) -> None:
    nodes = range(count)
    cuts = links.ring(nodes)
    majorities = {reached_by(node, nodes, cuts) for node in nodes}
    assert len(majorities) == count
    assert all(len(majority) > count // 2 for majority in majorities)


def test_only_the_middle_of_a_bridge_reaches_both_halves() -> None:
    nodes = range(5)
    cuts = links.bridge(nodes, [2])
    assert [reached_by(node, nodes, cuts) for node in (0, 2, 4)] == [{0, 1, 2}, set(nodes), {2, 3, 4}]


def test_isolated_nodes_still_reach_each_other() -> None:
    nodes = range(4)
    cuts = links.isolation(nodes, [0, 1])
    assert [reached_by(node, nodes, cuts) for node in (0, 3)] == [{0, 1}, {2, 3}]

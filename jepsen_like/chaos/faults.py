"""Connects the clusters under test to the fault injector (`raftkafka.cluster.faults`)."""

from __future__ import annotations

import signal
from collections.abc import Collection, Sequence

from jepsen_like.chaos.systems import Cluster, NodeFaultFiles
from raftkafka.cluster.faults import injector
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.nodes import apply_in_nodes
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.layout import NodeLayout
from raftkafka.faults.kinds import Needs


def require_supported(steps: Sequence[Step], *, system: str, node_ids: Sequence[int], is_adopted: bool) -> None:
    """Raises `InvalidFault` if a cluster of this kind, which need not exist yet, cannot execute one of the steps."""
    supports = _supports(is_raftkafka=system == "raftkafka", has_control_sockets=not is_adopted)
    for step in steps:
        injector.require_supported(step.fault, node_ids=node_ids, supports=supports)


def _supports(*, is_raftkafka: bool, has_control_sockets: bool) -> Collection[Needs]:
    if not is_raftkafka:
        return ()
    return tuple(Needs) if has_control_sockets else (Needs.FAULT_FILE,)


class ChaosNodes:
    """Implements `Nodes` for a cluster under test."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._is_raftkafka = isinstance(cluster.network, NodeFaultFiles)
        self.node_ids = cluster.node_ids
        self.supports = _supports(is_raftkafka=self._is_raftkafka, has_control_sockets=cluster.system.control_sockets is not None)

    def node(self, node_id: int) -> NodeLayout:
        node = self._cluster.system.node(node_id)
        return NodeLayout(node_id=node_id, port=node.port, controller_port=0, directory=node.directory)

    def is_running(self, node_id: int) -> bool:
        return node_id in self._cluster.pids()

    def start(self, node_ids: Sequence[int]) -> None:
        self._cluster.start(node_ids)

    def kill(self, node_ids: Sequence[int]) -> None:
        self._cluster.kill(node_ids)

    def stop(self, node_ids: Sequence[int]) -> None:
        self._cluster.resume(node_ids)
        self._cluster.stop(node_ids)

    def signal(self, node_ids: Sequence[int], number: signal.Signals) -> None:
        for node_id in filter(self.is_running, node_ids):
            self._cluster.system.signal(self._cluster.system.node(node_id), number)

    def apply(self, before: Conditions, after: Conditions) -> None:
        if self._is_raftkafka:
            apply_in_nodes(self, before, after, control_sockets=self._cluster.system.control_sockets)
        elif (before.cuts, before.delays_ms) != (after.cuts, after.delays_ms):
            self._cluster.shape(cuts=after.cuts, delays_ms=after.delays_ms)

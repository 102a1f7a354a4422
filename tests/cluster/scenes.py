"""Builds the reports that the nodes of a cluster would give, so that tests of the snapshot need no processes."""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.cluster.layout import BOTH_ROLES
from raftkafka.cluster.process_control.processes import ProcessState
from raftkafka.cluster.state.reports import FolderFindings, NodeReport, NodeResponses
from raftkafka.cluster.state.snapshot import Snapshot, derive_snapshot
from raftkafka.cluster.view import ClusterView, PartitionView, QuorumView

NODE_IDS = (1, 2, 3)


def partition(number: int, leader_id: int, isr: Sequence[int] = NODE_IDS, *, replicas: Sequence[int] = NODE_IDS) -> PartitionView:
    return PartitionView(topic="orders", partition=number, leader_id=leader_id, replicas=tuple(replicas), isr=tuple(isr))


@attrs.frozen(kw_only=True)
class Scene:
    """A cluster of three nodes. After a fault, every node keeps giving its old responses, until the scene has `settled`."""

    at_ms: int = 1_000
    controller: int = 1
    """The active controller that the nodes name, or -1 if they have no view."""
    epoch: int = 1
    partitions: tuple[PartitionView, ...] = (partition(0, 2), partition(1, 2), partition(2, 3))
    down: frozenset[int] = frozenset()
    paused: frozenset[int] = frozenset()
    silent: frozenset[int] = frozenset()
    """The nodes that replicate, but do not respond to clients."""
    cuts: frozenset[frozenset[int]] = frozenset()
    fenced: frozenset[int] = frozenset()
    stale: tuple[int, Scene] | None = None
    """A node that lists the partitions of an earlier scene, and has no view."""
    findings: FolderFindings = attrs.field(factory=FolderFindings)
    is_external: bool = False

    def kill(self, *node_ids: int) -> Scene:
        return attrs.evolve(self, down=self.down | {*node_ids})

    def pause(self, *node_ids: int) -> Scene:
        return attrs.evolve(self, paused=self.paused | {*node_ids})

    def isolate(self, node_id: int) -> Scene:
        return attrs.evolve(self, cuts=self.cuts | {frozenset((node_id, peer)) for peer in NODE_IDS if peer != node_id})

    def settled(self) -> Scene:
        """Returns the scene after the controller has fenced the one node that has failed, and has removed it from the ISRs."""
        (failed,) = self.down | self.paused or frozenset.intersection(*self.cuts)
        others = tuple(node_id for node_id in NODE_IDS if node_id != failed)
        partitions = tuple(
            attrs.evolve(old, isr=others, leader_id=others[0] if old.leader_id == failed else old.leader_id) for old in self.partitions
        )
        election = {"controller": others[0], "epoch": self.epoch + 1} if self.controller == failed else {}
        return attrs.evolve(self, partitions=partitions, fenced=frozenset({failed}), stale=(failed, self), **election)  # type: ignore[arg-type]

    def reports(self) -> list[NodeReport]:
        return [self._report(node_id) for node_id in NODE_IDS]

    def snapshot(self, previous: Snapshot | None = None) -> Snapshot:
        return derive_snapshot(self.reports(), self.findings, at_ms=self.at_ms, previous=previous)

    def _report(self, node_id: int) -> NodeReport:
        report = NodeReport(node_id=node_id, host="127.0.0.1", port=9091 + node_id, responses=self._responses(node_id))
        if self.is_external:
            return report
        process = ProcessState.STOPPED if node_id in self.down else ProcessState.PAUSED if node_id in self.paused else ProcessState.RUNNING
        cut = tuple(peer for peer in NODE_IDS if frozenset((node_id, peer)) in self.cuts)
        return attrs.evolve(report, roles=BOTH_ROLES, process=process, cut=cut, has_fault_file=bool(cut))

    def _responses(self, node_id: int) -> NodeResponses:
        if node_id in self.down | self.silent:
            return NodeResponses()
        if self.stale is not None and self.stale[0] == node_id:
            return NodeResponses(accepts_connections=True, partitions=self.stale[1].partitions)
        quorum = QuorumView(leader_id=self.controller, leader_epoch=self.epoch, high_watermark=10, end_offsets=dict.fromkeys(NODE_IDS, 10))
        view = ClusterView(fenced={each: each in self.fenced for each in NODE_IDS}, quorum=quorum, partitions=self.partitions)
        return NodeResponses(accepts_connections=True, view=view if self.controller >= 0 else None, partitions=self.partitions)


HEALTHY = Scene()

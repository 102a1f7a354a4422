"""Derives the snapshot of a cluster from the reports of its nodes and its folder. The derivation does no I/O and reads no clock.

Invariants
- Good news needs positive proof. A missing or stale report makes a state unknown, and never healthy.
- Only a node that reaches the active controller has current metadata. An isolated node still lists itself in every ISR.
- A view is not believed if its node is down or paused, or if the controller that it names has lost its majority since.
- Without current metadata, the snapshot keeps the last confirmed metadata, and confirms no leader and no in-sync replica.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.state.nodes import Network, NodeHealth, NodeSnapshot, node_health
from raftkafka.cluster.state.partitions import Circumstances, PartitionSnapshot, Replication, derive_replication
from raftkafka.cluster.state.reports import FolderFindings, NodeReport
from raftkafka.cluster.view import NO_QUORUM, ClusterView, PartitionView, QuorumView
from raftkafka.protocol.messages.describe_failures import HOLES_ARE_SERVED

_NO_FINDINGS = FolderFindings()


class Health(enum.StrEnum):
    """The health of a whole cluster. The values are those of the console's API."""

    HEALTHY = "good"
    DEGRADED = "warn"
    """Producers can write to every partition, but something has failed."""
    UNHEALTHY = "bad"
    UNKNOWN = "unknown"


class MetadataAge(enum.Enum):
    """How far the partitions of a snapshot can be trusted."""

    CURRENT = enum.auto()
    LAST_CONFIRMED = enum.auto()
    """They were current in an earlier snapshot."""
    UNCONFIRMED = enum.auto()
    """Only nodes without a controller have listed them."""
    MISSING = enum.auto()
    """No node has listed them, so the cluster may have topics although the snapshot has none."""


@attrs.frozen(kw_only=True)
class Snapshot:
    """The state of a cluster at one point in time."""

    at_ms: int
    nodes: tuple[NodeSnapshot, ...]
    view: ClusterView | None
    """The view of the best node that reaches the active controller, or None if there is no such node."""
    metadata_age: MetadataAge
    replication: Replication
    findings: FolderFindings

    @property
    def quorum(self) -> QuorumView:
        return NO_QUORUM if self.view is None else self.view.quorum

    @property
    def partitions(self) -> tuple[PartitionSnapshot, ...]:
        return self.replication.partitions

    @property
    def has_metadata(self) -> bool:
        return self.metadata_age is not MetadataAge.MISSING

    @property
    def is_current(self) -> bool:
        return self.metadata_age is MetadataAge.CURRENT

    @property
    def is_in_sync(self) -> bool:
        """Whether every node works and is unfenced, and every replica is in sync. Faults that harm neither may be in force."""
        has_lost_data = bool(self.findings.deleted_logs or self.findings.rejoining) or self.is_repairing_logs
        return all(node.is_active for node in self.nodes) and self.replication.is_fully_replicated and not has_lost_data

    @property
    def is_repairing_logs(self) -> bool:
        """Whether a damaged replica waits for an intact one."""
        views = [node.report.responses.view for node in self.nodes]
        return any(log.holes and log.availability != HOLES_ARE_SERVED for view in views if view is not None for log in view.logs)

    @property
    def has_ongoing_faults(self) -> bool:
        """Whether a node injects faults, or a `cluster inject` is running. Such faults need not harm the cluster's health."""
        return bool(self.findings.running_faults) or any(node.report.has_fault_file for node in self.nodes)

    @property
    def health(self) -> Health:
        counts = (self.replication.counts, self.replication.internal_counts)
        if self.view is None or any(count.offline or count.under_min_isr for count in counts):
            return Health.UNHEALTHY
        if not self.is_current:
            return Health.UNKNOWN
        all_up = all(node.health is NodeHealth.UP for node in self.nodes)
        return Health.HEALTHY if self.is_in_sync and all_up and not self.findings.pending_faults else Health.DEGRADED

    def ids_of(self, *states: NodeHealth) -> list[int]:
        """Returns the ids of the nodes that are in one of these states."""
        return [node.node_id for node in self.nodes if node.health in states]


def derive_snapshot(
    reports: Sequence[NodeReport], findings: FolderFindings = _NO_FINDINGS, *, at_ms: int, previous: Snapshot | None = None
) -> Snapshot:
    """Returns the state of a cluster. `previous` supplies the last confirmed metadata, and any partition states that are unchanged."""
    network = Network.of(reports)
    views = _believed_views(reports, network)
    listing = {report.node_id: report for report in reports if report.node_id in views and report.responses.partitions is not None}
    source = listing[preferred_source({node_id: views[node_id] for node_id in listing})] if listing else None
    view = views[preferred_source(views) if source is None else source.node_id] if views else None
    nodes = tuple(_node(report, reports, network, view, has_controller=report.node_id in views) for report in reports)

    metadata_age, metadata, min_isr = _metadata(source, reports, previous)
    circumstances = Circumstances(
        has_controller=view is not None,
        is_current=metadata_age is MetadataAge.CURRENT,
        failed=frozenset(node.node_id for node in nodes if node.health.is_failed),
        serving=frozenset(node.node_id for node in nodes if node.is_serving),
        network=network,
        min_isr=min_isr,
    )
    if previous is not None and (previous.replication.metadata, previous.replication.circumstances) == (metadata, circumstances):
        replication = previous.replication
    else:
        replication = derive_replication(metadata, circumstances)
    return Snapshot(at_ms=at_ms, nodes=nodes, view=view, metadata_age=metadata_age, replication=replication, findings=findings)


def preferred_source(views: Mapping[int, ClusterView]) -> int:
    """Returns the id of the node whose metadata is the freshest. A fenced node may still be replaying the metadata log."""

    def rank(node_id: int) -> tuple[int, bool, bool, int]:
        view = views[node_id]
        return view.quorum.leader_epoch, view.quorum.leader_id == node_id, view.fenced.get(node_id) is False, -node_id

    return max(views, key=rank)


def _believed_views(reports: Sequence[NodeReport], network: Network) -> dict[int, ClusterView]:
    """Returns the views of the nodes that reach the active controller, by node id."""
    halted = [report.node_id for report in reports if report.is_halted]
    views = {report.node_id: view for report in reports if (view := report.responses.view) is not None}
    latest_epoch = max((view.quorum.leader_epoch for view in views.values()), default=-1)

    def is_believed(node_id: int, quorum: QuorumView) -> bool:
        if node_id in halted:
            return False
        if quorum.is_hidden:
            return True
        if quorum.leader_id < 0 or quorum.leader_id in halted or quorum.leader_epoch < latest_epoch:
            return False
        # A leader that has lost its majority keeps responding until it notices.
        voters = {quorum.leader_id, *quorum.end_offsets}
        return network.connects(node_id, quorum.leader_id) and network.reaches_majority(quorum.leader_id, voters, without=halted)

    return {node_id: view for node_id, view in views.items() if is_believed(node_id, view.quorum)}


def _node(
    report: NodeReport, reports: Sequence[NodeReport], network: Network, view: ClusterView | None, *, has_controller: bool
) -> NodeSnapshot:
    if view is not None:
        is_isolated = not network.connects(report.node_id, view.quorum.leader_id)
    else:
        voters = [other.node_id for other in reports if other.is_controller]
        is_isolated = bool(voters) and not network.reaches_majority(report.node_id, voters)
    fenced = None if view is None else view.fenced.get(report.node_id)
    health = node_health(report, is_isolated=is_isolated, has_controller=has_controller, fenced=fenced)
    return NodeSnapshot(report=report, health=health, fenced=fenced)


def _metadata(
    source: NodeReport | None, reports: Sequence[NodeReport], previous: Snapshot | None
) -> tuple[MetadataAge, tuple[PartitionView, ...], Mapping[str, int]]:
    """Returns the best partitions that are known, with their age and the `min.insync.replicas` of their topics."""
    if source is not None:
        return MetadataAge.CURRENT, source.responses.partitions or (), source.responses.min_isr
    if previous is not None and previous.metadata_age in (MetadataAge.CURRENT, MetadataAge.LAST_CONFIRMED):
        return MetadataAge.LAST_CONFIRMED, previous.replication.metadata, previous.replication.circumstances.min_isr
    listed = [partition for report in reports for partition in report.responses.partitions or ()]
    if not listed:  # An empty list proves nothing, because a wiped node has one.
        return MetadataAge.MISSING, (), {}
    # An ISR may shrink within a leader epoch, so the smallest one is the safest guess.
    latest: dict[TopicPartition, PartitionView] = {}
    for partition in sorted(listed, key=lambda partition: (partition.id, partition.leader_epoch, -len(partition.isr))):
        latest[partition.id] = partition
    min_isr = {topic: value for report in reports for topic, value in report.responses.min_isr.items()}
    return MetadataAge.UNCONFIRMED, tuple(latest.values()), min_isr

"""What the nodes and the cluster's folder say. Any of it may be missing or stale, and `snapshot` decides what to believe."""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.cluster.layout import CONTROLLER
from raftkafka.cluster.process_control.processes import ProcessState
from raftkafka.cluster.view import ClusterView, PartitionView


@attrs.frozen(kw_only=True)
class NodeResponses:
    """The responses of one node. The defaults describe a node that does not respond."""

    accepts_connections: bool = False
    view: ClusterView | None = None
    """A node forwards the request for the quorum to the active controller, so a node that cannot reach one has no view."""
    partitions: tuple[PartitionView, ...] | None = None
    """The partitions in the node's own metadata, if it has listed them. Without a `view`, they may be arbitrarily old."""
    min_isr: Mapping[str, int] = attrs.field(factory=dict)
    """The `min.insync.replicas` of each topic whose configs were read."""


@attrs.frozen(kw_only=True)
class NodeReport:
    """Everything that is known about one node. An external cluster has no folder, so only the address and the responses are known."""

    node_id: int
    host: str
    port: int
    roles: tuple[str, ...] = ()
    process: ProcessState | None = None
    is_starting: bool = False
    """Whether the node's process has not opened its listeners yet."""
    has_fault_file: bool = False
    """Whether the node injects network, disk or clock faults."""
    cut: tuple[int, ...] = ()
    """The nodes from which its fault file separates it, in either direction."""
    late: tuple[int, ...] = ()
    """The nodes to which its fault file delays its traffic."""
    responses: NodeResponses = NodeResponses()

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def is_controller(self) -> bool:
        return CONTROLLER in self.roles

    @property
    def is_halted(self) -> bool:
        """Whether the process is known to be down or paused. Its last responses then say nothing about the present."""
        return self.process in (ProcessState.STOPPED, ProcessState.PAUSED)


@attrs.frozen(kw_only=True)
class FolderFindings:
    """The problems that only the cluster's folder shows."""

    deleted_logs: Mapping[int, str] = attrs.field(factory=dict)
    """For each running node whose logs were deleted, a sentence that names them. The ISRs still list such a replica."""
    rejoining: tuple[int, ...] = ()
    """The voters whose metadata log is damaged or a copy, and which do not count until the quorum has confirmed it."""
    needs_consent: bool = False
    """Whether no quorum leader can be elected unless the operator accepts a loss of metadata."""
    has_readable_metadata: bool = True
    start_errors: Mapping[int, str] = attrs.field(factory=dict)
    """For each stopped node that cannot be started, the reason and the remedy."""
    pending_faults: tuple[str, ...] = ()
    """The injected faults whose injector has exited, and which only `cluster heal` will undo."""
    running_faults: tuple[str, ...] = ()
    """The injected faults that a running `cluster inject` will undo."""
    has_changed_topics: bool = False
    """Whether one of these faults has changed a topic. `cluster heal` may then fail unless every node is running."""

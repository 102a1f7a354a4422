"""The state of a node, and the rules by which processes and network partitions contradict what the nodes report."""

from __future__ import annotations

import enum
from collections.abc import Collection, Sequence

import attrs

from raftkafka.cluster.process_control.processes import ProcessState
from raftkafka.cluster.state.reports import NodeReport


class NodeHealth(enum.StrEnum):
    """The state of a node. The values are those of the console's API."""

    UP = "up"
    DOWN = "down"
    PAUSED = "paused"
    STARTING = "starting"
    ISOLATED = "isolated"
    """An injected network partition separates the node from the active controller, or from a majority of the voters."""
    NO_CONTROLLER = "noController"
    """The node accepts connections, but it cannot reach an active controller."""
    FENCED = "fenced"
    SILENT = "silent"

    @property
    def word(self) -> str:
        """The English text for this state."""
        return {NodeHealth.NO_CONTROLLER: "no controller", NodeHealth.SILENT: "not responding"}.get(self, self.value)

    @property
    def is_failed(self) -> bool:
        """Whether a node in this state certainly does not replicate, whatever the metadata says."""
        return self in (NodeHealth.DOWN, NodeHealth.PAUSED, NodeHealth.STARTING, NodeHealth.ISOLATED)


@attrs.frozen(kw_only=True)
class NodeSnapshot:
    """The state of one node, and the report from which it was derived."""

    report: NodeReport
    health: NodeHealth
    fenced: bool | None
    """None if no active controller is known, or the node has not registered with it."""

    @property
    def node_id(self) -> int:
        return self.report.node_id

    @property
    def is_active(self) -> bool:
        """Whether the controller has unfenced the node, and nothing shows that it has failed since."""
        return self.fenced is False and not self.health.is_failed

    @property
    def is_serving(self) -> bool:
        """Whether clients can reach the node."""
        return self.report.responses.accepts_connections and not self.report.is_halted


@attrs.frozen(kw_only=True)
class Network:
    """The links between nodes that injected network partitions block, in at least one direction."""

    cuts: frozenset[frozenset[int]]

    @classmethod
    def of(cls, reports: Sequence[NodeReport]) -> Network:
        """Combines the fault files. One end of a link is enough to block it, and a wiped node has lost its own file."""
        return cls(cuts=frozenset(frozenset((report.node_id, peer_id)) for report in reports for peer_id in report.cut))

    def connects(self, node_id: int, peer_id: int) -> bool:
        """Whether traffic flows in both directions between two nodes."""
        return frozenset((node_id, peer_id)) not in self.cuts

    def reaches_majority(self, node_id: int, voters: Collection[int], *, without: Collection[int] = ()) -> bool:
        """Whether a node is connected to a majority of the voters, itself included. The voters in `without` do not count."""
        reached = [voter for voter in voters if voter not in without and self.connects(node_id, voter)]
        return len(reached) > len(voters) // 2


def may_have_quorum(reports: Sequence[NodeReport]) -> bool:
    """Returns false if the processes and the network partitions leave no voter with a majority."""
    voters = [report.node_id for report in reports if report.is_controller]
    halted = [report.node_id for report in reports if report.is_halted]
    network = Network.of(reports)
    return not voters or any(network.reaches_majority(voter, voters, without=halted) for voter in voters if voter not in halted)


def node_health(report: NodeReport, *, is_isolated: bool, has_controller: bool, fenced: bool | None) -> NodeHealth:
    """Returns the state of a node. `has_controller` says that it has reached an active controller that is still believed."""
    if report.process is ProcessState.STOPPED:
        return NodeHealth.DOWN
    if report.process is ProcessState.PAUSED:
        return NodeHealth.PAUSED
    if is_isolated:
        return NodeHealth.ISOLATED
    if has_controller:
        return NodeHealth.UP if fenced is False else NodeHealth.FENCED
    if report.responses.accepts_connections:
        return NodeHealth.NO_CONTROLLER
    return NodeHealth.STARTING if report.is_starting else NodeHealth.SILENT

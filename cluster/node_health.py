"""The state of a node, which `cluster status` and the console both show, with the same word."""

from __future__ import annotations

import enum

from raftkafka.cluster.layout import ClusterError, NodeLayout, read_state
from raftkafka.cluster.processes import ProcessState


class NodeHealth(enum.StrEnum):
    """The state of a node. The values are those of the console's API."""

    UP = "up"
    DOWN = "down"
    PAUSED = "paused"
    STARTING = "starting"
    ISOLATED = "isolated"
    """An injected network partition keeps the node from working."""
    NO_CONTROLLER = "noController"
    """The node accepts connections, but it cannot reach an active controller."""
    FENCED = "fenced"
    SILENT = "silent"

    @property
    def word(self) -> str:
        """The English text for this state."""
        return {NodeHealth.NO_CONTROLLER: "no controller", NodeHealth.SILENT: "not responding"}.get(self, self.value)


def node_health(
    process: ProcessState | None, *, has_controller: bool, is_fenced: bool, is_cut: bool, accepts_connections: bool, is_starting: bool
) -> NodeHealth:
    """Returns the state of a node. `process` is None in an external cluster."""
    if process is ProcessState.STOPPED:
        return NodeHealth.DOWN
    if process is ProcessState.PAUSED:
        return NodeHealth.PAUSED
    if has_controller and not is_fenced:
        return NodeHealth.UP
    if is_cut:
        return NodeHealth.ISOLATED
    if has_controller:
        return NodeHealth.FENCED
    if accepts_connections:
        return NodeHealth.NO_CONTROLLER
    return NodeHealth.STARTING if is_starting else NodeHealth.SILENT


def network_faults(node: NodeLayout) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Returns the nodes from which `make partition` has isolated this node, and the nodes to which it has delayed its traffic."""
    try:
        faults = read_state(node.faults_path)
        cut = {int(each) for key in ("cut_to", "cut_from") for each in faults.get(key, ())}
        return tuple(sorted(cut)), tuple(sorted(map(int, faults.get("delay_to_ms", ()))))
    except (OSError, ValueError, TypeError, ClusterError):
        return (), ()

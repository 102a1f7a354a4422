"""The interface through which faults reach a cluster's nodes, and its implementation for a cluster that has a `ClusterLayout`."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Collection, Sequence
from typing import Protocol

from raftkafka.cluster.control_sockets import ControlSockets
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.fault_files import update_fault_file
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, cluster_id_in
from raftkafka.cluster.processes import KILL_TIMEOUT_S, pid_of, send_signal, start_node, wait_until_exited, wait_until_stopped
from raftkafka.faults.kinds import Needs


class Nodes(Protocol):
    """The nodes of a cluster. Every method skips the nodes that are in the wanted state already, or that are down and need not start."""

    @property
    def node_ids(self) -> list[int]: ...

    @property
    def supports(self) -> Collection[Needs]: ...

    def node(self, node_id: int) -> NodeLayout:
        """Returns a node's address and files."""

    def is_running(self, node_id: int) -> bool:
        """Returns whether a node has a process, which may be paused."""

    def start(self, node_ids: Sequence[int]) -> None:
        """Starts nodes, without waiting until they serve."""

    def kill(self, node_ids: Sequence[int]) -> None:
        """Sends SIGKILL to all these nodes, and then waits for them to exit."""

    def stop(self, node_ids: Sequence[int]) -> None:
        """Shuts nodes down gracefully, even if they are paused, and waits for them to exit."""

    def signal(self, node_ids: Sequence[int], number: signal.Signals) -> None: ...

    def apply(self, before: Conditions, after: Conditions) -> None:
        """Puts a change of conditions into force, apart from `down` and `paused`."""


def apply_in_nodes(nodes: Nodes, before: Conditions, after: Conditions, *, control_sockets: ControlSockets | None) -> None:
    """Implements `Nodes.apply` for raftkafka. With control sockets, it returns when the running nodes have applied the change."""
    changed = [node_id for node_id in nodes.node_ids if update_fault_file(nodes.node(node_id), before, after)]
    if control_sockets is None:
        nodes.signal(changed, signal.SIGUSR1)
        return
    nodes.signal([node_id for node_id in changed if node_id in after.paused], signal.SIGUSR1)  # It takes effect when the node resumes.
    for node_id in nodes.node_ids:
        if node_id not in after.paused | after.down and nodes.is_running(node_id):
            if node_id in changed:
                control_sockets.send(node_id, {"reload": True})
            control_sockets.set_rules(node_id, {number: rule.fields for number, rule in after.rules.items() if node_id in rule.nodes})


class LocalNodes:
    """The nodes of a cluster from `raftkafka cluster up`. They are found by their pid files, and outlive this process."""

    supports: Collection[Needs] = (Needs.FAULT_FILE,)

    def __init__(self, layout: ClusterLayout) -> None:
        self.layout = layout

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.layout.nodes]

    def node(self, node_id: int) -> NodeLayout:
        return self.layout.node(node_id)

    def is_running(self, node_id: int) -> bool:
        return pid_of(self.node(node_id)) is not None

    def start(self, node_ids: Sequence[int]) -> None:
        for node_id in node_ids:
            if not self.is_running(node_id):
                if cluster_id_in(self.layout.directory) != self.layout.cluster_id:
                    raise ClusterError(f"cluster {self.layout.name} was deleted, so node {node_id} is not started again.")
                start_node(self.layout, self.node(node_id))

    def kill(self, node_ids: Sequence[int]) -> None:
        self.signal(node_ids, signal.SIGKILL)
        for node_id in node_ids:
            wait_until_exited(self.node(node_id), timeout_s=KILL_TIMEOUT_S)

    def stop(self, node_ids: Sequence[int]) -> None:
        self.signal(node_ids, signal.SIGTERM)
        self.signal(node_ids, signal.SIGCONT)  # A paused process must be resumed to handle SIGTERM.
        for node in map(self.node, node_ids):
            if not wait_until_stopped(node):
                end_of_log = node.log_path.read_text(errors="replace")[-2000:]
                raise ClusterError(f"node {node.node_id} did not shut down. The end of {node.log_path}:\n{end_of_log}")

    def signal(self, node_ids: Sequence[int], number: signal.Signals) -> None:
        for node_id in node_ids:
            try:
                send_signal(self.node(node_id), number)
            except ClusterError:
                if self.is_running(node_id):
                    raise

    def apply(self, before: Conditions, after: Conditions) -> None:
        apply_in_nodes(self, before, after, control_sockets=None)

    def remove_fault_files(self) -> None:
        """Ends every fault that the nodes inject themselves, whichever process has started it."""
        for node in self.layout.nodes:
            with contextlib.suppress(FileNotFoundError):
                node.faults_path.unlink()
        self.signal(self.node_ids, signal.SIGUSR1)

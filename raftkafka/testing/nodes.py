"""The node processes of a test cluster.

Each node has a control socket to this process. It receives fault rules over that socket, and exits when the socket closes.

Invariant: only processes that were started here are signalled, and `close` stops all of them.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Mapping, Sequence

import attrs

from raftkafka.cluster.control_sockets import ControlSockets
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.nodes import LocalNodes, apply_in_nodes
from raftkafka.cluster.fork_server import ForkServer
from raftkafka.cluster.layout import ClusterLayout, NodeLayout, save_layout
from raftkafka.cluster.ports import Reservation
from raftkafka.cluster.processes import ProcessState, process_state, start_node
from raftkafka.cluster.systems import SECOND_PORT_OFFSET, temporary_layout
from raftkafka.faults.kinds import Needs
from raftkafka.testing.node_settings import write_cluster_files
from raftkafka.testing.scratch import Scratch


class Nodes:
    """The nodes of one cluster, in their own temporary directory. It implements `cluster.faults.nodes.Nodes`."""

    supports = tuple(Needs)

    def __init__(self, *, node_count: int, settings: Mapping[str, str], secure: bool) -> None:
        self._server = ForkServer()  # started first, so that it imports the broker while the files are written
        self._scratch = Scratch()
        self._control_sockets = ControlSockets()
        self._lock = threading.Lock()
        """Held while a process is created, so that `close` misses none."""
        self.on_state: Callable[[Sequence[int], str], None] = lambda node_ids, state: None
        """Called when nodes are now `up`, `paused` or `down`."""
        self._ports = Reservation()
        try:
            layout = temporary_layout(self._scratch.path, node_count, self._ports)
            nodes = tuple(attrs.evolve(node, http_port=node.port + SECOND_PORT_OFFSET) for node in layout.nodes)
            self.layout: ClusterLayout = attrs.evolve(layout, nodes=nodes)
            save_layout(self.layout)
            self.clients = write_cluster_files(self.layout, settings=settings, secure=secure)
        except BaseException:
            self._ports.close()
            self._server.close()
            self._scratch.close()
            raise

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.layout.nodes]

    def running(self) -> list[NodeLayout]:
        """Returns the nodes that are running and not paused."""
        return [node for node in self.layout.nodes if process_state(node) is ProcessState.RUNNING]

    def node(self, node_id: int) -> NodeLayout:
        return self.layout.node(node_id)

    def is_running(self, node_id: int) -> bool:
        return LocalNodes(self.layout).is_running(node_id)

    def start(self, node_ids: Sequence[int]) -> None:
        with self._lock:
            stopped = [node_id for node_id in node_ids if not self.is_running(node_id)]
            for node_id in dict.fromkeys(stopped):
                with self._control_sockets.opened(node_id) as descriptor:
                    start_node(self.layout, self.node(node_id), ports=self._ports, control_socket=descriptor, launch=self._server.launch)
            self._ports.close()
        self.on_state(stopped, "up")

    def kill(self, node_ids: Sequence[int]) -> None:
        self.on_state(node_ids, "down")
        LocalNodes(self.layout).kill(node_ids)

    def stop(self, node_ids: Sequence[int]) -> None:
        self.on_state(node_ids, "down")
        LocalNodes(self.layout).stop(node_ids)

    def signal(self, node_ids: Sequence[int], number: signal.Signals) -> None:
        LocalNodes(self.layout).signal(node_ids, number)
        if number in (signal.SIGSTOP, signal.SIGCONT):
            self.on_state(list(filter(self.is_running, node_ids)), "paused" if number == signal.SIGSTOP else "up")

    def apply(self, before: Conditions, after: Conditions) -> None:
        apply_in_nodes(self, before, after, control_sockets=self._control_sockets)

    def mark_formed(self) -> None:
        """Records that the cluster has started once. After that, only the quorum changes the voter set."""
        self.layout = attrs.evolve(self.layout, formed=True)
        save_layout(self.layout)

    def close(self) -> None:
        """Kills every process and deletes the directory. The lock is never released, so no fault can start another process."""
        self._lock.acquire()
        pids = [int(node.pid_path.read_text()) for node in self.layout.nodes if node.pid_path.exists()]
        try:
            self.kill(self.node_ids)
        finally:
            self._control_sockets.close()
            self._server.close()
            for pid in pids:
                with contextlib.suppress(OSError):
                    os.waitpid(pid, os.WNOHANG)
            self._scratch.close()

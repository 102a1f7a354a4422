"""The node processes of a test cluster.

Each node has a control socket to this process. It receives fault rules over that socket, and exits when the socket closes.

Invariant: only processes that were started here are signalled, and `close` stops all of them.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import signal
import socket
from collections.abc import Iterable, Mapping
from typing import Any

import attrs

from raftkafka.cluster.fork_server import ForkServer
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, controller_port_of, new_layout, save_layout
from raftkafka.cluster.ports import is_free, may_choose
from raftkafka.cluster.processes import (
    ProcessState,
    process_state,
    send_signal,
    start_node,
    wait_until_exited,
    wait_until_stopped,
)
from raftkafka.testing.node_settings import SECOND_PORT_OFFSET, write_cluster_files
from raftkafka.testing.scratch import NAME, Scratch

KILL_TIMEOUT_S = 5.0
RESPONSE_TIMEOUT_S = 5.0
_FIRST_PORTS = range(13_000, 22_000, 50)


class Nodes:
    """The nodes of one cluster, in their own temporary directory."""

    def __init__(self, *, node_count: int, settings: Mapping[str, str], secure: bool) -> None:
        self._server = ForkServer()  # started first, so that it imports the broker while the files are written
        self._scratch = Scratch()
        self._control_sockets: dict[int, socket.socket] = {}
        self._fault_rules: dict[int, dict[str, Any]] = {}
        home = self._scratch.path
        try:
            layout = new_layout(name=NAME, node_count=node_count, first_port=free_port_range(node_count), home=home)
            nodes = tuple(attrs.evolve(node, http_port=node.port + SECOND_PORT_OFFSET) for node in layout.nodes)
            self.layout: ClusterLayout = attrs.evolve(layout, nodes=nodes)
            save_layout(self.layout)
            self.clients = write_cluster_files(self.layout, settings=settings, secure=secure)
        except BaseException:
            self._server.close()
            self._scratch.close()
            raise

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.layout.nodes]

    def running(self) -> list[NodeLayout]:
        """Returns the nodes that are running and not paused."""
        return [node for node in self.layout.nodes if process_state(node) is ProcessState.RUNNING]

    def start(self, node_ids: Iterable[int]) -> None:
        """Starts those of these nodes that are stopped, without waiting for them."""
        for node in map(self.layout.node, node_ids):
            if process_state(node) is ProcessState.STOPPED:
                ours, theirs = socket.socketpair()
                with theirs:
                    start_node(self.layout, node, control_socket=theirs.fileno(), launch=self._server.launch)
                ours.settimeout(RESPONSE_TIMEOUT_S)
                self._close_control_socket(node.node_id)
                self._control_sockets[node.node_id] = ours
                for number, rule in self._fault_rules.items():
                    self._send_command(node.node_id, {"order": number, **rule})

    def signal(self, node_id: int, number: signal.Signals) -> None:
        send_signal(self.layout.node(node_id), number)

    def kill(self, node_ids: Iterable[int]) -> None:
        """Sends SIGKILL to all these nodes, and then waits for them to exit."""
        nodes = [node for node in map(self.layout.node, node_ids) if process_state(node) is not ProcessState.STOPPED]
        for node in nodes:
            send_signal(node, signal.SIGKILL)
        for node in nodes:
            wait_until_exited(node, timeout_s=KILL_TIMEOUT_S)
            self._close_control_socket(node.node_id)

    def stop(self, node_id: int) -> None:
        """Shuts a node down gracefully with SIGTERM, and waits for it to exit."""
        node = self.layout.node(node_id)
        send_signal(node, signal.SIGTERM)
        with contextlib.suppress(ClusterError):
            send_signal(node, signal.SIGCONT)  # a paused process must be resumed to handle SIGTERM
        if not wait_until_stopped(node):
            raise ClusterError(
                f"node {node_id} did not shut down. The end of its log:\n{node.log_path.read_text(errors='replace')[-2000:]}"
            )
        self._close_control_socket(node_id)

    def mark_formed(self) -> None:
        """Records that the cluster has started once. After that, only the quorum changes the voter set."""
        self.layout = attrs.evolve(self.layout, formed=True)
        save_layout(self.layout)

    # --- commands over the control sockets

    def reread_faults(self) -> None:
        """Makes every running node reload its network faults, and waits until it has. A paused node reloads them when it resumes."""
        for node in self.running():
            self._send_command(node.node_id, {"reload": True})

    def install_rule(self, number: int, rule: dict[str, Any]) -> None:
        """Installs a fault rule on every node, including nodes that start later."""
        self._fault_rules[number] = rule
        for node in self.running():
            self._send_command(node.node_id, {"order": number, **rule})

    def remove_rule(self, number: int) -> None:
        """Removes a fault rule from every node."""
        if self._fault_rules.pop(number, None) is not None:
            for node in self.running():
                self._send_command(node.node_id, {"withdraw": number})

    def remove_all_rules(self) -> None:
        for number in list(self._fault_rules):
            self.remove_rule(number)

    def _send_command(self, node_id: int, command: dict[str, Any]) -> None:
        control_socket = self._control_sockets[node_id]
        try:
            control_socket.sendall(json.dumps(command).encode() + b"\n")
            response = b""
            while not response.endswith(b"\n"):
                piece = control_socket.recv(4096)
                if not piece:
                    return  # the node has exited in the meantime
                response += piece
        except TimeoutError:
            raise ClusterError(f"node {node_id} does not respond on its control socket.") from None
        except OSError:
            return
        rejected = json.loads(response).get("refused")
        if rejected:
            raise ClusterError(f"node {node_id}: {rejected}")

    def _close_control_socket(self, node_id: int) -> None:
        control_socket = self._control_sockets.pop(node_id, None)
        if control_socket is not None:
            control_socket.close()

    def close(self) -> None:
        """Kills every process and deletes the directory."""
        pids = [int(node.pid_path.read_text()) for node in self.layout.nodes if node.pid_path.exists()]
        try:
            self.kill(self.node_ids)
        finally:
            for node_id in self.node_ids:
                self._close_control_socket(node_id)
            self._server.close()
            for pid in pids:
                with contextlib.suppress(OSError):
                    os.waitpid(pid, os.WNOHANG)
            self._scratch.close()


def free_port_range(node_count: int) -> int:
    """Returns the first port of a free range for a cluster. The search order is random, so that concurrent test suites rarely collide."""
    choices = list(_FIRST_PORTS)
    random.SystemRandom().shuffle(choices)
    for first in choices:
        ports = [each for port in range(first, first + node_count) for each in (port, controller_port_of(port))]
        if may_choose(first) and all(is_free(port) and is_free(port + SECOND_PORT_OFFSET) for port in ports):
            return first
    raise ClusterError("there are no free ports for a cluster.")

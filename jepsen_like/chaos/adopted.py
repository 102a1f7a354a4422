"""Runs chaos against an existing cluster from `raftkafka cluster up`, which has the user's data and clients.

Invariants
- However the run ends, every node is left running and all network faults are removed.
- No data is deleted and no config is changed. Apart from `faults.json`, only the files that any node start writes are written.
"""

from __future__ import annotations

import contextlib
import signal
import subprocess
import time
from importlib import metadata

import attrs

from jepsen_like.chaos.systems import Cluster, NodeFaultFiles
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, existing_layout
from raftkafka.cluster.node_files import settings_of
from raftkafka.cluster.processes import pid_of, send_signal, start_node
from raftkafka.cluster.securing import admin_properties_file
from raftkafka.cluster.settings import is_like_kafka
from raftkafka.cluster.systems import Node, System
from raftkafka.tools.command_line.properties_file import librdkafka_settings, read_properties

_POLL_S = 0.01


class AdoptedProcess:
    """A `subprocess.Popen`-like handle for a node that need not be a child of this process."""

    def __init__(self, node: NodeLayout, pid: int) -> None:
        self.pid = pid
        self._node = node

    def poll(self) -> int | None:
        """Returns None while the process runs, and then 0, because only its parent can get the real exit code."""
        return None if pid_of(self._node) == self.pid else 0

    def wait(self, timeout: float | None = None) -> int:
        deadline = None if timeout is None else time.monotonic() + timeout
        while self.poll() is None:
            if deadline is not None and time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(f"node {self._node.node_id}", timeout or 0)
            time.sleep(_POLL_S)
        return 0

    def send_signal(self, number: int) -> None:
        with contextlib.suppress(ClusterError):  # the process has just exited
            send_signal(self._node, signal.Signals(number))

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


@attrs.define(eq=False, kw_only=True)
class AdoptedNodes(System):
    """The nodes of an existing cluster as a `System`. They restart as they would with `raftkafka cluster start`."""

    adopted: ClusterLayout

    @property
    def client(self) -> dict[str, str]:
        """The base client config. In a secured cluster, the clients authenticate as the administrator."""
        client_file = admin_properties_file(self.adopted.directory)
        return {**(librdkafka_settings(read_properties(client_file)) if client_file else {}), "bootstrap.servers": self.bootstrap}

    def _launch(self, node: Node) -> AdoptedProcess:
        node_layout = self.adopted.node(node.node_id)
        return AdoptedProcess(node_layout, start_node(self.adopted, node_layout))


def adopted(name: str) -> Cluster:
    """Returns the running cluster of this name. Raises `ClusterError` if it does not exist or a node is down."""
    layout = existing_layout(name)
    nodes = []
    for each in layout.nodes:
        pid = pid_of(each)
        if pid is None:
            start = advise(name, "start", NODE=each.node_id)
            raise ClusterError(f"node {each.node_id} of cluster {name} is not running. Chaos needs all nodes: start it with `{start}`.")
        nodes.append(Node(each.node_id, each.port, each.directory, AdoptedProcess(each, pid)))
    system = AdoptedNodes("raftkafka", nodes, adopted=layout)
    return Cluster(
        name="raftkafka",
        version=f"raftkafka {metadata.version('raftkafka')}",
        system=system,
        network=NodeFaultFiles(system),
        settings={},
        log_name="broker.log",
        is_adopted=True,
        like_kafka=is_like_kafka(settings_of(layout.nodes[0])),
    )

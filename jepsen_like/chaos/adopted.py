"""A cluster of `raftkafka cluster up` under chaos: somebody else's, with their data and their clients.

Invariants
- It is left running, every node of it, with a whole network, however the run ends.
- Nothing of it is deleted or configured; but for `faults.json` no file of a node is written.
"""

from __future__ import annotations

import contextlib
import signal
import subprocess
import time
from importlib import metadata

import attrs

from jepsen_like.chaos.systems import Cluster, OwnFaults
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, existing_layout
from raftkafka.cluster.processes import pid_of, send_signal, start_node
from raftkafka.cluster.securing import administrators_file
from raftkafka.cluster.systems import Node, System
from raftkafka.tools.properties_file import librdkafka_settings, read_properties

_POLL_S = 0.01


class AdoptedProcess:
    """A node's process that others have started, as `subprocess.Popen` shows one."""

    def __init__(self, node: NodeLayout, pid: int) -> None:
        self.pid = pid
        self._node = node

    def poll(self) -> int | None:
        """None while it lives; nobody but its parent knows how it ended."""
        return None if pid_of(self._node) == self.pid else 0

    def wait(self, timeout: float | None = None) -> int:
        deadline = None if timeout is None else time.monotonic() + timeout
        while self.poll() is None:
            if deadline is not None and time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(f"node {self._node.node_id}", timeout or 0)
            time.sleep(_POLL_S)
        return 0

    def send_signal(self, number: int) -> None:
        with contextlib.suppress(ClusterError):  # it has just ended
            send_signal(self._node, signal.Signals(number))

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


@attrs.define(eq=False, kw_only=True)
class AdoptedNodes(System):
    """The nodes of a layout, with the interface of `System`."""

    layout: ClusterLayout

    @property
    def client(self) -> dict[str, str]:
        """A closed cluster lets our clients in as its administrator."""
        client_file = administrators_file(self.layout.directory)
        return {**(librdkafka_settings(read_properties(client_file)) if client_file else {}), "bootstrap.servers": self.bootstrap}

    def _launch(self, node: Node) -> AdoptedProcess:
        node_layout = self.layout.node(node.node_id)
        return AdoptedProcess(node_layout, start_node(self.layout, node_layout))


def adopted(name: str) -> Cluster:
    """The running cluster of this name; `ClusterError` when it is not there, or not all of it runs."""
    layout = existing_layout(name)
    nodes = []
    for each in layout.nodes:
        pid = pid_of(each)
        if pid is None:
            start = advise(name, "start", NODE=each.node_id)
            raise ClusterError(
                f"node {each.node_id} of cluster {name} does not run. `{start}` starts it, so that only chaos is wrong there."
            )
        nodes.append(Node(each.node_id, each.port, each.directory, AdoptedProcess(each, pid)))
    system = AdoptedNodes("raftkafka", nodes, layout=layout)
    return Cluster(
        name="raftkafka",
        version=f"raftkafka {metadata.version('raftkafka')}",
        system=system,
        network=OwnFaults(system),
        settings={},
        log_name="broker.log",
        stays=True,
    )

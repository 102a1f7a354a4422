"""Temporary clusters of raftkafka or Apache Kafka behind one small interface: start, signal, stop, and resource usage.

The benchmark, chaos runs and tests use them. Both systems get a user's defaults: those of `make cluster` for raftkafka, and the 1 GiB heap
of its start script for Apache Kafka. They listen on free ports, keep their data in the given directory, and signal only processes that they
started.
"""

from __future__ import annotations

import contextlib
import random
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

import attrs
import psutil

from raftkafka.base.program import program
from raftkafka.cluster.apache_kafka import java_command
from raftkafka.cluster.control_sockets import ControlSockets
from raftkafka.cluster.environment import isolated_environment
from raftkafka.cluster.layout import (
    CLUSTER_FILE,
    HOST,
    MAX_NODES,
    ClusterLayout,
    NodeLayout,
    new_layout,
    read_layout,
    save_layout,
)
from raftkafka.cluster.node_files import write_node_files
from raftkafka.cluster.ports import Reservation, node_ports
from raftkafka.cluster.processes import listener_addresses
from raftkafka.launcher import launch

NAME = "test"
"""The name of every temporary cluster."""
KAFKA_HEAP = (
    "-Xms1G",
    "-Xmx1G",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
)
"""The JVM flags that Apache Kafka's start script gives a broker."""
SECOND_PORT_OFFSET = MAX_NODES
"""A node of a temporary cluster also gets the ports that are this far above its broker port and its controller port."""
_FIRST_PORTS = range(13_000, 22_000, 2 * SECOND_PORT_OFFSET)
_STOP_TIMEOUT_S = 60

Command = Callable[[Path], list[str]]
Settings = Callable[[NodeLayout], Mapping[str, object]]
"""A function from a node to the configs that extend or override its defaults."""


def broker_from_properties(path: Path) -> list[str]:
    """Returns the command that runs a raftkafka node from a properties file."""
    return program("broker", str(path))


class Process(Protocol):
    """The part of `subprocess.Popen` that a `Node` needs."""

    @property
    def pid(self) -> int: ...

    def poll(self) -> int | None: ...

    def wait(self, timeout: float | None = None) -> int: ...

    def send_signal(self, number: int, /) -> None: ...

    def kill(self) -> None: ...


@attrs.define(eq=False)
class Node:
    """One broker process."""

    node_id: int
    port: int
    directory: Path
    process: Process | None = None

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid

    def memory_mb(self) -> float:
        """Returns the resident memory."""
        return psutil.Process(self.pid).memory_info().rss / 2**20

    def cpu_s(self) -> float:
        """Returns the user and system CPU time so far."""
        times = psutil.Process(self.pid).cpu_times()
        return times.user + times.system


@attrs.define(eq=False)
class System:
    """A cluster of one of the two systems."""

    name: str
    nodes: list[Node]
    command: Command = broker_from_properties
    security: Mapping[str, str] = attrs.field(factory=dict)
    """The librdkafka configs for TLS and SASL."""
    control_sockets: ControlSockets | None = None
    """If this is set, each node gets a control socket. It then accepts injected errors, and exits when this process does."""
    on_launch: Callable[[int], None] = lambda pid: None
    """Gets the process id of each node that is started."""
    runs_on_jvm: bool = False
    ports: Reservation = attrs.field(factory=Reservation)

    @property
    def bootstrap(self) -> str:
        return ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)

    @property
    def layout(self) -> ClusterLayout:
        layout = read_layout(self.nodes[0].directory.parent / CLUSTER_FILE)
        assert layout is not None
        return layout

    @property
    def client(self) -> dict[str, str]:
        """The base config of every librdkafka client of this cluster."""
        return {"bootstrap.servers": self.bootstrap, **self.security}

    def start(self, nodes: Sequence[Node] | None = None) -> None:
        """Starts nodes, all by default, without waiting for them."""
        for node in self.nodes if nodes is None else nodes:
            node.process = self._launch(node)
            self.on_launch(node.process.pid)
        self.ports.close()

    def _launch(self, node: Node) -> Process:
        command = self.command(node.directory / "server.properties")
        layout = NodeLayout(node_id=node.node_id, port=node.port, controller_port=0, directory=node.directory)
        addresses = listener_addresses(layout)
        self.ports.require(layout, addresses)
        with (node.directory / "log").open("ab") as log, contextlib.ExitStack() as stack:
            sockets = [("--listen-fd", stack.enter_context(each).fileno()) for each in self.ports.hand_over(addresses)]
            if self.command is not broker_from_properties:  # Another program cannot inherit sockets, so it binds the ports itself.
                stack.close()
                sockets = []
            if self.control_sockets is not None:
                sockets.append(("--leash", stack.enter_context(self.control_sockets.opened(node.node_id))))
            command += [f"{option}={descriptor}" for option, descriptor in sockets]
            return launch(command, output=log.fileno(), env=isolated_environment(), pass_fds=[descriptor for _, descriptor in sockets])

    def cpu_s(self) -> float:
        """Returns the total CPU time of all nodes so far."""
        return sum(node.cpu_s() for node in self.nodes)

    def node(self, node_id: int) -> Node:
        return next(node for node in self.nodes if node.node_id == node_id)

    def signal(self, node: Node, number: signal.Signals) -> None:
        assert node.process is not None
        node.process.send_signal(number)

    def stop(self) -> None:
        """Shuts every node down gracefully, and kills a node that does not exit in time."""
        for node in self.nodes:
            if node.process is not None and node.process.poll() is None:
                node.process.send_signal(signal.SIGTERM)
        for node in self.nodes:
            if node.process is not None:
                try:
                    node.process.wait(_STOP_TIMEOUT_S)
                except subprocess.TimeoutExpired:
                    node.process.kill()
                    node.process.wait()


def temporary_layout(home: Path, node_count: int, ports: Reservation) -> ClusterLayout:
    """Reserves ports for a new cluster in `home`, and saves its layout. Every connection to its nodes then verifies the cluster id."""
    firsts = random.SystemRandom().sample(_FIRST_PORTS, len(_FIRST_PORTS))  # so that a stopped node's port is rarely taken
    first_port = ports.take_range(min(node_count, MAX_NODES), firsts=firsts, ports_of=_all_ports)
    layout = new_layout(name=NAME, node_count=node_count, first_port=first_port, home=home)
    save_layout(layout)
    return layout


def _all_ports(port: int) -> list[int]:
    return [each + offset for each in node_ports(port) for offset in (0, SECOND_PORT_OFFSET)]


def second_port(node: NodeLayout) -> int:
    """Returns the port that is reserved for a second broker listener."""
    return node.controller_port + SECOND_PORT_OFFSET


def second_address(node: NodeLayout) -> str:
    return f"{HOST}:{second_port(node)}"


def no_settings(_node: NodeLayout) -> Mapping[str, object]:
    return {}


def raftkafka(directory: Path, node_count: int, settings: Settings = no_settings) -> System:
    """Formats a raftkafka cluster and returns it without starting it."""
    layout, system = _configured("raftkafka", directory, node_count, settings)
    for node in layout.nodes:
        write_node_files(layout, node)
    return system


def apache_kafka(directory: Path, node_count: int, settings: Settings = no_settings, *, jvm_flags: tuple[str, ...] = KAFKA_HEAP) -> System:
    """Formats an Apache Kafka cluster in KRaft mode and returns it without starting it."""
    layout, system = _configured("Apache Kafka", directory, node_count, settings)
    for node in layout.nodes:
        formatting = java_command("kafka-storage", "format", "-t", layout.cluster_id, "-c", str(node.properties_path))
        subprocess.run(formatting, check=True, capture_output=True)
    return attrs.evolve(system, command=lambda path: java_command("kafka-server-start", str(path), jvm_flags=jvm_flags), runs_on_jvm=True)


def _configured(name: str, directory: Path, node_count: int, added: Settings) -> tuple[ClusterLayout, System]:
    """Creates the nodes' directories and properties files. Both systems get the same configs, apart from `added`."""
    ports = Reservation()
    layout = temporary_layout(directory, node_count, ports)
    replicas = min(3, node_count)
    for node in layout.nodes:
        settings: dict[str, object] = {
            "node.id": node.node_id,
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://{node.address},CONTROLLER://{node.controller_address}",
            "advertised.listeners": f"PLAINTEXT://{node.address}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{each.node_id}@{each.controller_address}" for each in layout.nodes),
            "log.dirs": node.data_dir,
            "default.replication.factor": replicas,
            "offsets.topic.replication.factor": replicas,
            "transaction.state.log.replication.factor": replicas,
            "transaction.state.log.min.isr": min(2, replicas),
            "group.initial.rebalance.delay.ms": 0,
            **added(node),
        }
        node.directory.mkdir()
        node.properties_path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return layout, System(name, [Node(node.node_id, node.port, node.directory) for node in layout.nodes], ports=ports)

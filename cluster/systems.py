"""Temporary clusters of raftkafka or Apache Kafka behind one small interface: start, signal, stop, and resource usage.

The benchmark, chaos runs and tests use them. Both systems get a user's defaults: those of `make cluster` for raftkafka, and the 1 GiB heap
of its start script for Apache Kafka. They listen on free ports, keep their data in the given directory, and signal only processes that they
started.
"""

from __future__ import annotations

import random
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

import attrs
import psutil

from raftkafka.base.ids import DirectoryId, NodeId, id_to_text, random_id
from raftkafka.base.program import program
from raftkafka.cluster.apache_kafka import java_command
from raftkafka.cluster.control_sockets import ControlSockets
from raftkafka.cluster.environment import isolated_environment
from raftkafka.cluster.ports import unused_ports
from raftkafka.launcher import launch
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE, MetaProperties, encode_meta_properties

KAFKA_HEAP = (
    "-Xms1G",
    "-Xmx1G",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
)
"""The JVM flags that Apache Kafka's start script gives a broker."""
_STOP_TIMEOUT_S = 60

Command = Callable[[Path], list[str]]
Settings = Callable[[int, int, int], Mapping[str, object]]
"""A function from a node's id, port and controller port to the configs that extend or override its defaults."""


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

    @property
    def bootstrap(self) -> str:
        return ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)

    @property
    def client(self) -> dict[str, str]:
        """The base config of every librdkafka client of this cluster."""
        return {"bootstrap.servers": self.bootstrap, **self.security}

    def start(self, nodes: Sequence[Node] | None = None) -> None:
        """Starts nodes, all by default, without waiting for them."""
        for node in self.nodes if nodes is None else nodes:
            node.process = self._launch(node)
            self.on_launch(node.process.pid)

    def _launch(self, node: Node) -> Process:
        command = self.command(node.directory / "server.properties")
        with (node.directory / "log").open("ab") as log:
            if self.control_sockets is None:
                return launch(command, output=log.fileno(), env=isolated_environment())
            with self.control_sockets.opened(node.node_id) as descriptor:
                return launch([*command, f"--leash={descriptor}"], output=log.fileno(), env=isolated_environment(), pass_fds=(descriptor,))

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


def no_settings(_node_id: int, _port: int, _controller_port: int) -> Mapping[str, object]:
    return {}


def raftkafka(directory: Path, node_count: int, settings: Settings = no_settings) -> System:
    """Formats a raftkafka cluster and returns it without starting it."""
    cluster_id = id_to_text(random_id(random.SystemRandom()))
    nodes = _nodes(directory, node_count, settings)
    for node in nodes:
        data = node.directory / "data"
        data.mkdir()
        meta = MetaProperties(
            node_id=NodeId(node.node_id), directory_id=DirectoryId(random_id(random.SystemRandom())), cluster_id=cluster_id
        )
        (data / META_PROPERTIES_FILE).write_bytes(encode_meta_properties(meta))
    return System("raftkafka", nodes)


def apache_kafka(directory: Path, node_count: int, settings: Settings = no_settings, *, jvm_flags: tuple[str, ...] = KAFKA_HEAP) -> System:
    """Formats an Apache Kafka cluster in KRaft mode and returns it without starting it."""
    cluster_id = id_to_text(random_id(random.SystemRandom()))
    nodes = _nodes(directory, node_count, settings)
    for node in nodes:
        properties = str(node.directory / "server.properties")
        subprocess.run(java_command("kafka-storage", "format", "-t", cluster_id, "-c", properties), check=True, capture_output=True)
    return System("Apache Kafka", nodes, lambda path: java_command("kafka-server-start", str(path), jvm_flags=jvm_flags), runs_on_jvm=True)


def _nodes(directory: Path, node_count: int, added: Settings) -> list[Node]:
    """Creates the nodes' directories and properties files. Both systems get the same configs, apart from `added`."""
    ports = unused_ports(2 * node_count)
    voters = ",".join(f"{number}@127.0.0.1:{ports[node_count + number - 1]}" for number in range(1, node_count + 1))
    replicas = min(3, node_count)
    nodes = []
    for number in range(1, node_count + 1):
        home = directory / f"node{number}"
        home.mkdir(parents=True)
        port, controller_port = ports[number - 1], ports[node_count + number - 1]
        settings: dict[str, object] = {
            "node.id": number,
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
            "advertised.listeners": f"PLAINTEXT://127.0.0.1:{port}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters,
            "log.dirs": home / "data",
            "default.replication.factor": replicas,
            "offsets.topic.replication.factor": replicas,
            "transaction.state.log.replication.factor": replicas,
            "transaction.state.log.min.isr": min(2, replicas),
            "group.initial.rebalance.delay.ms": 0,
        }
        settings.update(added(number, port, controller_port))
        (home / "server.properties").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        nodes.append(Node(number, port, home))
    return nodes

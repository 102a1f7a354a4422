"""Creates temporary clusters of raftkafka or Apache Kafka, for the benchmark, chaos runs and tests.

Both systems get a user's defaults: those of `make cluster` for raftkafka, and the 1 GiB heap of its start script for Apache Kafka. They
listen on reserved ports, and keep their data in the given directory. The caller must close the `Nodes`.
"""

from __future__ import annotations

import functools
import random
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

import attrs

from raftkafka.cluster.apache_kafka import java_command
from raftkafka.cluster.folder.node_files import write_node_files
from raftkafka.cluster.layout import HOST, MAX_NODES, ClusterLayout, NodeLayout, new_layout, save_layout
from raftkafka.cluster.network.ports import Reservation, node_ports
from raftkafka.cluster.nodes import APACHE_KAFKA, Nodes
from raftkafka.cluster.process_control.processes import launch_program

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

Settings = Callable[[NodeLayout], Mapping[str, object]]
"""A function from a node to the configs that extend or override its defaults."""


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


def raftkafka(directory: Path, node_count: int, settings: Settings = no_settings) -> Nodes:
    """Formats a raftkafka cluster and returns it without starting it."""
    nodes = _configured(directory, node_count, settings)
    for node in nodes.layout.nodes:
        write_node_files(nodes.layout, node)
    return nodes


def apache_kafka(directory: Path, node_count: int, settings: Settings = no_settings, *, jvm_flags: tuple[str, ...] = KAFKA_HEAP) -> Nodes:
    """Formats an Apache Kafka cluster in KRaft mode and returns it without starting it."""
    nodes = _configured(directory, node_count, settings)
    for node in nodes.layout.nodes:
        formatting = java_command("kafka-storage", "format", "-t", nodes.layout.cluster_id, "-c", str(node.properties_path))
        subprocess.run(formatting, check=True, capture_output=True)
    return attrs.evolve(
        nodes, name=APACHE_KAFKA, foreign_command=lambda path: java_command("kafka-server-start", str(path), jvm_flags=jvm_flags)
    )


def _configured(directory: Path, node_count: int, added: Settings) -> Nodes:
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
    # No node is forked, so that each has the start time, the CPU time and the memory of a program of its own.
    return Nodes(layout, ports, launch=functools.partial(launch_program, is_isolated=True))

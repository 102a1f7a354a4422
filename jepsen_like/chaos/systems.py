"""Creates the cluster under test, of raftkafka or Apache Kafka, or adopts a running cluster from `raftkafka cluster up`.

Invariants
- Network partitions and delays affect only the traffic between nodes, and persist across node restarts.
- An adopted cluster has the user's data and clients. No data is deleted and no config is changed. However the run ends, every node is left
  running and all network faults are removed.
"""

from __future__ import annotations

import signal
from collections.abc import Mapping
from importlib import metadata
from pathlib import Path

import attrs

from jepsen_like.chaos.proxy import Proxies
from raftkafka.base.rules import BROKEN_RULES_KEY
from raftkafka.broker.config.like_kafka import LIKE_KAFKA_KEY
from raftkafka.cluster import systems
from raftkafka.cluster.apache_kafka import KAFKA_VERSION, kafka_home
from raftkafka.cluster.folder.node_files import write_settings
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import HOST, ClusterError, existing_layout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.options.settings import escaped, node_settings
from raftkafka.cluster.process_control.control_sockets import ControlSockets
from raftkafka.cluster.process_control.processes import pid_of
from raftkafka.cluster.security.securing import admin_properties_file
from raftkafka.tools.command_line.properties_file import librdkafka_settings, read_properties

_KAFKA_HEAP = ("-Xms256m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-Djava.net.preferIPv4Stack=true")
"""Small heaps and only the fast JIT tier, because three JVMs share a small host with the clients."""
_SHORT_CONSUMER_SESSIONS = {"group.consumer.min.session.timeout.ms": "6000", "group.consumer.session.timeout.ms": "6000"}


SYSTEMS: Mapping[str, str] = {"raftkafka": "our own brokers", "kafka": f"Apache Kafka {KAFKA_VERSION}"}


def make_cluster(
    name: str,
    directory: Path,
    node_count: int,
    *,
    broken_rules: str = "",
    default_settings: bool = False,
    like_kafka: bool = False,
    settings: Mapping[str, str] | None = None,
) -> Nodes:
    """Formats a cluster of one of the `SYSTEMS`, and returns it without starting it. Raises `ClusterError` for invalid `settings`.

    `broken_rules` is a comma-separated list of safety rules to disable. `settings` are broker or topic configs.
    """
    entries = {} if default_settings else _settings(node_count) | ({} if like_kafka else _SHORT_CONSUMER_SESSIONS)
    entries |= node_settings(settings or {}, like_kafka=like_kafka)
    if name == "kafka":
        entries.pop(LIKE_KAFKA_KEY, None)
        cluster = _apache_kafka(directory, node_count, entries)
    else:
        entries |= {BROKEN_RULES_KEY: broken_rules} if broken_rules else {}
        cluster = systems.raftkafka(directory, node_count, lambda _: _escaped(entries))
        cluster.control_sockets = ControlSockets()
    cluster.layout = attrs.evolve(cluster.layout, settings=entries)
    return cluster


def adopt(name: str) -> Nodes:
    """Returns the running cluster of this name. Raises `ClusterError` if it does not exist or a node is down.

    In a secured cluster, the clients authenticate as the administrator.
    """
    layout = existing_layout(name)
    for node in layout.nodes:
        if pid_of(node) is None:
            start = advise(name, "start", NODE=node.node_id)
            raise ClusterError(f"node {node.node_id} of cluster {name} is not running. Chaos needs all nodes: start it with `{start}`.")
    client_file = admin_properties_file(layout.directory)
    return Nodes(layout, security=librdkafka_settings(read_properties(client_file)) if client_file else {})


def hand_back(cluster: Nodes) -> None:
    """Leaves every node of an adopted cluster running and connected."""
    cluster.remove_fault_files()
    cluster.signal(cluster.node_ids, signal.SIGCONT)
    cluster.start(cluster.node_ids)


def version_of(cluster: Nodes) -> str:
    """Returns the name and the version of the program, for reports."""
    return f"{cluster.name} {KAFKA_VERSION if cluster.is_apache_kafka else metadata.version('raftkafka')}"


def _apache_kafka(directory: Path, node_count: int, settings: Mapping[str, str]) -> Nodes:
    """Returns an Apache Kafka cluster whose nodes reach each other through our proxies. Raises `KafkaUnavailable`."""
    kafka_home()
    cluster = systems.apache_kafka(directory, node_count, lambda _: _escaped(settings), jvm_flags=_KAFKA_HEAP)
    proxies = cluster.network = Proxies(pids=cluster.pids)
    nodes = cluster.layout.nodes
    controller_proxies = {node.node_id: proxies.add(node_id=node.node_id, target_port=node.controller_port) for node in nodes}
    voters = [f"{node_id}@{HOST}:{port}" for node_id, port in controller_proxies.items()]
    for node in nodes:
        internal_proxy = proxies.add(node_id=node.node_id, target_port=systems.second_port(node))
        # A follower may learn the leader's address from the leader instead of the list of voters (KIP-853), and would bypass the proxy.
        controller_listener = f"CONTROLLER://{HOST}:{controller_proxies[node.node_id]}"
        wiring = {
            "listeners": f"PLAINTEXT://{node.address},INTERNAL://{systems.second_address(node)},CONTROLLER://{node.controller_address}",
            "advertised.listeners": f"PLAINTEXT://{node.address},INTERNAL://{HOST}:{internal_proxy},{controller_listener}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
            "controller.quorum.voters": ",".join(voters),
        }
        write_settings(node, wiring)
    return cluster


def _settings(node_count: int) -> dict[str, str]:
    """Returns the configs of both systems: acks=all needs a majority of replicas, internal topics are small, and sessions are short."""
    return {
        "min.insync.replicas": str(min(3, node_count) // 2 + 1),
        "num.partitions": "1",
        "offsets.topic.num.partitions": "4",
        "transaction.state.log.num.partitions": "4",
        "auto.create.topics.enable": "false",
        "group.share.min.session.timeout.ms": "6000",
        "group.share.session.timeout.ms": "6000",
        "group.share.min.record.lock.duration.ms": "1000",
        "group.share.record.lock.duration.ms": "10000",
    }


def _escaped(settings: Mapping[str, str]) -> dict[str, str]:
    return {key: escaped(value) for key, value in settings.items()}

"""The clusters under test, raftkafka and Apache Kafka, behind one interface for process faults and network faults.

Invariants
- Network faults affect only the traffic between nodes. Clients reach every running node.
- Only the cluster's own processes are signalled. `close` stops all of them, unless the cluster existed before the run.
- Network partitions and delays persist across node restarts.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

import attrs
import trio

from jepsen_like.chaos.proxy import Pair, Proxies
from raftkafka.base.rules import BROKEN_RULES_KEY
from raftkafka.broker.config.like_kafka import LIKE_KAFKA_KEY
from raftkafka.cluster import systems
from raftkafka.cluster.apache_kafka import KAFKA_VERSION, KafkaUnavailable, kafka_home
from raftkafka.cluster.control_sockets import ControlSockets
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.fault_files import update_fault_file
from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.settings import escaped, is_like_kafka, node_settings
from raftkafka.cluster.snapshot import ClusterView, all_views, best_view
from raftkafka.cluster.systems import Node, System

STOP_TIMEOUT_S = 60.0
_KAFKA_HEAP = ("-Xms256m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-Djava.net.preferIPv4Stack=true")
"""Small heaps and only the fast JIT tier, because three JVMs share a small host with the clients."""
_SHORT_CONSUMER_SESSIONS = {"group.consumer.min.session.timeout.ms": "6000", "group.consumer.session.timeout.ms": "6000"}


class Network(Protocol):
    """The network between nodes."""

    def shape(self, *, cuts: Iterable[Pair], delays_ms: Mapping[Pair, int]) -> None:
        """Replaces the network faults. Each `(a, b)` in `cuts` blocks the traffic from `a` to `b`, and `delays_ms` adds
        latency to links.
        """

    def unidentified(self) -> Sequence[int]:
        """The running nodes whose traffic `shape` cannot control."""

    def close(self) -> None: ...


@attrs.define(eq=False)
class Cluster:
    """A cluster under test. `version` and `settings` are for the report. If `is_adopted` is set, the cluster existed before and
    keeps running.
    """

    name: str
    version: str
    system: System
    network: Network
    settings: Mapping[str, str]
    cuts: frozenset[Pair] = frozenset()
    delays_ms: Mapping[Pair, int] = attrs.field(factory=dict)
    log_name: str = "log"
    is_adopted: bool = False
    like_kafka: bool = False
    """Whether failovers take as long as on Apache Kafka."""

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.system.nodes]

    @property
    def bootstrap(self) -> str:
        return self.system.bootstrap

    @property
    def client(self) -> Mapping[str, str]:
        """The base config of every librdkafka client of this cluster."""
        return self.system.client

    # --- processes

    def start(self, node_ids: Sequence[int]) -> None:
        """Starts those of these nodes that are not running."""
        self.system.start([node for node in self._nodes(node_ids) if not _runs(node)])

    def kill(self, node_ids: Sequence[int]) -> None:
        """Sends SIGKILL to all these nodes, and then waits for them to exit."""
        for node in self._nodes(node_ids):
            self._signal(node, signal.SIGKILL)
        for node in self._nodes(node_ids):
            if node.process is not None:
                node.process.wait()

    def pause(self, node_ids: Sequence[int]) -> None:
        """Pauses nodes with SIGSTOP."""
        for node in self._nodes(node_ids):
            self._signal(node, signal.SIGSTOP)

    def resume(self, node_ids: Sequence[int]) -> None:
        """Resumes nodes with SIGCONT."""
        for node in self._nodes(node_ids):
            self._signal(node, signal.SIGCONT)

    def stop(self, node_ids: Sequence[int]) -> None:
        """Shuts nodes down gracefully with SIGTERM, and kills a node that does not exit in time."""
        for node in self._nodes(node_ids):
            self._signal(node, signal.SIGTERM)
        deadline = time.monotonic() + STOP_TIMEOUT_S
        for node in self._nodes(node_ids):
            while _runs(node) and time.monotonic() < deadline:
                time.sleep(0.02)
            self._signal(node, signal.SIGKILL)
            if node.process is not None:
                node.process.wait()

    def dead(self) -> list[int]:
        """Returns the nodes that were started and have exited."""
        return [node.node_id for node in self.system.nodes if node.process is not None and not _runs(node)]

    def pids(self) -> dict[int, int]:
        """The process ids of the nodes that run."""
        return {node.node_id: node.pid for node in self.system.nodes if _runs(node)}

    def close(self) -> None:
        """Stops every node, including paused and isolated ones. If the cluster `is_adopted`, it leaves every node running and
        connected instead.
        """
        if self.is_adopted:
            self.shape()
            self.resume(self.node_ids)
            self.start(self.node_ids)
            return
        self.resume(self.node_ids)
        self.stop(self.node_ids)
        self.network.close()
        if self.system.control_sockets is not None:
            self.system.control_sockets.close()

    # --- the network

    def shape(self, *, cuts: Iterable[Pair] = (), delays_ms: Mapping[Pair, int] | None = None) -> None:
        """Replaces the network faults between the nodes. Without arguments, it removes them all."""
        self.cuts, self.delays_ms = frozenset(cuts), dict(delays_ms or {})
        self.network.shape(cuts=self.cuts, delays_ms=self.delays_ms)

    # --- state

    def view(self) -> ClusterView | None:
        """Returns the most up-to-date node's view of the cluster, or None if no node responds."""
        return best_view(self.views())

    def views(self) -> Mapping[int, ClusterView | None]:
        """Returns the view of each running node, or None for a node that does not respond."""
        layouts = [_layout(node) for node in self.system.nodes if _runs(node)]
        return trio.run(lambda: all_views(layouts))

    def is_healthy(self) -> bool:
        """Whether every node is unfenced, and every partition has a leader and all its replicas in sync."""
        view = self.view()
        return view is not None and view.all_unfenced(self.node_ids) and all(each.healthy for each in view.partitions)

    def log_paths(self) -> dict[int, Path]:
        """Returns the path of each node's log file."""
        return {node.node_id: node.directory / self.log_name for node in self.system.nodes}

    def _nodes(self, node_ids: Sequence[int]) -> list[Node]:
        return [self.system.node(node_id) for node_id in node_ids]

    def _signal(self, node: Node, number: signal.Signals) -> None:
        if _runs(node):
            self.system.signal(node, number)


class NodeFaultFiles:
    """The network of raftkafka, whose nodes drop and delay frames themselves. Each node reloads its faults.json on SIGUSR1."""

    def __init__(self, system: System) -> None:
        self._system = system

    def shape(self, *, cuts: Iterable[Pair], delays_ms: Mapping[Pair, int]) -> None:
        """Replaces the whole files, so this also removes the disk, clock and client faults."""
        wanted = Conditions(cuts=frozenset(cuts), delays_ms=delays_ms)
        for node in self._system.nodes:
            _layout(node).faults_path.unlink(missing_ok=True)
            update_fault_file(_layout(node), Conditions(), wanted)
            if _runs(node):
                self._system.signal(node, signal.SIGUSR1)

    def unidentified(self) -> Sequence[int]:
        return ()

    def close(self) -> None:
        pass


def raftkafka(directory: Path, node_count: int, settings: Mapping[str, str]) -> Cluster:
    """Returns a raftkafka cluster whose nodes have these broker configs."""
    system = systems.raftkafka(directory, node_count, lambda *_: _escaped(settings))
    system.control_sockets = ControlSockets()
    from importlib import metadata

    version = f"raftkafka {metadata.version('raftkafka')}"
    return Cluster("raftkafka", version, system, NodeFaultFiles(system), settings, like_kafka=is_like_kafka(settings))


def apache_kafka(directory: Path, node_count: int, settings: Mapping[str, str]) -> Cluster:
    """Returns an Apache Kafka cluster whose nodes reach each other through our proxies. Raises `KafkaUnavailable`."""
    kafka_home()
    cluster: list[Cluster] = []
    proxies = Proxies(pids=lambda: cluster[0].pids() if cluster else {})
    controller_proxies: dict[int, int] = {}

    def wired(node: NodeLayout) -> Mapping[str, object]:
        """Creates one node's proxies and returns its configs. The voter list is complete only after the last node."""
        controller_proxies[node.node_id] = proxies.add(node_id=node.node_id, target_port=node.controller_port)
        internal_proxy = proxies.add(node_id=node.node_id, target_port=systems.second_port(node))
        return {
            **_escaped(settings),
            "listeners": f"PLAINTEXT://{node.address},INTERNAL://{systems.second_address(node)},CONTROLLER://{node.controller_address}",
            "advertised.listeners": f"PLAINTEXT://{node.address},INTERNAL://127.0.0.1:{internal_proxy}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
        }

    system = systems.apache_kafka(directory, node_count, wired, jvm_flags=_KAFKA_HEAP)
    voters = ",".join(f"{node_id}@127.0.0.1:{port}" for node_id, port in controller_proxies.items())
    for node in system.nodes:
        with (node.directory / "server.properties").open("a") as file:
            file.write(f"controller.quorum.voters={voters}\n")  # overrides the earlier line
    cluster.append(Cluster("Apache Kafka", f"Apache Kafka {KAFKA_VERSION}", system, proxies, settings, like_kafka=True))
    return cluster[0]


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
) -> Cluster:
    """Formats a cluster of one of the `SYSTEMS`, and returns it without starting it. Raises `ClusterError` for invalid `settings`.

    `broken_rules` is a comma-separated list of safety rules to disable. `settings` are broker or topic configs.
    """
    entries = {} if default_settings else _settings(node_count) | ({} if like_kafka else _SHORT_CONSUMER_SESSIONS)
    entries |= node_settings(settings or {}, like_kafka=like_kafka)
    if name == "kafka":
        entries.pop(LIKE_KAFKA_KEY, None)
        return apache_kafka(directory, node_count, entries)
    return raftkafka(directory, node_count, entries | ({BROKEN_RULES_KEY: broken_rules} if broken_rules else {}))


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


def _runs(node: Node) -> bool:
    return node.process is not None and node.process.poll() is None


def _layout(node: Node) -> NodeLayout:
    return NodeLayout(node_id=node.node_id, port=node.port, controller_port=0, directory=node.directory)


__all__ = ["SYSTEMS", "Cluster", "KafkaUnavailable", "Network", "apache_kafka", "make_cluster", "raftkafka"]

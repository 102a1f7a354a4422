"""A cluster as `make cluster` configures it, with the queries and commands that tests need. `Nodes` runs its processes."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.base import log_files
from raftkafka.cluster import commands
from raftkafka.cluster.elastic import commands as elastic
from raftkafka.cluster.folder.node_files import write_node_files
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, existing_layout, load_layout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.processes import running_pid
from raftkafka.cluster.security.securing import secure
from raftkafka.cluster.systems import NAME, temporary_layout
from raftkafka.cluster.view import ClusterView, PartitionView
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.balancing import NO_BALANCING
from tests.open_clients import end_unused_clients


class RealCluster:
    """A cluster of `node_count` combined broker-controller nodes. `settings` are added to the configs that `make cluster` writes."""

    def __init__(self, directory: Path, *, node_count: int = 3, settings: Mapping[str, str] | None = None, secured: bool = False) -> None:
        ports = Reservation()
        self.nodes = Nodes(temporary_layout(directory, node_count, ports), ports)
        if secured:
            secure(self.layout)
        for node in self.layout.nodes:
            write_node_files(self.layout, node)
            with node.properties_path.open("a") as file:
                file.writelines(f"{key}={value}\n" for key, value in {**NO_BALANCING, **(settings or {})}.items())

    @classmethod
    def of_folder(cls, home: Path) -> RealCluster:
        """Returns the existing cluster named `test` in the clusters directory `home`."""
        cluster = cls.__new__(cls)
        layout = load_layout(NAME, home=home)
        assert layout is not None
        cluster.nodes = Nodes(layout)
        return cluster

    @property
    def layout(self) -> ClusterLayout:
        return self.nodes.layout

    @property
    def bootstrap(self) -> str:
        return self.layout.bootstrap

    @property
    def node_ids(self) -> list[int]:
        return self.nodes.node_ids

    def node(self, node_id: int) -> NodeLayout:
        return self.layout.node(node_id)

    # --- starting, stopping and fault injection

    def up(self) -> None:
        """Starts all nodes, and returns when every broker is unfenced and reports this cluster's id."""
        self.nodes.start(self.node_ids)
        self.nodes.ports.close()
        self.wait_ready(self.layout.nodes)
        self.nodes.mark_formed()

    def start(self, *node_ids: int) -> None:
        """Restarts nodes. With a majority running, returns when they are unfenced and the nodes that are still down are fenced.

        A node that was killed while there was no quorum keeps its session, and its leaderships, until the new controller times it out.
        """
        self.nodes.start(node_ids)
        if len(self.nodes.running()) > self.layout.node_count // 2:
            self.wait_ready(starting=[self.node(node_id) for node_id in node_ids])
            down = [node_id for node_id in self.node_ids if not self.nodes.is_running(node_id)]
            if down:
                wait_until(
                    lambda: (view := self.view()) and all(view.fenced.get(node_id, True) for node_id in down),
                    what=f"nodes {down} are fenced",
                )

    def kill(self, *node_ids: int) -> None:
        self.nodes.kill(self._alive(node_ids))

    def stop(self, *node_ids: int) -> None:
        self.nodes.stop(self._alive(node_ids))

    def pause(self, node_id: int) -> None:
        self.nodes.signal(self._alive([node_id]), signal.SIGSTOP)

    def resume(self, node_id: int) -> None:
        self.nodes.signal(self._alive([node_id]), signal.SIGCONT)

    def _alive(self, node_ids: Sequence[int]) -> Sequence[int]:
        """Fails the test if a node has exited by itself, which `Nodes` would skip."""
        for node_id in node_ids:
            running_pid(self.node(node_id))
        return node_ids

    def partition(self, *node_ids: int, one_way: bool = False) -> None:
        """Isolates these nodes from the others with a network partition."""
        with self._as_home():
            commands.partition(name="test", from_ids=node_ids, to_ids=[], one_way=one_way)

    # --- scaling and maintenance

    def scale_out(self, *, roles: Sequence[str] = ("broker",)) -> int:
        """Adds a node, moves its share of the replicas to it, and returns its id."""
        with self._as_home(), self._changing():
            elastic.scale_out(name="test", roles=roles)
        return self.node_ids[-1]

    def scale_in(self, node_id: int) -> None:
        """Drains and removes a node."""
        with self._as_home(), self._changing():
            elastic.scale_in(name="test", node_id=node_id)

    def reload(self) -> None:
        """Reloads the layout after an external command has added or removed nodes."""
        with self._as_home(), self._changing():
            pass

    def wipe(self, node_id: int, *, kill: bool = False) -> None:
        """Stops a node and deletes its data."""
        with self._as_home():
            elastic.wipe(name="test", node_id=node_id, kill=kill)

    def roll(self) -> None:
        """Restarts the nodes one by one."""
        with self._as_home():
            elastic.roll(name="test")

    @contextlib.contextmanager
    def _changing(self) -> Iterator[None]:
        """Reloads the layout after a command, even one that fails, so that `close` stops every node that the command started."""
        try:
            yield
        finally:
            self.nodes.layout = existing_layout("test")

    def heal(self) -> None:
        with self._as_home():
            commands.heal(name="test")

    def close(self) -> None:
        """Kills all nodes that have not exited."""
        end_unused_clients()
        self.nodes.close()

    def create_topic(self, name: str, *, partitions: int = 1, replicas: int = 1, config: Mapping[str, str] | None = None) -> None:
        """Creates a topic, which is usable as soon as this returns."""
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        wanted = NewTopic(name, num_partitions=partitions, replication_factor=replicas, config=dict(config or {}))
        admin.create_topics([wanted])[name].result(TIMEOUT_S)

    # --- cluster state

    def wait_ready(self, nodes: Sequence[NodeLayout] | None = None, *, starting: Sequence[NodeLayout] | None = None) -> None:
        """Waits until these nodes, by default the running ones, see each other as unfenced."""
        assert self.nodes.wait_until_ready(nodes or self.nodes.running(), timeout_s=TIMEOUT_S, starting=starting), "not ready"

    def view(self) -> ClusterView | None:
        return self.nodes.view()

    def controller_id(self) -> int:
        """Waits for an active controller and returns its node id."""
        return wait_until(lambda: (view := self.view()) and view.quorum.leader_id > 0 and view.quorum.leader_id, what="a controller")

    def partition_view(self, topic: str, partition: int = 0) -> PartitionView | None:
        view = self.view()
        found = [each for each in view.partitions if (each.topic, each.partition) == (topic, partition)] if view else []
        return found[0] if found else None

    def leader_of(self, topic: str, partition: int = 0) -> int:
        """Waits until the partition has a leader, and returns the leader's node id."""
        return wait_until(
            lambda: (found := self.partition_view(topic, partition)) and found.leader_id > 0 and found.leader_id,
            what=f"a leader of {topic}-{partition}",
        )

    def wait_healed(self, *, timeout_s: float = TIMEOUT_S) -> None:
        """Waits until every node is unfenced, and every partition has a leader and a full ISR."""
        try:
            wait_until(self.nodes.is_healthy, timeout_s=timeout_s, what="the cluster is healthy again")
        except ClusterError as error:
            raise AssertionError(f"{error}\n{self.view()}") from None

    def log_of(self, node_id: int) -> str:
        """Returns the text that a node has logged so far."""
        return log_files.read_log(self.node(node_id).log_path).decode(errors="replace")

    @contextlib.contextmanager
    def _as_home(self) -> Iterator[None]:
        """Points $RAFTKAFKA_HOME, where the cluster commands look for clusters, at this cluster's home directory."""
        before = os.environ.get("RAFTKAFKA_HOME")
        os.environ["RAFTKAFKA_HOME"] = str(self.layout.directory.parent)
        try:
            yield
        finally:
            if before is None:
                del os.environ["RAFTKAFKA_HOME"]
            else:
                os.environ["RAFTKAFKA_HOME"] = before

"""A test cluster of real broker processes, in a temporary directory and on its own ports.

Invariants
- This object signals only the processes that it started, and `close` leaves none of them running.
- Every broker has reported this cluster's id before a test may write, so a test never touches another cluster on the same ports.
"""

from __future__ import annotations

import contextlib
import gc
import os
import random
import signal
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

import attrs
import trio
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.cluster import commands
from raftkafka.cluster.elastic import commands as elastic
from raftkafka.cluster.fork_server import start_together
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, existing_layout, save_layout
from raftkafka.cluster.node_files import write_node_files
from raftkafka.cluster.ports import Reservation, node_ports
from raftkafka.cluster.processes import ProcessState, process_state, send_signal, start_process, wait_until_exited
from raftkafka.cluster.securing import secure
from raftkafka.cluster.snapshot import ClusterView, PartitionView, all_views, best_view, wait_until_ready
from raftkafka.cluster.systems import temporary_layout
from raftkafka.cluster.waiting import wait_until
from tests.balancing import NO_BALANCING

READY_TIMEOUT_S = 30.0


class RealCluster:
    """A cluster of `node_count` combined broker-controller nodes. `settings` are added to the configs that `make cluster` writes."""

    def __init__(self, directory: Path, *, node_count: int = 3, settings: Mapping[str, str] | None = None, secured: bool = False) -> None:
        self._home = directory
        self.ports = Reservation()
        self.layout: ClusterLayout = temporary_layout(directory, node_count, self.ports)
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
        cluster._home, cluster.ports = home, Reservation()
        with cluster._as_home():
            cluster.layout = existing_layout("test")
        return cluster

    @property
    def bootstrap(self) -> str:
        return self.layout.bootstrap

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.layout.nodes]

    def node(self, node_id: int) -> NodeLayout:
        return self.layout.node(node_id)

    # --- starting, stopping and fault injection

    def up(self, start_node: Callable[[NodeLayout], object] | None = None) -> None:
        """Starts all nodes, and returns when every broker is unfenced and reports this cluster's id."""
        if start_node is None:
            start_together(self.layout.nodes, ports=self.ports)
        self.ports.close()
        if start_node is not None:
            for node in self.layout.nodes:
                start_node(node)
        self.wait_ready()
        self.layout = attrs.evolve(self.layout, formed=True)
        with self._as_home():
            save_layout(self.layout)

    def start(self, *node_ids: int) -> None:
        """Restarts nodes. With a majority running, returns when they are unfenced and the nodes that are still down are fenced.

        A node that was killed while there was no quorum keeps its session, and its leaderships, until the new controller times it out.
        """
        for node_id in node_ids:
            write_node_files(self.layout, self.node(node_id))
            start_process(self.node(node_id))
        if len(self.running()) > self.layout.node_count // 2:
            self.wait_ready()
            down = [node.node_id for node in self.layout.nodes if process_state(node) is ProcessState.STOPPED]
            if down:
                wait_until(
                    lambda: (view := self.view()) and all(view.fenced.get(node_id, True) for node_id in down),
                    what=f"nodes {down} are fenced",
                )

    def kill(self, *node_ids: int) -> None:
        """Sends SIGKILL to all of these nodes, then waits for them to exit."""
        for node_id in node_ids:
            send_signal(self.node(node_id), signal.SIGKILL)
        for node_id in node_ids:
            assert wait_until_exited(self.node(node_id), timeout_s=5)

    def stop(self, *node_ids: int) -> None:
        """Sends SIGTERM to all of these nodes, then waits for them to exit."""
        for node_id in node_ids:
            send_signal(self.node(node_id), signal.SIGTERM)
        for node_id in node_ids:
            assert wait_until_exited(self.node(node_id), timeout_s=20), f"node {node_id} did not stop:\n{self.log_of(node_id)[-2000:]}"

    def pause(self, node_id: int) -> None:
        send_signal(self.node(node_id), signal.SIGSTOP)

    def resume(self, node_id: int) -> None:
        send_signal(self.node(node_id), signal.SIGCONT)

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
            self.layout = existing_layout("test")

    def heal(self) -> None:
        with self._as_home():
            commands.heal(name="test")

    def running(self) -> list[NodeLayout]:
        return [node for node in self.layout.nodes if process_state(node) is ProcessState.RUNNING]

    def close(self) -> None:
        """Kills all nodes that have not exited."""
        gc.collect()  # A client in a reference cycle would keep reconnecting to these ports, which another test may use next.
        self.ports.close()
        left = [node for node in self.layout.nodes if process_state(node) is not ProcessState.STOPPED]
        for node in left:
            send_signal(node, signal.SIGKILL)
        for node in left:
            wait_until_exited(node, timeout_s=5)

    def create_topic(self, name: str, *, partitions: int = 1, replicas: int = 1, config: Mapping[str, str] | None = None) -> None:
        """Creates a topic, which is usable as soon as this returns."""
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        wanted = NewTopic(name, num_partitions=partitions, replication_factor=replicas, config=dict(config or {}))
        admin.create_topics([wanted])[name].result(15)

    # --- cluster state

    def wait_ready(self) -> None:
        """Waits until every running broker sees every running broker as unfenced."""
        running = self.running()
        ready = trio.run(lambda: wait_until_ready(self.layout, running, timeout_s=READY_TIMEOUT_S))
        assert ready, f"not ready in {READY_TIMEOUT_S:.0f} s:\n" + "\n".join(
            self.log_of(node.node_id)[-1500:] for node in self.layout.nodes
        )

    def view(self) -> ClusterView | None:
        """Returns the cluster state from the most up-to-date node, or None if no node responds."""
        running = self.running()
        return best_view(trio.run(lambda: all_views(running)))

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

    def wait_healed(self, *, timeout_s: float = 120.0) -> None:
        """Waits until every node is unfenced, and every partition has a leader and a full ISR."""

        def healed() -> bool:
            view = self.view()
            return view is not None and view.all_unfenced(self.node_ids) and all(each.healthy for each in view.partitions)

        try:
            wait_until(healed, timeout_s=timeout_s, what="the cluster is healthy again")
        except ClusterError as error:
            raise AssertionError(f"{error}\n{self.view()}") from None

    def log_of(self, node_id: int) -> str:
        """Returns the text that a node has logged so far."""
        return self.node(node_id).log_path.read_text(errors="replace")

    @contextlib.contextmanager
    def _as_home(self) -> Iterator[None]:
        """Points $RAFTKAFKA_HOME, where the cluster commands look for clusters, at this cluster's home directory."""
        before = os.environ.get("RAFTKAFKA_HOME")
        os.environ["RAFTKAFKA_HOME"] = str(self._home)
        try:
            yield
        finally:
            if before is None:
                del os.environ["RAFTKAFKA_HOME"]
            else:
                os.environ["RAFTKAFKA_HOME"] = before


def free_first_port(node_count: int) -> int:
    """Returns the first port of a free range. The search order is random, so that concurrent test runs do not collide."""
    choices = list(range(13_000, 22_000, 10))
    random.SystemRandom().shuffle(choices)
    with Reservation() as ports:
        return ports.take_range(node_count, firsts=choices, ports_of=node_ports)

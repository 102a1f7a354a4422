"""Starts, signals, kills and stops the nodes of one cluster, and tells whether they are ready.

The cluster commands, the fault injector, the test API, chaos runs and the benchmark all use `Nodes`. With its defaults, it runs the nodes
of `raftkafka cluster up`, which outlive this process. `systems` creates it for temporary clusters, also of other programs.

Invariants
- A node is found by its pid file (`processes`), so it does not matter which process has started it.
- Every method skips the nodes that are in the wanted state already, or that are down and need not start.
- Only a broker that reports the cluster's id counts as ready, or contributes to a view.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Protocol

import attrs

from raftkafka.cluster.faults.conditions import Conditions, Link
from raftkafka.cluster.faults.fault_files import update_fault_file
from raftkafka.cluster.folder.node_files import write_node_files
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, cluster_id_in, save_layout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.process_control.control_sockets import ControlSockets
from raftkafka.cluster.process_control.fork_server import fastest_launch
from raftkafka.cluster.process_control.processes import (
    KILL_TIMEOUT_S,
    SHUTDOWN_STALL_S,
    ForeignCommand,
    Launch,
    ProcessState,
    opening_progress,
    pid_of,
    process_state,
    request_shutdown,
    require_started,
    send_signal,
    start_process,
    wait_until_exited,
    wait_until_stopped,
)
from raftkafka.faults.kinds import Needs

if TYPE_CHECKING:  # imported on first use, because a command that only sends a signal should start quickly
    from raftkafka.cluster.state.snapshot import Snapshot
    from raftkafka.cluster.view import ClusterView

RAFTKAFKA, APACHE_KAFKA = "raftkafka", "Apache Kafka"


class KilledInShutdown(ClusterError):
    """A graceful shutdown made no progress, so the node was killed."""


class Network(Protocol):
    """Injects network faults between nodes that cannot do that themselves."""

    def shape(self, *, cuts: Iterable[Link], delays_ms: Mapping[Link, int]) -> None:
        """Replaces the network faults. Each `(a, b)` in `cuts` blocks the traffic from `a` to `b`, and `delays_ms` adds latency."""

    def unidentified(self) -> Sequence[int]:
        """Returns the running nodes whose traffic `shape` cannot control."""

    def close(self) -> None: ...


def supported_needs(*, is_raftkafka: bool = True, has_control_sockets: bool = False) -> Collection[Needs]:
    """Returns what such nodes offer to the faults that need more than signals and network partitions."""
    if not is_raftkafka:
        return ()
    return tuple(Needs) if has_control_sockets else (Needs.FAULT_FILE,)


@attrs.define(eq=False)
class Nodes:
    """The nodes of one cluster. Any thread may call any method."""

    layout: ClusterLayout
    ports: Reservation = attrs.field(factory=Reservation)
    """The ports that are reserved for the next `start`."""
    name: str = RAFTKAFKA
    """The name of the program, for reports."""
    foreign_command: ForeignCommand | None = None
    """If this is set, the nodes run another program, such as Apache Kafka or an earlier release."""
    launch: Launch | None = None
    """By default, the nodes are launched as `raftkafka cluster up` does it."""
    control_sockets: ControlSockets | None = None
    """If this is set, each node gets a control socket. It then accepts injected errors, and exits when this process does."""
    network: Network | None = None
    """By default, the nodes inject network faults themselves."""
    security: Mapping[str, str] = attrs.field(factory=dict)
    """The librdkafka configs for TLS and SASL."""
    tested_listeners: Sequence[str] = ()
    """If any are named, only the clients of these listeners get altered responses."""
    on_launch: Callable[[int], None] = lambda pid: None
    on_state: Callable[[Sequence[int], str], None] = lambda node_ids, state: None
    """Called when nodes are now `up`, `paused` or `down`."""
    _lock: threading.Lock = attrs.field(factory=threading.Lock, init=False)
    """Held while a process is created, so that `close` misses none."""
    _moved_listeners: Mapping[int, Mapping[str, str]] = attrs.field(factory=dict, init=False)
    _is_closed: bool = attrs.field(default=False, init=False)

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.layout.nodes]

    def node(self, node_id: int) -> NodeLayout:
        """Returns a node's address and files."""
        return self.layout.node(node_id)

    @property
    def bootstrap(self) -> str:
        return self.layout.bootstrap

    @property
    def client(self) -> dict[str, str]:
        """The base config of every librdkafka client of this cluster."""
        return {**self.security, "bootstrap.servers": self.bootstrap}

    @property
    def is_apache_kafka(self) -> bool:
        return self.name == APACHE_KAFKA

    @property
    def supports(self) -> Collection[Needs]:
        return supported_needs(is_raftkafka=not self.is_apache_kafka, has_control_sockets=self.control_sockets is not None)

    # --- processes

    def is_running(self, node_id: int) -> bool:
        """Returns whether a node has a process, which may be paused."""
        return pid_of(self.node(node_id)) is not None

    def pids(self) -> dict[int, int]:
        """Returns the process id of each node that has a process, by node id."""
        return {node.node_id: pid for node in self.layout.nodes if (pid := pid_of(node)) is not None}

    def running(self) -> list[NodeLayout]:
        """Returns the nodes that are running and not paused."""
        return [node for node in self.layout.nodes if process_state(node) is ProcessState.RUNNING]

    def start(self, node_ids: Sequence[int]) -> None:
        """Creates the missing files of nodes and starts them, without waiting until they serve."""
        with self._lock, contextlib.ExitStack() as stack:
            stopped = [node_id for node_id in dict.fromkeys(node_ids) if not self.is_running(node_id)]
            if stopped and (self._is_closed or cluster_id_in(self.layout.directory) != self.layout.cluster_id):
                raise ClusterError(f"cluster {self.layout.name} was deleted, so node {stopped[0]} is not started again.")
            launch = self.launch or stack.enter_context(fastest_launch(len(stopped)))
            for node in map(self.node, stopped):
                write_node_files(self.layout, node)
                with self.control_sockets.opened(node.node_id) if self.control_sockets else contextlib.nullcontext() as descriptor:
                    pid = start_process(
                        node,
                        ports=self.ports,
                        control_socket=descriptor,
                        launch=launch,
                        foreign=self.foreign_command,
                        overrides=self._moved_listeners.get(node.node_id),
                    )
                self.on_launch(pid)
        self.on_state(stopped, "up")

    def signal(self, node_ids: Sequence[int], number: signal.Signals) -> None:
        for node_id in node_ids:
            try:
                send_signal(self.node(node_id), number)
            except ClusterError:
                if self.is_running(node_id):
                    raise
        if number in (signal.SIGSTOP, signal.SIGCONT):
            self.on_state(list(filter(self.is_running, node_ids)), "paused" if number == signal.SIGSTOP else "up")

    def kill(self, node_ids: Sequence[int]) -> None:
        """Sends SIGKILL to all these nodes, and then waits for them to exit."""
        pids = self.pids()
        self.on_state(node_ids, "down")
        self.signal(node_ids, signal.SIGKILL)
        for node_id in node_ids:
            if not wait_until_exited(self.node(node_id), timeout_s=KILL_TIMEOUT_S):
                raise ClusterError(f"node {node_id} has not exited {KILL_TIMEOUT_S:.0f} s after SIGKILL. Its disk may not respond.")
            _reap(pids.get(node_id))

    def stop(self, node_ids: Sequence[int]) -> None:
        """Shuts nodes down gracefully, even if they are paused, and waits for them to exit. Raises `KilledInShutdown`."""
        pids, stuck = self.pids(), []
        self.on_state(node_ids, "down")
        for node_id in node_ids:
            request_shutdown(self.node(node_id))
        for node_id in node_ids:
            if wait_until_stopped(self.node(node_id)):
                _reap(pids.get(node_id))
            else:
                stuck.append(node_id)
        if stuck:
            self.kill(stuck)
            lines = (f"node {node_id} made no shutdown progress for {SHUTDOWN_STALL_S:.0f} s and was killed" for node_id in stuck)
            raise KilledInShutdown("\n".join(lines))

    def close(self) -> None:
        """Kills the nodes of a temporary cluster, and starts none afterwards. A graceful shutdown would wait in vain for a quorum."""
        with self._lock:
            self._is_closed = True
        try:
            self.kill(self.node_ids)
        finally:
            for resource in (self.ports, self.control_sockets, self.network):
                if resource is not None:
                    resource.close()

    # --- faults in the network, the disk, the clock and the responses

    def apply(self, before: Conditions, after: Conditions) -> None:
        """Puts a change of conditions into force, apart from `down` and `paused`.

        With control sockets, it returns when the running nodes have applied the change.
        """
        self._moved_listeners = after.moved_listeners
        if self.network is not None:
            self.network.shape(cuts=after.cuts, delays_ms=after.delays_ms)
            return
        changed = [node.node_id for node in self.layout.nodes if update_fault_file(node, before, after)]
        if self.control_sockets is None:
            self.signal(changed, signal.SIGUSR1)
            return
        self.signal([node_id for node_id in changed if node_id in after.paused], signal.SIGUSR1)  # It takes effect when the node resumes.
        for node_id in self.node_ids:
            if node_id not in after.paused | after.down and self.is_running(node_id):
                if node_id in changed:
                    self.control_sockets.send(node_id, {"reload": True})
                rules = {number: rule.fields for number, rule in after.rules.items() if node_id in rule.nodes}
                self.control_sockets.set_rules(node_id, rules)

    def remove_fault_files(self) -> None:
        """Ends every fault that the nodes inject themselves, whichever process has started it."""
        for node in self.layout.nodes:
            node.faults_path.unlink(missing_ok=True)
        self.signal(self.node_ids, signal.SIGUSR1)

    # --- the state of the cluster

    def wait_until_ready(
        self,
        nodes: Sequence[NodeLayout],
        *,
        timeout_s: float,
        starting: Sequence[NodeLayout] | None = None,
        is_possible: Callable[[], bool] = lambda: True,
    ) -> bool:
        """Waits until each of these nodes sees all of them unfenced. Returns false on timeout, or as soon as `is_possible` does.

        Raises `ClusterError` with the end of its log if one of the `starting` nodes exits, which are all by default. The timeout restarts
        whenever one of them logs progress, so the recovery of large logs after a crash can take as long as it needs.
        """
        import trio

        from raftkafka.cluster.view import wait_until_ready

        starting = nodes if starting is None else starting
        began = progressed = time.monotonic()
        progress: list[bytes] = []
        while time.monotonic() < progressed + timeout_s and is_possible():
            # The attempts get longer, because a busy machine may need seconds for one round of responses.
            waited_s = time.monotonic() - began
            is_ready = trio.run(partial(wait_until_ready, nodes, timeout_s=min(0.5 + waited_s / 8, 5.0), waited_s=waited_s))
            require_started(starting)
            if is_ready:
                return True
            if progress != (progress := [opening_progress(node) for node in starting]):
                progressed = time.monotonic()
        return False

    def mark_formed(self) -> None:
        """Records that the cluster has started once. After that, only the quorum changes the voter set."""
        self.layout = attrs.evolve(self.layout, formed=True)
        save_layout(self.layout)

    def views(self, *, except_for: Collection[int] = ()) -> Mapping[int, ClusterView | None]:
        """Returns the view of each running node, or None for a node that does not respond."""
        import trio

        from raftkafka.cluster.view import all_views

        return trio.run(all_views, [node for node in self.running() if node.node_id not in except_for])

    def view(self, *, except_for: Collection[int] = ()) -> ClusterView | None:
        """Returns the most up-to-date node's view of the cluster, or None if no node responds."""
        from raftkafka.cluster.view import best_view

        return best_view(self.views(except_for=except_for))

    def snapshot(self, *, except_for: Collection[int] = ()) -> Snapshot:
        """Returns the state of the cluster. The nodes `except_for` are not queried."""
        from raftkafka.cluster.state.survey import take_snapshot

        return take_snapshot(self.layout, except_for=except_for, reads_data=self.foreign_command is None)

    def is_healthy(self, *, except_for: Collection[int] = ()) -> bool:
        """Whether every node works and is unfenced, and every replica is in sync. The nodes `except_for` are not queried."""
        return self.snapshot(except_for=except_for).is_in_sync


def _reap(pid: int | None) -> None:
    """Collects the exit status of a child of this process."""
    if pid is not None:
        with contextlib.suppress(ChildProcessError):
            os.waitpid(pid, 0)

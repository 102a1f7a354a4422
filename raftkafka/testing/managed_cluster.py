"""The implementation of `Cluster`'s methods, which runs in the supervisor process. `Cluster` documents them.

Each call runs in a thread of its own. Arguments and results are JSON values.

Invariants
- A method returns when its effect is complete: a killed node is down, a started node serves, a network partition is in force.
- Every wait has a deadline.
"""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import attrs

from raftkafka.base import log_files
from raftkafka.cluster.damage.metadata_damage import QuorumDamage, can_elect_leader, quorum_damage, rejoining_explanation
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.faults.network_faults import link_faults
from raftkafka.cluster.faults.plans import plan_for_running_cluster, scenario_plan
from raftkafka.cluster.layout import ClusterError, ClusterLayout
from raftkafka.cluster.network.ports import Reservation
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.control_sockets import ControlSockets
from raftkafka.cluster.process_control.fork_server import ForkServer, preload_client
from raftkafka.cluster.security.securing import allow_user, is_secured, security_of
from raftkafka.cluster.systems import temporary_layout
from raftkafka.cluster.waiting import wait_until
from raftkafka.faults.parser import Fault, Requests, api_key_of, error_code_of, parse_fault, target_of
from raftkafka.testing.managed_faults import ManagedFaults
from raftkafka.testing.node_settings import with_http_ports, write_cluster_files
from raftkafka.testing.record import from_json, to_json
from raftkafka.testing.scratch import Scratch, sweep

if TYPE_CHECKING:  # These are imported while the brokers start.
    from raftkafka.cluster.view import ClusterView, PartitionView
    from raftkafka.testing.recording import Recording
    from raftkafka.testing.topic_records import Reader, Writer

T = TypeVar("T")

READY_TIMEOUT_S = 60.0
WAIT_TIMEOUT_S = 30.0


class ManagedCluster:
    """One cluster, from `open` to `close`."""

    def __init__(self) -> None:
        self._nodes: Nodes | None = None
        self._recording: Recording | None = None
        self._open_faults: ManagedFaults | None = None
        self._turns: dict[str, Iterator[int]] = {}
        """For each topic, the numbers of its records without a key. They continue from one `produce` to the next."""
        self._resources = contextlib.ExitStack()
        self._lock = threading.Lock()
        """Held while the cluster is created, so that `close` misses no process or file."""

    # --- lifecycle

    def open(self, *, node_count: int, settings: Mapping[str, str], secure: bool, record: bool, racks: Sequence[str]) -> dict[str, Any]:
        """Starts the cluster, and returns the paths of its logs and the settings of its clients."""
        sweep()
        with self._lock:
            server = self._resources.enter_context(ForkServer())  # first, so that it imports the broker while the files are written
            scratch = self._resources.enter_context(contextlib.closing(Scratch()))
            ports = self._resources.enter_context(Reservation())
            layout = with_http_ports(temporary_layout(scratch.path, node_count, ports))
            layout = attrs.evolve(layout, racks=tuple(racks))
            clients = write_cluster_files(layout, settings=settings, secure=secure)
            nodes = self._nodes = Nodes(layout, ports, launch=server.launch, control_sockets=ControlSockets())
            self._resources.callback(nodes.close)
            preload_client()
            nodes.start(nodes.node_ids)
        self._wait_until_ready()
        if is_secured(nodes.layout.directory):
            _run(allow_user, nodes.layout)
        with self._lock:
            nodes.mark_formed()
        faults = self._open_faults = ManagedFaults(nodes)
        if record:
            from raftkafka.testing.recording import Recording

            self._recording = Recording(nodes.layout, faults.records)
            nodes.on_state = self._recording.node_states
            threading.Thread(target=_run, args=(self._recording.follow,), daemon=True).start()
        return {"log_paths": [str(node.log_path) for node in nodes.layout.nodes], "clients": clients}

    def close(self) -> None:
        """Kills the brokers and deletes their files. The lock is never released, so no call in progress can create more."""
        self._lock.acquire()
        self._resources.close()

    # --- topics and state

    def create_topic(self, *, name: str, partitions: int, replication_factor: int, config: Mapping[str, str]) -> None:
        from raftkafka.testing import topics

        _run(lambda: topics.create(self._reachable(), name, partitions=partitions, replicas=replication_factor, config=config))

    def delete_topic(self, *, name: str) -> None:
        from raftkafka.testing import topics

        _run(topics.delete, self._reachable(), name)
        self._turns.pop(name, None)

    def leader_of(self, *, topic: str, partition: int) -> int:
        return wait_until(
            lambda: max(self._partition(topic, partition).leader_id, 0), what=f"a leader of {topic}-{partition}", timeout_s=WAIT_TIMEOUT_S
        )

    def isr_of(self, *, topic: str, partition: int) -> list[int]:
        return sorted(self._partition(topic, partition).isr)

    def controller(self) -> int:
        return wait_until(
            lambda: max(view.quorum.leader_id, 0) if (view := self._view()) is not None else None,
            what="a controller",
            timeout_s=WAIT_TIMEOUT_S,
        )

    def wait_until_healthy(self, *, timeout_s: float) -> None:
        from raftkafka.cluster.display.status import short_diagnosis

        nodes = self._open_nodes
        try:
            wait_until(lambda: nodes.is_healthy(except_for=self._silent), what="every replica to be in sync", timeout_s=timeout_s)
        except ClusterError as error:
            raise ClusterError(f"{error} {short_diagnosis(nodes.snapshot(except_for=self._silent))}".rstrip()) from None

    # --- records

    def produce(self, *, topic: str, records: Sequence[Sequence[str | None]], partition: int | None, timeout_s: float) -> None:
        from raftkafka.testing.topic_records import Writer

        pairs = [(from_json(key), from_json(value)) for key, value in records]
        self._complete(Writer(topic, pairs, partition=partition, turns=self._turns.setdefault(topic, itertools.count())), timeout_s)

    def read(self, *, topic: str, at_least: int, timeout_s: float) -> list[tuple[int, int, str | None, str | None]]:
        from raftkafka.testing.topic_records import Reader

        self._complete(reader := Reader(topic, at_least=at_least), timeout_s)
        return [(each.partition, each.offset, to_json(each.key), to_json(each.value)) for each in reader.records]

    # --- faults

    def kill(self, *, node_ids: Sequence[int]) -> None:
        self._faults.begin(Fault(kind="kill", target=self._target(node_ids)))

    def stop(self, *, node_ids: Sequence[int]) -> None:
        self._faults.begin(Fault(kind="stop", target=self._target(node_ids, running=True)))

    def start(self, *, node_ids: Sequence[int]) -> None:
        self._target(node_ids)
        self._faults.injector.start(node_ids)
        self._wait_until_ready()

    def pause(self, *, node_ids: Sequence[int]) -> None:
        self._faults.begin(Fault(kind="pause", target=self._target(node_ids, running=True)))

    def resume(self, *, node_ids: Sequence[int]) -> None:
        self._target(node_ids, running=True)
        self._faults.injector.resume(node_ids)

    def shape_network(self, *, node_ids: Sequence[int], to: Sequence[int], one_way: bool, delay_ms: int) -> None:
        """Delays the traffic between two sets of nodes, or drops it if `delay_ms` is 0."""
        for fault in link_faults(self._open_nodes.layout, node_ids, to, one_way=one_way, delay_ms=delay_ms):
            self._faults.begin(fault)

    def heal(self) -> None:
        self._faults.remove_network_faults()

    def elect_leader(self, *, node_id: int, topic: str, partition: int) -> None:
        from raftkafka.testing import topics

        _run(topics.lead, self._reachable(), node_id, topic, partition)
        wait_until(
            lambda: self.leader_of(topic=topic, partition=partition) == node_id,
            what=f"node {node_id} to lead {topic}-{partition}",
            timeout_s=WAIT_TIMEOUT_S,
        )

    def restore(self) -> None:
        self._faults.remove_all()
        if self._faults.needs_recovery:
            self._wait_until_ready()
            self.wait_until_healthy(timeout_s=WAIT_TIMEOUT_S)
            self._faults.needs_recovery = False

    def inject(self, *, fault: str, seed: int | None) -> dict[str, Any]:
        return self._faults.begin(parse_fault(fault, node_ids=self._open_nodes.node_ids), seed=seed)

    def alter_responses(self, *, kind: str, ms: int | None, error: str | int | None, **requests: Any) -> dict[str, Any]:
        """Starts one of the faults that alter responses. Unlike in the text of a fault, the client id may contain any character."""
        api_key_of(requests["api"])
        if any(number is not None and number < 0 for number in (ms, requests["times"], requests["skip"])):
            raise ClusterError("ms, times and skip must not be negative.")
        name = None if error is None else error_code_of(error).name
        return self._faults.begin(Fault(kind=kind, target="all", amount=ms, requests=Requests(error=name, **requests)))

    def active_faults(self) -> list[dict[str, Any]]:
        return self._faults.active()

    def remove_fault(self, *, number: int) -> None:
        self._faults.end(number)

    def run_plan(self, *, plan: str, seed: int) -> list[dict[str, Any]]:
        return self._faults.run(plan_for_running_cluster(plan, self._open_nodes.layout.nodes, seed=seed).steps)

    def run_scenario(self, *, name: str, seed: int) -> list[dict[str, Any]]:
        return self._faults.run(scenario_plan(name, seed=seed, failover_s=failover_s(self._open_nodes.layout)))

    # --- recording

    def now_s(self) -> float:
        """The real time, which the test process may be unable to read."""
        return time.time()

    def write_trace(self, *, path: str, title: str, since_s: float) -> None:
        if self._recording is None:
            raise ClusterError("nothing was recorded: write Cluster(record=True).")
        time.sleep(self._recording.trace_delay_s)
        self._recording.write(Path(path), title=title, since_s=since_s)

    # --- internals

    @property
    def _open_nodes(self) -> Nodes:
        assert self._nodes is not None
        return self._nodes

    @property
    def _faults(self) -> ManagedFaults:
        assert self._open_faults is not None
        return self._open_faults

    @property
    def _silent(self) -> Collection[int]:
        """The nodes that a fault keeps from responding."""
        return () if self._open_faults is None else self._faults.injector.silent

    def _complete(self, work: Reader | Writer, timeout_s: float) -> None:
        from raftkafka.testing.topic_records import complete

        layout = self._reachable()
        _run(lambda: complete(work, bootstrap=layout.bootstrap, security=security_of(layout.directory), timeout_s=timeout_s))

    def _reachable(self) -> ClusterLayout:
        """Returns the cluster with only the nodes that a client should ask for metadata, in that order. Without any, it has all."""
        layout = self._open_nodes.layout
        return attrs.evolve(layout, nodes=tuple(self._faults.injector.responsive_nodes()) or layout.nodes)

    def _view(self) -> ClusterView | None:
        return self._open_nodes.view(except_for=self._silent)

    def _partition(self, topic: str, partition: int) -> PartitionView:
        view = self._view()
        for each in view.partitions if view is not None else ():
            if (each.topic, each.partition) == (topic, partition):
                return each
        raise ClusterError(f"there is no partition {topic}-{partition}.")

    def _wait_until_ready(self) -> None:
        """Waits until the running nodes see each other unfenced. If one of them exits, the error shows the end of its log."""
        layout = self._open_nodes.layout
        nodes = [node for node in self._open_nodes.running() if node.node_id not in self._silent]
        if not layout.formed:
            nodes = list(layout.nodes)  # At the first start, a node that has exited already is a failure too.
        if len(nodes) <= len(layout.nodes) // 2:
            return

        def is_possible() -> bool:
            return quorum_damage(layout) == QuorumDamage() or can_elect_leader(layout, nodes)

        if self._open_nodes.wait_until_ready(nodes, timeout_s=READY_TIMEOUT_S, is_possible=is_possible):
            return
        if (damage := quorum_damage(layout)).plan is not None:
            raise ClusterError(f"the controllers cannot elect a leader.\n{rejoining_explanation(layout, damage)}")
        if is_possible():  # A rejoining voter may need a node that the test starts next.
            end_of_log = log_files.read_tail(nodes[0].log_path, 2000).decode(errors="replace")
            raise ClusterError(f"the cluster is not ready after {READY_TIMEOUT_S:.0f} s. Node {nodes[0].node_id} logged:\n{end_of_log}")

    def _target(self, node_ids: Sequence[int], *, running: bool = False) -> str:
        """Returns the target that names these nodes. Rejects an unknown id, and with `running` a node that is down."""
        for node_id in node_ids:
            if not self._open_nodes.is_running(node_id) and running:
                raise ClusterError(f"node {node_id} is not running. Start it with `start({node_id})`.")
        return target_of(node_ids)


def _run(work: Callable[..., Awaitable[T]], *arguments: object) -> T:
    import trio

    return trio.run(work, *arguments)

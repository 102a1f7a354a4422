"""The implementation of `Cluster`'s methods, which runs in the supervisor process. `Cluster` documents them.

Each call runs in a thread of its own. Arguments and results are JSON values.

Invariants
- A method returns when its effect is complete: a killed node is down, a started node serves, a network partition is in force.
- Every wait has a deadline.
"""

from __future__ import annotations

import itertools
import signal
import threading
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from raftkafka.base.errors import ErrorCode
from raftkafka.cluster import network_faults
from raftkafka.cluster.fork_server import preload_client
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.processes import ProcessState, process_state, startup_failure
from raftkafka.cluster.securing import allow_user, is_secured
from raftkafka.testing.nodes import Nodes
from raftkafka.testing.scratch import sweep

if TYPE_CHECKING:  # These are imported while the brokers start.
    from raftkafka.cluster.snapshot import ClusterView, PartitionView
    from raftkafka.testing.recording import Recording

T = TypeVar("T")

READY_TIMEOUT_S = 60.0
WAIT_TIMEOUT_S = 30.0
_POLL_S = 0.02


class ManagedCluster:
    """One cluster, from `open` to `close`."""

    def __init__(self) -> None:
        self._nodes: Nodes | None = None
        self._recording: Recording | None = None
        self._fault_numbers = itertools.count(1)
        self._needs_restore = False
        self._lock = threading.Lock()
        """Held while processes or files are created, so that `close` misses none, and while a broker's control socket is in use."""

    # --- lifecycle

    def open(self, *, node_count: int, settings: Mapping[str, str], secure: bool, record: bool) -> dict[str, Any]:
        """Starts the cluster, and returns the paths of its logs and the settings of its clients."""
        sweep()
        with self._lock:
            nodes = self._nodes = Nodes(node_count=node_count, settings=settings, secure=secure)
            preload_client()
            nodes.start(nodes.node_ids)
        self._wait_until_ready()
        if is_secured(nodes.layout.directory):
            _run(allow_user, nodes.layout)
        with self._lock:
            nodes.mark_formed()
        if record:
            from raftkafka.testing.recording import Recording

            self._recording = Recording(nodes.layout)
            threading.Thread(target=_run, args=(self._recording.follow,), daemon=True).start()
        return {"log_paths": [str(node.log_path) for node in nodes.layout.nodes], "clients": nodes.clients}

    def close(self) -> None:
        """Kills the brokers and deletes their files. The lock is never released, so no call in progress can create more."""
        self._lock.acquire()
        if self._nodes is not None:
            self._nodes.close()

    # --- topics and state

    def create_topic(self, *, name: str, partitions: int, replication_factor: int, config: Mapping[str, str]) -> None:
        from raftkafka.testing import topics

        _run(lambda: topics.create(self._open_nodes.layout, name, partitions=partitions, replicas=replication_factor, config=config))

    def delete_topic(self, *, name: str) -> None:
        from raftkafka.testing import topics

        _run(topics.delete, self._open_nodes.layout, name)

    def leader_of(self, *, topic: str, partition: int) -> int:
        return _eventually(lambda: max(self._partition(topic, partition).leader_id, 0), what=f"a leader of {topic}-{partition}")

    def isr_of(self, *, topic: str, partition: int) -> list[int]:
        return sorted(self._partition(topic, partition).isr)

    def controller(self) -> int:
        return _eventually(lambda: max(view.quorum.leader_id, 0) if (view := self._view()) is not None else None, what="a controller")

    def wait_until_healthy(self, *, timeout_s: float) -> None:
        def is_healthy() -> bool:
            view = self._view()
            return view is not None and view.all_unfenced(self._open_nodes.node_ids) and all(each.healthy for each in view.partitions)

        _eventually(is_healthy, what="every replica to be in sync", timeout_s=timeout_s)

    # --- faults

    def kill(self, *, node_ids: Sequence[int]) -> None:
        self._note_fault("down", node_ids)
        self._open_nodes.kill(node_ids)

    def stop(self, *, node_ids: Sequence[int]) -> None:
        self._note_fault("down", node_ids)
        for node_id in node_ids:
            self._open_nodes.stop(node_id)

    def start(self, *, node_ids: Sequence[int]) -> None:
        with self._lock:
            self._open_nodes.start(node_ids)
        self._record_state("up", node_ids)
        self._wait_until_ready()

    def pause(self, *, node_ids: Sequence[int]) -> None:
        self._note_fault("paused", node_ids)
        for node_id in node_ids:
            self._open_nodes.signal(node_id, signal.SIGSTOP)

    def resume(self, *, node_ids: Sequence[int]) -> None:
        for node_id in node_ids:
            self._open_nodes.signal(node_id, signal.SIGCONT)
        self._record_state("up", node_ids)

    def shape_network(self, *, node_ids: Sequence[int], to: Sequence[int], one_way: bool, delay_ms: int) -> None:
        """Delays the traffic between two sets of nodes, or drops it if `delay_ms` is 0."""
        self._needs_restore = True
        with self._lock:
            network_faults.shape(self._open_nodes.layout, from_ids=node_ids, to_ids=to, one_way=one_way, delay_ms=delay_ms)
            self._open_nodes.reread_faults()
        if self._recording is not None:
            what = f"{delay_ms} ms delay" if delay_ms else "network partition"
            text = f"{what}: {_listed(node_ids)} {'->' if one_way else '<->'} {_listed(to) if to else 'all others'}"
            self._recording.network_fault(node_ids, text)

    def heal(self) -> None:
        with self._lock:
            network_faults.heal(self._open_nodes.layout)
            self._open_nodes.reread_faults()
        if self._recording is not None:
            self._recording.healed()

    def elect_leader(self, *, node_id: int, topic: str, partition: int) -> None:
        from raftkafka.testing import topics

        _run(topics.lead, self._open_nodes.layout, node_id, topic, partition)
        _eventually(lambda: self.leader_of(topic=topic, partition=partition) == node_id, what=f"node {node_id} to lead {topic}-{partition}")

    def restore(self) -> None:
        with self._lock:
            self._open_nodes.remove_all_rules()
        nodes = self._open_nodes.layout.nodes
        if not self._needs_restore and len(self._open_nodes.running()) == len(nodes):
            return
        self.resume(node_ids=[node.node_id for node in nodes if process_state(node) is ProcessState.PAUSED])
        self.heal()
        self.start(node_ids=[node.node_id for node in nodes if process_state(node) is ProcessState.STOPPED])
        self.wait_until_healthy(timeout_s=WAIT_TIMEOUT_S)
        self._needs_restore = False

    # --- error injection

    def inject(self, *, api: str, error: str | int | None = None, **rule: Any) -> dict[str, Any]:
        """Installs a fault rule on all brokers. Returns its number and the file that counts the matching requests."""
        number = next(self._fault_numbers)
        tally = str(self._open_nodes.layout.directory / f"order-{number}")
        rule |= {"api_key": _api_key(api), "error": None if error is None else _error_code(error), "tally": tally}
        with self._lock:
            self._open_nodes.install_rule(number, rule)
        return {"number": number, "tally": tally}

    def remove_fault(self, *, number: int) -> None:
        with self._lock:
            self._open_nodes.remove_rule(number)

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

    def _view(self) -> ClusterView | None:
        from raftkafka.cluster.snapshot import all_views, best_view

        return best_view(_run(all_views, self._open_nodes.running()))

    def _partition(self, topic: str, partition: int) -> PartitionView:
        view = self._view()
        for each in view.partitions if view is not None else ():
            if (each.topic, each.partition) == (topic, partition):
                return each
        raise ClusterError(f"there is no partition {topic}-{partition}.")

    def _wait_until_ready(self) -> None:
        """Waits until the running nodes see each other unfenced. If one of them exits, the error shows the end of its log."""
        from raftkafka.cluster.snapshot import wait_until_ready

        layout, nodes = self._open_nodes.layout, self._open_nodes.running()
        if not layout.formed:
            nodes = list(layout.nodes)  # At the first start, a node that has exited already is a failure too.
        if len(nodes) <= len(layout.nodes) // 2:
            return
        deadline = time.monotonic() + READY_TIMEOUT_S
        while not _run(lambda: wait_until_ready(layout, nodes, timeout_s=0.5)):
            _require_alive(nodes)
            if time.monotonic() > deadline:
                end_of_log = nodes[0].log_path.read_text(errors="replace")[-2000:]
                raise ClusterError(f"the cluster is not ready after {READY_TIMEOUT_S:.0f} s. Node {nodes[0].node_id} logged:\n{end_of_log}")
        _require_alive(nodes)  # If a node found its port in use and exited, the response came from another process.

    def _note_fault(self, state: str, node_ids: Sequence[int]) -> None:
        for node_id in node_ids:
            self._open_nodes.layout.node(node_id)  # rejects an unknown id
        self._needs_restore = True
        self._record_state(state, node_ids)

    def _record_state(self, state: str, node_ids: Sequence[int]) -> None:
        if self._recording is not None:
            self._recording.node_states(node_ids, state)


def _run(work: Callable[..., Awaitable[T]], *arguments: object) -> T:
    import trio

    return trio.run(work, *arguments)


def _eventually(probe: Callable[[], T | None], *, what: str, timeout_s: float = WAIT_TIMEOUT_S) -> T:
    deadline = time.monotonic() + timeout_s
    while not (result := probe()):
        if time.monotonic() > deadline:
            raise ClusterError(f"timed out after {timeout_s:g} s waiting for {what}.")
        time.sleep(_POLL_S)
    return result


def _require_alive(nodes: Sequence[NodeLayout]) -> None:
    for node in nodes:
        if process_state(node) is ProcessState.STOPPED:
            raise startup_failure(node)


def _api_key(name: str) -> int:
    from raftkafka.protocol.registry import APIS

    for api in APIS.values():
        if api.name.lower() == name.lower():
            return api.key
    raise ClusterError(f"there is no API {name!r}. The APIs are: {', '.join(api.name for api in APIS.values())}.")


def _error_code(name: str | int) -> int:
    try:
        return int(ErrorCode[name] if isinstance(name, str) else ErrorCode(name))
    except (KeyError, ValueError):
        raise ClusterError(f"there is no error {name!r}. Pass the name of a Kafka error code, such as NOT_LEADER_OR_FOLLOWER.") from None


def _listed(node_ids: Sequence[int]) -> str:
    return ",".join(map(str, node_ids))

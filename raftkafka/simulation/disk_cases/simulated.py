"""Runs a case in the simulator, on nodes that are configured as `make cluster` configures them."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.base.formats import NewerFormat
from raftkafka.base.rules import BROKEN_RULES_KEY, Rules
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.disk_cases.cases import LOG_DIR, SECOND_LOG_DIR, Case, Shutdown
from raftkafka.simulation.disk_cases.damage_reports import LateReports, TrustChecker
from raftkafka.simulation.disk_cases.draw import draw_case
from raftkafka.simulation.disk_cases.run import CaseRun
from raftkafka.simulation.disk_cases.runtime import META_PROPERTIES, METADATA_LOG, QUORUM_CHECKPOINT
from raftkafka.simulation.disk_cases.simulated_files import SimulatedFiles, SmallDisk
from raftkafka.simulation.disk_cases.steps import CaseCluster
from raftkafka.simulation.events import US_PER_MS, Promise
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.network import Side
from raftkafka.simulation.world import CLIENT_PORT, Violation, World, WorldSettings
from raftkafka.storage.directories.meta_properties import read_meta_properties

CLIENT = "client"
PATIENCE_MS = 15_000
SHUTDOWN_TIMEOUT_MS = 60_000
_LENGTH_BYTES = 4


def run_seed(seed: int, broken_rules: Rules = frozenset()) -> None:
    """Runs the case of a seed. Raises `Violation`, with a note that describes the case."""
    run_case(draw_case(seed), broken_rules)


def run_case(case: Case, broken_rules: Rules = frozenset(), *, sink: Callable[[str], None] | None = None) -> CaseCluster:
    """Runs a case and returns its cluster. `sink` receives the event log. Raises `Violation`, with a note that describes the case."""
    runtime = SimulatedRuntime(case, broken_rules, sink=sink)
    run = CaseRun(case, runtime)
    try:
        run.run()
    except Exception as error:
        error.add_note("\n".join(run.cluster.story))
        raise
    finally:
        runtime.world.heap.abandon()
    return run.cluster


class SimulatedRuntime:
    """The `Runtime` of a simulated world. It is also the machine of the clients."""

    def __init__(self, case: Case, broken_rules: Rules = frozenset(), *, sink: Callable[[str], None] | None = None) -> None:
        overrides = {**case.broker_configs, "controller.quorum.auto.join.enable": "true"}
        if case.moves_logs:
            overrides["log.dirs"] = f"{LOG_DIR},{SECOND_LOG_DIR}"
        if broken_rules:
            overrides[BROKEN_RULES_KEY] = ",".join(sorted(rule.value for rule in broken_rules))
        cluster = SimCluster(seed=case.seed, node_count=case.node_count, dynamic_quorum=True, overrides=overrides)
        self.world = World(case.seed, make_node=cluster.make_node, settings=WorldSettings(node_count=case.node_count), sink=sink)
        self.world.network.add_machine(CLIENT, self)
        self.world.checks.append(TrustChecker())
        self._late_reports = LateReports(self.world, max_delay_ms=case.report_delay_ms) if case.report_delay_ms else None
        self._sides: dict[int, Side] = {}
        self._response: Promise[bytes | None] = Promise()
        self._awaited: Side | None = None
        self._has_started: set[int] = set()
        self._cluster_id = cluster.cluster_id
        self._damaged_voters = case.damaged_voters
        for machine in self.world.machines.values():
            machine.disk = SmallDisk()
            machine.failing_disk_faults = 1  # A node may exit because of its files. The case decides whether that is a violation.

    @property
    def now_ms(self) -> int:
        return EPOCH_MS + self.world.now_us // US_PER_MS

    @property
    def patience_ms(self) -> int:
        return PATIENCE_MS

    def files(self, node_id: int) -> SimulatedFiles:
        return SimulatedFiles(self._machine(node_id).disk, lambda: self._halt_without_files(node_id))

    def start(self, node_ids: Sequence[int]) -> None:
        for node_id in node_ids:
            if not self.is_running(node_id):
                try:
                    self._check_identity(node_id)
                    self._machine(node_id).start()
                except (CorruptRecord, DiskError, NewerFormat) as error:
                    self.world.trace.line(f"n{node_id}", f"does not start: {error}")

    def stop(self, node_ids: Sequence[int], shutdown: Shutdown) -> None:
        action = {Shutdown.GRACEFUL: Machine.stop, Shutdown.KILL: Machine.kill, Shutdown.POWER_FAILURE: Machine.power_off}[shutdown]
        for node_id in node_ids:
            machine = self._machine(node_id)
            if node_id in self._damaged_voters and machine.disk.exists(QUORUM_CHECKPOINT):
                machine.disk.fsync(QUORUM_CHECKPOINT)  # The operating system has written the only file that reveals that damage.
            action(machine)
        if not self.world.run_until(lambda: not any(map(self.is_running, node_ids)), timeout_ms=SHUTDOWN_TIMEOUT_MS):
            raise Violation(f"the nodes {list(filter(self.is_running, node_ids))} do not shut down", invariant="progress")
        for node_id in node_ids:
            self._disconnect(node_id)
        self.world.network.heal_all()
        if self._late_reports is not None:
            self._late_reports.hold_next_reports()

    def isolate(self, node_id: int) -> None:
        for other in sorted(self.world.machines.keys() - {f"n{node_id}"}):
            self.world.network.cut(f"n{node_id}", other)
            self.world.network.cut(other, f"n{node_id}")

    def is_running(self, node_id: int) -> bool:
        return self._machine(node_id).process is not None

    def exit_reason(self, node_id: int) -> str:
        last_line = next((line for line in reversed(self.world.trace.last_lines) if f" n{node_id} " in line), "")
        return last_line.partition(f" n{node_id} ")[2].strip()

    def sleep(self, duration_ms: int) -> None:
        self.world.run_for(duration_ms)

    def limit_space(self, node_id: int, free_bytes: int | None) -> None:
        disk = self._machine(node_id).disk
        assert isinstance(disk, SmallDisk)
        disk.limit_bytes = None if free_bytes is None else disk.used_bytes() + free_bytes

    def exchange(self, node_id: int, frame: bytes, *, timeout_ms: int) -> bytes | None:
        side = self._awaited = self._sides.get(node_id) or self._connect(node_id, timeout_ms)
        if side is None:
            return None
        response = self._response = Promise()
        self.world.network.send(side, frame)
        if self.world.run_until(lambda: response.done, timeout_ms=timeout_ms):
            return response.result()
        self._disconnect(node_id)
        return None

    def note(self, text: str) -> None:
        self.world.trace.line("case", text)

    # The clients' machine and connections, called by the network

    def powered(self) -> bool:
        return True

    def accept(self, side: Side, port: int) -> bool:
        return False

    def received(self, side: Side, data: bytes) -> None:
        self._response.resolve(data[_LENGTH_BYTES:])

    def closed(self, side: Side) -> None:
        self._sides = {node_id: each for node_id, each in self._sides.items() if each is not side}
        if side is self._awaited:
            self._response.resolve(None)

    def _connect(self, node_id: int, timeout_ms: int) -> Side | None:
        if not self.is_running(node_id):
            return None
        connected: Promise[Side | None] = Promise()
        self.world.network.connect(CLIENT, f"n{node_id}", CLIENT_PORT, opened=connected.resolve, failed=lambda _: connected.resolve(None))
        self.world.run_until(lambda: connected.done, timeout_ms=timeout_ms)
        if (side := connected.result()) is not None:
            side.receiver = self
            self._sides[node_id] = side
        return side

    def _disconnect(self, node_id: int) -> None:
        if (side := self._sides.pop(node_id, None)) is not None:
            self.world.network.close(side)

    # What `server.main` does around a node

    def _check_identity(self, node_id: int) -> None:
        """Raises `CorruptRecord` unless the log directory is formatted for this node, or is empty and gets a new directory id."""
        disk = self._machine(node_id).disk
        if not self.files(node_id).below(LOG_DIR):
            disk.erasures += node_id in self._has_started
            self._has_started.add(node_id)
            return
        meta = read_meta_properties(disk, LOG_DIR)
        if meta is None or (meta.node_id, meta.cluster_id) != (node_id, self._cluster_id):
            raise CorruptRecord(f"{META_PROPERTIES} is missing, or belongs to another node or cluster")

    def _halt_without_files(self, node_id: int) -> None:
        machine = self._machine(node_id)
        if not (machine.disk.exists(META_PROPERTIES) and machine.disk.exists(METADATA_LOG)):
            machine.kill()

    def _machine(self, node_id: int) -> Machine:
        return self.world.machines[f"n{node_id}"]

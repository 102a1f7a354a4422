"""The nemesis (Jepsen's term for the fault injector): a thread that executes a fault plan and records it in the history.

Invariants
- A fault begins in the history before its first effect, and ends there only when its nodes serve again.
- `heal` leaves every node running and removes every fault.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.printable import printable
from raftkafka.cluster.faults.active_fault import ActiveFault, FaultRecord
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.journal import Journal
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.faults.role_placement import RoleAssignment, find_placement
from raftkafka.cluster.faults.roles import NodeRoles
from raftkafka.cluster.faults.runner import PlanRunner
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.threads import BackgroundThread
from raftkafka.faults.parser import parse_fault


class Nemesis(BackgroundThread):
    """Executes a fault plan.

    `records` has the target and the times of each fault, and `log` has a line for each action. `crashes` lists the nodes that exited
    unexpectedly, which the history does not show, and `skipped` the faults that could not begin or were not completed.
    """

    def __init__(
        self,
        *,
        cluster: Nodes,
        plan: Sequence[Step],
        elapsed_s: Callable[[], float],
        stop: threading.Event,
        add_to_history: Callable[[str, Mapping[str, Any]], None] = lambda fault, value: None,
        actions: Mapping[str, Callable[[ActiveFault], None]] | None = None,
        records_roles: bool = False,
    ) -> None:
        super().__init__(self.execute, args=(plan,), name="nemesis")
        self.records: list[FaultRecord] = []
        self.log: list[str] = []
        self.crashes: list[str] = []
        self.skipped: list[str] = []
        self.error: BaseException | None = None
        self._injector = Injector(
            cluster, journal=Journal(cluster.layout.directory), on_begin=self._began, actions=actions, records_roles=records_roles
        )
        self._elapsed_s = elapsed_s
        self._add_to_history = add_to_history
        self._stop_event = stop

    @property
    def active_fault(self) -> str:
        """Describes the current faults for the progress line."""
        records = [fault.record for fault in self._injector.faults if fault.record.text]
        return "; ".join(record.text if record.ended_s is None else f"recovering from {record.kind}" for record in records)

    @property
    def faults(self) -> list[ActiveFault]:
        """The faults that are not over."""
        return self._injector.faults

    @property
    def absent_nodes(self) -> frozenset[int]:
        """The nodes that a fault keeps down or paused."""
        conditions = self._injector.conditions
        return conditions.down | conditions.paused

    def execute(self, plan: Sequence[Step], elapsed_s: Callable[[], float] | None = None) -> None:
        """Injects the faults until the plan is complete or the run ends. A caller with several plans calls this instead of `start`.

        `elapsed_s` is the plan's clock, if that is not the one of the nemesis.
        """
        try:
            PlanRunner(self._injector, self, stop=self._stop_event, elapsed_s=elapsed_s or self._elapsed_s).run(plan)
        except BaseException as error:
            self.error = error

    def assign_roles(self, wanted: Sequence[NodeRoles]) -> RoleAssignment:
        """Returns when the nodes have these roles. Raises `ClusterError`."""
        assignment = RoleAssignment(wanted, find_placement(self._injector.responsive_nodes()))
        if assignment.replicas:
            fault = self._injector.begin(parse_fault("elect-leader all"), action=assignment.move_leaders)
            self._injector.end(fault, give_up=self._stop_event)
            self.over(fault.record)
        return assignment

    def heal(self) -> None:
        """Removes all faults and starts all nodes. Call it at the end of a run, after the thread has finished."""
        self.before_step()
        self._injector.heal()
        self.note("heal: all nodes are running and connected")
        self._add_to_history("heal", {"fault": "heal", "nodes": self._injector.nodes.node_ids, "phase": "end"})

    def note(self, text: str) -> None:
        """Appends a line to the fault log."""
        self.log.append(f"{self._elapsed_s():8.1f} s  {text}")

    # --- the observer of the plan

    def before_step(self) -> None:
        """Reports and restarts the nodes that exited unexpectedly."""
        for node_id in self._injector.restart_crashed():
            self.crashes.append(f"Node {node_id} exited unexpectedly before {self._elapsed_s():.0f} s; node{node_id}.log may say why.")
            self.note(f"node {node_id} exited unexpectedly; restarting it")

    def failed(self, step: Step, error: ClusterError, *, has_begun: bool) -> None:
        self.note(f"{step.fault.kind}: {'not completed' if has_begun else 'skipped'}: {error}")
        self.skipped.append(f"{step.fault}: {'it was not completed: ' if has_begun else ''}{error}")

    def over(self, record: FaultRecord) -> None:
        """A fault that has not recovered has no end in the history, so it lasts until the end of the run."""
        self.note(record.outcome)
        if record.recovered_s is not None:
            self._record(record, "end")

    def _began(self, record: FaultRecord) -> None:
        self.records.append(record)
        self.note(record.beginning)
        self._record(record, "begin")

    def _record(self, record: FaultRecord, phase: str) -> None:
        self._add_to_history(record.kind, {"fault": record.kind, "nodes": list(record.nodes), "phase": phase, "text": record.text})


def save_plan(directory: Path, records: Sequence[FaultRecord], *, start_s: float) -> None:
    """Writes `faults.plan`, which injects these faults again at the same times after `start_s`, and at the same targets."""
    lines = []
    for record in sorted(records, key=lambda each: each.began_s):
        at_ms = round(1000 * max(0.0, record.began_s - start_s))
        duration_ms = round(1000 * max(0.0, (record.due_s or record.ended_s or record.began_s) - record.began_s))
        lines += [f"# {printable(record.text)}", *(f"{at_ms} ms +{duration_ms} {each}" for each in record.resolved)]
    if lines:
        write_atomically(directory / "faults.plan", "".join(f"{line}\n" for line in lines))

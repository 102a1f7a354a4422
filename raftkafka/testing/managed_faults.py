"""The faults of a test cluster, in the supervisor process. The test process knows each fault by its number."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from typing import Any

from raftkafka.cluster.faults.active_fault import ActiveFault, FaultRecord
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.journal import Journal
from raftkafka.cluster.faults.network_faults import affected_count, counter_file
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.faults.runner import PlanRunner
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.faults.kinds import KINDS
from raftkafka.faults.parser import Fault

_RECORD_FIELDS = ("number", "kind", "text", "nodes", "partitions", "began_s", "ended_s", "recovered_s")
"""The documented fields of a record. The others are internal to chaos runs."""


class ManagedFaults:
    """`records` lists every fault since the cluster started."""

    def __init__(self, nodes: Nodes) -> None:
        self.records: list[FaultRecord] = []
        self.injector = Injector(nodes, journal=Journal(nodes.layout.directory), on_begin=self._began)
        self._nodes = nodes
        self.needs_recovery = False
        """Whether a fault may have made the cluster unhealthy since it was last restored."""
        self._stop_plans = threading.Event()
        self._lasting: list[ActiveFault] = []
        """The faults since the last `remove_all` that nothing else can end."""

    def begin(self, spec: Fault, *, seed: int | None = None) -> dict[str, Any]:
        """Starts a fault, and returns the arguments of its `InjectedFault`."""
        return _described(self.injector.inject(spec, seed=seed))

    def active(self) -> list[dict[str, Any]]:
        """Returns the arguments of an `InjectedFault` for each fault that is in force."""
        faults = {*filter(_is_in_force, self.injector.faults), *self._lasting}
        return [_described(fault) for fault in sorted(faults, key=lambda fault: fault.record.number)]

    def end(self, number: int) -> None:
        """Ends a fault unless it is over. It waits for recovery, except while another fault may prevent that."""
        for fault in self.injector.faults:
            if fault.record.number != number:
                continue
            if fault.kind.alters_responses:
                self.injector.remove([fault])
            elif not self.injector.end(fault, patient=False) and not self._is_hindered(fault):
                raise ClusterError(f"the cluster has not recovered from this fault: {fault.record.text}.")

    def run(self, steps: Sequence[Step]) -> list[dict[str, Any]]:
        """Executes a plan, and returns the records of its faults. Raises `ClusterError` if one failed, or if all were skipped."""
        outcome = _PlanOutcome()
        patient = not self.injector.conditions.hinders_recovery  # A fault that the test holds would make the plan wait for ever.
        PlanRunner(self.injector, outcome, stop=self._stop_plans, patient=patient).run(steps)
        if problems := outcome.failures or ([] if outcome.records else outcome.skipped):
            raise ClusterError(" ".join(problems))
        records = sorted(outcome.records, key=lambda record: record.number)
        return [{name: getattr(record, name) for name in _RECORD_FIELDS} for record in records]

    def remove_network_faults(self) -> None:
        self.injector.remove([fault for fault in self.injector.faults if _is_network_fault(fault)])

    def remove_all(self) -> None:
        """Stops all plans, removes all faults and starts all nodes."""
        stop, self._stop_plans = self._stop_plans, threading.Event()
        stop.set()
        self.needs_recovery |= len(self._nodes.running()) < len(self._nodes.node_ids)
        if self.needs_recovery:
            self.injector.heal()
            self._lasting.clear()
        else:
            self.injector.remove(self.injector.faults)

    def _is_hindered(self, fault: ActiveFault) -> bool:
        return self.injector.conditions.hinders_recovery or fault.cancelled.is_set()

    def _began(self, record: FaultRecord) -> None:
        self.records.append(record)
        self._lasting += [fault for fault in self.injector.faults if fault.record is record and KINDS[record.kind].stays_until_healed]
        self.needs_recovery |= not KINDS[record.kind].alters_responses


class _PlanOutcome:
    """Implements `runner.Observer`."""

    def __init__(self) -> None:
        self.records: list[FaultRecord] = []
        self.skipped: list[str] = []
        self.failures: list[str] = []

    def before_step(self) -> None:
        pass

    def failed(self, step: Step, error: ClusterError, *, has_begun: bool) -> None:
        (self.failures if has_begun else self.skipped).append(f"{step.fault}: {error}")

    def over(self, record: FaultRecord) -> None:
        self.records.append(record)


def _is_in_force(fault: ActiveFault) -> bool:
    """Returns whether a fault has begun, has not been removed, and has not used up its `times`."""
    is_used_up = affected_count(fault) == fault.spec.requests.times
    return bool(fault.record.began_s) and not fault.released.is_set() and not is_used_up


def _described(fault: ActiveFault) -> dict[str, Any]:
    """Returns the arguments of an `InjectedFault`. A node that the test has started or resumed since is no longer part of its fault."""
    record = fault.record
    requests = fault.spec.requests
    held = fault.conditions.down | fault.conditions.paused
    nodes = [each for each in record.nodes if each in held] if fault.kind.is_node_state else record.nodes
    counting = {"counter_file": str(counter_file(fault)), "skip": requests.skip, "times": requests.times}
    needs_restore = KINDS[record.kind].stays_until_healed
    return {"number": record.number, "kind": record.kind, "text": record.text, "nodes": nodes, "needs_restore": needs_restore, **counting}


def _is_network_fault(fault: ActiveFault) -> bool:
    """Returns whether the table lists a fault as a network fault, or it affects links and ends no process."""
    affects_links = bool(fault.conditions.cuts or fault.conditions.delays_ms)
    return fault.kind.is_network_fault or (affects_links and fault.kind.exit is None)

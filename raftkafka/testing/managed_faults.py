"""The faults of a test cluster, in the supervisor process. The test process knows each fault by its number."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.cluster.faults.active_fault import ActiveFault, FaultRecord
from raftkafka.cluster.faults.injector import Injector
from raftkafka.cluster.faults.network_faults import counter_file
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.faults.runner import PlanRunner
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.faults.kinds import KINDS, NETWORK_PARTITIONS, Needs
from raftkafka.faults.parser import Fault


class ManagedFaults:
    """`records` lists every fault since the cluster started."""

    def __init__(self, nodes: Nodes) -> None:
        self.records: list[FaultRecord] = []
        self.injector = Injector(nodes, on_begin=self._began)
        self._nodes = nodes
        self.needs_recovery = False
        """Whether a fault may have made the cluster unhealthy since it was last restored."""
        self._stop_plans = threading.Event()

    def begin(self, spec: Fault, *, seed: int | None = None) -> dict[str, Any]:
        """Starts a fault, and returns the arguments of its `InjectedFault`."""
        fault = self.injector.inject(spec, seed=seed)
        counting = {"counter_file": str(counter_file(fault)), "skip": spec.requests.skip, "times": spec.requests.times}
        return {"number": fault.record.number, "text": fault.record.text, "nodes": fault.record.nodes, **counting}

    def end(self, number: int) -> None:
        """Ends a fault unless it is over. It waits for recovery, except while another fault may prevent that."""
        for fault in self.injector.faults:
            if fault.record.number != number:
                continue
            if _only_alters_responses(fault.spec.kind):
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
        return [attrs.asdict(record) for record in sorted(outcome.records, key=lambda record: record.number)]

    def remove_network_faults(self) -> None:
        kinds = (*NETWORK_PARTITIONS, "isolate-clients")
        self.injector.remove([fault for fault in self.injector.faults if fault.spec.kind in kinds or fault.conditions.delays_ms])

    def remove_all(self) -> None:
        """Stops all plans, removes all faults and starts all nodes."""
        stop, self._stop_plans = self._stop_plans, threading.Event()
        stop.set()
        self.needs_recovery |= len(self._nodes.running()) < len(self._nodes.node_ids)
        if self.needs_recovery:
            self.injector.heal()
        else:
            self.injector.remove(self.injector.faults)

    def _is_hindered(self, fault: ActiveFault) -> bool:
        return self.injector.conditions.hinders_recovery or fault.cancelled.is_set()

    def _began(self, record: FaultRecord) -> None:
        self.records.append(record)
        self.needs_recovery |= not _only_alters_responses(record.kind)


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


def _only_alters_responses(kind: str) -> bool:
    return KINDS[kind].needs is Needs.CONTROL_SOCKET

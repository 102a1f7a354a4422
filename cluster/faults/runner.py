"""Executes a fault plan in real time, and reports what happens to each fault."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from typing import Protocol

from raftkafka.cluster.faults.active_fault import ActiveFault, FaultRecord
from raftkafka.cluster.faults.injector import Injector, require_supported
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.threads import BackgroundThread


class Observer(Protocol):
    """Several threads may call these methods. The start of a fault is reported by the injector's `on_begin`."""

    def before_step(self) -> None: ...

    def failed(self, step: Step, error: ClusterError, *, has_begun: bool) -> None:
        """A step was skipped, for example because its target did not exist, or it could not be completed. The plan continues."""

    def over(self, record: FaultRecord) -> None:
        """A fault was removed, and the wait for its recovery has ended."""


class PlanRunner:
    """Runs one plan. When `stop` is set, the active faults are removed and no further step starts.

    `patient` is passed to `Injector.end`.
    """

    def __init__(
        self,
        injector: Injector,
        observer: Observer,
        *,
        stop: threading.Event,
        elapsed_s: Callable[[], float] | None = None,
        patient: bool = True,
    ) -> None:
        start_s = time.monotonic()
        self._injector = injector
        self._observer = observer
        self._stop = stop
        self._patient = patient
        self._elapsed_s = elapsed_s or (lambda: time.monotonic() - start_s)
        self._threads: list[BackgroundThread] = []
        self._errors: list[BaseException] = []

    def run(self, steps: Sequence[Step]) -> None:
        """Returns when every fault is over. Raises `InvalidFault` before the first step if the cluster does not support one of them."""
        for step in steps:
            require_supported(step.fault, node_ids=self._injector.nodes.node_ids, supports=self._injector.nodes.supports)
        for lane in sorted({step.lane for step in steps if step.lane is not None}):
            self._spawn(self._run_lane, [step for step in steps if step.lane == lane])
        for step in steps:
            if step.lane is None and self._wait_until(step.at_s) and (fault := self._begin(step)) is not None:
                # The search for a target can delay a fault, which must not make it shorter.
                began_s = self._elapsed_s() - (time.monotonic() - fault.began_monotonic_s)
                self._spawn(self._finish, step, fault, max(step.at_s, began_s) + step.duration_s)
        for thread in self._threads:
            thread.join()
        if self._errors:
            raise self._errors[0]

    def _run_lane(self, steps: Sequence[Step]) -> None:
        late_s = 0.0
        for step in steps:
            if not self._wait_until(step.at_s + late_s):
                return
            if (fault := self._begin(step)) is not None:
                self._finish(step, fault, self._elapsed_s() + step.duration_s)
            # Postponing the later steps preserves the quiet periods between the faults.
            late_s = max(late_s, self._elapsed_s() - step.at_s - step.duration_s)

    def _begin(self, step: Step) -> ActiveFault | None:
        self._observer.before_step()
        try:
            return self._injector.begin(step.fault, seed=step.seed)
        except ClusterError as error:
            self._observer.failed(step, error, has_begun=False)
            return None

    def _finish(self, step: Step, fault: ActiveFault, end_s: float) -> None:
        while (left_s := end_s - self._elapsed_s()) > 0 and not fault.released.is_set() and not self._stop.wait(min(left_s, 0.1)):
            pass
        try:
            self._injector.end(fault, patient=self._patient, give_up=self._stop)
        except ClusterError as error:
            self._observer.failed(step, error, has_begun=True)
        self._observer.over(fault.record)

    def _wait_until(self, at_s: float) -> bool:
        """Waits until this time of the plan. Returns false if the plan was stopped first."""
        # The caller may hold the plan's clock, so one wait does not always suffice.
        while (left_s := at_s - self._elapsed_s()) > 0:
            if self._stop.wait(left_s):
                return False
        return not self._stop.is_set()

    def _spawn(self, work: Callable[..., None], *arguments: object) -> None:
        def guarded() -> None:
            try:
                work(*arguments)
            except BaseException as error:
                self._errors.append(error)

        self._threads.append(BackgroundThread(guarded, name="fault-plan"))
        self._threads[-1].start()

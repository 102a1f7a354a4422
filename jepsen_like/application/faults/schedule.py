"""Injects the faults of an application's run, one plan after the other, and keeps one record of all of them."""

from __future__ import annotations

import contextlib
import math
import threading
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Protocol

import attrs

from jepsen_like.application.faults.trials import Duration, Load, Trial
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import FaultSpan
from jepsen_like.chaos.nemesis import Nemesis, save_plan
from jepsen_like.chaos.options import ChaosError
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.printable import printable
from raftkafka.cluster.faults.active_fault import ActiveFault, FaultRecord
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.faults.roles import NodeRoles
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.threads import BackgroundThread
from raftkafka.faults.kinds import KINDS, MOMENTS

_BETWEEN_INTERRUPTIONS_S = 5.0
_BEGINNING_S = 0.1
"""A fault whose time has come shows as active within this time."""


class _PlanClock:
    """The time since the start of one plan, without the periods in which it was held."""

    def __init__(self) -> None:
        self._start_s = time.monotonic()
        self._held_at_s: float | None = None
        self._lock = threading.Lock()

    def elapsed_s(self) -> float:
        with self._lock:
            return (self._held_at_s or time.monotonic()) - self._start_s

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        self._held_at_s = held_at_s = time.monotonic()
        try:
            yield
        finally:
            with self._lock:
                self._start_s += time.monotonic() - held_at_s
                self._held_at_s = None


class Interruption(Protocol):
    """Work that postpones the rest of a plan."""

    @property
    def is_due(self) -> bool: ...

    def run(self) -> None: ...


class HeldFault:
    """A fault that lasts until its `FaultSchedule.holding` block ends."""

    def __init__(self, nemesis: Nemesis, thread: BackgroundThread, *, index: int) -> None:
        self._nemesis = nemesis
        self._thread = thread
        self._index = index
        """Its place among the records of the nemesis, once it has begun."""

    @property
    def began_s(self) -> float:
        return self._nemesis.records[self._index].began_s

    @property
    def is_in_effect(self) -> bool:
        return any(fault.in_effect.is_set() and not fault.released.is_set() for fault in self._nemesis.faults)

    @property
    def is_over(self) -> bool:
        """Whether it was skipped, or has failed or ended, and its nodes have recovered."""
        return not self._thread.is_alive()

    def end(self) -> None:
        for fault in self._nemesis.faults:
            fault.record.due_s = fault.record.due_s or time.time()
            fault.ending.set()


class FaultSchedule:
    """`actions` has the faults of instances. The faults so far are kept in the watch's course."""

    def __init__(self, cluster: Nodes, actions: Mapping[str, Callable[[ActiveFault], None]], watch: Watch) -> None:
        self._watch = watch
        self.attempts: list[tuple[float, Trial]] = []
        """The trials so far, each with the time at which an attempt began."""
        self._began_s = time.time()
        self._stop = threading.Event()
        # The fault log counts from the start of the application, as the reports do.
        start_monotonic_s = time.monotonic() - (time.time() - watch.course.start_s)
        # One nemesis numbers all faults. The number names a fault's counter file, so two faults must never share it.
        self._nemesis = Nemesis(
            cluster=cluster,
            plan=(),
            elapsed_s=lambda: time.monotonic() - start_monotonic_s,
            stop=self._stop,
            actions=actions,
            records_roles=True,
        )
        self._threads: list[BackgroundThread] = []
        self._shown_count = 0
        self._final_spans: dict[int, FaultSpan | None] = {}
        """By the index of their records. Describing every fault again would make each trial cost more than the one before."""

    @property
    def crashes(self) -> list[str]:
        """Sentences about the nodes that have exited unexpectedly."""
        return self._nemesis.crashes

    @property
    def absent_nodes(self) -> frozenset[int]:
        """The nodes that a fault keeps down or paused."""
        return self._nemesis.absent_nodes

    def describe_active(self) -> str:
        """Returns the progress line for the active faults."""
        return f"active: {self._nemesis.active_fault or 'no fault'}"

    @property
    def records(self) -> Sequence[FaultRecord]:
        """The faults that have begun."""
        return self._nemesis.records

    @property
    def step_count(self) -> int:
        """The number of faults that have begun or were skipped."""
        return len(self._nemesis.records) + len(self._nemesis.skipped)

    @property
    def active(self) -> list[ActiveFault]:
        """The faults that are not over."""
        return self._nemesis.faults

    @property
    def is_idle(self) -> bool:
        """Whether no fault is active, and the cluster has recovered from all of them."""
        return not self._nemesis.faults

    def spans(self) -> list[FaultSpan]:
        """Returns the faults so far, including the active ones. One that has waited for a request in vain cannot explain anything."""
        spans = []
        for index, record in enumerate(list(self._nemesis.records)):
            is_final = record.recovered_s is not None  # This comes first, because another thread may be completing the record.
            span = self._final_spans[index] if index in self._final_spans else self._span_if_relevant(record)
            if is_final:
                self._final_spans[index] = span
            if span is not None:
                spans.append(span)
        return sorted(spans, key=lambda fault: fault.at_s)

    def follow(self, plan: Sequence[Step], *, time_s: float = 0.0, completes: bool = True, between: Interruption | None = None) -> None:
        """Follows a plan whose times count from now for `time_s`, and to its end if it `completes`.

        `between` runs when it is due and no fault is active. Raises `ChaosError` and `ApplicationEnded`.
        """
        clock = _PlanClock()
        thread = self._start(plan, clock)
        # Work that is always due must not keep the plan from advancing.
        next_interruption_s = 0.0
        interrupted_count = 0

        def is_over() -> bool:
            return (not thread.is_alive() or not completes) and clock.elapsed_s() >= time_s

        def may_interrupt() -> bool:
            has_advanced = clock.elapsed_s() >= next_interruption_s or len(self.records) > interrupted_count
            return between is not None and between.is_due and has_advanced and self.is_idle and thread.is_alive()

        with self._watch.polling(self._show_progress):
            while not is_over():
                self._watch.wait(lambda: is_over() or may_interrupt(), timeout_s=math.inf, doing=self.describe_active)
                if between is not None and may_interrupt():
                    with clock.held():
                        time.sleep(_BEGINNING_S)
                        if self.is_idle:
                            between.run()
                            next_interruption_s = clock.elapsed_s() + _BETWEEN_INTERRUPTIONS_S
                            interrupted_count = len(self.records)
        self._show_progress()
        self._note_faults()

    @contextlib.contextmanager
    def holding(self, step: Step) -> Iterator[HeldFault]:
        """Injects a fault for the duration of the block, and then waits until it is over. After an exception, `heal` ends it."""
        index = len(self._nemesis.records)
        held = HeldFault(self._nemesis, self._start([attrs.evolve(step, duration_s=math.inf)], _PlanClock()), index=index)

        def try_to_end() -> bool:
            held.end()  # The fault may begin only now.
            return held.is_over

        with self._watch.polling(self._show_progress):
            yield held
            self._watch.wait(try_to_end, timeout_s=math.inf, doing=self.describe_active)
        self._show_progress()
        self._note_faults()

    def assign_roles(self, trial: Trial, roles: Sequence[NodeRoles]) -> Trial:
        """Gives the nodes these roles, and returns the trial as it applies to this cluster. Raises `ClusterError`."""
        self.attempts.append((time.time(), trial))
        try:
            assignment = self._nemesis.assign_roles(roles)
        finally:
            self._show_progress()
            self._note_faults()

        def renumbered(steps: Sequence[Step]) -> list[Step]:
            return [attrs.evolve(step, fault=assignment.renumbered(step.fault)) for step in steps]

        return attrs.evolve(trial, steps=renumbered(trial.steps), meanwhile=renumbered(trial.meanwhile))

    def note(self, text: str) -> None:
        """Adds a line to the fault log."""
        self._nemesis.note(text)
        self._show_progress()

    def heal(self) -> None:
        """Ends all faults, and starts all nodes."""
        self._stop.set()
        try:
            for thread in self._threads:
                thread.join()
            self._nemesis.heal()
        finally:
            self._note_faults()

    def save(self, directory: Path) -> None:
        """Writes the fault log and the plan that replays it."""
        write_atomically(directory / "faults.txt", "".join(f"{printable(text)}\n" for text in self._nemesis.log))
        save_plan(directory, self._nemesis.records, start_s=self._began_s)

    def _span_if_relevant(self, record: FaultRecord) -> FaultSpan | None:
        trial = self._trial_at(record.began_s)
        has_waited = trial is not None and trial.duration is Duration.UNTIL_HIT and record.ended_s is not None
        return None if has_waited and record.has_missed_requests else _span_of(record, trial)

    def _trial_at(self, at_s: float) -> Trial | None:
        """Returns the trial that was in progress at a time."""
        begun_count = bisect_right(self.attempts, at_s, key=lambda attempt: attempt[0])
        if not begun_count:
            return None
        _, trial = self.attempts[begun_count - 1]
        return trial

    def _start(self, plan: Sequence[Step], clock: _PlanClock) -> BackgroundThread:
        thread = BackgroundThread(self._nemesis.execute, args=(plan, clock.elapsed_s), name="nemesis")
        thread.start()
        self._threads.append(thread)
        return thread

    def _show_progress(self) -> None:
        """Prints the new lines of the fault log. Raises `ChaosError` if the injection has failed."""
        for text in self._nemesis.log[self._shown_count :]:
            self._watch.say(text)
            self._shown_count += 1
        if (error := self._nemesis.error) is not None:
            raise ChaosError(f"the fault injection failed with {error!r}") from error

    def _note_faults(self) -> None:
        self._watch.course.faults = self.spans()
        self._watch.course.skipped_faults = self._nemesis.skipped


def _span_of(record: FaultRecord, trial: Trial | None) -> FaultSpan:
    """Returns a fault as the checks see it. One whose recovery was not observed lasts until now."""
    moment = record.resolved[0].requests.at if record.resolved else None
    span = FaultSpan(
        kind=record.kind,
        text=record.text_with_roles,
        roles=record.roles,
        is_preparation=record.is_preparation,
        at_s=record.began_s,
        until_s=record.recovered_s or time.time(),
        nodes=record.nodes,
        interferences=record.interferences,
        instance=record.instance,
        aim=MOMENTS[moment] if moment else "",
        missed=record.missed,
        shortfall=record.shortfall,
    )
    if trial is None:
        return span
    if record.is_preparation:
        return attrs.evolve(span, trial=trial.name)
    has_come = not record.shortfall and not record.has_missed_requests and bool(record.nodes)
    is_awaited = KINDS[record.kind].alters_responses if trial.duration is Duration.UNTIL_HIT else trial.load is not Load.BUSY
    return attrs.evolve(
        span,
        trial=trial.name,
        cells=tuple(cell for cell, fault in trial.cells.items() if has_come and (fault is None or fault in record.resolved)),
        is_confirmed=has_come and is_awaited,
        is_prolonged=trial.is_prolonged,
        disturbs_restart=trial.disturbs_restart,
    )

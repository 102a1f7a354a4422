"""Checks a run while its faults continue, and prints each error as soon as it is suspected. Only the final check decides the verdict.

A *look* applies the checks to a snapshot of the recent observations. It runs in a thread of its own, so that no fault waits for it.

Invariants
- The run forgets only events that a look has checked, and none since the start of the previous trial.
- It does not forget them yet if the remaining events would look like an error, as half of an aborted transaction can.
"""

from __future__ import annotations

import math
import time
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.analysis import Suspected, suspect
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.findings import Finding
from jepsen_like.application.live.flow import Flow, late_report_s
from jepsen_like.application.live.throttle import Throttle
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import FaultSpan, Observations
from jepsen_like.application.running.catch_up import patience_s
from jepsen_like.application.verdict import Criteria, Ending
from jepsen_like.application.window import Window, snapshot_of
from raftkafka.cluster.threads import BackgroundThread

MIN_PAUSE_S = 1.0
MAX_PAUSE_S = 20.0
PAUSE_PER_CPU_TIME = 40
WINDOW_STEP_S = 15.0
"""The window advances by at least this much at a time."""
_NEIGHBORS_S = 2.0
"""A look also compares the inputs of this period before the unchecked ones, because the order of a key concerns several inputs."""
_SURE_AT_FIRST_SIGHT = (kinds.NEVER_FETCHED.name, kinds.REPROCESSED.name, kinds.STOPPED_WORKING.name)
"""These checks have their own patience. Any other one may be looking at a request in flight, so two looks must agree."""


class _Key(NamedTuple):
    """A suspicion is printed once for each fault after which it begins."""

    title: str
    fault_s: float | None


@attrs.define(kw_only=True)
class _Look:
    """One application of the checks. `window` is the one to which the run may advance afterwards."""

    seen: Observations
    ending: Ending
    criteria: Criteria
    window: Window | None
    suspected: Suspected = attrs.field(factory=Suspected)
    suspected_in_window: Suspected = attrs.field(factory=Suspected)
    error: Exception | None = None

    def run(self) -> None:
        try:
            self.suspected = suspect(self.seen, self.ending, self.criteria)
            if self.window is not None:
                self.suspected_in_window = self._suspect_in(self.window)
        except Exception as error:  # The checks expect a run that has ended. The final one must still take place, and hides no error.
            self.error = error

    def _suspect_in(self, window: Window) -> Suspected:
        window.apply_to(self.seen)
        pipeline = self.ending.pipeline
        if pipeline is not None:
            since_s = window.since_s + late_report_s(pipeline.input)
            pipeline = attrs.evolve(pipeline, fed=[fed for fed in pipeline.fed if fed.sent_s >= since_s])
        return suspect(self.seen, attrs.evolve(self.ending, pipeline=pipeline), self.criteria)


class Suspicions:
    """`current` is the result of the latest look. If `keeps_evidence` is set, the run forgets nothing while it suspects an error."""

    def __init__(self, watch: Watch, flow: Flow | None, schedule: FaultSchedule, criteria: Criteria) -> None:
        self.current = Suspected()
        self.keeps_evidence = False
        self._watch = watch
        self._flow = flow
        self._schedule = schedule
        self._criteria = criteria
        self._began_s = time.time()
        self._looks = Throttle(min_pause_s=MIN_PAUSE_S, max_pause_s=MAX_PAUSE_S, pause_per_cpu_time=PAUSE_PER_CPU_TIME)
        self._running: tuple[_Look, BackgroundThread] | None = None
        self._unchecked_s = -math.inf
        """When the oldest input was sent that no look has found to be in order since its output last changed."""
        self._has_failed = False
        self._previous_titles: set[str] = set()
        self._printed: dict[_Key, None] = {}

    def look_if_due(self) -> None:
        """Prints the result of a look that has ended, or begins the next one. It never waits for a look."""
        if self._watch.course.is_aiming:
            return
        if self.keeps_evidence and self.current.lost_ids and self._flow is not None:
            self._flow.hurry()  # With `--fail-fast`, the next trial waits until a reading has these inputs.
        if self._running is not None:
            look, thread = self._running
            if not thread.is_alive():
                self._running = None
                self._conclude(look)
        elif self._looks.is_due:
            look = self._next_look()
            thread = BackgroundThread(self._run, args=(look,), name="suspicions")
            self._running = (look, thread)
            thread.start()

    def look_at_whole_run(self) -> None:
        """Checks all events since the start of the run, and waits for the result."""
        self._running = None
        self._watch.recall()
        if self._flow is not None:
            self._flow.refresh()
        self._unchecked_s = -math.inf
        look = attrs.evolve(self._next_look(), window=None)
        look.run()
        self._conclude(look)

    def _run(self, look: _Look) -> None:
        with self._looks.working():
            look.run()

    def _next_look(self) -> _Look:
        flow = self._flow
        # An output command may not have run for a while, and an input cannot be overdue in a reading from before its time.
        read_s = min([time.time(), *(reader.read_s for reader in (flow.command_readers if flow else ()))])
        pipeline = None
        if flow is not None and flow.outputs is not None:
            self._unchecked_s = min(self._unchecked_s, flow.take_unchecked_s())
            pipeline = flow.pipeline_since(self._unchecked_s - _NEIGHBORS_S)
        recovery = self._watch.course.overdue_recovery
        ending = Ending(pipeline=pipeline, recoveries=[recovery] if recovery else [])
        is_idle = self._schedule.is_idle
        faults = self._schedule.spans()
        healed_s = max(fault.until_s for fault in faults) if faults and is_idle else math.inf
        with self._watch.now() as live:
            seen = attrs.evolve(snapshot_of(live), faults=faults, healed_s=healed_s, end_s=read_s)
        return _Look(seen=seen, ending=ending, criteria=self._criteria, window=self._next_window(seen))

    def _next_window(self, seen: Observations) -> Window | None:
        """Returns the window that the run still needs, if that has advanced by a whole step."""
        since_s = min([seen.end_s - patience_s(seen), *self._watch.course.trial_began_s[-2:]])
        # A plan may have its first fault late, or none at all.
        baseline_end_s = min(seen.faults[0].at_s if seen.faults else math.inf, self._began_s + patience_s(seen))
        if since_s < max(baseline_end_s, seen.complete_since_s) + WINDOW_STEP_S:
            return None
        return Window(baseline_end_s=baseline_end_s, since_s=since_s)

    def _conclude(self, look: _Look) -> None:
        if look.error is not None and not self._has_failed:
            self._schedule.note(f"a check for early signs of errors has failed with {look.error!r}; the final check is not affected")
            self._has_failed = True
        suspected = look.suspected
        findings = [
            each for each in suspected.findings if each.kind.name in _SURE_AT_FIRST_SIGHT or each.kind.title in self._previous_titles
        ]
        self._previous_titles = _titles_of(suspected)
        self.current = attrs.evolve(suspected, findings=findings)
        self._print_changes()
        if not suspected.findings:
            self._unchecked_s = math.inf
        needs_second_look = len(findings) < len(suspected.findings)
        needs_evidence = needs_second_look or (self.keeps_evidence and bool(findings))
        if look.window is not None and not needs_evidence and _titles_of(look.suspected_in_window) <= _titles_of(suspected):
            self._advance(look.window, look.suspected_in_window)

    def _advance(self, window: Window, remaining: Suspected) -> None:
        """Forgets the old events. A suspicion that leaves with them was not wrong, so it is neither withdrawn nor printed again."""
        self._watch.narrow(window)
        if self._flow is not None:
            self._flow.refresh()
        self._printed = {key: None for key in self._printed if key.title in _titles_of(remaining)}
        for finding in remaining.findings:
            self._printed.update({_key_of(finding, fault): None for fault, _ in finding.faults})

    def _print_changes(self) -> None:
        titles = _titles_of(self.current)
        for title in dict.fromkeys(key.title for key in self._printed if key.title not in titles):
            self._schedule.note(f"no longer suspected: {title}")
        self._printed = {key: None for key in self._printed if key.title in titles}
        for finding in self.current.findings:
            for fault, count in finding.faults:
                key = _key_of(finding, fault)
                if key not in self._printed:
                    self._printed[key] = None
                    self._schedule.note(self._text_of(finding, fault, count))

    def _text_of(self, finding: Finding, fault: FaultSpan | None, count: int) -> str:
        is_stall = finding.kind.name == kinds.STOPPED_WORKING.name
        what = finding.example if is_stall else f"{attrs.evolve(finding, count=count).summary}."
        text = f"SUSPECTED {finding.kind.title}: {what}"
        if fault is not None and not finding.needs_no_fault:
            text += f" It began after the fault at {fault.at_s - self._watch.course.start_s:.1f} s: {fault.text}."
        return text


def _titles_of(suspected: Suspected) -> set[str]:
    return {finding.kind.title for finding in suspected.findings}


def _key_of(finding: Finding, fault: FaultSpan | None) -> _Key:
    return _Key(finding.kind.title, fault.at_s if fault and not finding.needs_no_fault else None)

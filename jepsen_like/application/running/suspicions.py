"""Checks a run while its faults continue, and prints each error as soon as it is suspected. Only the final check decides the verdict.

It begins a `Look` when the application has recovered from a fault. That runs in a thread of its own, so that no fault waits for it.

Invariant: the run forgets only events that a look has checked, and none since the start of the previous trial.
"""

from __future__ import annotations

import math
import time
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.analysis import Suspected
from jepsen_like.application.checks.losses import overdue_after_s
from jepsen_like.application.checks.progress import stuck_after_s
from jepsen_like.application.checks.recovery_state import has_worked_since
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.findings import Finding
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.throttle import Throttle
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import FaultSpan, Observations
from jepsen_like.application.running.catch_up import patience_s
from jepsen_like.application.running.checked import Checked
from jepsen_like.application.running.look import Look
from jepsen_like.application.verdict import Criteria, Ending
from jepsen_like.application.window import Window, snapshot_of
from raftkafka.cluster.threads import BackgroundThread

MIN_PAUSE_S = 1.0
MAX_PAUSE_S = 20.0
PAUSE_PER_CPU_TIME = 40
CALM_PAUSE_S = 5.0
"""The time between two looks in a run without trials, while no fault is active."""
WINDOW_STEP_S = 15.0
"""The window advances by at least this much at a time."""
_NEIGHBORS_S = 2.0
"""To check the order of a key, a look also compares the inputs of this period before the unchecked ones."""
_SURE_AT_FIRST_SIGHT = (kinds.NEVER_FETCHED.name, kinds.REPROCESSED.name, kinds.STOPPED_WORKING.name)
"""These checks have their own patience. Any other one may be looking at a request in flight, so two looks must agree."""


class _Key(NamedTuple):
    """A suspicion is printed once for each fault after which it begins."""

    title: str
    fault_s: float | None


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
        self._running: tuple[Look, BackgroundThread] | None = None
        self._checked = Checked()
        self._looked_s = self._began_s
        """When the latest look began."""
        self._due_s = self._began_s + MAX_PAUSE_S
        """When the next look begins, even during a fault."""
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
        elif self._looks.is_due and self._has_reason_to_look():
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
        self._checked = Checked()
        look = attrs.evolve(self._next_look(), window=None)
        look.run()
        self._conclude(look)

    def _run(self, look: Look) -> None:
        with self._looks.working():
            look.run()

    def _has_reason_to_look(self) -> bool:
        """Returns whether a look is worth its cost. One during a fault would have to read the events of that fault again later."""
        course = self._watch.course
        now_s = time.time()
        if self._previous_titles or course.overdue_recovery is not None or now_s >= self._due_s:
            return True
        if not course.trial_began_s and now_s < self._looked_s + CALM_PAUSE_S:
            return False
        return self._settled_s() > self._looked_s

    def _settled_s(self) -> float:
        """Returns the latest known time by which the application had recovered from all earlier faults, or minus infinity."""
        course = self._watch.course
        if course.trial_began_s:
            return course.trial_began_s[-1]
        now_s = time.time()
        if not self._schedule.is_idle:
            return -math.inf
        since_s = max([self._looked_s, *(fault.until_s for fault in self._schedule.spans())])
        with self._watch.now() as seen:
            return now_s if has_worked_since(seen, since_s) else -math.inf

    def _next_look(self) -> Look:
        flow = self._flow
        # An output command may not have run for a while, and an input cannot be overdue in a reading from before its time.
        read_s = min([time.time(), *(reader.read_s for reader in (flow.command_readers if flow else ()))])
        pipeline = None
        if flow is not None and flow.outputs is not None:
            self._unchecked_s = min(self._unchecked_s, flow.take_unchecked_s())
            pipeline = flow.pipeline_since(self._unchecked_s - (_NEIGHBORS_S if flow.outputs.is_ordered else thresholds.IN_FLIGHT_S))
        recovery = self._watch.course.overdue_recovery
        ending = Ending(pipeline=pipeline, recoveries=[recovery] if recovery else [])
        is_idle = self._schedule.is_idle
        faults = self._schedule.spans()
        healed_s = max(fault.until_s for fault in faults) if faults and is_idle else math.inf
        with self._watch.now() as live:
            seen = attrs.evolve(snapshot_of(live), faults=faults, healed_s=healed_s, end_s=read_s)
        look = Look(
            seen=seen,
            ending=ending,
            criteria=self._criteria,
            checked=self._checked,
            settled_s=self._settled_s(),
            titles=set(self._previous_titles),
            window=self._next_window(seen),
        )
        now_s = time.time()
        self._due_s = now_s + self._longest_pause_s(look)
        # Without trials, no wait notices a stall. The latest state may not show it, so the first look that can find one reads the window.
        stalled_s = math.inf if self._watch.course.trial_began_s else healed_s + stuck_after_s(seen)
        if now_s < stalled_s:
            self._due_s = min(self._due_s, stalled_s)
        elif self._looked_s < stalled_s:
            look.titles.add(kinds.STOPPED_WORKING.title)
        self._looked_s = now_s
        return look

    def _longest_pause_s(self, look: Look) -> float:
        """Returns how long the next look may wait. An input that is still missing after a recovery will soon be overdue."""
        is_first_after_recovery = look.settled_s > self._looked_s
        if is_first_after_recovery and self._flow is not None and self._flow.oldest_missing_s < look.settled_s - thresholds.IN_FLIGHT_S:
            return min(MAX_PAUSE_S, overdue_after_s(look.seen))
        return MAX_PAUSE_S

    def _next_window(self, seen: Observations) -> Window | None:
        """Returns the window that the run still needs, if that has advanced by a whole step."""
        since_s = min([seen.end_s - patience_s(seen), *self._watch.course.trial_began_s[-2:]])
        # A plan may have its first fault late, or none at all.
        baseline_end_s = min(seen.faults[0].at_s if seen.faults else math.inf, self._began_s + patience_s(seen))
        if since_s < max(baseline_end_s, seen.complete_since_s) + WINDOW_STEP_S:
            return None
        return Window(baseline_end_s=baseline_end_s, since_s=since_s)

    def _conclude(self, look: Look) -> None:
        if look.error is not None and not self._has_failed:
            self._schedule.note(f"a check for early signs of errors has failed with {look.error!r}; the final check is not affected")
            self._has_failed = True
        self._checked = look.checked
        suspected = look.suspected
        findings = [
            each for each in suspected.findings if each.kind.name in _SURE_AT_FIRST_SIGHT or each.kind.title in self._previous_titles
        ]
        self._previous_titles = suspected.titles
        self.current = attrs.evolve(suspected, findings=findings)
        self._print_changes()
        if not suspected.findings:
            self._unchecked_s = math.inf
        needs_second_look = len(findings) < len(suspected.findings)
        needs_evidence = needs_second_look or (self.keeps_evidence and bool(findings))
        if look.window is not None and not needs_evidence:
            self._advance(look.window, look.suspected_in_window)

    def _advance(self, window: Window, remaining: Suspected) -> None:
        """Forgets the old events. A suspicion that leaves with them was not wrong, so it is neither withdrawn nor printed again."""
        self._watch.narrow(window)
        if self._flow is not None:
            self._flow.refresh()
        remaining_titles = remaining.titles
        self._printed = {key: None for key in self._printed if key.title in remaining_titles}
        for finding in remaining.findings:
            self._printed.update({_key_of(finding, fault): None for fault, _ in finding.faults})

    def _print_changes(self) -> None:
        titles = self.current.titles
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


def _key_of(finding: Finding, fault: FaultSpan | None) -> _Key:
    return _Key(finding.kind.title, fault.at_s if fault and not finding.needs_no_fault else None)

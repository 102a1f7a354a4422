"""Checks a run while its faults continue, and prints each error as soon as it is suspected. Only the final check decides the verdict."""

from __future__ import annotations

import math
import time
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.analysis import Suspected, suspect
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.findings import Finding
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.throttle import Throttle
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.verdict import Criteria, Ending

MIN_PAUSE_S = 1.0
_SURE_AT_FIRST_SIGHT = (kinds.NEVER_FETCHED.name, kinds.REPROCESSED.name, kinds.STOPPED_WORKING.name)
"""These checks have their own patience. Any other one may be looking at a request in flight, so two looks must agree."""


class _Key(NamedTuple):
    """A suspicion is printed once for each fault after which it begins."""

    title: str
    fault_s: float | None


class Suspicions:
    """`current` is the result of the latest look."""

    def __init__(self, watch: Watch, flow: Flow | None, schedule: FaultSchedule, criteria: Criteria) -> None:
        self.current = Suspected()
        self._watch = watch
        self._flow = flow
        self._schedule = schedule
        self._criteria = criteria
        self._looks = Throttle(min_pause_s=MIN_PAUSE_S)
        self._has_failed = False
        self._previous_titles: set[str] = set()
        self._printed: dict[_Key, None] = {}

    def look_if_due(self) -> None:
        """Looks less often as the observations grow, so that the application keeps its CPU time."""
        if self._looks.is_due and not self._watch.course.is_aiming:
            self.look()

    def look(self) -> None:
        with self._looks.working():
            self._update()

    def _update(self) -> None:
        try:
            suspected = self._analyze()
        except Exception as error:  # The checks expect a run that has ended. The final one must still take place, and hides no error.
            suspected = Suspected()
            if not self._has_failed:
                self._schedule.note(f"a check for early signs of errors has failed with {error!r}; the final check is not affected")
            self._has_failed = True
        findings = [
            each for each in suspected.findings if each.kind.name in _SURE_AT_FIRST_SIGHT or each.kind.title in self._previous_titles
        ]
        self._previous_titles = {finding.kind.title for finding in suspected.findings}
        self.current = attrs.evolve(suspected, findings=findings)
        self._print_changes()

    def _analyze(self) -> Suspected:
        flow = self._flow
        # An output command may not have run for a while, and an input cannot be overdue in a reading from before its time.
        read_s = min([time.time(), *(reader.read_s for reader in (flow.command_readers if flow else ()))])
        pipeline = flow.pipeline() if flow is not None and flow.outputs is not None else None
        recovery = self._watch.course.overdue_recovery
        ending = Ending(pipeline=pipeline, recoveries=[recovery] if recovery else [])
        is_idle = self._schedule.is_idle
        faults = self._schedule.spans()
        healed_s = max(fault.until_s for fault in faults) if faults and is_idle else math.inf
        with self._watch.now() as live:
            return suspect(attrs.evolve(live, faults=faults, healed_s=healed_s, end_s=read_s), ending, self._criteria)

    def _print_changes(self) -> None:
        titles = {finding.kind.title for finding in self.current.findings}
        for title in dict.fromkeys(key.title for key in self._printed if key.title not in titles):
            self._schedule.note(f"no longer suspected: {title}")
        self._printed = {key: None for key in self._printed if key.title in titles}
        for finding in self.current.findings:
            for fault, count in finding.faults:
                key = _Key(finding.kind.title, fault.at_s if fault else None)
                if key not in self._printed:
                    self._printed[key] = None
                    self._schedule.note(self._text_of(finding, fault, count))

    def _text_of(self, finding: Finding, fault: FaultSpan | None, count: int) -> str:
        is_stall = finding.kind.name == kinds.STOPPED_WORKING.name
        what = finding.example if is_stall else f"{attrs.evolve(finding, count=count).summary}."
        text = f"SUSPECTED {finding.kind.title}: {what}"
        if fault is not None:
            text += f" It began after the fault at {fault.at_s - self._watch.course.start_s:.1f} s: {fault.text}."
        return text

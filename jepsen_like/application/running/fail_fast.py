"""`--fail-fast`: injects no fault while an error is suspected, and ends the faults unless the suspicion proves wrong.

Invariant: a late output gets at least the time that it would get after the last fault of a whole run.
"""

from __future__ import annotations

import math
import time

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.analysis import Suspected
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.running.catch_up import deadline_s
from jepsen_like.application.running.suspicions import Suspicions
from jepsen_like.application.settings import Application

_POLL_S = 0.5
_LOSS = kinds.NEVER_FETCHED.name
_CURED_BY_LATE_WORK = (_LOSS, kinds.STOPPED_WORKING.name, kinds.ABORTED_INPUT_SKIPPED.name)


class FailedFast(Exception):
    """Ends the faults. The cluster has been healthy since `healthy_s`. Inputs from before `awaited_s` have had their whole time."""

    def __init__(self, *, healthy_s: float, awaited_s: float) -> None:
        super().__init__()
        self.healthy_s = healthy_s
        self.awaited_s = awaited_s


class FailFast:
    """Call `run` before each fault, when no other one is active."""

    def __init__(self, application: Application, watch: Watch, schedule: FaultSchedule, suspicions: Suspicions) -> None:
        self._application = application
        self._watch = watch
        self._schedule = schedule
        self._suspicions = suspicions
        suspicions.keeps_evidence = True

    @property
    def is_due(self) -> bool:
        return bool(self._suspicions.current.findings)

    def run(self) -> None:
        """Returns when nothing is suspected, or when the suspicion has proved wrong. Raises `FailedFast` otherwise."""
        if not self.is_due:
            return
        self._schedule.note("--fail-fast: no further fault until the suspicion has been checked")
        first = self._suspicions.current
        began_s = time.time()
        progress_s = began_s
        open_count = self._open_count(first)
        while open_count:
            is_final = any(finding.kind.name not in _CURED_BY_LATE_WORK for finding in self._suspicions.current.findings)
            left_s = self._end_s(began_s, progress_s, is_final=is_final) - time.time()
            if left_s > 0:
                self._watch.sleep(min(left_s, _POLL_S), doing=f"checking the suspicion for another {left_s:.0f} s at most")
            else:
                self._suspicions.look_at_whole_run()
            count = self._open_count(first)
            if count < open_count:
                progress_s = time.time()
            elif left_s <= 0:
                raise FailedFast(healthy_s=began_s, awaited_s=-math.inf if is_final else began_s)
            open_count = count
        self._schedule.note("--fail-fast: the suspicion was wrong, so the faults continue")

    def _open_count(self, first: Suspected) -> int:
        """Counts what is left of a suspicion. Later losses do not count, because an output that is always late would never pass."""
        current = self._suspicions.current
        other_count = sum(finding.kind.name != _LOSS for finding in current.findings)
        return other_count + len(set(first.lost_ids).intersection(current.lost_ids))

    def _end_s(self, began_s: float, progress_s: float, *, is_final: bool) -> float:
        """Returns when the check ends. An error that no late output can undo needs only the time for requests in flight."""
        if is_final:
            return began_s + thresholds.SETTLE_S
        with self._watch.now() as seen:
            return deadline_s(self._application, seen, began_s=began_s, progress_s=progress_s)

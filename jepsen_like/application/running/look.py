"""Applies the checks to the new events of a run in progress.

Only if they show an error does a look check the whole window too, because a part of a sequence can look like an error, as half of an
aborted transaction can.
"""

from __future__ import annotations

import math

import attrs

from jepsen_like.application.analysis import Suspected, suspect
from jepsen_like.application.live.flow import late_report_s
from jepsen_like.application.observations import Observations
from jepsen_like.application.running.checked import Checked
from jepsen_like.application.verdict import Criteria, Ending
from jepsen_like.application.window import Window


@attrs.define(kw_only=True)
class Look:
    """One application of the checks. `window` is the one to which the run may advance afterwards."""

    seen: Observations
    ending: Ending
    criteria: Criteria
    checked: Checked
    """What was checked before the look, and then after it."""
    settled_s: float
    """The latest time by which the application had recovered from all earlier faults."""
    titles: set[str]
    """The errors that it searches the whole window for. Those of the new events are added."""
    window: Window | None
    suspected: Suspected = attrs.field(factory=Suspected)
    suspected_in_window: Suspected = attrs.field(factory=Suspected)
    error: Exception | None = None

    def run(self) -> None:
        try:
            self._check()
            if self.window is not None:
                self._rehearse(self.window)
        except Exception as error:  # The checks expect a run that has ended. The final one must still take place, and hides no error.
            self.error = error

    def _check(self) -> None:
        pipeline = self.ending.pipeline
        new = self.checked.with_new_events(self.seen, also_since_s=pipeline.since_s if pipeline else math.inf)
        in_new_events = suspect(new, self.ending, self.criteria)
        self.titles |= in_new_events.titles
        if new.complete_since_s == self.seen.complete_since_s == -math.inf:
            self.suspected = in_new_events
        elif self.titles:
            self.suspected = self._with_known_titles(suspect(self.seen, self.ending, self.criteria))
        self.checked = Checked.after_look_at(new, settled_s=self.settled_s)

    def _rehearse(self, window: Window) -> None:
        """Checks the next window if it would forget a suspicion or an undecided event, and rejects it if the rest looks like an error."""
        forgets_undecided = self.checked.until_s < window.since_s
        if not self.suspected.findings and not forgets_undecided:
            return
        window.apply_to(self.seen)
        pipeline = self.ending.pipeline
        if pipeline is not None:
            since_s = window.since_s + late_report_s(pipeline.input)
            pipeline = attrs.evolve(pipeline, fed=[fed for fed in pipeline.fed if fed.sent_s >= since_s])
        remaining = suspect(self.seen, attrs.evolve(self.ending, pipeline=pipeline), self.criteria)
        self.suspected_in_window = self._with_known_titles(remaining)
        if forgets_undecided and not remaining.titles <= self.suspected.titles:
            self.window = None

    def _with_known_titles(self, suspected: Suspected) -> Suspected:
        """Leaves out the errors that only a window shows, because its beginning can look like an error too."""
        findings = [finding for finding in suspected.findings if finding.kind.title in self.titles]
        return attrs.evolve(suspected, findings=findings) if findings else Suspected()

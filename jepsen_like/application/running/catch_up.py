"""The wait after the last fault, until the application has done all its work or has stopped doing it."""

from __future__ import annotations

import math
import time

from jepsen_like.application import thresholds
from jepsen_like.application.checks import progress
from jepsen_like.application.checks.losses import overdue_after_s, without_answered_by_output
from jepsen_like.application.findings import counted
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations
from jepsen_like.application.open_transactions import blocked_until_s, has_open_transaction
from jepsen_like.application.settings import Application

_CHECK_INTERVAL_S = 0.5


def patience_s(seen: Observations) -> float:
    """Returns how long the run waits after the latest progress. By then, the checks can call a backlog stuck and an input lost."""
    decided_after_s = max(progress.stuck_after_s(seen), overdue_after_s(seen))
    return max(thresholds.CATCH_UP_S, decided_after_s + thresholds.SETTLE_S)


def deadline_s(application: Application, seen: Observations, *, began_s: float, progress_s: float) -> float:
    """Returns when a wait for late output ends. Unless the user has set a limit, the time counts from the latest progress."""
    if application.catch_up_s is not None:
        return began_s + application.catch_up_s
    waited_s = overdue_after_s(seen) + thresholds.SETTLE_S if application.knows_its_error else patience_s(seen)
    unblocked_s = max(progress_s, blocked_until_s(seen, time.time()))
    return min(unblocked_s + waited_s, began_s + thresholds.LONGEST_CATCH_UP_S)


class CatchUp:
    """The input must have ended. The inputs that were sent before `awaited_s` have had their whole time already."""

    def __init__(self, application: Application, watch: Watch, flow: Flow | None, *, awaited_s: float = -math.inf) -> None:
        self._awaited_s = awaited_s
        self._application = application
        self._watch = watch
        self._flow = flow
        watch.recall()  # The end of this wait can change the verdict, so it must not depend on what the run has forgotten.
        if flow is not None:
            flow.refresh()
        self._began_s = time.time()
        self._progress_s = self._began_s
        """When the application last worked off some of its input."""
        self._outstanding_count: int | None = None
        """The inputs that the output lacks or, without an output, the records that the groups have not finished."""

    def wait(self) -> None:
        """Waits until nothing is left, or until the time is over. A missing input gets the whole time. Raises `ApplicationEnded`."""
        while True:
            if self._flow is not None:
                self._flow.refresh()
            with self._watch.now() as seen:
                logs = Logs(seen)
                self._note_progress(seen, logs)
                work_left = self._work_left(seen, logs)
                until_s = deadline_s(self._application, seen, began_s=self._began_s, progress_s=self._progress_s)
            if work_left is None or self._checked_s() >= until_s:
                return
            left_s = max(0.0, until_s - time.time())
            self._watch.sleep(_CHECK_INTERVAL_S, doing=f"catching up for another {left_s:.0f} s at most; {work_left}")

    def _checked_s(self) -> float:
        """Returns the time up to which the run knows the application's progress. A limit that the user has set applies regardless."""
        outputs = self._application.outputs
        has_commands = outputs is not None and bool(outputs.commands)
        if self._flow is None or not has_commands or self._application.catch_up_s is not None:
            return time.time()
        return self._flow.read_s

    def _note_progress(self, seen: Observations, logs: Logs) -> None:
        """Counts the outstanding work, and notes the time if it has shrunk. The verdict needs to know when the output last grew."""
        flow = self._flow
        if flow is None:
            return
        if flow.outputs is None:
            count = progress.unfinished_count(seen, logs)
        else:
            count = sum(fed.sent_s >= self._awaited_s for fed in flow.awaited(seen, logs))
        if self._outstanding_count is not None and count < self._outstanding_count:
            self._progress_s = time.time()
            if flow.outputs is not None:
                self._watch.course.output_grew_s = self._progress_s
        self._outstanding_count = count

    def _work_left(self, seen: Observations, logs: Logs) -> str | None:
        """Returns what the run is still waiting for."""
        outstanding_count = self._outstanding_count or 0
        backlogs = progress.backlogs(seen, logs)
        if self._application.outputs is not None:
            if outstanding_count:
                return f"{counted(outstanding_count, 'input')} not in the output yet"
            if self._awaited_s > -math.inf and time.time() <= self._watch.course.output_grew_s + overdue_after_s(seen):
                return "the output may still grow"  # Until then, the checks call no input lost.
            # The output is complete, so a group that has committed since the faults need not commit the rest.
            backlogs = without_answered_by_output(seen, backlogs)
            backlogs = [backlog for backlog in backlogs if not backlog.is_lag or backlog.since_s < seen.healed_s]

        advancing = [backlog for backlog in backlogs if not progress.is_stuck(seen, backlog, time.time())]
        if advancing:
            return f"{advancing[0].client}: {advancing[0].text}"
        outputs = self._application.outputs
        has_own_reader = self._application.verify is not None or (outputs is not None and bool(outputs.commands))
        if has_own_reader and has_open_transaction(seen, time.time()):
            return "an ended process has left a transaction open, which blocks read_committed consumers"
        checks_aggregate = self._flow is not None and self._application.outputs is None and self._application.verify is not None
        if checks_aggregate and not backlogs:
            return _unfinished_for_verify(seen, outstanding_count)
        return None


def _unfinished_for_verify(seen: Observations, lag_count: int) -> str | None:
    """Returns why an aggregate may still be incomplete. Without ids in an output, only the brokers can tell that the work is done."""
    if lag_count:
        return f"{counted(lag_count, 'record')} not committed yet"
    if seen.measured.commit_interval_s is not None:
        return None
    # Without commits, the application has finished when it has stopped writing.
    quiet_s = thresholds.SETTLE_S + (seen.measured.send_interval_s or 0.0)
    last_send_s = seen.sends[-1].at_s if seen.sends else -math.inf
    return "the application is still writing" if time.time() - last_send_s < quiet_s else None

"""Waits until the application has recovered from a fault of the brokers, and measures how long that takes."""

from __future__ import annotations

import math
import time
from collections.abc import Collection

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.resumption import Activity, InputTimes, activities_since, processing_resumed_s, regular_work_of
from jepsen_like.application.faults.instance_plan import SLOW_S
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Leadership, Observations, Partition
from jepsen_like.application.open_transactions import blocked_until_s
from raftkafka.base.errors import ErrorCode

FEW_INPUTS = "the input file had too few lines left"
_LONGEST_LOOK_INTERVAL_S = 2.0
_PENDING_INPUTS_S = 60.0
"""Older inputs are not searched for a sequence, because that would read all inputs at every poll."""


class NotMeasured(Exception):
    """The run cannot tell whether the application has recovered. The message is a clause that says why."""


class RecoveryWait:
    """Create it after the measurement without faults."""

    def __init__(self, watch: Watch, flow: Flow | None) -> None:
        self.recoveries: list[Recovery] = []
        """The results so far. They are kept here, because the application may exit when the broker returns, which ends the faults."""
        self._watch = watch
        self._flow = flow
        self._judges_output = flow is not None and flow.outputs is not None and flow.outputs.guarantee.forbids_loss
        with watch.now() as seen:
            self._work = regular_work_of(seen)
        if self._judges_output:
            # The output shows more than the writes do.
            self._work = attrs.evolve(self._work, written_topic=None)

    def measure(self, *, fault_s: float, absent_nodes: Collection[int] = (), needs_commits: bool = False) -> Recovery:
        """Waits until the application has resumed all its work, or until the limit. The cluster must have a leader for each partition.

        A group that commits rarely must commit only if `needs_commits` is set, because every fault would otherwise take a whole interval.
        Raises `NotMeasured`.
        """
        since_s = time.time()
        measured = self._watch.course.measured
        commit_interval_s = measured.commit_interval_s or 0.0
        work = self._work
        if commit_interval_s > SLOW_S and not needs_commits:
            work = attrs.evolve(work, committed=frozenset())
            commit_interval_s = 0.0
        usual_s = (measured.output_delay_s or 0.0) + (measured.send_interval_s or 0.0)
        usual_s += thresholds.STUCK_COMMIT_INTERVALS * commit_interval_s
        slowest = Activity("work", math.inf)

        next_look_s = since_s

        def recovery_so_far(*, blocked_s: float = 0.0) -> Recovery:
            return Recovery(
                fault_s=fault_s,
                absent_nodes=tuple(sorted(absent_nodes)),
                since_s=since_s,
                took_s=max(0.0, min(slowest.resumed_s, time.time()) - since_s),
                usual_s=usual_s + blocked_s,
                has_resumed=slowest.resumed_s < math.inf,
                slowest_activity=slowest.text,
            )

        def look(seen: Observations) -> bool:
            """Notes the slowest activity, and returns whether the wait is over."""
            nonlocal slowest, next_look_s
            if time.time() < next_look_s:
                return False
            # Each look reads everything since the fault, so a long wait looks less often. The result has the times of the requests.
            next_look_s = time.time() + min(_LONGEST_LOOK_INTERVAL_S, (time.time() - since_s) / 20)
            activities = [*activities_since(seen, work, since_s), *self._processing(since_s)]
            slowest = max(activities, key=lambda each: (each.resumed_s, each.is_due), default=Activity("work", since_s))
            if time.time() > since_s + thresholds.STUCK_S + usual_s:
                self._watch.course.overdue_recovery = recovery_so_far()
            # Each partition needs a moment to get new records.
            has_resumed = slowest.resumed_s < math.inf and time.time() > since_s + thresholds.SAMPLE_S
            return has_resumed or self._obstacle(seen, since_s) is not None

        self._watch.wait_unblocked(
            look, timeout_s=thresholds.RECOVERY_LIMIT_S + usual_s, doing=lambda: f"waiting for the application to {slowest.text}"
        )
        self._watch.course.overdue_recovery = None
        has_resumed = slowest.resumed_s < math.inf
        with self._watch.now() as seen:
            reason = None if has_resumed else self._obstacle(seen, since_s) or self._doubt(slowest, since_s)
            blocked_s = max(0.0, blocked_until_s(seen, time.time()) - since_s)
        if reason is not None:
            raise NotMeasured(reason)
        recovery = recovery_so_far(blocked_s=blocked_s)
        self.recoveries.append(recovery)
        return recovery

    def _processing(self, since_s: float) -> list[Activity]:
        """Returns when the inputs were accepted again and, if they must, reached the output again."""
        flow = self._flow
        if flow is None:
            return []
        inputs = []
        for fed in flow.feeder.ledger.all():
            # A service may reject some of the requests of an input command, but the brokers accept every record in the end.
            is_rejected = flow.input.command is not None and fed.accepted_s is None
            if fed.sent_s > since_s - _PENDING_INPUTS_S and not is_rejected:
                done_s = flow.completed_s(fed) if self._judges_output else fed.accepted_s
                inputs.append(InputTimes(fed.sent_s, math.inf if done_s is None else done_s))
        count = thresholds.RESUMED_INPUT_COUNT
        if not flow.pacer.is_adjustable:  # A short file, or the user's own rate, may have few inputs to spare.
            count = min(count, math.ceil(thresholds.SAMPLE_S * flow.pacer.records_per_s))
        text = "write the output of all new inputs" if self._judges_output else "accept its input"
        resumed_s = processing_resumed_s(inputs, since_s, count=count)
        if resumed_s < math.inf and self._judges_output and flow.command_readers:
            resumed_s = since_s  # The run knows only when it has read such an output, which it does rarely on a busy machine.
        return [Activity(text, resumed_s)]

    def _obstacle(self, seen: Observations, since_s: float) -> str | None:
        """Returns why further waiting is useless through no fault of the application, if it is."""
        flow = self._flow
        if flow is not None and flow.feeder.is_done:
            return "the input has ended"
        if flow is not None and flow.pacer.is_running_low:
            return FEW_INPUTS
        settled_s = since_s + thresholds.SLOW_NOTICE_S
        sends = (*activity.since(seen.sends, settled_s), *activity.since(seen.inputs, settled_s))
        if any(send.error == ErrorCode.NOT_ENOUGH_REPLICAS for send in sends):
            return "a topic had fewer in-sync replicas than its min.insync.replicas"
        return None

    def _doubt(self, missing: Activity, since_s: float) -> str | None:
        """Returns why work that has not resumed by the limit may have a cause outside the application, if it may."""
        if not missing.is_due:
            return f"the application did not try to {missing.text}, and may have had nothing to write"
        flow = self._flow
        if flow is None:
            return None
        if any(reader.failure is not None for reader in flow.command_readers):
            return "an output command was failing"
        recent_s = max(since_s, time.time() - _PENDING_INPUTS_S)
        if not any((fed.accepted_s or 0.0) > recent_s for fed in flow.accepted()):
            return "no input was accepted"
        return None


def current_leaderships(seen: Observations) -> list[Leadership]:
    """Returns the latest leadership of each partition that the application has used, and of each partition of an internal topic."""
    used = {send.partition for send in (*seen.inputs, *seen.sends)} | {position.partition for position in seen.positions}
    latest: dict[Partition, Leadership] = {}
    for leadership in sorted(seen.leaderships, key=lambda leadership: leadership.epoch):
        if leadership.partition in used or leadership.partition.topic.startswith("__"):
            latest[leadership.partition] = leadership
    return list(latest.values())

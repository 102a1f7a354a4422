"""Waits until the application has recovered from a fault, and measures how long that takes."""

from __future__ import annotations

import math
import time

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.recovery_state import InputState, Unmeasured, Wait, Waiting, needs_reading, recovery_at
from jepsen_like.application.checks.rejections import UsualRejections, usual_rejections
from jepsen_like.application.checks.resumption import regular_work_of
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.pacer import LOW_PER_S
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Leadership, Observations, Partition

_SHORTEST_LOOK_INTERVAL_S = 0.35
_LONGEST_LOOK_INTERVAL_S = 2.0


class RecoveryWait:
    """Create it after the measurement, and before the first fault."""

    def __init__(self, watch: Watch, flow: Flow | None) -> None:
        self.usual_rejections: UsualRejections | None = None
        """It is None without an input command."""
        self._watch = watch
        self._flow = flow
        self._judges_output = flow is not None and flow.outputs is not None and flow.outputs.guarantee.forbids_loss
        with watch.now() as seen:
            self._work = regular_work_of(seen)
        if self._judges_output:
            # The output shows more than the writes do.
            self._work = attrs.evolve(self._work, written_topic=None)
        if flow is not None and flow.input.command is not None:
            # A command with several requests in flight may not have reported the latest inputs yet.
            settled_s = time.time() - thresholds.IN_FLIGHT_S
            inputs = flow.feeder.ledger.since(watch.course.measured.steady_s)
            self.usual_rejections = usual_rejections(fed for fed in inputs if fed.sent_s < settled_s)

    def measure(self, wait: Wait) -> Recovery | Unmeasured:
        """Waits until `recovery_at` has a result. The cluster must have a leader for each partition. Raises `ApplicationEnded`."""
        since_s = time.time()
        course = self._watch.course
        first_input_s = wait.pause.idle_s if wait.pause else self._oldest_pending_s(since_s)
        while True:
            inputs = self._input_state(first_input_s)
            with self._watch.now() as seen:
                state = recovery_at(seen, self._work, inputs, wait, since_s=since_s, now_s=time.time())
            if not isinstance(state, Waiting):
                course.overdue_recovery = None
                return state
            self._hurry_if_useful(inputs, wait, since_s=since_s)
            so_far = state.so_far
            if so_far.took_s > thresholds.STUCK_S + so_far.usual_s:
                course.overdue_recovery = so_far
            # Each look reads everything since the fault, so a long wait looks less often. The result has the times of the requests.
            pause_s = min(_LONGEST_LOOK_INTERVAL_S, max(_SHORTEST_LOOK_INTERVAL_S, so_far.took_s / 20))
            self._watch.sleep(pause_s, doing=f"waiting for the application to {so_far.slowest_activity}")

    def _hurry_if_useful(self, inputs: InputState | None, wait: Wait, *, since_s: float) -> None:
        if self._flow is None or inputs is None:
            return
        with self._watch.now() as seen:
            if needs_reading(seen, self._work, inputs, wait, since_s=since_s, now_s=time.time()):
                self._flow.hurry()

    def _oldest_pending_s(self, since_s: float) -> float:
        """Returns when the oldest recent input was sent that was not done at a time. The earlier ones cannot show a recovery."""
        flow = self._flow
        if flow is None:
            return since_s
        for fed in flow.feeder.ledger.since(since_s - thresholds.PENDING_INPUTS_S):
            if fed.accepted_s is None or (self._judges_output and flow.completed_s(fed) is None):
                return min(fed.sent_s, since_s)
        return since_s

    def _input_state(self, first_input_s: float) -> InputState | None:
        flow = self._flow
        if flow is None:
            return None
        recent = flow.feeder.ledger.since(first_input_s)
        needed_count = thresholds.RESUMED_INPUT_COUNT
        if not flow.pacer.is_adjustable:  # A short file, or the user's own rate, may have few inputs to spare.
            needed_count = min(needed_count, math.ceil(thresholds.SAMPLE_S * flow.pacer.records_per_s))
        return InputState(
            fed=recent,
            output_s={fed.id: flow.completed_s(fed) for fed in recent} if self._judges_output else None,
            needed_count=needed_count,
            per_s=max(LOW_PER_S, min(flow.pacer.records_per_s, self._watch.course.measured.input_per_s or math.inf)),
            usual_rejections=self.usual_rejections,
            read_s=flow.read_s,
            has_output_command=bool(flow.command_readers),
            last_absent_s={fed.id: flow.last_absent_s(fed) for fed in recent} if self._judges_output and flow.command_readers else {},
            is_output_failing=any(reader.failure is not None for reader in flow.command_readers),
            has_ended=flow.feeder.is_done,
            is_running_low=flow.pacer.is_running_low,
        )


def current_leaderships(seen: Observations) -> list[Leadership]:
    """Returns the latest leadership of each partition that the application has used, and of each partition of an internal topic."""
    used = {send.partition for send in (*seen.inputs, *seen.sends)} | {position.partition for position in seen.positions}
    latest: dict[Partition, Leadership] = {}
    for leadership in sorted(seen.leaderships, key=lambda leadership: leadership.epoch):
        if leadership.partition in used or leadership.partition.topic.startswith("__"):
            latest[leadership.partition] = leadership
    return list(latest.values())

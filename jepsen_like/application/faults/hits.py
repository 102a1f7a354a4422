"""Ends the faults of requests when they have hit. The run cannot tell in advance when a client will send a request."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence

from jepsen_like.application import activity, thresholds
from jepsen_like.application.faults.request_table import usual_interval_s
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Observations
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.network_faults import affected_count
from raftkafka.cluster.faults.plans import Step
from raftkafka.faults.parser import api_key_of
from raftkafka.protocol.api_keys import ApiKey


class Hits:
    """Supervises the steps of a trial with `Duration.UNTIL_HIT`. It calls `on_effect` once, when all of them have begun."""

    def __init__(self, steps: Sequence[Step], schedule: FaultSchedule, watch: Watch, *, on_effect: Callable[[], None]) -> None:
        self._durations_s = {(step.fault.kind, step.fault.requests): step.duration_s for step in steps}
        self._schedule = schedule
        self._watch = watch
        self._on_effect = on_effect
        self._final_count = schedule.step_count + len(steps)
        self._is_in_effect = False
        self._first_hits_s: dict[ActiveFault, float] = {}
        self._began_s = time.time()
        self._disturbed_s = self._began_s
        """When a fault last acted on the application, which may send further requests in response."""

    def poll(self) -> None:
        now_s = time.time()
        has_begun = self._schedule.step_count >= self._final_count
        faults = self._schedule.active
        if not self._is_in_effect:
            self._disturbed_s = now_s
            self._is_in_effect = has_begun and all(fault.in_effect.is_set() for fault in faults)
            if self._is_in_effect:
                self._on_effect()

        waiting = []
        for fault in faults:
            if fault.kind.alters_responses and not affected_count(fault):
                waiting.append(fault)
                continue
            self._disturbed_s = now_s
            if fault.kind.alters_responses:
                end_s = self._first_hits_s.setdefault(fault, now_s) + self._durations_s[fault.spec.kind, fault.spec.requests]
                if now_s >= end_s or is_used_up(fault):
                    fault.ending.set()

        if len(waiting) < len(faults):
            return  # Work does not show a recovery yet. It may come from a process that is about to be killed.
        api_keys = {api_key_of(fault.spec.requests.api) for fault in waiting}
        with self._watch.now() as seen:
            if any(now_s < due_in_start_s(seen, api_key, since_s=self._began_s) for api_key in api_keys):
                return
            if any(may_still_come(seen, api_key, disturbed_s=self._disturbed_s, now_s=now_s) for api_key in api_keys):
                return
        for fault in waiting:
            fault.ending.set()


def is_used_up(fault: ActiveFault) -> bool:
    """Returns whether a fault has rejected or dropped as many requests as it may. A delay lasts beyond its last request."""
    return fault.kind.alters_responses and fault.spec.amount is None and affected_count(fault) == fault.spec.requests.times


def due_in_start_s(seen: Observations, api_key: int, *, since_s: float) -> float:
    """Returns until when the processes that have started since a time may send a request, judging by the application's first start.

    A process may create one of its clients long after another one has begun to work.
    """
    first_fault_s = seen.faults[0].at_s if seen.faults else since_s
    first_use_s = next((request.at_s for request in seen.requests if request.api_key == api_key), math.inf)
    if first_use_s > first_fault_s:
        return -math.inf
    usual_delay_s = first_use_s - seen.requests[0].at_s
    first_requests_s = [activity.first_request_s(seen, process) for process in seen.latest_processes() if process.at_s >= since_s]
    return max(filter(math.isfinite, first_requests_s), default=-math.inf) + thresholds.SLOW_START_FACTOR * usual_delay_s


def may_still_come(seen: Observations, api_key: int, *, disturbed_s: float, now_s: float) -> bool:
    """Returns whether it is worth waiting for a request. One that only an event causes does not come once the application works again."""
    waited_s = now_s - disturbed_s
    if (interval_s := usual_interval_s(api_key, seen.measured)) is not None:
        return waited_s < thresholds.MIN_AIM_S + thresholds.COMMIT_CHANCE_FACTOR * interval_s
    recent = activity.since(seen.requests, disturbed_s - thresholds.REBALANCE_S)
    joined_s = [seen.waited_until_s(request, now_s) for request in recent if request.api_key == ApiKey.JOIN_GROUP]
    settled_s = max([disturbed_s, *joined_s]) + thresholds.REQUEST_GAP_S
    is_working = bool(activity.regular_moves_since(seen, settled_s))
    return waited_s < thresholds.REBALANCE_S and not is_working

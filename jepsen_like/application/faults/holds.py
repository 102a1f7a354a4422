"""Injects the faults whose end depends on the application, and not on the clock."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Sequence

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.recovery_state import Obstacle, Unmeasured
from jepsen_like.application.faults.hits import Hits, is_used_up
from jepsen_like.application.faults.loads import Loads
from jepsen_like.application.faults.recovery import current_leaderships
from jepsen_like.application.faults.schedule import FaultSchedule, HeldFault
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Observations, grouped
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.nodes import Nodes
from raftkafka.faults.kinds import KINDS

Measure = Callable[[float, Collection[int]], Recovery | Unmeasured]
"""Waits for the application. It takes the time at which the fault began, and the nodes that stay away."""


class Holds:
    """Each method returns when its fault is over."""

    def __init__(self, cluster: Nodes, *, schedule: FaultSchedule, watch: Watch, loads: Loads) -> None:
        self._loads = loads
        self._cluster = cluster
        self._schedule = schedule
        self._watch = watch

    def keep_until_hit(self, steps: Sequence[Step]) -> None:
        """Keeps each fault of requests until it has hit and lasted for its duration, or until no such request is to be expected."""
        hits = Hits(steps, self._schedule, self._watch, on_effect=self._loads.meet_fault)
        with self._watch.polling(hits.poll):
            self._schedule.follow(
                [attrs.evolve(step, duration_s=math.inf) if KINDS[step.fault.kind].alters_responses else step for step in steps]
            )

    def keep_broker_away(self, step: Step, measure: Measure, *, meanwhile: Sequence[Step] = ()) -> Recovery | Unmeasured:
        """Keeps a broker down or paused until the application works without it."""
        schedule = self._schedule
        if not self._can_spare_a_broker():
            self._loads.meet_fault()
            schedule.follow([step])
            return Unmeasured(Obstacle.NO_SPARE_BROKER)

        def has_failed_over(seen: Observations) -> bool:
            absent_nodes = schedule.absent_nodes
            return bool(absent_nodes) and all(each.broker.node_id not in absent_nodes for each in current_leaderships(seen))

        with schedule.holding(step) as held:
            if self._await_effect(held):
                self._accompany(meanwhile)
            # A crash that is aimed at a write first waits for the application.
            self._watch.wait(
                lambda: held.is_over or bool(schedule.absent_nodes),
                timeout_s=activity.return_to_work_s(self._watch.course.measured),
                doing=schedule.describe_active,
            )
            if not schedule.absent_nodes:
                return Unmeasured(Obstacle.NO_EFFECT)
            if not self._watch.wait_for(has_failed_over, timeout_s=thresholds.FAILOVER_TIMEOUT_S, doing="waiting for new leaders"):
                return Unmeasured(Obstacle.NO_FAILOVER)
            return measure(held.began_s, schedule.absent_nodes)

    def keep_until_adapted(self, step: Step, measure: Measure, *, meanwhile: Sequence[Step] = ()) -> Recovery | Unmeasured:
        """Keeps a fault in effect until the application has resumed its work."""
        with self._schedule.holding(step) as held:
            if not self._await_effect(held):
                return Unmeasured(Obstacle.NO_EFFECT)
            self._accompany(meanwhile)
            return measure(held.began_s, ())

    def keep_in_effect(self, step: Step, *, meanwhile: Sequence[Step]) -> None:
        """Keeps a fault in effect for the step's duration, and until the faults of `meanwhile` are over.

        The fault of an instance is over only when that instance works, which the held fault may prevent. The held fault then ends first.
        """

        def end_if_it_blocks_a_start() -> None:
            with self._watch.now() as seen:
                if time.time() > _start_due_s(seen, held.began_s) + step.duration_s:
                    held.end()

        with self._schedule.holding(step) as held:
            if not self._await_effect(held):
                return
            until_s = time.monotonic() + step.duration_s
            with self._watch.polling(end_if_it_blocks_a_start):
                self._accompany(meanwhile)
            if meanwhile:
                until_s = max(until_s, time.monotonic() + thresholds.SAMPLE_S)
            self._watch.sleep(until_s - time.monotonic(), doing=self._schedule.describe_active)

    def _accompany(self, steps: Sequence[Step]) -> None:
        """Brings about the situation that a held fault is to meet."""

        def end_used_up_faults() -> None:
            for fault in filter(is_used_up, self._schedule.active):
                fault.ending.set()

        self._loads.meet_fault()
        if steps:
            with self._watch.polling(end_used_up_faults):
                self._schedule.follow(steps)

    def _await_effect(self, held: HeldFault) -> bool:
        """Waits until a fault is in effect. Returns false if it was skipped or has failed. Each of its steps has a timeout of its own."""
        self._watch.wait(lambda: held.is_over or held.is_in_effect, timeout_s=math.inf, doing=self._schedule.describe_active)
        return held.is_in_effect

    def _can_spare_a_broker(self) -> bool:
        """Returns whether the cluster can serve all partitions of the application while any one broker is away."""
        with self._watch.now() as seen:
            used = {leadership.partition for leadership in current_leaderships(seen)}
            leaderships = grouped(seen.leaderships, lambda leadership: leadership.partition)
        # A fault may have removed a replica when the latest leadership began.
        replicas = min((max(each.replicas for each in leaderships[partition]) for partition in used), default=0)
        min_in_sync = int(self._cluster.layout.settings.get("min.insync.replicas", 1))
        return replicas >= thresholds.ENOUGH_REPLICAS and replicas > min_in_sync


def _start_due_s(seen: Observations, since_s: float) -> float:
    """Returns when the processes that have started since a time would usually work, or infinity if there is none."""
    first_requests_s = [activity.first_request_s(seen, process) for process in seen.latest_processes() if process.at_s >= since_s]
    return max(first_requests_s, default=math.inf) + seen.measured.start_s

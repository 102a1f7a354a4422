"""Injects the faults whose end depends on the application, and not on the clock."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Sequence

from jepsen_like.application import activity, thresholds
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.recovery_state import Obstacle, Unmeasured
from jepsen_like.application.faults.recovery import current_leaderships
from jepsen_like.application.faults.schedule import FaultSchedule, HeldFault
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Observations, grouped
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.nodes import Nodes

Measure = Callable[[float, Collection[int]], Recovery | Unmeasured]
"""Waits for the application. It takes the time at which the fault began, and the nodes that stay away."""


class Holds:
    """Each method returns when its fault is over."""

    def __init__(self, cluster: Nodes, *, schedule: FaultSchedule, watch: Watch) -> None:
        self._cluster = cluster
        self._schedule = schedule
        self._watch = watch

    def keep_broker_away(self, step: Step, measure: Measure) -> Recovery | Unmeasured:
        """Keeps a broker down or paused until the application works without it."""
        schedule = self._schedule
        if not self._can_spare_a_broker():
            schedule.follow([step])
            return Unmeasured(Obstacle.NO_SPARE_BROKER)

        def has_failed_over(seen: Observations) -> bool:
            absent_nodes = schedule.absent_nodes
            return bool(absent_nodes) and all(each.broker.node_id not in absent_nodes for each in current_leaderships(seen))

        with schedule.holding(step) as held:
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

    def keep_until_adapted(self, step: Step, measure: Measure) -> Recovery | Unmeasured:
        """Keeps a fault in effect until the application has resumed its work."""
        with self._schedule.holding(step) as held:
            if not self._await_effect(held):
                return Unmeasured(Obstacle.NO_EFFECT)
            return measure(held.began_s, ())

    def keep_in_effect(self, step: Step, *, meanwhile: Sequence[Step]) -> None:
        """Keeps a fault in effect for the step's duration, and until the faults of `meanwhile` are over."""
        with self._schedule.holding(step) as held:
            if not self._await_effect(held):
                return
            until_s = time.monotonic() + step.duration_s
            if meanwhile:
                self._schedule.follow(meanwhile)
                until_s = max(until_s, time.monotonic() + thresholds.SAMPLE_S)
            self._watch.sleep(until_s - time.monotonic(), doing=self._schedule.describe_active)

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

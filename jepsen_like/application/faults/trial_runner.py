"""Injects one trial at a time: it waits until the application works, injects the faults, and repeats them if they have not landed."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application import activity
from jepsen_like.application.checks.effects import Effects, has_outlived
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.faults.followers import serving_follower
from jepsen_like.application.faults.holds import Holds, NoSpareBroker
from jepsen_like.application.faults.recovery import NotMeasured, RecoveryWait
from jepsen_like.application.faults.schedule import FaultSchedule, Interruption
from jepsen_like.application.faults.trials import Duration, Trial, must_come_at_its_moment
from jepsen_like.application.findings import counted
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import End, FaultSpan, Observations, Process, Send
from jepsen_like.application.processes.instances import Instances
from jepsen_like.application.verdict import Ending, Reason
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.nodes import Nodes

QUIET_S = 0.6
"""The time after a fault before the search judges it. Clients need that long to react, and the brokers to record the reaction."""
FOLLOWER_FETCH_TIMEOUT_S = 15.0


class NotWorking(Exception):
    """The application has not resumed its work, so further faults would test nothing."""


class TrialRunner:
    """Collects the recoveries, and what the trials could not test."""

    def __init__(
        self,
        cluster: Nodes,
        instances: Instances,
        *,
        schedule: FaultSchedule,
        watch: Watch,
        flow: Flow | None,
        fail_fast: Interruption | None,
    ) -> None:
        self.unmet: list[str] = []
        self.untested: list[str] = []
        self.are_instances_reachable = True
        self.tried_purposes: set[str] = set()
        self.trials_by_fault: dict[FaultSpan, Trial] = {}
        """The trials whose steps can be repeated as they are, by the faults that they have caused."""
        self._instances = instances
        self._schedule = schedule
        self._watch = watch
        self._flow = flow
        self._fail_fast = fail_fast
        self._recovery = RecoveryWait(watch, flow)
        self.recoveries = self._recovery.recoveries
        self._holds = Holds(cluster, schedule=schedule, watch=watch, recovery=self._recovery)
        self._has_recovered = False
        """Whether the run has waited for the application to resume all its work since the last fault."""
        self._last_fault_end_s = watch.course.measured.steady_s
        self._given_up: set[Process] = set()
        """The processes that have not come back to work, and for which no further fault waits."""

    @contextlib.contextmanager
    def reporting_to(self, ending: Ending) -> Iterator[None]:
        """Ends the block if the application has stopped working. However it ends, the results of its trials are added to `ending`."""
        try:
            yield
        except NotWorking as error:
            self._schedule.note(f"no further faults: {error}")
            self.unmet.append(f"The remaining faults were not injected, because {error}.")
        finally:
            ending.omit(Reason.UNMET, *dict.fromkeys(self.unmet))
            ending.omit(Reason.OPTIONAL, *dict.fromkeys(self.untested))
            ending.recoveries += self.recoveries

    def run(self, trial: Trial) -> None:
        """Injects a trial until it lands, or until its attempts are used up. Raises `NotWorking` and `FailedFast`."""
        for attempt in range(trial.attempts):
            if attempt:
                self._schedule.note(f"{trial.purpose} has missed, and is repeated")
            self.await_work(trial.purpose)
            if trial.awaits_recovery and not self._has_recovered:
                self._await_recovery(trial)
            if self._fail_fast is not None:
                self._fail_fast.run()
            self.tried_purposes.add(trial.purpose)  # From here on, another text says why it was not tested.
            steps = [attrs.evolve(step, seed=step.seed + attempt) for step in trial.steps]
            if trial.aims_at_serving_follower:
                steps = self._aimed_at_serving_follower(trial, steps)
                if not steps:
                    return
            with self._instances.allowed_to_fail() if trial.allows_exits else contextlib.nullcontext():
                faults = self._inject(trial, steps)
                if trial.awaits_recovery and faults:
                    self._await_recovery(trial)
                else:
                    self._watch.sleep(QUIET_S, doing="active: no fault")
            with self._watch.now() as live:
                seen = attrs.evolve(live, end_s=time.time())
                if any(fault.instance is not None and has_outlived(seen, fault) for fault in faults):
                    self.are_instances_reachable = False  # The verdict explains this.
                    return
                if has_landed(seen, trial, faults):
                    return
        if trial.is_essential:
            self.unmet.append(f"The run could not test {trial.purpose}, because the fault missed {counted(trial.attempts, 'time')}.")

    def _aimed_at_serving_follower(self, trial: Trial, steps: Sequence[Step]) -> list[Step]:
        """Returns the steps with a follower from which the application fetches as their target, or none if there is no such follower."""
        since_s = time.time()
        node_id = None

        def find_follower(seen: Observations) -> bool:
            nonlocal node_id
            node_id = serving_follower(seen, since_s)
            return node_id is not None

        if not self._watch.wait_for(find_follower, timeout_s=FOLLOWER_FETCH_TIMEOUT_S, doing="waiting for a fetch from a follower"):
            self.untested.append(f"{trial.purpose.capitalize()}, because no consumer fetched from a follower at that time.")
            return []
        return [attrs.evolve(step, fault=attrs.evolve(step.fault, target=f"n{node_id}")) for step in steps]

    def _inject(self, trial: Trial, steps: Sequence[Step]) -> Sequence[FaultSpan]:
        """Injects one attempt, and returns the faults that have begun. Raises `NotWorking`."""
        earlier_count = len(self._watch.course.faults)
        self._schedule.attempts.append((time.time(), trial))
        recovery = None
        match trial.duration:
            case Duration.FIXED:
                self._schedule.follow(steps)
            case Duration.FROM_EFFECT:
                self._holds.keep_in_effect(steps[0], meanwhile=trial.meanwhile)
            case Duration.UNTIL_RECOVERED:
                try:
                    recovery = self._holds.keep_broker_away(steps[0], needs_commits=trial.needs_commits)
                except NotMeasured as error:
                    self._note_unmeasured(trial, "whether the application works while a broker stays away", error)
            case Duration.UNTIL_ADAPTED:
                try:
                    recovery = self._holds.keep_until_adapted(steps[0])
                except NotMeasured as error:
                    self._note_unmeasured(trial, f"whether the application works after {trial.purpose}", error)
        faults = self._watch.course.faults[earlier_count:]
        self._last_fault_end_s = time.time()
        self._has_recovered = False
        # The repetition with a kill uses the durations of the steps, which suit only these trials.
        if trial.duration in (Duration.FIXED, Duration.UNTIL_RECOVERED) and not trial.allows_exits:
            self.trials_by_fault.update(dict.fromkeys(faults, attrs.evolve(trial, steps=steps)))
        if recovery is not None:
            self._require_resumed(recovery)
        return faults

    def _await_recovery(self, trial: Trial) -> None:
        """Waits until the application has resumed all its work on the healthy cluster. Raises `NotWorking`."""
        broker_faults = [fault for fault in self._watch.course.faults if fault.instance is None]
        faults = broker_faults or self._watch.course.faults
        self._has_recovered = True
        if not faults:
            return
        # Of overlapping faults, the recovery belongs to the one that ended last.
        try:
            self._require_resumed(self._recovery.measure(fault_s=max(faults, key=lambda fault: fault.until_s).at_s))
        except NotMeasured as error:
            self._note_unmeasured(trial, "the recovery from some faults of the brokers", error)

    def _note_unmeasured(self, trial: Trial, what: str, error: NotMeasured) -> None:
        """Notes a recovery that the run could not judge. The end of a fault may cure a stall, so a plan's trial cannot pass then."""
        if trial.is_from_plan and not isinstance(error, NoSpareBroker):
            self.unmet.append(f"The run could not test {what}, because {error}.")
        else:
            self.untested.append(f"{what[0].upper()}{what[1:]}, because {error}.")

    def _require_resumed(self, recovery: Recovery) -> None:
        """Raises `NotWorking` if a recovery has not happened."""
        if not recovery.has_resumed:
            raise NotWorking(f"the application did not {recovery.slowest_activity} for {recovery.took_s:.0f} s")

    def await_work(self, purpose: str) -> None:
        """Waits until the application has worked since the last fault. Raises `NotWorking`."""
        measured = self._watch.course.measured
        limit_s = activity.return_to_work_s(measured)

        def is_working(seen: Observations) -> bool:
            return has_worked_since(seen, self._last_fault_end_s) and not self._absent_processes(seen)

        doing = f"waiting until the application works again, before {purpose}"
        if self._watch.wait_unblocked(is_working, timeout_s=limit_s, doing=doing):
            return
        with self._watch.now() as seen:
            if self._flow is not None and self._flow.pacer.has_run_out:
                raise NotWorking("the input file had no more records. Give it more lines, or write {id} in place of their ids")
            if not has_worked_since(seen, self._last_fault_end_s):
                raise NotWorking(f"the application did no work for {limit_s:.0f} s after {seen.when(self._last_fault_end_s)}")
            self._given_up.update(self._absent_processes(seen))

    def _absent_processes(self, seen: Observations) -> list[Process]:
        """Returns the latest process of each instance that is down, still starting, or not back at work after a pause."""
        absent = []
        for process in seen.latest_processes():
            has_finished = process.end is End.EXITED and not process.exit_code and not process.pauses
            if has_finished or process in self._given_up:
                continue
            since_s = process.pauses[-1][1] if process.pauses else process.at_s
            if process.end is not None or not activity.is_at_work(seen, process, since_s=since_s, now_s=time.time()):
                absent.append(process)
        return absent


def has_worked_since(seen: Observations, begin_s: float) -> bool:
    """Whether the application has moved records since a time. One that produces all the time must have produced.

    Fetches alone would prove too little, because a library may keep prefetching for an application that hangs.
    """
    if activity.produces_steadily(seen.measured):
        return any(not send.has_failed for send in activity.since(seen.sends, begin_s))
    return any(True for _ in activity.moves_since(seen, begin_s))


def has_landed(seen: Observations, trial: Trial, faults: Sequence[FaultSpan]) -> bool:
    """Whether one of a trial's faults came at its moment, and hit a working client."""
    needed_count = sum(map(must_come_at_its_moment, (*trial.steps, *trial.meanwhile)))
    if trial.is_from_plan and sum(not fault.missed for fault in faults) < needed_count:
        return False
    effects = Effects(seen)
    for fault in faults:
        if fault.missed or not effects.clients_hit_by(fault):
            continue
        sends = [send for send in activity.since(seen.sends, fault.at_s) if send.at_s < fault.until_s]
        sends = [send for send in sends if send.connection.broker.node_id in fault.nodes]
        if trial.needs_producer and not sends:
            continue
        if not trial.needs_loss or _has_lost_a_record_or_could_not(seen, sends):
            return True
    return False


def _has_lost_a_record_or_could_not(seen: Observations, sends: Sequence[Send]) -> bool:
    """Whether a new leader lacks one of these batches that did not need acks=all, or one of them has no other replica to fail over to."""
    logs = Logs(seen)
    for send in sends:
        if send.acks != -1 and not send.has_failed and send.offset is not None:
            has_other_replicas = any(leadership.replicas > 1 for leadership in logs.leaderships[send.partition])
            if logs.truncated_by(send) is not None or not has_other_replicas:
                return True
    return False

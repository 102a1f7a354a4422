"""The default faults of a run. Each waits until the application works, and is repeated if the brokers did not see it land.

The faults of instances come first, and the pause is the last of them, because a restart would revive a client that a fault has stopped.
The faults of the brokers follow, and then a round of leadership faults.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import time
from collections.abc import Iterable, Sequence
from random import Random

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.checks.effects import Effects, has_outlived
from jepsen_like.application.checks.exposures import Exposure, was_hit_by_crash
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.faults.broker_plan import BrokerPlan
from jepsen_like.application.faults.holds import Holds
from jepsen_like.application.faults.instance_plan import DOWN_S, InstancePlan, outage_s_of
from jepsen_like.application.faults.leadership_plan import LeadershipPlan
from jepsen_like.application.faults.recovery import FEW_INPUTS, NotMeasured, RecoveryWait
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.faults.trials import Duration, Trial, step_of
from jepsen_like.application.findings import counted, fault_during
from jepsen_like.application.logs import Logs
from jepsen_like.application.measuring.measurements import Measurements
from jepsen_like.application.observations import End, FaultSpan, Observations, Process, Send
from jepsen_like.application.processes.instances import Instances
from jepsen_like.application.running.flow import Flow
from jepsen_like.application.running.watch import ApplicationEnded, Watch
from jepsen_like.application.settings import Application
from jepsen_like.application.verdict import Ending
from jepsen_like.chaos.run import Options
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.nodes import Nodes

QUIET_S = 0.6
"""The time after a fault before the search judges it. Clients need that long to react, and the brokers to record the reaction."""
USUAL_KILL_COUNT = 10
KILL_OVERHEAD_S = 4.0
"""What a kill takes apart from the start of the instance: the wait for its moment, and the rebalance."""
WAITS_FOR_COMMITS = 4
"""About this many of the faults wait for a commit."""
USUAL_BROKER_FAULTS_S = 180.0
"""What the faults of the brokers take without `--time`."""
MIN_LINES_FOR_THE_ROUND = 200
"""A shorter input file is spent on the essential faults, because it would leave seconds between two inputs."""


def expected_duration_s(application: Application, options: Options, measured: Measurements) -> float:
    """Returns an estimate of how long the faults take, over which the run spreads an input file."""
    line_count = len(application.input.records) if application.input else 0
    is_too_short_for_the_round = 0 < line_count < MIN_LINES_FOR_THE_ROUND
    has_whole_round = not (application.has_own_faults or application.has_time_limit or is_too_short_for_the_round)
    brokers_s = USUAL_BROKER_FAULTS_S if has_whole_round else options.time_s
    if application.has_own_faults or not application.may_crash:
        return brokers_s
    kills_s = USUAL_KILL_COUNT * (KILL_OVERHEAD_S + measured.start_s)
    commits_s = WAITS_FOR_COMMITS * (measured.commit_interval_s or 0.0)
    return brokers_s + kills_s + commits_s + outage_s_of(options.seed, application.outage_s)


class _NotWorking(Exception):
    """The application has not resumed its work, so further faults would test nothing."""


class Search:
    """Injects the default faults through the schedule."""

    def __init__(
        self,
        application: Application,
        options: Options,
        cluster: Nodes,
        instances: Instances,
        *,
        schedule: FaultSchedule,
        watch: Watch,
        flow: Flow | None,
    ) -> None:
        self._application = application
        self._options = options
        self._failover_s = failover_s(cluster.layout)
        self._instances = instances
        self._schedule = schedule
        self._watch = watch
        self._flow = flow
        self._recovery = RecoveryWait(watch, flow)
        self._holds = Holds(cluster, schedule=schedule, watch=watch, recovery=self._recovery)
        self._recoveries: list[Recovery] = []
        self._has_recovered = False
        """Whether the run has waited for the application to resume all its work since the last fault."""
        self._skipped_purposes = ["any leadership fault"]
        """The faults of the first round that have not been injected."""
        self._skipping_reason = "the faults ended early"
        self._unmet: list[str] = []
        self._untested: list[str] = []
        self._last_fault_end_s = watch.course.measured.steady_s
        self._given_up: set[Process] = set()
        """The processes that have not come back to work, and for which no further fault waits."""
        self._are_instances_reachable = True
        self._has_tried_essentials = False
        self._trials_by_fault: dict[FaultSpan, Trial] = {}

    def run(self, ending: Ending) -> None:
        """Injects all faults, and adds to `ending` what they could not test. Raises `ApplicationEnded`."""
        try:
            if self._application.may_crash:
                self._test_instances()
            self._test_brokers()
            self._replay_exposing_fault()
            self._note_unhit_exposures()
        except ApplicationEnded:
            if not self._has_tried_essentials:
                self._unmet.append("The application ended before the run had injected its essential faults. Let it work until SIGTERM.")
            raise
        except _NotWorking as error:
            self._schedule.note(f"no further faults: {error}")
            self._unmet.append(f"The remaining faults were not injected, because {error}.")
        finally:
            ending.unmet += self._unmet
            if self._skipped_purposes:
                self._untested.append(f"These faults of the brokers, because {self._skipping_reason}: {'; '.join(self._skipped_purposes)}.")
            ending.untested += dict.fromkeys(self._untested)
            ending.recoveries += self._recoveries

    def _test_instances(self) -> None:
        outage_s = outage_s_of(self._options.seed, self._application.outage_s)
        with self._watch.now() as seen:
            plan = InstancePlan(seen, seed=self._options.seed, has_input=self._flow is not None, outage_s=outage_s)
        self._untested += plan.untested()
        self._try_on_instances(plan.kills())
        if exposures := self._unhit_exposures():
            # A single moment, such as that of one record which went to a retry topic, may never come again.
            is_recurring = len({exposure.committed_s for exposure in exposures}) >= thresholds.RECURRING_EXPOSURES
            self._try_on_instances([attrs.evolve(plan.kill_before_acknowledgement(), is_essential=is_recurring)])
        self._try_on_instances([plan.pause()])
        self._require_measured_commits()

    def _test_brokers(self) -> None:
        """Injects the first faults however long they take, so that a slow machine does not weaken the test, and then others."""
        self._await_work("the faults of the brokers")
        until_s = time.monotonic() + self._options.time_s
        with self._watch.now() as seen:
            first_trials = BrokerPlan(seen, seed=self._options.seed, failover_s=self._failover_s).first_trials()
        for trial in first_trials:
            self._try(trial)
        self._has_tried_essentials = True
        self._test_leadership(until_s if self._application.has_time_limit else math.inf)

    def _test_leadership(self, until_s: float) -> None:
        """Injects one whole round, however long it takes. With `--time`, it injects rounds until that time is over instead."""
        for round_number in itertools.count():
            # Each round is planned late, so that it also reaches the clients that were slow to start.
            with self._watch.now() as seen:
                seed = self._options.seed + round_number
                plan = LeadershipPlan(seen, seed=seed, may_crash=self._may_crash(), failover_s=self._failover_s)
                trials = plan.trials()
                if round_number:
                    trials = BrokerPlan(seen, seed=seed, failover_s=self._failover_s).repeated_trials(round_number) + trials
                else:
                    self._skipped_purposes = [trial.purpose for trial in trials]
                    self._untested += plan.untested()
            for trial in trials:
                if (reason := self._reason_to_end_the_round(until_s)) is not None:
                    self._skipping_reason = reason
                    return
                self._try(trial)
            if not self._application.has_time_limit:
                return

    def _reason_to_end_the_round(self, until_s: float) -> str | None:
        if time.monotonic() >= until_s:
            return "--time was over"
        if self._flow is not None and self._flow.pacer.is_running_low:
            return FEW_INPUTS
        with self._watch.now() as seen:
            if seen.item_count > thresholds.MAX_OBSERVATIONS_BEFORE_A_FAULT:
                return "the application sends too many requests for a longer run"
        return None

    def _may_crash(self) -> bool:
        return self._application.may_crash and self._are_instances_reachable

    # --- one trial

    def _try_on_instances(self, trials: Iterable[Trial]) -> None:
        for trial in trials:
            if self._are_instances_reachable:
                self._try(trial)

    def _try(self, trial: Trial) -> None:
        """Injects a trial until it lands, or until its attempts are used up."""
        for attempt in range(trial.attempts):
            if attempt:
                self._schedule.note(f"{trial.purpose} has missed, and is repeated")
            self._await_work(trial.purpose)
            if trial.awaits_recovery and not self._has_recovered:
                self._await_recovery()
            with self._instances.allowed_to_fail() if trial.duration is Duration.OUTAGE else contextlib.nullcontext():
                faults = self._inject(trial, [attrs.evolve(step, seed=step.seed + attempt) for step in trial.steps])
                if trial.awaits_recovery and faults:
                    self._await_recovery()
                else:
                    self._watch.sleep(QUIET_S, doing="active: no fault")
            with self._watch.now() as live:
                seen = attrs.evolve(live, end_s=time.time())
                if any(fault.instance is not None and has_outlived(seen, fault) for fault in faults):
                    self._are_instances_reachable = False  # The verdict explains this.
                    return
                if has_landed(seen, trial, faults):
                    return
        if trial.is_essential:
            self._unmet.append(f"The run could not test {trial.purpose}, because the fault missed {counted(trial.attempts, 'time')}.")

    def _inject(self, trial: Trial, steps: Sequence[Step]) -> Sequence[FaultSpan]:
        """Injects one attempt, and returns the faults that have begun. Raises `_NotWorking`."""
        earlier_count = len(self._watch.course.faults)
        recovery = None
        match trial.duration:
            case Duration.FIXED:
                self._schedule.follow(steps)
            case Duration.OUTAGE:
                self._holds.keep_offline(steps[0], meanwhile=trial.meanwhile)
            case Duration.UNTIL_RECOVERED:
                try:
                    recovery = self._holds.keep_broker_away(steps[0], needs_commits=trial.needs_commits)
                except NotMeasured as error:
                    self._untested.append(f"Whether the application works while a broker stays away, because {error}.")
        faults = self._watch.course.faults[earlier_count:]
        self._last_fault_end_s = time.time()
        self._has_recovered = False
        # The repetition with a kill uses the durations of the steps, which suit only these trials.
        if trial.duration is not Duration.OUTAGE:
            self._trials_by_fault.update(dict.fromkeys(faults, trial))
        if trial.purpose in self._skipped_purposes:
            self._skipped_purposes.remove(trial.purpose)  # The coverage lists a fault that could not begin.
        if recovery is not None:
            self._note(recovery)
        return faults

    def _await_recovery(self) -> None:
        """Waits until the application has resumed all its work on the healthy cluster. Raises `_NotWorking`."""
        broker_faults = [fault for fault in self._watch.course.faults if fault.instance is None]
        faults = broker_faults or self._watch.course.faults
        self._has_recovered = True
        if not faults:
            return
        try:
            self._note(self._recovery.measure(fault_s=faults[-1].at_s))
        except NotMeasured as error:
            self._untested.append(f"The recovery from some faults of the brokers, because {error}.")

    def _note(self, recovery: Recovery) -> None:
        """Keeps a recovery for the verdict. Raises `_NotWorking` if it has not happened."""
        self._recoveries.append(recovery)
        if not recovery.has_resumed:
            raise _NotWorking(f"the application did not {recovery.slowest_activity} for {recovery.took_s:.0f} s")

    def _await_work(self, purpose: str) -> None:
        """Waits until the application has worked since the last fault. Raises `_NotWorking`."""
        measured = self._watch.course.measured
        limit_s = activity.return_to_work_s(measured)

        def is_working(seen: Observations) -> bool:
            return has_worked_since(seen, self._last_fault_end_s) and not self._absent_processes(seen)

        doing = f"waiting until the application works again, before {purpose}"
        if self._watch.wait_unblocked(is_working, timeout_s=limit_s, doing=doing):
            return
        with self._watch.now() as seen:
            if self._flow is not None and self._flow.pacer.has_run_out:
                raise _NotWorking("the input file had no more records. Give it more lines, or write {id} in place of their ids")
            if not has_worked_since(seen, self._last_fault_end_s):
                raise _NotWorking(f"the application did no work for {limit_s:.0f} s after {seen.when(self._last_fault_end_s)}")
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

    # --- what the faults have not covered

    def _unhit_exposures(self) -> list[Exposure]:
        """Returns the moments at which an input was committed before its output, unless a crash has already hit one such moment."""
        if self._flow is None:
            return []
        with self._watch.now() as seen:
            exposures = self._flow.exposures(seen, since_s=seen.measured.steady_s)
            return [] if any(was_hit_by_crash(seen, exposure) for exposure in exposures) else exposures

    def _replay_exposing_fault(self) -> None:
        """Repeats a fault of the brokers in which an input was committed before its output, together with a kill at that moment."""
        if not self._application.may_crash:
            return
        for exposure in self._unhit_exposures():
            fault = fault_during(list(self._trials_by_fault), exposure.committed_s, exposure.committed_s)
            if fault is None or fault.instance is not None:
                continue
            exposing = self._trials_by_fault[fault]
            kill = step_of(f"kill-instance i{exposure.instance} at=unacknowledged", Random(self._options.seed), duration_s=DOWN_S)
            self._try_on_instances([Trial(steps=[kill, *exposing.steps], purpose=f"a crash during {exposing.purpose}", attempts=1)])
            return

    def _note_unhit_exposures(self) -> None:
        if exposures := self._unhit_exposures():
            with self._watch.now() as seen:
                first = seen.when(exposures[0].committed_s)
            self._untested.append(
                f"A crash between a commit and the acknowledgement of its output. That window was open for "
                f"{counted(len(exposures), 'input')}, first at {first}. A crash in it loses the input unless the application has stored it."
            )

    def _require_measured_commits(self) -> None:
        """Notes if a group commits, but so rarely that no kill could be aimed at a commit."""
        with self._watch.now() as seen:
            has_commits = any(commit.is_accepted and commit.is_member for commit in seen.commits)
            was_aimed = any(fault.aim and not fault.missed and "commit" in fault.aim for fault in seen.faults)
        if has_commits and self._watch.course.measured.commit_interval_s is None and not was_aimed:
            self._unmet.append(
                "The run could not aim a crash at a commit, because the application did not commit regularly while it was measured. "
                "Raise --catch-up above twice its commit interval, or shorten that interval."
            )


def has_worked_since(seen: Observations, begin_s: float) -> bool:
    """Whether the application has moved records since a time. One that produces all the time must have produced.

    Fetches alone would prove too little, because a library may keep prefetching for an application that hangs.
    """
    if activity.produces_steadily(seen.measured):
        return any(not send.has_failed for send in activity.since(seen.sends, begin_s))
    return any(True for _ in activity.moves_since(seen, begin_s))


def has_landed(seen: Observations, trial: Trial, faults: Sequence[FaultSpan]) -> bool:
    """Whether one of a trial's faults came at its moment, and hit a working client."""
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

"""The default faults of a run. Each waits until the application works, and is repeated if the brokers did not see it land.

The faults of instances come first, and the pause is the last of them, because a restart would revive a client that a fault has stopped.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from random import Random

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.checks.effects import Effects, has_outlived
from jepsen_like.application.checks.exposures import Exposure, was_hit_by_crash
from jepsen_like.application.faults.broker_plan import MAX_CRASHES_PER_ROUND, BrokerPlan
from jepsen_like.application.faults.instance_plan import DOWN_S, InstancePlan, outage_s_of
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.faults.trials import Trial, step_of
from jepsen_like.application.findings import counted, fault_during
from jepsen_like.application.measuring.measurements import Measurements
from jepsen_like.application.observations import End, FaultSpan, Observations, Process
from jepsen_like.application.open_transactions import blocked_until_s
from jepsen_like.application.running.flow import Flow
from jepsen_like.application.running.watch import Activity, ApplicationEnded, Watch
from jepsen_like.application.settings import Application
from jepsen_like.application.verdict import Ending
from jepsen_like.chaos.run import Options
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.nodes import Nodes

QUIET_S = 0.6
"""The time after a fault before the search judges it. Clients need that long to react, and the brokers to record the reaction."""
USUAL_KILL_COUNT = 10
KILL_OVERHEAD_S = 4.0
"""What a kill takes apart from the start of the instance: the wait for its moment, and the rebalance."""
WAITS_FOR_COMMITS = 4
"""About this many of the faults wait for a commit."""


def expected_duration_s(application: Application, options: Options, measured: Measurements) -> float:
    """Returns an estimate of how long the faults take, over which the run spreads an input file."""
    if application.has_own_faults or not application.may_crash:
        return options.time_s
    kills_s = USUAL_KILL_COUNT * (KILL_OVERHEAD_S + measured.start_s)
    commits_s = WAITS_FOR_COMMITS * (measured.commit_interval_s or 0.0)
    return options.time_s + kills_s + commits_s + outage_s_of(options.seed, application.outage_s)


class _NotWorking(Exception):
    """The application has not resumed its work, so further faults would test nothing."""


class Search:
    """Injects the default faults through the schedule."""

    def __init__(
        self, application: Application, options: Options, cluster: Nodes, *, schedule: FaultSchedule, watch: Watch, flow: Flow | None
    ) -> None:
        self._application = application
        self._options = options
        self._failover_s = failover_s(cluster.layout)
        self._schedule = schedule
        self._watch = watch
        self._flow = flow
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
            ending.untested += self._untested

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
        self._crash_other_leaders()
        # These are planned later, so that they also reach the clients that were slow to start.
        with self._watch.now() as seen:
            further_trials = BrokerPlan(seen, seed=self._options.seed, failover_s=self._failover_s).further_trials()
        while time.monotonic() < until_s:
            self._try(next(further_trials))

    def _crash_other_leaders(self) -> None:
        """Crashes the other leaders of a producer without acks=all, one after another, until it has lost a record."""
        for _ in range(MAX_CRASHES_PER_ROUND - 1):
            with self._watch.now() as seen:
                trial = BrokerPlan(seen, seed=self._options.seed, failover_s=self._failover_s).crash_of_another_leader()
            if trial is None:
                return
            self._try(trial)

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
            faults = self._schedule.follow([attrs.evolve(step, seed=step.seed + attempt) for step in trial.steps])
            self._last_fault_end_s = time.time()
            self._trials_by_fault.update(dict.fromkeys(faults, trial))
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

    def _await_work(self, purpose: str) -> None:
        """Waits until the application has worked since the last fault. Raises `_NotWorking`."""
        measured = self._watch.course.measured
        limit_s = activity.return_to_work_s(measured)

        def is_working(seen: Observations) -> bool:
            return has_worked_since(seen, self._last_fault_end_s) and not self._absent_processes(seen)

        doing = f"waiting until the application works again, before {purpose}"
        if self._await_unblocked(is_working, limit_s=limit_s, doing=doing):
            return
        with self._watch.now() as seen:
            if self._flow is not None and self._flow.pacer.has_run_out:
                raise _NotWorking("the input file had no more records. Give it more lines, or write {id} in place of their ids")
            if not has_worked_since(seen, self._last_fault_end_s):
                raise _NotWorking(f"the application did no work for {limit_s:.0f} s after {seen.when(self._last_fault_end_s)}")
            self._given_up.update(self._absent_processes(seen))

    def _await_unblocked(self, condition: Callable[[Observations], bool], *, limit_s: float, doing: Activity) -> bool:
        """Waits for a condition. The limit counts only from the end of any transaction that an ended process has left open."""
        left_s = limit_s
        while left_s > 0:
            if self._watch.wait_for(condition, timeout_s=left_s, doing=doing):
                return True
            with self._watch.now() as seen:
                left_s = blocked_until_s(seen, time.time()) + limit_s - time.time()
        return False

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
        if not trial.needs_producer or any(send.connection.broker.node_id in fault.nodes for send in sends):
            return True
    return False

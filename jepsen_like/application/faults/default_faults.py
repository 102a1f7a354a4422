"""The default faults of a run. Each waits until the application works, and is repeated if the brokers did not see it land.

The faults of instances come first, and the pause is the last of them, because a restart would revive a client that a fault has stopped.
The faults of the brokers follow, and then a round of leadership faults.
"""

from __future__ import annotations

import itertools
import math
import time
from collections.abc import Iterable
from random import Random

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.checks.exposures import Exposure, was_hit_by_crash
from jepsen_like.application.faults.broker_plan import BALANCING_KEY, BrokerPlan
from jepsen_like.application.faults.instance_plan import DOWN_S, InstancePlan, outage_s_of
from jepsen_like.application.faults.leadership_plan import LeadershipPlan, RoundOptions
from jepsen_like.application.faults.recovery import FEW_INPUTS
from jepsen_like.application.faults.trial_runner import TrialRunner
from jepsen_like.application.faults.trials import Trial, step_of
from jepsen_like.application.findings import counted, fault_during
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import ApplicationEnded, Watch
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.settings import Application
from jepsen_like.chaos.options import Options
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.faults.plans import plan_length_s
from raftkafka.cluster.folder.node_files import settings_of
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.options.racks import RACK_KEY

USUAL_KILL_COUNT = 10
KILL_OVERHEAD_S = 4.0
"""What a kill takes apart from the start of the instance: the wait for its moment, and the rebalance."""
WAITS_FOR_COMMITS = 4
"""About this many of the faults wait for a commit."""
USUAL_BROKER_FAULTS_S = 210.0
"""What the faults of the brokers take without `--time`."""
USUAL_TRIAL_S = 15.0
MIN_LINES_FOR_THE_ROUND = 200
"""A shorter input file is spent on the essential faults, because it would leave seconds between two inputs."""


def expected_duration_s(application: Application, options: Options, measured: Measurements) -> float:
    """Returns an estimate of how long the faults take, over which the run spreads an input file."""
    if trials := {step.trial for step in options.script if step.trial is not None}:
        return USUAL_TRIAL_S * sum(trial.times for trial in trials) + plan_length_s(options.script)
    line_count = len(application.input.records) if application.input else 0
    is_too_short_for_the_round = 0 < line_count < MIN_LINES_FOR_THE_ROUND
    has_whole_round = not (application.has_own_faults or application.has_time_limit or is_too_short_for_the_round)
    brokers_s = USUAL_BROKER_FAULTS_S if has_whole_round else options.time_s
    if application.has_own_faults or not application.may_crash:
        return brokers_s
    kills_s = USUAL_KILL_COUNT * (KILL_OVERHEAD_S + measured.start_s)
    commits_s = WAITS_FOR_COMMITS * (measured.commit_interval_s or 0.0)
    return brokers_s + kills_s + commits_s + outage_s_of(options.seed, application.outage_s)


class DefaultFaults:
    """Injects the default faults through the runner."""

    def __init__(
        self,
        application: Application,
        options: Options,
        cluster: Nodes,
        runner: TrialRunner,
        *,
        watch: Watch,
        flow: Flow | None,
    ) -> None:
        self._application = application
        self._options = options
        self._failover_s = failover_s(cluster.layout)
        self._watch = watch
        self._flow = flow
        self._runner = runner
        self._racks = {settings_of(node).get(RACK_KEY, "") for node in cluster.layout.nodes}
        self._round_purposes = ["any leadership fault"]
        """The faults of the first round."""
        self._skipping_reason = "the faults ended early"
        self._has_tried_essentials = False
        if BALANCING_KEY not in options.settings:
            self._runner.untested.append(
                f"Automatic leader balancing, because its elections would cure a stuck client. To keep it off with faults.plan, add "
                f"--set {BALANCING_KEY}=false."
            )

    def run(self) -> None:
        """Injects all faults, and tells the runner what they could not test. Raises `ApplicationEnded` and the runner's errors."""
        try:
            if self._application.may_crash:
                self._test_instances()
            self._test_brokers()
            self._replay_exposing_fault()
            self._note_unhit_exposures()
        except ApplicationEnded:
            if not self._has_tried_essentials:
                self._runner.unmet.append(
                    "The application ended before the run had injected its essential faults. Let it work until SIGTERM."
                )
            raise
        finally:
            skipped = [purpose for purpose in self._round_purposes if purpose not in self._runner.tried_purposes]
            if skipped:
                self._runner.untested.append(f"These faults of the brokers, because {self._skipping_reason}: {'; '.join(skipped)}.")

    def _test_instances(self) -> None:
        outage_s = outage_s_of(self._options.seed, self._application.outage_s)
        with self._watch.now() as seen:
            plan = InstancePlan(seen, seed=self._options.seed, has_input=self._flow is not None, outage_s=outage_s)
        self._runner.untested += plan.untested()
        self._try_on_instances(plan.kills())
        if exposures := self._unhit_exposures():
            # A single moment, such as that of one record which went to a retry topic, may never come again.
            is_recurring = len({exposure.committed_s for exposure in exposures}) >= thresholds.RECURRING_EXPOSURES
            self._try_on_instances([attrs.evolve(plan.kill_before_acknowledgement(), is_essential=is_recurring)])
        self._try_on_instances([plan.pause()])
        self._require_measured_commits()

    def _test_brokers(self) -> None:
        """Injects the first faults however long they take, so that a slow machine does not weaken the test, and then others."""
        self._runner.await_work("the faults of the brokers")
        until_s = time.monotonic() + self._options.time_s
        with self._watch.now() as seen:
            first_trials = BrokerPlan(seen, seed=self._options.seed, failover_s=self._failover_s).first_trials()
        for trial in first_trials:
            self._runner.run(trial)
        self._has_tried_essentials = True
        self._test_leadership(until_s if self._application.has_time_limit else math.inf)

    def _test_leadership(self, until_s: float) -> None:
        """Injects one whole round, however long it takes. With `--time`, it injects rounds until that time is over instead."""
        for round_number in itertools.count():
            # Each round is planned late, so that it also reaches the clients that were slow to start.
            with self._watch.now() as seen:
                seed = self._options.seed + round_number
                plan = LeadershipPlan(seen, self._round_options(), seed=seed)
                trials = plan.trials()
                if round_number:
                    trials = BrokerPlan(seen, seed=seed, failover_s=self._failover_s).repeated_trials(round_number) + trials
                else:
                    self._round_purposes = [trial.purpose for trial in trials]
                    self._runner.untested += plan.untested()
            for trial in trials:
                if (reason := self._reason_to_end_the_round(until_s)) is not None:
                    self._skipping_reason = reason
                    return
                if trial.delay_s:
                    self._watch.sleep(trial.delay_s, doing="waiting to see whether the outage makes the application exit")
                self._runner.run(trial)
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

    def _round_options(self) -> RoundOptions:
        application = self._application
        return RoundOptions(
            may_crash=application.may_crash and self._runner.are_instances_reachable,
            may_lose_data=application.may_lose_data,
            may_change_ports=application.first_port is None,
            has_time_limit=application.has_time_limit,
            racks=frozenset(self._racks),
            failover_s=self._failover_s,
        )

    def _try_on_instances(self, trials: Iterable[Trial]) -> None:
        for trial in trials:
            if self._runner.are_instances_reachable:
                self._runner.run(trial)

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
            fault = fault_during(list(self._runner.trials_by_fault), exposure.committed_s, exposure.committed_s)
            if fault is None or fault.instance is not None:
                continue
            exposing = self._runner.trials_by_fault[fault]
            kill = step_of(f"kill-instance i{exposure.instance} at=unacknowledged", Random(self._options.seed), duration_s=DOWN_S)
            self._try_on_instances([Trial(steps=[kill, *exposing.steps], purpose=f"a crash during {exposing.purpose}", attempts=1)])
            return

    def _note_unhit_exposures(self) -> None:
        if exposures := self._unhit_exposures():
            with self._watch.now() as seen:
                first = seen.when(exposures[0].committed_s)
            self._runner.untested.append(
                f"A crash between a commit and the acknowledgement of its output. That window was open for "
                f"{counted(len(exposures), 'input')}, first at {first}. A crash in it loses the input unless the application has stored it."
            )

    def _require_measured_commits(self) -> None:
        """Notes if a group commits, but so rarely that no kill could be aimed at a commit."""
        with self._watch.now() as seen:
            has_commits = any(commit.is_accepted and commit.is_member for commit in seen.commits)
            was_aimed = any(fault.aim and not fault.missed and "commit" in fault.aim for fault in seen.faults)
        if has_commits and self._watch.course.measured.commit_interval_s is None and not was_aimed:
            self._runner.unmet.append(
                "The run could not aim a crash at a commit, because the application did not commit regularly while it was measured. "
                "Raise --catch-up above twice its commit interval, or shorten that interval."
            )

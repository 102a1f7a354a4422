"""Plans the default trials of a run, and takes them through its agenda.

Unless the user asks for speed, the faults of instances come first, because a restart would revive a client that a fault has stopped. The
faults of the brokers follow, and then the round, whose trials come from rules.
"""

from __future__ import annotations

import itertools
import math
import time
from collections.abc import Sequence

from jepsen_like.application import thresholds
from jepsen_like.application.checks.recovery_state import Obstacle
from jepsen_like.application.faults import estimates
from jepsen_like.application.faults.agenda import Agenda
from jepsen_like.application.faults.broker_plan import BALANCING_KEY, BrokerPlan
from jepsen_like.application.faults.early_commits import EarlyCommits
from jepsen_like.application.faults.instance_plan import InstancePlan, outage_s_of
from jepsen_like.application.faults.rounds import Round
from jepsen_like.application.faults.situations import RoundOptions
from jepsen_like.application.faults.trials import INSTANCE_GROUP, Trial, numbered
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Observations
from jepsen_like.application.settings import Application
from jepsen_like.application.verdict import Ending, Reason
from jepsen_like.chaos.options import Options
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.faults.plans import plan_length_s
from raftkafka.cluster.folder.node_files import settings_of
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.options.racks import RACK_KEY

PROLONGED_S = 12.0
"""Longer than the short timeouts of clients, which are up to 10 s."""
USUAL_KILL_COUNT = 10
KILL_OVERHEAD_S = 4.0
"""What a kill takes apart from the start of the instance: the wait for its moment, and the rebalance."""
WAITS_FOR_COMMITS = 4
"""About this many of the faults wait for a commit."""
USUAL_BROKER_FAULTS_S = 240.0
"""What the faults of the brokers take without `--time`."""
USUAL_THOROUGH_S = 3_600.0
USUAL_TRIAL_S = 15.0
MIN_LINES_FOR_THE_ROUND = 200
"""A shorter input file is spent on the essential faults, because it would leave seconds between two inputs."""
MIN_LINES_FOR_LOADS = 1_000
"""A shorter input file has no lines to spare for a burst, or for the last inputs before a pause."""


def expected_duration_s(application: Application, options: Options, measured: Measurements) -> float:
    """Returns an estimate of how long the faults take, over which the run spreads an input file."""
    if trials := {step.trial for step in options.script if step.trial is not None}:
        return USUAL_TRIAL_S * sum(trial.times for trial in trials) + plan_length_s(options.script)
    line_count = len(application.input.records) if application.input else 0
    is_too_short_for_the_round = 0 < line_count < MIN_LINES_FOR_THE_ROUND
    has_whole_round = not (application.has_own_faults or application.has_time_limit or is_too_short_for_the_round)
    round_s = USUAL_THOROUGH_S if application.selection.is_thorough else USUAL_BROKER_FAULTS_S
    brokers_s = round_s if has_whole_round else options.time_s
    if application.has_own_faults or not application.may_crash:
        return brokers_s
    kills_s = USUAL_KILL_COUNT * (KILL_OVERHEAD_S + measured.start_s)
    commits_s = WAITS_FOR_COMMITS * (measured.commit_interval_s or 0.0)
    return brokers_s + kills_s + commits_s + outage_s_of(options.seed, application.outage_s)


def delay_between_s(previous: Trial | None, trial: Trial) -> float:
    """Returns how long a trial must wait until an outage explains no exit. Otherwise a crash that it causes would be only a warning."""
    follows_outage = previous is not None and previous.has_outage and not trial.has_outage
    return thresholds.EXIT_AFTER_OUTAGE_S if follows_outage else 0.0


class DefaultFaults:
    """Create it after the measurement. It adds to `ending` what the default trials leave out."""

    def __init__(
        self, application: Application, options: Options, cluster: Nodes, agenda: Agenda, *, watch: Watch, flow: Flow | None, ending: Ending
    ) -> None:
        self._application = application
        self._options = options
        self._agenda = agenda
        self._watch = watch
        self._flow = flow
        self._ending = ending
        self._early_commits = EarlyCommits(watch, flow, seed=options.seed)
        self._previous: Trial | None = None
        """The latest trial that this cluster has run."""
        outage_s = outage_s_of(options.seed, application.outage_s)
        has_own_length = application.selection.is_thorough and application.outage_s is not None
        self._round_options = RoundOptions(
            may_crash=application.may_crash,
            may_lose_data=application.may_lose_data,
            may_change_ports=application.first_port is None,
            may_change_load=flow is not None and not 0 < len(flow.input.records) < MIN_LINES_FOR_LOADS,
            outage_s=outage_s if has_own_length else min(outage_s, PROLONGED_S),
            racks=frozenset(settings_of(node).get(RACK_KEY, "") for node in cluster.layout.nodes),
            failover_s=failover_s(cluster.layout),
        )
        with watch.now() as seen:
            self._instance_plan = InstancePlan(seen, seed=options.seed, has_input=flow is not None, outage_s=outage_s)

    def run(self) -> None:
        """Runs all trials. Raises the errors of `Agenda.run`."""
        agenda = self._agenda
        if self._application.has_time_limit:
            agenda.round_left_s = self._options.time_s
        trials = agenda.add(self._planned())
        agenda.announce()
        self._note_limits()
        of_instances = [trial for trial in trials if trial.group == INSTANCE_GROUP]
        kills = [trial for trial in of_instances if trial.is_essential]
        for trial in trials:
            self._run_trial(self._aimed_again(trial))
            if kills and trial is kills[-1]:
                self._follow_up(self._early_commits.kill(self._instance_plan))
            if kills and trial is of_instances[-1]:
                self._require_measured_commits()
        if self._application.has_time_limit:
            self._repeat_rounds()
        if self._application.may_crash:
            self._follow_up(self._early_commits.replay())
        self._ending.omit(Reason.OPTIONAL, *self._early_commits.untested())

    def _planned(self) -> list[Trial]:
        """Returns the trials in the order in which they run."""
        application = self._application
        of_instances = [*self._instance_plan.kills(), self._instance_plan.pause()] if application.may_crash else []
        with self._watch.now() as seen:
            first_round = self._round(seen)
            self._ending.cells = first_round.cells()
            trials = numbered([*of_instances, *(first_round.all_trials() if application.selection.is_thorough else first_round.trials())])
            if application.fails_fast or application.selection.budget_s < math.inf:
                return estimates.most_productive_first(trials, seen)
            if application.selection.job_count > 1 and not application.has_time_limit:
                return estimates.longest_first(trials, seen)
        return trials

    def _aimed_again(self, trial: Trial) -> Trial:
        """Returns a trial with its present aim. A restarted process may have new client ids, and a client may have been slow to start."""
        if trial.group == INSTANCE_GROUP or trial.is_in_round:
            return trial
        with self._watch.now() as seen:
            plan = BrokerPlan(seen, seed=self._options.seed, failover_s=self._round_options.failover_s)
            return next((each for each in numbered(plan.first_trials()) if each.name == trial.name), trial)

    def _round(self, seen: Observations, number: int = 0) -> Round:
        return Round(seen, self._round_options, seed=self._options.seed, number=number, has_time_limit=self._application.has_time_limit)

    def _run_trial(self, trial: Trial) -> None:
        """Runs a trial. Those outside the round run however long they take, so that a slow machine does not weaken the test."""
        agenda = self._agenda
        if trial.is_in_round and (reason := self._reason_to_end_the_round()) is not None:
            agenda.omit(trial, reason)
            return
        may_wait = trial.is_in_round and not self._application.has_time_limit
        result = agenda.run(trial, delay_s=delay_between_s(self._previous, trial) if may_wait else 0.0)
        if result.began_s is None:
            return
        self._previous = trial
        self._early_commits.look_after(trial, result.began_s)
        if agenda.round_left_s is not None and trial.group != INSTANCE_GROUP:
            agenda.round_left_s -= time.time() - result.began_s

    def _repeat_rounds(self) -> None:
        """Repeats the faults of the brokers until `--time` is over."""
        agenda = self._agenda
        for round_number in itertools.count(1):
            if self._reason_to_end_the_round() or agenda.why_stopped or agenda.is_over_budget:
                return
            with self._watch.now() as seen:
                trials = agenda.add(numbered(self._round(seen, round_number).trials(), after=agenda.trials))
            if not trials:
                return
            for trial in trials:
                if (reason := self._reason_to_end_the_round()) is None:
                    self._run_trial(trial)
                else:
                    agenda.omit(trial, reason)

    def _reason_to_end_the_round(self) -> str | None:
        left_s = self._agenda.round_left_s
        if left_s is not None and left_s <= 0:
            return "--time was over"
        if self._flow is not None and self._flow.pacer.is_running_low:
            return Obstacle.FEW_INPUTS.value
        with self._watch.now() as seen:
            if seen.item_count > thresholds.MAX_OBSERVATIONS_BEFORE_A_FAULT:
                return "the application sends too many requests for a longer run"
        return None

    def _follow_up(self, trials: Sequence[Trial]) -> None:
        """Runs the trials for which only this cluster may have seen a reason."""
        selected = [trial for trial in trials if self._application.selection.why_excluded(trial.name) is None]
        for trial in self._agenda.add(selected, is_for_any_shard=True):
            self._run_trial(trial)

    def _note_limits(self) -> None:
        """Notes what no trial of this run covers."""
        if BALANCING_KEY not in self._options.settings:
            self._ending.omit(
                Reason.OPTIONAL,
                f"Automatic leader balancing, because its elections would cure a stuck client. To keep it off with faults.plan, add "
                f"--set {BALANCING_KEY}=false.",
            )
        if self._application.may_crash:
            self._ending.omit(Reason.OPTIONAL, *self._instance_plan.untested())
        with self._watch.now() as seen:
            self._ending.omit(Reason.OPTIONAL, *self._round(seen).untested())

    def _require_measured_commits(self) -> None:
        """Notes if a group commits, but so rarely that no kill could be aimed at a commit."""
        with self._watch.now() as seen:
            has_commits = any(commit.is_accepted and commit.is_member for commit in seen.commits)
        is_aimed = any(trial.steps[0].fault.requests.at in ("commit", "unacknowledged") for trial in self._agenda.trials)
        if has_commits and self._watch.course.measured.commit_interval_s is None and not is_aimed:
            self._ending.omit(
                Reason.UNMET,
                "The run could not aim a crash at a commit, because the application did not commit regularly while it was measured. "
                "Raise --catch-up above twice its commit interval, or shorten that interval.",
            )

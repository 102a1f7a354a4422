"""Tests which trials a cluster runs, in which order, and what the others mean for the result."""

from __future__ import annotations

import contextlib
import math
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest
import time_machine

from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.recovery_state import Obstacle, Unmeasured
from jepsen_like.application.faults import estimates
from jepsen_like.application.faults.agenda import Agenda
from jepsen_like.application.faults.claims import Claims
from jepsen_like.application.faults.holds import Holds
from jepsen_like.application.faults.loads import Loads
from jepsen_like.application.faults.rounds import Round
from jepsen_like.application.faults.situations import RoundOptions
from jepsen_like.application.faults.trials import numbered
from jepsen_like.application.findings import Incident, attributed, findings_of
from jepsen_like.application.kinds import CRASHED
from jepsen_like.application.live.watch import ApplicationEnded, Course
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.selection import Allowance, Selection, Shard, matches
from jepsen_like.application.settings import Application
from jepsen_like.application.trial_results import TrialOutcome, with_errors
from jepsen_like.application.verdict import Criteria, Ending, Result
from tests.jepsen_like.application.build import working
from tests.jepsen_like.application.test_plan import copying, instance_plan

RUN = copying()
RUN.seen.measured = Measurements(send_interval_s=0.3)


def planned(seed: int = 1):
    instances = instance_plan(RUN, seed)
    return numbered([*instances.kills(), instances.pause(), *Round(RUN.seen, RoundOptions(), seed=seed).trials()])


NAMES = {trial.name for trial in planned()}


class Cluster:
    """Runs an agenda in virtual time. Each trial takes `slowdown` times its estimate."""

    def __init__(
        self, claims: Path, *, slowdown: float = 1, stuck_in: str = "", exits_in: str = "", delay_s: float = 0, **selection
    ) -> None:
        self.ran, self.printed, self.progress = [], [], []
        self.ending = Ending()
        self.elapsed_s = 0.0
        watch = SimpleNamespace(course=Course(), now=lambda: contextlib.nullcontext(RUN.seen), say=self.printed.append)
        self.waits_s = []
        watch.sleep = lambda seconds, **_: self.waits_s.append(seconds)

        def run(trial):
            if trial.name == exits_in:
                raise ApplicationEnded
            self.ran.append(trial.name)
            self.progress.append(watch.describe_position())
            self.elapsed_s += slowdown * estimates.expected_s(trial, RUN.seen)
            clock.move_to(self.elapsed_s)
            runner.why_not_working = "it is stuck" if trial.name == stuck_in else None
            return attrs.evolve(trial.result(TrialOutcome.RECOVERED), recovery_s=1)

        runner = SimpleNamespace(run=run, why_not_working=None, are_instances_reachable=True)
        application = Application(command="", selection=Selection(**selection))
        claims.mkdir(exist_ok=True)
        agenda = Agenda(
            application,
            runner,
            watch=watch,
            ending=self.ending,
            claims=Claims(claims),
            deadline_s=selection.get("budget_s", math.inf),
            note=self.printed.append,
            check_suspicions=None,
        )
        with time_machine.travel(0, tick=False) as clock, contextlib.suppress(ApplicationEnded), agenda.reporting():
            trials = agenda.add(estimates.most_productive_first(planned(), RUN.seen))
            agenda.announce()
            for trial in trials:
                agenda.run(trial, delay_s=delay_s)
        assert sorted(trial.name for trial in self.ending.trials) == sorted(NAMES)
        self.verdict = working().verdict(self.ending)


def test_names_are_unique_and_the_same_for_every_seed() -> None:
    assert all(sorted(trial.name for trial in planned(seed)) == sorted(NAMES) for seed in range(1, 7))


def test_manual_lists_every_default_trial() -> None:
    page = (Path(__file__).parents[3] / "docs/internals/chaos-runs.md").read_text()
    assert [name for name in estimates.USUAL if f"`{name}" not in page] == []
    assert [name for name in NAMES if not any(matches(name, known) for known in estimates.USUAL)] == []


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        ("pause", {"instance/pause"}),
        ("pause*", {"instance/pause", "leadership/pause-broker"}),
        ("broker", {"broker/kill-leader-with-lag", "broker/kill-group-coordinator"}),
        ("instance/outage", {"instance/outage/invoices"}),
        ("kill-at-handler", {"instance/kill-at-handler", "instance/kill-at-handler#2", "instance/kill-at-handler#3"}),
        ("kill-at-handler#2", {"instance/kill-at-handler#2"}),
    ],
)
def test_only_and_skip_select_by_pattern_and_can_pass(tmp_path: Path, pattern: str, expected: set[str]) -> None:
    only = Cluster(tmp_path / "only", only=[pattern])
    skip = Cluster(tmp_path / "skip", skip=[pattern])
    assert (set(only.ran), set(skip.ran)) == (expected, NAMES - expected)
    assert only.verdict.result is skip.verdict.result is Result.PASSED


def test_misspelled_name_never_passes_and_shows_the_names(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, only=["pasue"])
    assert cluster.verdict.result is Result.UNKNOWN
    assert "instance/pause" in cluster.printed[0]


def test_progress_counts_the_selected_trials(tmp_path: Path) -> None:
    assert Cluster(tmp_path, only=["kill-at-handler"]).progress[1] == "trial 2 of 3, about 10 s left; "


def test_many_quick_variants_of_one_fault_do_not_shorten_the_estimates_of_the_others() -> None:
    trials = {trial.name: trial for trial in planned()}
    pause = trials["leadership/pause-broker"]
    slowdowns = estimates.Slowdowns()
    for name in ("instance/pause", "instance/kill-at-handler", "request/busy", "leadership/change-port"):
        slowdowns.add(trials[name], 2)
    for number in range(20):
        slowdowns.add(attrs.evolve(pause, name=f"{pause.name}/variant-{number}"), 0.25)
    assert slowdowns.expected_for(pause) == 0.25
    assert slowdowns.expected_for(trials["leadership/reassign"]) == 2


@pytest.mark.parametrize(("budget_s", "slowdown", "result"), [(150, 1, Result.PASSED), (40, 1, Result.UNKNOWN), (150, 6, Result.UNKNOWN)])
def test_budget_is_kept_and_passes_only_with_all_essential_trials(tmp_path: Path, budget_s: float, slowdown: float, result: Result) -> None:
    cluster = Cluster(tmp_path, budget_s=budget_s, slowdown=slowdown)
    assert budget_s / 2 < cluster.elapsed_s < budget_s
    assert cluster.verdict.result is result
    assert {trial.name for trial in cluster.verdict.trials if "--budget" in trial.reason} == NAMES.difference(cluster.ran)


@pytest.mark.parametrize("count", [2, 3, 4, 40])
def test_shards_run_each_trial_once(tmp_path: Path, count: int) -> None:
    shards = [Cluster(tmp_path / str(number), shard=Shard(number, count)) for number in range(1, count + 1)]
    assert sorted(name for shard in shards for name in shard.ran) == sorted(NAMES)
    assert max(len(shard.ran) for shard in shards) <= len(NAMES) / count + 3


def test_another_job_takes_the_trials_of_one_that_is_stuck(tmp_path: Path) -> None:
    stuck = Cluster(tmp_path, job_count=2, stuck_in="instance/kill-at-output")
    other = Cluster(tmp_path, job_count=2)
    assert (stuck.ran[-1], stuck.verdict.result) == ("instance/kill-at-output", Result.UNKNOWN)
    assert sorted(stuck.ran + other.ran) == sorted(NAMES)


@pytest.mark.parametrize(("name", "result"), [("broker/kill-group-coordinator", Result.UNKNOWN), ("leadership/reassign", Result.PASSED)])
def test_application_may_end_only_after_the_first_faults_of_the_brokers(tmp_path: Path, name: str, result: Result) -> None:
    assert Cluster(tmp_path, only=[name], exits_in=name).verdict.result is result


def test_application_that_ends_before_an_essential_trial_does_not_pass(tmp_path: Path) -> None:
    assert Cluster(tmp_path, exits_in="instance/kill-at-output").verdict.result is Result.UNKNOWN


@pytest.mark.parametrize(("pattern", "failed"), [("flap-leaders", ["leadership/reassign"]), ("leadership", [])])
def test_finding_is_allowed_only_in_the_named_trials(pattern: str, failed: list[str]) -> None:
    run = working()
    trials = [trial for trial in planned() if trial.name in ("leadership/flap-leaders", "leadership/reassign")]
    ending = Ending(trials=[trial.result(TrialOutcome.ALLOWED) for trial in trials])
    for at_s, trial in zip((30, 50), trials, strict=True):
        run.seen.faults.append(FaultSpan(kind="kill", text="", at_s=at_s, until_s=at_s + 5, trial=trial.name))
        stall = Recovery(fault_s=at_s, absent_nodes=(), since_s=at_s, took_s=420, usual_s=0, has_resumed=False, slowest_activity="work")
        ending.recoveries.append(stall)
    verdict = run.verdict(ending, Criteria(allowed=[Allowance("stopped-working", None, pattern)]))
    assert [trial.name for trial in verdict.trials if trial.outcome is TrialOutcome.FAILED] == failed
    assert verdict.result is (Result.FAILED if failed else Result.PASSED)


@pytest.mark.parametrize(
    ("min_in_sync", "absent_nodes", "obstacle"),
    [(3, {1}, Obstacle.NO_SPARE_BROKER), (2, set(), Obstacle.NO_EFFECT), (2, {1}, Obstacle.NO_FAILOVER)],
)
def test_recovery_is_not_measured_unless_the_cluster_works_without_the_broker(min_in_sync, absent_nodes, obstacle) -> None:
    cluster = SimpleNamespace(layout=SimpleNamespace(settings={"min.insync.replicas": min_in_sync}))
    held = SimpleNamespace(is_in_effect=True)
    schedule = SimpleNamespace(absent_nodes=absent_nodes, follow=list, holding=lambda _: contextlib.nullcontext(held), describe_active="")
    watch = SimpleNamespace(course=Course(), now=lambda: contextlib.nullcontext(RUN.seen))
    watch.wait = lambda *_, **__: True
    watch.wait_for = lambda condition, **_: condition(RUN.seen)
    holds = Holds(cluster, schedule=schedule, watch=watch, loads=Loads(watch, None))
    assert holds.keep_broker_away(planned()[0].steps[0], pytest.fail) == Unmeasured(obstacle)


@pytest.mark.parametrize(("times_s", "has_failed"), [([17], True), ([5, 17], False), ([90], False)], ids=["within", "before too", "after"])
def test_trial_fails_only_for_an_error_that_began_in_it(times_s: list[float], has_failed: bool) -> None:
    result = attrs.evolve(planned()[0].result(TrialOutcome.RECOVERED), began_s=10, duration_s=10)
    fault = attrs.evolve(RUN.fault, trial=result.name)
    incidents = [Incident(kind=CRASHED, client=None, fault=None, at_s=at_s, example="") for at_s in times_s]
    assert bool(with_errors(result, findings_of(attributed(incidents, [fault]))).errors) is has_failed


def test_only_a_trial_that_runs_waits_for_an_earlier_outage(tmp_path: Path) -> None:
    assert Cluster(tmp_path, delay_s=60, job_count=2).waits_s == [60] * len(NAMES)
    assert Cluster(tmp_path, delay_s=60, job_count=2).waits_s == [], "the other job has taken all trials"
    assert Cluster(tmp_path / "short", delay_s=60, budget_s=50).waits_s == []

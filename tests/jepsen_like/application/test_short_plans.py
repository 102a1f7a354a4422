"""Tests the short plan of an error, the trials that it becomes, and the experiment of `--shrink`."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path
from random import Random

import attrs
import pytest

from jepsen_like.application import kinds
from jepsen_like.application.faults.plan_trials import trial_of
from jepsen_like.application.faults.trial_runner import has_landed
from jepsen_like.application.faults.trials import Duration, Trial, step_of
from jepsen_like.application.findings import Finding
from jepsen_like.application.observations import FaultSpan, Observations
from jepsen_like.application.short_plans import Experiment, Faults, faults_before, plan_text, planned_faults
from jepsen_like.application.shrinking import COUNTED_TRIES, MAX_TRIES, Shrinker, Try
from jepsen_like.application.verdict import Result
from raftkafka.base.printable import printable
from raftkafka.cli.application_options import check_application_options
from raftkafka.cli.chaos_command_line import command_line
from raftkafka.cli.chaos_commands import chaos
from raftkafka.cli.fault_options import fixed_plan
from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.faults.kinds import InvalidFault, Runtime
from raftkafka.faults.parser import parse_fault
from tests.jepsen_like.application.build import working


def record(text: str, began_s: float, duration_s: float = 1.0, **fields) -> FaultRecord:
    spec = parse_fault(text, Runtime.APPLICATION)
    ended_s = began_s + duration_s
    return FaultRecord(number=0, kind=spec.kind, text=text, resolved=(spec,), began_s=began_s, due_s=ended_s, recovered_s=ended_s, **fields)


def error_after(at_s: float | None, kind: kinds.Kind = kinds.NEVER_FETCHED) -> Finding:
    fault = None if at_s is None else FaultSpan(kind="kill", text="", at_s=at_s, until_s=at_s + 1)
    return Finding(kind=kind, client=None, count=1, faults=[(fault, 1)], example="")


def lines_of(faults: Faults) -> list[str]:
    return [line for line in plan_text(faults).splitlines() if not line.startswith("#")]


def test_short_plan_has_only_the_faults_that_overlap_the_one_before_the_error() -> None:
    faults = planned_faults([record("kill n1", 10), record("pause n2", 20, 3), record("kill n3", 21), record("stop n1", 30)], [])
    assert lines_of(faults_before(error_after(21), faults)) == ["trial", "0 ms +3000 pause n2", "1000 ms +1000 kill n3"]
    assert faults_before(attrs.evolve(error_after(None), needs_no_fault=True), faults) == ()
    assert faults_before(error_after(None, kinds.VERIFY_FAILED), faults) == faults


def test_held_fault_is_held_again_instead_of_lasting_as_long_as_it_did() -> None:
    held = Trial(name="pause", steps=[step_of("pause leader", Random(1), duration_s=3.5)], purpose="", duration=Duration.UNTIL_RECOVERED)
    faults = planned_faults([record("pause leader:orders:1", 10, 420)], [(9, held)])
    assert lines_of(faults) == ["trial until-recovered", "0 ms +3500 pause leader:orders:1"]
    steps = parse_plan(plan_text(faults), runtime=Runtime.APPLICATION)
    trial = trial_of(steps[0].trial, steps, Observations())
    assert (trial.duration, trial.awaits_recovery, trial.is_essential) == (Duration.UNTIL_RECOVERED, True, True)


def test_kill_keeps_its_aim_unless_that_moment_did_not_come() -> None:
    kills = [record("kill-instance i2 at=commit", 10, 0.3), record("kill-instance i1 at=commit", 20, 0.3, missed="just after a commit")]
    assert lines_of(planned_faults(kills, [])) == [
        "trial times=3",
        "0 ms +300 kill-instance i2 at=commit",
        "trial times=3",
        "0 ms +300 kill-instance i1",
    ]


def test_trial_of_a_plan_has_landed_only_with_every_one_of_its_faults() -> None:
    run = working()
    steps = parse_plan("trial\n0 ms +1 kill n1\n0 ms +1 kill-instance at=commit", runtime=Runtime.APPLICATION)
    trial = trial_of(steps[0].trial, steps, run.seen)
    kill = FaultSpan(kind="kill-instance", text="", at_s=10, until_s=11, instance=1)
    assert has_landed(run.seen, trial, [run.fault, kill])
    assert not has_landed(run.seen, trial, [run.fault, attrs.evolve(kill, missed="just after a commit")])
    assert not has_landed(run.seen, trial, [run.fault])


def test_trials_keep_their_order_although_their_times_start_again() -> None:
    steps = parse_plan("trial\n900 ms +1 kill n1\ntrial times=2 then-recover\n0 ms +1 kill n2", runtime=Runtime.APPLICATION)
    assert [(str(step.trial), str(step.fault)) for step in steps] == [("trial", "kill n1"), ("trial then-recover times=2", "kill n2")]


@pytest.mark.parametrize(
    ("text", "runtime", "message"),
    [
        ("trial\n0 ms +1 kill n1", Runtime.REAL, "line 1: a trial waits for an application"),
        ("0 ms +1 kill n1\ntrial\n0 ms +1 kill n1", Runtime.APPLICATION, "before the first fault"),
        ("trial times=0\n0 ms +1 kill n1", Runtime.APPLICATION, "line 1: 'times=0' is not valid"),
        ("trial until-adapted from-effect\n0 ms +1 kill n1", Runtime.APPLICATION, "'from-effect' is not valid"),
        ("trial until-recovered\n0 ms +1 kill n1\n0 ms +1 kill n2", Runtime.APPLICATION, "only one fault"),
        ("trial until-recovered\n0 ms +1 kill-instance", Runtime.APPLICATION, "of a broker"),
        ("trial", Runtime.APPLICATION, "contains no fault"),
    ],
)
def test_invalid_trial_is_rejected(text: str, runtime: Runtime, message: str) -> None:
    with pytest.raises(InvalidFault, match=message):
        parse_plan(text, runtime=runtime)


EIGHT_FAULTS = planned_faults([record(f"kill n{number}", 10 * number) for number in range(1, 9)], [])


def shrunk(error: Finding, fails: Callable[[set[str], int], bool]) -> tuple[list[str], Experiment, int]:
    """`fails` gets the targets of a try's faults and the try's number. Returns the remaining targets, the result and the count of tries."""
    passed = working().verdict()
    failed = attrs.evolve(passed, result=Result.FAILED, findings=[error])
    lines: list[str] = []

    def run_try(wanted: Try, number: int):
        return failed if fails({fault.specs[0].target for fault in wanted.faults}, number) else passed

    faults, experiment = Shrinker(EIGHT_FAULTS, run_try, lines.append).shrink(error)
    return [fault.specs[0].target for fault in faults], experiment, len(lines)


def test_short_plan_that_suffices_takes_four_tries() -> None:
    assert shrunk(error_after(50), lambda targets, _: "n5" in targets) == (["n5"], Experiment(reproduced=3, tries=3, needs_faults=True), 4)


def test_experiment_finds_an_earlier_fault_that_is_the_real_cause() -> None:
    targets, experiment, _ = shrunk(error_after(50), lambda targets, _: "n2" in targets)
    assert (targets, experiment.reproduced) == (["n2"], 3)


def test_experiment_keeps_two_faults_that_are_both_needed() -> None:
    targets, _, _ = shrunk(error_after(50), lambda targets, _: {"n3", "n5"} <= targets)
    assert targets == ["n3", "n5"]


def test_fault_gets_no_credit_for_an_error_that_occurs_without_it() -> None:
    assert shrunk(error_after(50), lambda *_: True)[:2] == ([], Experiment(reproduced=3, tries=3, needs_faults=False))


def test_fault_gets_no_credit_for_an_error_that_only_needs_time() -> None:
    error = error_after(50)
    passed = working().verdict()
    failed = attrs.evolve(passed, result=Result.FAILED, findings=[error], faults={FaultSpan(kind="kill", text="", at_s=5, until_s=50): ()})

    def run_try(wanted: Try, _number: int):
        return failed if wanted.faults or wanted.without_faults_s > 40 else passed

    faults, experiment = Shrinker(EIGHT_FAULTS, run_try, lambda _: None).shrink(error)
    assert (faults, experiment.needs_faults, experiment.without_faults_s) == ((), False, 50)


def test_failed_tries_of_the_final_plan_are_counted() -> None:
    _, experiment, _ = shrunk(error_after(50), lambda _, number: number == 3)
    assert (experiment.reproduced, experiment.tries) == (1, 3)


@pytest.mark.parametrize(
    "changes", [{"result": Result.UNKNOWN}, {"result": Result.FAILED, "doubts": ["The application ended first."]}, {"faults": {}}]
)
def test_try_that_never_reached_its_fault_is_repeated_and_not_counted(changes: dict[str, object]) -> None:
    error = error_after(50)
    passed = working().verdict()
    failed = attrs.evolve(passed, result=Result.FAILED, findings=[error])

    def run_try(wanted: Try, number: int):
        if number <= 2:
            return attrs.evolve(passed, **changes)
        return failed if wanted.faults else passed

    _, experiment = Shrinker(EIGHT_FAULTS, run_try, lambda _: None).shrink(error)
    assert (experiment.reproduced, experiment.tries, experiment.inconclusive) == (3, 5, 2)


def test_fault_gets_no_credit_for_an_error_that_came_before_it() -> None:
    passed = working().verdict()
    failed = attrs.evolve(passed, result=Result.FAILED, findings=[attrs.evolve(error_after(None), needs_no_fault=True)])
    _, experiment = Shrinker(EIGHT_FAULTS, lambda wanted, _: failed if wanted.faults else passed, lambda _: None).shrink(error_after(50))
    assert (experiment.reproduced, experiment.needs_faults) == (0, False)


def test_error_that_never_recurs_keeps_its_short_plan() -> None:
    targets, experiment, try_count = shrunk(error_after(80), lambda *_: False)
    assert (targets, experiment.reproduced, try_count <= MAX_TRIES + COUNTED_TRIES) == (["n8"], 0, True)


@pytest.mark.parametrize("line", ['plan = "own.plan"', 'scenario = "leader-crash"', "overlap = 2", "outage = 30"])
def test_command_of_a_short_plan_replaces_the_faults_of_any_file(tmp_path: Path, line: str) -> None:
    (tmp_path / "own.plan").write_text("0 ms +1 kill n1")
    (tmp_path / "short.plan").write_text("trial\n0 ms +1 pause n2")
    (tmp_path / "chaos.toml").write_text(f'run = "app"\n{line}')
    for options, expected in ((["--plan", str(tmp_path / "short.plan")], ["pause n2"]), (["--faults", "none"], [])):
        context = chaos.make_context("chaos", ["--config", str(tmp_path / "chaos.toml"), *options])
        check_application_options(context)
        assert [str(step.fault) for step in fixed_plan(context, seed=1)] == expected


def test_command_with_a_line_break_can_be_pasted() -> None:
    text = "echo 'a\\b'\necho \x1bc"
    line = printable(command_line(chaos.make_context("chaos", ["--run", text]), seed=1, without=["--seed"]))
    printed = subprocess.run(["bash", "-c", f"printf %s {line.partition('--run ')[2]}"], capture_output=True, text=True, check=True)
    assert printed.stdout == text

"""Tests `raftkafka chaos-merge`."""

from __future__ import annotations

import json
from pathlib import Path
from xml.etree import ElementTree

import attrs
import pytest
from click.testing import CliRunner

from jepsen_like.application.reports.files import write_reports
from jepsen_like.application.selection import Shard
from jepsen_like.application.short_plans import ShortPlan
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from raftkafka.base.errors import ErrorCode
from raftkafka.cli.commands import commands
from tests.jepsen_like.application.build import working
from tests.jepsen_like.application.test_reports import losing, report_of


def write_shard(root: Path, number: int, *, total: int = 2, seed: int = 1, fails: bool = False, planned=(1, 2), **changes) -> Path:
    """Writes the report of a shard. Trial N belongs to shard N."""
    report = losing() if fails else report_of(working().verdict())
    trials = []
    for each in planned:
        trial = TrialResult(name=f"plan/{each}", purpose="a <crash>", is_essential=True, outcome=TrialOutcome.ELSEWHERE)
        if each == number:
            trial = attrs.evolve(trial, outcome=TrialOutcome.FAILED if fails else TrialOutcome.RECOVERED, recovery_s=1, began_s=10)
        trials.append(trial)
    plans = [ShortPlan(faults=(), file="error-1.plan", command="raftkafka chaos --plan elsewhere/error-1.plan")] if fails else []
    folder = root / "shards" / str(len(list(root.glob("shards/*"))))
    folder.mkdir(parents=True)
    (folder / "error-1.plan").touch()
    verdict = attrs.evolve(report.verdict, trials=trials)
    write_reports(attrs.evolve(report, verdict=verdict, seed=seed, shard=Shard(number, total), short_plans=plans, **changes), folder)
    return folder


def merge(root: Path):
    return CliRunner().invoke(commands, ["chaos-merge", str(root), "--output", str(root / "merged")], catch_exceptions=False)


def test_passed_shards_pass_and_can_be_merged_again(tmp_path: Path) -> None:
    write_shard(tmp_path, 1)
    write_shard(tmp_path, 2)
    for result in (merge(tmp_path), merge(tmp_path)):
        assert (result.exit_code, "2 trials: 2 recovered" in result.output) == (0, True), result.output


@pytest.mark.parametrize(("missed_count", "exit_code"), [(1, 0), (2, 3)])
def test_result_is_unknown_if_the_trials_of_all_shards_have_missed(tmp_path: Path, missed_count: int, exit_code: int) -> None:
    paths = [write_shard(tmp_path, number) / "report.json" for number in (1, 2)]
    for path in paths[:missed_count]:
        path.write_text(path.read_text().replace('"recovered"', '"not-tested"'))
    assert merge(tmp_path).exit_code == exit_code


def test_failure_is_in_every_report_with_a_plan_that_exists(tmp_path: Path) -> None:
    write_shard(tmp_path, 1)
    write_shard(tmp_path, 2, fails=True)
    assert merge(tmp_path).exit_code == 1
    [folder] = (tmp_path / "merged").iterdir()
    for name in ("report.txt", "report.html", "summary.md"):
        assert str(folder / "shard-2/error-1.plan") in (folder / name).read_text()
    [finding] = json.loads((folder / "report.json").read_text())["findings"]
    assert (folder / finding["short_plan"]["file"]).exists()
    [suite] = ElementTree.parse(folder / "junit.xml").findall("testsuite[@name='trials']")
    assert [(case.get("name"), case[0].tag) for case in suite] == [("plan/1 (seed 1)", "system-out"), ("plan/2 (seed 1)", "failure")]


def test_missing_shard_of_one_seed_makes_the_result_unknown(tmp_path: Path) -> None:
    for number, seed in ((1, 1), (2, 1), (1, 2)):
        write_shard(tmp_path, number, seed=seed)
    result = merge(tmp_path)
    assert (result.exit_code, "shard 2/2 is missing" in result.output, "1 unknown, 1 passed" in result.output) == (3, True, True)


def test_essential_trial_that_its_shard_did_not_plan_makes_the_result_unknown(tmp_path: Path) -> None:
    write_shard(tmp_path, 1)
    write_shard(tmp_path, 2, planned=[1])
    result = merge(tmp_path)
    assert (result.exit_code, "essential trials: plan/2" in result.output) == (3, True)


@pytest.mark.parametrize(
    "other",
    [
        {"number": 2, "facts": {**losing().facts, "selection": "--skip plan/2"}},
        {"number": 1},
        {"number": 2, "total": 3},
        {"number": 2, "facts": {"command": "another service"}},
    ],
)
def test_shards_of_different_runs_are_rejected(tmp_path: Path, other) -> None:
    write_shard(tmp_path, 1)
    write_shard(tmp_path, **other)
    assert (merge(tmp_path).exit_code, list(tmp_path.glob("merged/*"))) == (2, [])


@pytest.mark.parametrize(
    ("name", "text"), [("report.json", "{"), ("report.json", "[]"), ("report.json", '{"shard": "2/2"}'), ("junit.xml", "")]
)
def test_damaged_report_is_rejected(tmp_path: Path, name: str, text: str) -> None:
    write_shard(tmp_path, 1)
    (write_shard(tmp_path, 2) / name).write_text(text)
    assert (merge(tmp_path).exit_code, list(tmp_path.glob("merged/*"))) == (2, [])


def test_warning_of_several_shards_and_clients_is_explained_once(tmp_path: Path) -> None:
    for number in (1, 2):
        run = working()
        run.fetch(21, 50, client=f"reader-{number}", error=ErrorCode.OFFSET_OUT_OF_RANGE)
        run.fetch(22, 0, 3, client=f"reader-{number}")
        write_reports(attrs.evolve(report_of(run.verdict()), seed=1, shard=Shard(number, 2)), write_shard(tmp_path, number))
    assert "0 errors and 1 warning " in merge(tmp_path).output
    [folder] = (tmp_path / "merged").iterdir()
    assert (folder / "report.txt").read_text().count("WARNING offset-reset") == 1
    assert len(json.loads((folder / "report.json").read_text())["findings"]) == 2

"""A student can repeat one run of a lab or a project by its name, and view it even if it passes."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from raftkafka.teaching.labs.catalog import load_exercises
from raftkafka.teaching.labs.grader import check
from tests.teaching.labs.projects.bugs import BUGS, SOLUTIONS, edited
from tests.teaching.labs.solutions import CORRECT
from tests.teaching.labs.test_commands import lab

pytestmark = pytest.mark.slow

EXERCISES = load_exercises()
VOTES_TWICE = edited("raft", (" and is_free", ""))


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LC_ALL", "C.UTF-8")
    monkeypatch.delenv("RAFTKAFKA_LABS", raising=False)


@pytest.mark.parametrize(
    ("exercise", "name", "stage"),
    [("raft", "figure-8", 2), ("raft", "random-1-77", 1), ("vote", "scenario-2", None), ("vote", "random-3", None)],
)
def test_passing_run_has_a_trace_and_no_score(exercise: str, name: str, stage: int | None) -> None:
    report = check(EXERCISES[exercise], {**SOLUTIONS, **CORRECT}[exercise], case=name, stages=[3])
    assert (report.passed, report.case, report.runs) == (True, name, [{"name": name, "stage": stage, "passed": True}])
    assert (report.trace["verdict"], report.trace["violations"]) == ("passed", [])
    assert "is not a score" in report.text
    assert "/100" not in report.text


def test_failing_random_run_is_named_and_can_be_repeated() -> None:
    source = BUGS["raft: followers never apply"].source
    full = check(EXERCISES["raft"], source, seeds=1, stages=[2])
    assert {"name": "random-2-1", "stage": 2, "passed": False} in full.runs
    assert "failed: random-2-1" in full.text
    single = check(EXERCISES["raft"], source, case="random-2-1")
    assert (single.status, len(single.trace["violations"])) == ("failed", 1)


def test_command_in_a_failing_report_repeats_the_failure() -> None:
    Path("my raft.py").write_text(VOTES_TWICE, encoding="utf-8")
    full = lab("check", "--stage", "1", "--seeds", "0")
    command = re.search(r"To repeat only this run: .* lab (check .*)", full.output)[1]
    single = lab(*shlex.split(command))
    assert single.exit_code == 1
    assert "although it had voted for" in " ".join(single.output.split())
    assert Path("my raft.run.html").absolute().as_uri() in single.output
    assert sorted(path.name for path in Path().glob("*.html")) == ["my raft.failure.html", "my raft.run.html"]


def test_unknown_name_lists_the_names_and_keeps_the_page() -> None:
    Path("raft.py").write_text(SOLUTIONS["raft"], encoding="utf-8")
    Path("raft.run.html").write_text("earlier")
    result = lab("check", "raft.py", "--case", "figure8")
    assert (result.exit_code, Path("raft.run.html").read_text()) == (1, "earlier")
    assert all(name in result.stderr for name in ("'figure8'", "figure-8", "random-3-1"))


@pytest.mark.parametrize("name", ["", "random-5-1", "random-1-0", "random-1-x", "random-1-" + "9" * 5000], ids=range(5))
def test_name_of_no_run_is_rejected(name: str) -> None:
    assert check(EXERCISES["raft"], SOLUTIONS["raft"], case=name).status == "unknown-case"

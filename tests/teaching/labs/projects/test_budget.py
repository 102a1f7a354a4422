"""A solution cannot shorten the search and keep full points, and a lecturer sets what a search that does not pass costs."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.projects import run
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.projects.grader import first_failure
from raftkafka.teaching.labs.projects.search import budget
from raftkafka.teaching.labs.projects.search.budget import Budget
from raftkafka.teaching.labs.projects.trials import Trials
from raftkafka.teaching.labs.solution import StudentCode
from tests.teaching.labs.projects.designs import SOLUTIONS, edited

pytestmark = pytest.mark.slow

RAFT = PROJECTS["raft"]
SMALL = attrs.evolve(RAFT, stages=[attrs.evolve(RAFT.stages[0], cases=RAFT.stages[0].cases[:1], search_steps_per_seed=8_000)])
"""A project with one stage, which has one case and a short search."""
START = "        self.env = env\n"
ON_TIMER = "    def on_timer(self, name):\n"
WITH_LOOP = edited("raft", (START, f"{START}        for _ in range(100_000):\n            pass\n"))
WITH_LOOP_IN_MODULE = edited("raft", ("HEARTBEAT_MS = 50\n", "HEARTBEAT_MS = 50\nfor _ in range(100_000):\n    pass\n"))
WITH_PADDING = edited("raft", ("term=self.disk.current_term, **fields", "term=self.disk.current_term, padding=[0] * 900, **fields"))
WITH_IDLE_TIMER = edited(
    "raft",
    (START, f"{START}        env.set_timer('idle', 1)\n"),
    (ON_TIMER, f"{ON_TIMER}        if name == 'idle':\n            self.env.set_timer('idle', 1)\n"),
)


@pytest.fixture(autouse=True)
def low_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budget, "MIN_LIMIT", 0)
    monkeypatch.setattr(budget, "LIMIT_PER_SEED", 10_000)


def searched(source: str, limits: Budget) -> list[str]:
    return [trial.name for trial, _ in Trials(RAFT, StudentCode(source, "mine.py")).searched(1, limits)]


def test_loop_does_not_change_the_schedules() -> None:
    with_loop = edited("raft", (START, f"{START}        for _ in range(20_000):\n            pass\n"))
    assert searched(with_loop, Budget(5_000, limit=10**6)) == searched(SOLUTIONS["raft"], Budget(5_000, limit=10**6))


def test_wasteful_solution_is_searched_beyond_the_budget() -> None:
    assert len(searched(WITH_IDLE_TIMER, Budget(3_000, limit=10**6))) == 2


def test_schedule_without_a_verdict_does_not_count(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run, "MAX_STEPS", 100)
    monkeypatch.setattr(run, "MAX_STEPS_PER_SECOND", 50)
    limits = Budget(4_000, limit=5_000)
    assert len(searched(SOLUTIONS["raft"], limits)) > 40
    assert limits.schedules < 10


@pytest.mark.parametrize(
    ("source", "advice"),
    [(WITH_LOOP, "loops"), (WITH_LOOP_IN_MODULE, "loops"), (WITH_PADDING, "messages"), (WITH_IDLE_TIMER, "timers")],
    ids=["loop", "loop in the module", "long messages", "idle timer"],
)
def test_search_that_is_cut_short_does_not_earn_full_points(source: str, advice: str) -> None:
    report = check(SMALL, source, seeds=1)
    assert (report.status, report.score, report.is_safe) == ("failed", 80, None), report.text
    assert "may have missed a mistake" in report.summary and advice in report.summary


def test_matrix_sees_a_search_that_is_cut_short() -> None:
    assert first_failure(SMALL, SOLUTIONS["raft"], seeds=1) is None
    assert first_failure(SMALL, WITH_LOOP, seeds=1).case == "search"


def test_penalty_sets_the_most_that_the_stage_earns() -> None:
    report = check(SMALL, WITH_LOOP, seeds=1, search_penalty=70)
    assert report.score == 30
    assert "at most 30 %" in report.text

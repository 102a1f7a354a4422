"""Tests the cooperative scheduler, which runs long tasks in steps under one shared budget of a few milliseconds."""

from __future__ import annotations

from collections.abc import Iterator

from raftkafka.base.never import NEVER_MS
from raftkafka.base.scheduler import BUDGET_US, CooperativeScheduler


def counting(seen: list[str], name: str, *, steps: int, step_us: int = 1_000) -> Iterator[int]:
    for number in range(steps):
        seen.append(f"{name}{number}")
        yield step_us


def test_all_tasks_share_one_budget() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()
    scheduler.add(counting(seen, "a", steps=5))
    scheduler.add(counting(seen, "b", steps=5))
    scheduler.run(0)
    assert len(seen) == BUDGET_US // 1_000
    assert scheduler.spent_us == BUDGET_US


def test_long_task_does_not_block_a_short_one() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()
    scheduler.add(counting(seen, "long", steps=1_000))
    scheduler.add(counting(seen, "short", steps=1))
    scheduler.run(0)
    assert seen[:3] == ["long0", "short0", "long1"]


def test_deadline_is_immediate_while_tasks_remain() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()
    assert scheduler.next_deadline_ms() == NEVER_MS
    task = scheduler.add(counting(seen, "a", steps=9))
    for now_ms in range(3):
        assert scheduler.next_deadline_ms() == 0
        scheduler.run(now_ms)
    assert len(seen) == 9
    assert task not in scheduler
    assert scheduler.next_deadline_ms() == NEVER_MS


def test_zero_cost_steps_do_not_use_the_budget() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()
    scheduler.add(counting(seen, "a", steps=100, step_us=0))
    scheduler.run(0)
    assert len(seen) == 100


def test_cancelled_task_runs_no_further_step_even_if_it_cancels_itself() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()

    def cancels_itself() -> Iterator[int]:
        scheduler.cancel(own)
        seen.append("once")
        yield 10
        seen.append("never")

    own = scheduler.add(cancels_itself())
    other = scheduler.add(counting(seen, "a", steps=3, step_us=BUDGET_US))
    scheduler.run(0)
    scheduler.cancel(other)
    scheduler.run(1)
    assert seen == ["once", "a0"]


def test_task_may_add_another_task() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()

    def begins_another() -> Iterator[int]:
        scheduler.add(counting(seen, "next", steps=1))
        yield 10

    scheduler.add(begins_another())
    scheduler.run(0)
    assert seen == ["next0"]


def test_begin_finishes_a_short_task_inline_and_schedules_a_long_one() -> None:
    scheduler, seen = CooperativeScheduler(), list[str]()
    scheduler.begin(counting(seen, "short", steps=1))
    assert (seen, len(scheduler)) == (["short0"], 0)
    scheduler.begin(counting(seen, "long", steps=10))
    assert len(scheduler) == 1
    scheduler.run(0)
    scheduler.run(0)
    assert seen[-1] == "long9"

"""Long work is done in bits, a few milliseconds at a time for all of it together."""

from __future__ import annotations

from collections.abc import Iterator

from raftkafka.base.never import NEVER_MS
from raftkafka.base.slices import BUDGET_US, Slices


def counting(seen: list[str], name: str, *, bits: int, bit_us: int = 1_000) -> Iterator[int]:
    for number in range(bits):
        seen.append(f"{name}{number}")
        yield bit_us


def test_one_budget_holds_for_all_works_together() -> None:
    slices, seen = Slices(), list[str]()
    slices.add(counting(seen, "a", bits=5))
    slices.add(counting(seen, "b", bits=5))
    slices.run(0)
    assert len(seen) == BUDGET_US // 1_000
    assert slices.spent_us == BUDGET_US


def test_a_long_work_holds_up_no_short_one() -> None:
    slices, seen = Slices(), list[str]()
    slices.add(counting(seen, "long", bits=1_000))
    slices.add(counting(seen, "short", bits=1))
    slices.run(0)
    assert seen[:3] == ["long0", "short0", "long1"]


def test_it_wants_to_go_on_at_once_until_nothing_is_left() -> None:
    slices, seen = Slices(), list[str]()
    assert slices.next_deadline_ms() == NEVER_MS
    work = slices.add(counting(seen, "a", bits=9))
    for now_ms in range(3):
        assert slices.next_deadline_ms() == 0
        slices.run(now_ms)
    assert len(seen) == 9
    assert work not in slices
    assert slices.next_deadline_ms() == NEVER_MS


def test_a_bit_that_costs_nothing_does_not_end_the_run() -> None:
    slices, seen = Slices(), list[str]()
    slices.add(counting(seen, "a", bits=100, bit_us=0))
    slices.run(0)
    assert len(seen) == 100


def test_a_cancelled_work_does_no_further_bit_also_when_it_cancels_itself() -> None:
    slices, seen = Slices(), list[str]()

    def cancels_itself() -> Iterator[int]:
        slices.cancel(own)
        seen.append("once")
        yield 10
        seen.append("never")

    own = slices.add(cancels_itself())
    other = slices.add(counting(seen, "a", bits=3, bit_us=BUDGET_US))
    slices.run(0)
    slices.cancel(other)
    slices.run(1)
    assert seen == ["once", "a0"]


def test_a_work_may_begin_another_one() -> None:
    slices, seen = Slices(), list[str]()

    def begins_another() -> Iterator[int]:
        slices.add(counting(seen, "next", bits=1))
        yield 10

    slices.add(begins_another())
    slices.run(0)
    assert seen == ["next0"]


def test_short_work_is_done_when_begin_returns_and_a_long_one_goes_on() -> None:
    slices, seen = Slices(), list[str]()
    slices.begin(counting(seen, "short", bits=1))
    assert (seen, len(slices)) == (["short0"], 0)
    slices.begin(counting(seen, "long", bits=10))
    assert len(slices) == 1
    slices.run(0)
    slices.run(0)
    assert seen[-1] == "long9"

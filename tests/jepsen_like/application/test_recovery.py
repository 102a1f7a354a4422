"""Tests when an application counts as recovered from a fault of the brokers, and what a slow or missing recovery means for the verdict."""

from __future__ import annotations

import math

import pytest

from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.resumption import InputTimes, activities_since, processing_resumed_s, regular_work_of
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.verdict import Ending, Result
from tests.jepsen_like.application.build import INVOICES, ORDERS, Run, working

NEVER = math.inf
FAILOVER_S = 12


def copying() -> Run:
    """Returns a run whose application has fetched, written and committed two inputs before the fault."""
    run = Run()
    run.seen.measured = Measurements(commit_interval_s=1)
    for offset in range(2):
        run.feed(1 + offset, "a")
        run.fetch(1.1 + offset, offset, offset + 1)
        run.send(1.2 + offset, "a", partition=INVOICES)
        run.commit(1.3 + offset, offset + 1)
    return run


def resumed(run: Run) -> dict[str, float]:
    return {each.text: each.resumed_s for each in activities_since(run.seen, regular_work_of(run.seen), FAILOVER_S)}


def test_each_part_of_the_work_must_resume() -> None:
    run = copying()
    run.feed(FAILOVER_S + 1, "b")
    assert resumed(run) == {"fetch orders-0": NEVER, "commit orders-0 for group g": NEVER, "write to invoices": NEVER}
    run.fetch(20, 2, 3)
    run.send(21, "b", partition=INVOICES)
    run.commit(22, 3)
    # The partition had nothing new in the first second.
    assert resumed(run) == {"fetch orders-0": 19, "commit orders-0 for group g": 21, "write to invoices": 21}


def test_repeated_offset_and_failed_write_are_no_progress() -> None:
    run = copying()
    run.feed(13, "b")
    run.commit(14, 2)
    run.send(15, "b", partition=INVOICES, responds=False)
    assert set(resumed(run).values()) == {NEVER}


@pytest.mark.parametrize(("other_group_began_s", "expected_s"), [(3, NEVER), (11, 14)])
def test_only_a_new_group_can_take_the_place_of_one_that_no_longer_commits(other_group_began_s: float, expected_s: float) -> None:
    run = copying()
    run.feed(13, "b")
    for at_s, offset in ((other_group_began_s, 2), (15, 3)):
        run.commit(at_s, offset)
        run.seen.commits[-1].group = "other"
    assert resumed(run)["commit orders-0 for group g"] == expected_s


def test_partition_without_new_records_is_not_awaited() -> None:
    assert list(resumed(copying())) == ["write to invoices"]


@pytest.mark.parametrize("responds", [True, False])
def test_write_is_due_only_after_a_failed_attempt(responds: bool) -> None:
    run = copying()
    run.send(11, "b", partition=INVOICES, responds=responds)
    (write,) = activities_since(run.seen, regular_work_of(run.seen), FAILOVER_S)
    assert (write.resumed_s, write.is_due) == (NEVER, not responds)


def test_only_the_busiest_topic_is_awaited() -> None:
    run = Run()
    for second in range(1, 6):
        run.send(second, "a", partition=INVOICES if second > 2 else ORDERS)
    assert list(resumed(run)) == ["write to invoices"]


def test_topic_that_is_written_rarely_is_not_awaited() -> None:
    run = Run()
    run.send(1, "a dead letter")
    assert resumed(run) == {}


@pytest.mark.parametrize(
    ("done_s", "expected_s"),
    [
        ([13.5, 14.5, 15.5, 16.5, 17.5, 18.5], 13.5),
        ([NEVER, 14.5, 15.5, 16.5, 17.5, 18.5], 14.5),
        ([13.5, 14.5, NEVER, 16.5, 17.5, NEVER], NEVER),
        ([13.5, 14.5, 75, 16.5, 17.5, 75], 73),
    ],
    ids=["at once", "one input is lost", "one partition is blocked", "one partition is late"],
)
def test_consecutive_inputs_must_be_processed(done_s: list[float], expected_s: float) -> None:
    inputs = [InputTimes(sent_s=13 + number, done_s=each) for number, each in enumerate(done_s)]
    assert processing_resumed_s(inputs, FAILOVER_S, count=3) == expected_s


def test_inputs_from_before_the_failover_show_no_recovery() -> None:
    inputs = [InputTimes(sent_s=second, done_s=second + 0.1) for second in range(FAILOVER_S)]
    assert processing_resumed_s(inputs, FAILOVER_S, count=3) == NEVER


@pytest.mark.parametrize(
    ("took_s", "usual_s", "has_resumed", "result", "findings"),
    [
        (3, 0, True, Result.PASSED, []),
        (59, 0, True, Result.PASSED, ["slow-recovery"]),
        (59, 120, True, Result.PASSED, []),
        (420, 0, False, Result.FAILED, ["stopped-working"]),
    ],
    ids=["quick", "slow", "slow without faults too", "never"],
)
def test_slow_recovery_is_a_warning_and_none_is_an_error(took_s, usual_s, has_resumed, result, findings) -> None:
    run = working()
    recovery = Recovery(
        fault_s=10, absent_nodes=(1,), since_s=12, took_s=took_s, usual_s=usual_s, has_resumed=has_resumed, slowest_activity="fetch a-0"
    )
    verdict = run.verdict(Ending(recoveries=[recovery]))
    assert (verdict.result, [finding.kind.name for finding in verdict.findings]) == (result, findings)
    assert all("without node 1" in finding.example and finding.faults == [(run.fault, 1)] for finding in verdict.findings)
    assert verdict.recoveries_s == ({run.fault: took_s} if has_resumed else {})

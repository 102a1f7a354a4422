"""Tests which exits and stalls a run excuses, and what its coverage tables say."""

from __future__ import annotations

import attrs
import pytest

from jepsen_like.application.cells import REQUESTS, Cell
from jepsen_like.application.checks.lifecycle import check_processes
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import End, FaultSpan, Process
from jepsen_like.application.reports.coverage_tables import coverage_from_json, coverage_json, coverage_text
from jepsen_like.application.trial_results import TrialOutcome, TrialResult, cell_results
from jepsen_like.application.verdict import Ending, Result
from raftkafka.base.errors import ErrorCode
from tests.jepsen_like.application.build import Run, working


def exit_in(run: Run, kind: str, *, started_s: float = 0, **fault) -> list[tuple[str, str]]:
    run.seen.measured = Measurements(send_interval_s=0.3)
    run.seen.faults.append(FaultSpan(kind=kind, text="", at_s=30, until_s=45, trial="a", **fault))
    run.seen.processes.append(Process(instance=1, at_s=started_s, until_s=40, end=End.EXITED, exit_code=1, may_fail=True))
    return [(incident.kind.name, incident.kind.cause) for incident in check_processes(run.seen)]


def out_of_order_after(delay_s: float) -> Run:
    run = working()
    run.send(31, "a", sequence=0, error=ErrorCode.NOT_LEADER_OR_FOLLOWER, stored=False)
    run.send(31 + delay_s, "b", sequence=1, error=ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, stored=False)
    return run


@pytest.mark.parametrize("kind", ["offline-partition", "incomplete-metadata", "kill-instance-in-outage"])
def test_no_outage_excuses_an_exit_after_a_wrong_sequence_number(kind: str) -> None:
    assert exit_in(out_of_order_after(5), kind) == [("application-crashed", "protocol-violation")]


@pytest.mark.parametrize(("delay_s", "kind"), [(0.01, "offline-partition"), (5, "truncate-and-regrow")], ids=["in flight", "truncated"])
def test_client_is_not_blamed_for_a_gap_that_it_could_not_know(delay_s: float, kind: str) -> None:
    assert exit_in(out_of_order_after(delay_s), kind) == [("exited-in-outage", "")]


def test_prolonged_error_excuses_an_exit() -> None:
    assert exit_in(working(), "inject-error", is_prolonged=True) == [("exited-in-outage", "")]


def test_fault_during_a_start_excuses_only_the_process_that_is_starting() -> None:
    assert exit_in(working(), "inject-error", disturbs_restart=True, started_s=35) == [("exited-in-outage", "at-start")]
    assert exit_in(working(), "inject-error", disturbs_restart=True) == [("application-crashed", "")]


@pytest.mark.parametrize(("took_s", "is_mentioned"), [(60, False), (289, True)])
def test_stall_of_minutes_is_in_the_line_of_the_verdict(took_s: float, is_mentioned: bool) -> None:
    stall = Recovery(fault_s=10, absent_nodes=(), since_s=15, took_s=took_s, usual_s=0, has_resumed=True, slowest_activity="work")
    verdict = working().verdict(Ending(recoveries=[stall]))
    assert verdict.result is Result.PASSED
    assert (f"{took_s} s" in verdict.reason, "--max-outage" in verdict.reason) == (is_mentioned, is_mentioned)


def test_cell_passes_only_if_its_fault_has_hit_and_no_trial_of_it_has_failed() -> None:
    lost, slow, one, other = (Cell(REQUESTS, "Fetch", *each) for each in [("lost", ""), ("slow", ""), ("error", "A"), ("error", "B")])

    def job(outcome: TrialOutcome, *hit: Cell):
        trial = TrialResult(name="a", purpose="", is_essential=False, outcome=outcome)
        return coverage_json(cell_results([lost, slow, one, other], [trial], [attrs.evolve(Run().fault, trial="a", cells=hit)]))

    jobs = job(TrialOutcome.FAILED, lost) + job(TrialOutcome.RECOVERED, lost, one) + job(TrialOutcome.NOT_TESTED, slow)
    lines = [" ".join(line.split()) for line in coverage_text(coverage_from_json(jobs), 120)]
    assert lines[2:4] == ["request error lost slow", "Fetch passed 1/2 failed not tested"]


def test_report_of_a_crash_in_the_first_fault_does_not_deny_that_fault() -> None:
    run = Run()
    run.send(9, "a")
    run.send(10.2, "b")
    run.send(10.5, "c", error=ErrorCode.KAFKA_STORAGE_ERROR, stored=False)
    run.seen.processes.append(Process(instance=1, at_s=0, until_s=11, end=End.EXITED, exit_code=1))
    verdict = run.verdict()
    assert verdict.result is Result.FAILED
    assert (verdict.reason.endswith("for 1 client."), verdict.doubts) == (True, [])

"""Tests after which fault a report says that a loss began, and that it tells a backlog from a loss."""

from __future__ import annotations

import json

import pytest

from jepsen_like.application.observations import End, FaultSpan, Process
from jepsen_like.application.reports.ci_reports import report_json
from jepsen_like.application.reports.text_report import report_text
from jepsen_like.application.selection import Allowance
from jepsen_like.application.verdict import Criteria, Ending, Verdict
from tests.jepsen_like.application.build import Run
from tests.jepsen_like.application.pipelines import IDS, A, B, C, D, causes, fetched_four, pipeline_of, verdict, write
from tests.jepsen_like.application.test_reports import report_of


def kill(run: Run, at_s: float) -> FaultSpan:
    """Kills the latest process, and starts another one."""
    processes = run.seen.processes
    if not processes:
        processes.append(Process(instance=1, at_s=0))
    processes[-1].until_s = at_s
    processes[-1].end = End.KILLED
    processes.append(Process(instance=1, at_s=at_s + 0.3))
    run.seen.faults.append(FaultSpan(kind="kill-instance", text="kill instance 1", at_s=at_s - 0.1, until_s=at_s + 1, instance=1))
    return run.seen.faults[-1]


def faults_of(found: Verdict) -> list[tuple[FaultSpan | None, int]]:
    return [cause for finding in found.findings if finding.kind.name == "input-lost" for cause in finding.faults]


@pytest.mark.parametrize("second_kill_s", [22.5, 27], ids=["at once", "later"])
def test_skipped_redelivery_belongs_to_the_kill_before_it(second_kill_s: float) -> None:
    run = fetched_four()
    write(run, 20.1, A, B)
    first = kill(run, 20.5)
    run.fetch(21, 2, 4)
    write(run, 21.5, D)
    run.commit(22, 4)
    kill(run, second_kill_s)
    found = verdict(run)
    assert (causes(found), faults_of(found)) == ({"input-lost skipped-redelivery": 1}, [(first, 1)])


def test_record_that_was_only_prefetched_before_belongs_to_the_kill_after_its_commit() -> None:
    run = fetched_four()
    write(run, 20.1, A, B)
    kill(run, 20.5)
    run.fetch(21, 2, 4)
    run.commit(21.1, 4)
    second = kill(run, 21.7)
    found = verdict(run)
    assert (causes(found), faults_of(found)) == ({"input-lost committed-before-processing": 2}, [(second, 2)])


def stuck_after_the_first_fault() -> Run:
    """Returns a run whose consumer fetches nothing after the first of two faults."""
    run = Run()
    run.seen.faults.append(FaultSpan(kind="pause", text="pause node 2", at_s=30, until_s=35, nodes=(2,)))
    run.seen.healed_s = 35
    run.feed(1, [A])
    run.join(2)
    run.fetch(3, 0, 1)
    write(run, 4, A)
    run.commit(5, 1)
    run.fetch(12, 1)
    for at_s, record_id in ((20, B), (32, C), (40, D)):
        run.feed(at_s, [record_id])
    return run


def test_whole_gap_belongs_to_the_fault_after_which_it_began() -> None:
    run = stuck_after_the_first_fault()
    assert faults_of(verdict(run)) == [(run.fault, 3)]


def test_no_fault_is_needed_only_for_a_loss_before_the_first_one() -> None:
    run = Run()
    run.seen.healed_s = 15
    run.feed(1, [A, B])
    run.fetch(2, 0, 2)
    run.commit(3, 2)
    run.feed(40, [C, D])
    run.fetch(41, 2, 4)
    run.commit(42, 4)
    found = verdict(run, lines=[[B], [D]])
    assert faults_of(found) == [(None, 1), (run.fault, 1)]
    text = report_text(report_of(found))
    assert (text.count("none is needed"), text.count("Also after   kill at 10.0 s")) == (1, 1)


def test_uncommitted_inputs_are_a_backlog_and_the_stall_is_the_first_error() -> None:
    found = verdict(stuck_after_the_first_fault())
    assert [error.kind.title for error in found.errors] == ["stopped-working", "input-backlog"]
    report = report_of(found)
    assert "input-lost" not in report_text(report)
    backlog = json.loads(report_json(report))["findings"][0]
    assert (backlog["kind"], backlog["backlog"]) == ("input-lost", True)


@pytest.mark.parametrize("name", ["input-lost", "input-backlog"])
def test_backlog_is_allowed_by_both_names(name: str) -> None:
    run = stuck_after_the_first_fault()
    pipeline = pipeline_of(run)
    found = run.verdict(Ending(pipeline=pipeline), Criteria(outputs=pipeline.outputs, allowed=[Allowance(name, None)]))
    assert [error.kind.title for error in found.errors] == ["stopped-working"]


def test_committed_inputs_are_lost_although_the_consumer_is_stuck_too() -> None:
    run = fetched_four()
    run.seen.healed_s = 30
    write(run, 21, A)
    run.commit(22, 2)
    run.feed(23, ["no id"])
    assert {error.kind.title: error.count for error in verdict(run).errors} == {
        "input-lost": 1,
        "input-backlog": len(IDS) - 2,
        "stopped-working": 1,
    }

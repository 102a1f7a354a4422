"""The parts of a run on a busy machine: busy loops, faults at fixed intervals, and the events in the nodes' logs."""

from __future__ import annotations

import os
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen_like.chaos.busy_loops import busy_loops
from jepsen_like.chaos.clients.worker import WorkloadSettings
from jepsen_like.chaos.options import Options
from jepsen_like.chaos.reporting.node_events import event_counts, late_fencings, node_events
from jepsen_like.chaos.reporting.verdicts import Finding, Report, Status, verdicts_of
from jepsen_like.chaos.run import run_chaos
from jepsen_like.checker import check
from raftkafka.cli.chaos_commands import chaos
from raftkafka.cluster.faults.plans import faults_named, random_plan
from raftkafka.cluster.process_control.process_table import command_line_of
from raftkafka.cluster.waiting import wait_until
from tests.balancing import NO_BALANCING
from tests.jepsen_like.checker.build import Script

START_S = datetime(2026, 1, 1, 12, tzinfo=UTC).timestamp()
LOG = """\
2026-01-01T11:59:59.000000Z info    [node 1] controller-active node=1 epoch=1 offset=0
2026-01-01T12:01:30.000000Z info    [node 1] broker-fenced node=2 why='it is silent'
2026-01-01T12:00:05.500000Z info    [node 2] session-lost broker_epoch=4
2026-01-01T12:00:06.000000Z info    [node 1] broker-fenced node=3 why='it is silent'
2026-01-01T12:00:07.000000Z info    [node 1] became-leader partition=records-0 leader_epoch=1
Traceback (most recent call last):
""".splitlines()


def test_busy_loops_have_their_own_sessions_and_end_after_an_error() -> None:
    with pytest.raises(KeyError), busy_loops(2) as loops:  # noqa: PT012
        pids = [process.pid for process in loops.processes]
        assert [os.getsid(pid) for pid in pids] == pids
        raise KeyError
    assert [process.poll() is not None for process in loops.processes] == [True, True]


@pytest.mark.slow
def test_a_busy_loop_ends_when_its_parent_is_killed() -> None:
    program = "from jepsen_like.chaos.busy_loops import busy_loops\nwith busy_loops(1) as loops: input(f'{loops.processes[0].pid}\\n')"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        pid = int(parent.stdout.readline())
        wait_until(lambda: command_line_of(pid), what="the loop runs")
        parent.kill()
    wait_until(lambda: not command_line_of(pid), what="the loop ends")


def test_an_interval_of_a_minute_gives_one_fault_a_minute() -> None:
    assert [each.at_s for each in random_plan(seed=1, faults=faults_named("kill"), time_s=600, interval_s=60)] == list(range(30, 600, 60))


def test_no_fault_is_planned_for_none() -> None:
    assert random_plan(seed=1, faults=faults_named("none"), time_s=600) == ()


def test_events_since_the_start_are_listed_in_order_of_time() -> None:
    events = node_events(LOG, start_epoch_s=START_S)
    assert [(event.at_s, event.kind) for event in events] == [(5.5, "session-lost"), (6, "broker-fenced"), (90, "broker-fenced")]
    assert "fencings 2 (1), controller elections 0 (0), session lapses 1 (0)" in event_counts(events)


def test_a_fencing_after_the_warm_up_fails_a_run_with_a_valid_history() -> None:
    verdict = check(Script().send(0, (0, 7)).poll(1, (0, 7)).history())
    report = Report(options={}, version="", settings={}, notes=[], fault_log=[], crashes=[], seed=1)
    report.unprovoked_fencings = late_fencings(node_events(LOG, start_epoch_s=START_S))
    verdicts = verdicts_of(report, verdict)
    assert verdicts.availability == Finding(Status.FAILED, "A broker was fenced at 90 s although no fault was injected.")
    assert verdicts.exit_code == 1


@pytest.mark.slow
@pytest.mark.parametrize("options", [["--consumers", "share"], ["--rate", "5"], ["--workers", "0"], ["--pipelined-producers", "1"]])
def test_options_that_a_steady_load_would_ignore_are_rejected(options: list[str], tmp_path: Path) -> None:
    result = CliRunner().invoke(chaos, ["--steady-rate", "300", "--output", str(tmp_path), *options])
    assert result.exit_code == 2
    assert options[0] in result.output


@pytest.mark.slow
@pytest.mark.cluster
def test_a_steady_run_reports_its_records_and_the_fencing_of_a_killed_node(tmp_path: Path) -> None:
    workload = WorkloadSettings(workers=2, steady_records_per_s=300)
    done = run_chaos(Options(time_s=4, faults="kill", workload=workload, settings=NO_BALANCING, directory=tmp_path))
    report = (done.directory / "report.txt").read_text()
    assert done.exit_code == 0, report
    assert " 0 lost, 0 duplicated." in report
    assert report.count(" 0 missed, ") == 3
    assert "broker-fenced" in (done.directory / "events.txt").read_text()

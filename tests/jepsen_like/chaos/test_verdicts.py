"""The two verdicts of a run, and its exit code."""

from __future__ import annotations

from typing import Any

import pytest
from click.testing import CliRunner

from jepsen_like.chaos.comparison import Impact, impacts
from jepsen_like.chaos.reporting.availability_monitor import Sample, sampled_outages
from jepsen_like.chaos.reporting.verdicts import Report, Status, Verdicts, verdicts_of
from jepsen_like.checker import Outage
from jepsen_like.history import OpType
from raftkafka.cli.chaos_commands import chaos
from tests.jepsen_like.checker.build import Script

LONG_OUTAGE = (Outage(begin_s=6, end_s=80, subject="records-1", fault="pause"),)


def verdicts(script: Script, **facts: Any) -> Verdicts:
    return verdicts_of(Report(options={}, version="", settings={}, notes=[], fault_log=[], crashes=[], seed=1, **facts), script.verdict())


def valid() -> Script:
    return Script().send(0, (0, 7)).poll(1, (0, 7))


@pytest.mark.parametrize(
    ("limit_s", "status", "exit_code"), [(None, Status.NOT_CHECKED, 0), (74, Status.PASSED, 0), (10, Status.FAILED, 1)]
)
def test_long_outage_affects_only_availability(limit_s: float | None, status: Status, exit_code: int) -> None:
    found = verdicts(valid(), outages=LONG_OUTAGE, max_outage_s=limit_s)
    assert (found.safety.status, found.availability.status, found.exit_code) == (Status.PASSED, status, exit_code)
    assert "74.0 s (records-1, from 6.0 s, during pause)" in found.availability.reason


def test_unread_record_is_unknown_only_if_the_final_reads_did_not_finish() -> None:
    unread = valid().send(0, (1, 8))
    assert verdicts(unread).exit_code == 1
    found = verdicts(unread, unread_reason="the run was interrupted twice.")
    assert (found.exit_code, "because the run was interrupted twice." in found.safety.reason) == (3, True)


def test_lost_record_fails_a_run_that_was_not_read_back() -> None:
    lost = Script().send(0, (0, 7), (1, 8)).poll(1, (1, 8))
    assert verdicts(lost, unread_reason="the run was interrupted twice.").safety.status is Status.FAILED


def test_run_without_clients_takes_its_outages_from_the_samples() -> None:
    samples = [Sample(at_s=at_s, offline=offline, under_replicated=0) for at_s, offline in ((1, 0), (2, 1), (5, 0))]
    found = verdicts(Script(), has_own_clients=False, max_outage_s=2, outages=sampled_outages(samples, (), min_s=1))
    assert (found.safety.status, found.availability.status) == (Status.NOT_CHECKED, Status.FAILED)


def test_comparison_gives_each_fault_its_own_outage_and_errors() -> None:
    script = valid().nemesis("kill", "begin")
    script.recorder.complete(script.begin(2, "send", [["send", "x", 8]]), time_ns=script.now_ns, type=OpType.INFO, value=None, error="A, B")
    script.now_ns += 9_000_000_000
    script.send(3, (1, 9)).nemesis("kill", "end").nemesis("stop", "begin").send(3, (2, 10)).nemesis("stop", "end")
    assert impacts(script.history()) == [
        Impact(outage_s=pytest.approx(9, abs=0.1), errors=frozenset("AB")),
        Impact(outage_s=pytest.approx(0, abs=0.1), errors=frozenset()),
    ]


@pytest.mark.parametrize("limit", ["0", "-1", "nan"])
def test_limit_must_be_positive(limit: str) -> None:
    done = CliRunner().invoke(chaos, ["--max-outage", limit, "--list"])
    assert (done.exit_code, "not a positive number" in done.output) == (2, True)


def test_run_that_has_checked_nothing_does_not_say_passed() -> None:
    found = verdicts(Script(), has_own_clients=False)
    assert (found.status, found.exit_code) == (Status.NOT_CHECKED, 0)

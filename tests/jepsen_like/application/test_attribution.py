"""Tests what a report says about the cause of a finding, how it merges warnings, and which settings it advises."""

from __future__ import annotations

import itertools
import json

import attrs
import pytest

from jepsen_like.application import kinds
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.findings import Finding, Incident, attributed, findings_of
from jepsen_like.application.libraries import DEFAULTS, REMEDIES, settings_for
from jepsen_like.application.merged_warnings import with_merged_warnings
from jepsen_like.application.observations import End, FaultSpan, Partition, Process, Rejection
from jepsen_like.application.reports.ci_reports import report_json
from jepsen_like.application.reports.report import Report
from jepsen_like.application.verdict import Ending, Verdict
from tests.jepsen_like.application import pipelines
from tests.jepsen_like.application.build import working
from tests.jepsen_like.application.test_stalls import producing

PAUSE = FaultSpan(kind="pause", text="pause node 1", at_s=10, until_s=20)
KILL = FaultSpan(kind="kill", text="kill node 2", at_s=40, until_s=50)


def report_of(verdict: Verdict) -> Report:
    return Report(verdict=verdict, version="", facts={}, command="")


def cause_line(verdict: Verdict) -> str:
    return " ".join(report_of(verdict).details(verdict.findings[0])[0])


@pytest.mark.parametrize(("at_s", "expected"), [(5, "Fault none is needed"), (12, "Began after kill"), (80, "Began after kill")])
def test_only_an_occurrence_before_the_first_fault_needs_no_fault(at_s: float, expected: str) -> None:
    run = working()
    run.seen.rejections.append(Rejection(at_s=at_s, node_id=1, reason="an unknown version"))
    assert cause_line(run.verdict()).startswith(expected)


def test_fault_of_the_last_shutdown_is_unknown_unless_the_run_had_none() -> None:
    run = working()
    run.seen.processes.append(Process(instance=1, at_s=0, until_s=100, end=End.STOPPED, exit_code=1))
    assert cause_line(run.verdict()).startswith("Fault unknown")
    run.seen.faults.clear()
    assert cause_line(run.verdict()).startswith("Fault none is needed")


@pytest.mark.parametrize(("key", "kind"), [(b"k", kinds.KEY_MOVED), (None, kinds.SPREAD)])
def test_key_that_moves_during_a_fault_began_after_that_fault(key: bytes | None, kind: kinds.Kind) -> None:
    run = pipelines.fetched_four()
    pipelines.write(run, 9.6, *pipelines.IDS[:3], key=key)
    pipelines.write(run, 12, pipelines.D, key=key, partition=Partition("invoices", 1))
    [error] = pipelines.verdict(run, is_ordered=True).errors
    assert (error.kind, error.faults) == (kind, [(run.fault, 1)])


def found(*cases: tuple[kinds.Kind, FaultSpan | None]) -> list[Finding]:
    incidents = [Incident(kind=kind, client=None, fault=fault, at_s=30, example=fault.kind if fault else "") for kind, fault in cases]
    return findings_of(attributed(incidents, [PAUSE, KILL]))


def test_one_slow_failover_gives_one_warning() -> None:
    run = producing()
    run.send(40, "d", created_s=[10])
    recovery = Recovery(fault_s=10, absent_nodes=(1,), since_s=12, took_s=28, usual_s=0, has_resumed=True, slowest_activity="write")
    data = json.loads(report_json(report_of(run.verdict(Ending(recoveries=[recovery])))))
    [warning] = data["findings"]
    assert (warning["kind"], [related["kind"] for related in warning["related"]]) == ("slow-recovery", ["slow-to-notice"])
    assert data["clients"]["app"]["findings"] == ["slow-to-notice"]


def test_warning_keeps_the_events_that_no_other_warning_has() -> None:
    slow, redelivered = with_merged_warnings(found((kinds.REDELIVERED, PAUSE), (kinds.REDELIVERED, KILL), (kinds.SLOW_RECOVERY, PAUSE)))
    assert [(related.count, related.example) for related in slow.related] == [(1, "pause")]
    assert (redelivered.count, redelivered.example) == (1, "kill")


def test_errors_and_warnings_that_merely_follow_a_fault_are_not_merged() -> None:
    findings = found((kinds.SLOW_RECOVERY, PAUSE), (kinds.DUPLICATED, PAUSE), (kinds.RETRY_STORM, None))
    assert len(with_merged_warnings(findings)) == 3


@pytest.mark.parametrize("allowances", list(itertools.product(("", "--allow"), repeat=2)))
def test_merging_neither_allows_a_warning_nor_withdraws_an_allowance(allowances: tuple[str, str]) -> None:
    findings = found((kinds.SLOW_RECOVERY, PAUSE), (kinds.SLOW_TO_NOTICE, PAUSE))
    findings = [attrs.evolve(finding, allowed_by=option) for finding, option in zip(findings, allowances, strict=True)]
    assert sorted(finding.allowed_by for finding in with_merged_warnings(findings)) == sorted(set(allowances))


@pytest.mark.parametrize("library", DEFAULTS)
def test_setting_is_advised_only_if_some_client_lacks_it(library: str) -> None:
    assert settings_for("acks-all", {library: {"acks": ["all"]}})[library] == ""
    assert settings_for("acks-all", {library: {"acks": ["1", "all"]}})[library] == settings_for("acks-all")[library]


@pytest.mark.parametrize("library", ["java", "franz-go", "kafkajs", "kafka-python"])
def test_duration_is_compared_in_the_syntax_of_each_library(library: str) -> None:
    assert "45" not in settings_for("stable-membership", {library: {"session timeout": ["45000 ms"]}})[library]
    assert "45" in settings_for("stable-membership", {library: {"session timeout": ["6000 ms"]}})[library]


@pytest.mark.parametrize("library", DEFAULTS)
def test_default_is_not_advised(library: str) -> None:
    whole = " ".join(settings_for(remedy).get(library, "") for remedy in REMEDIES)
    advised = " ".join(settings_for(remedy, {library: {}}).get(library, "") for remedy in REMEDIES)
    assert [default for default in DEFAULTS[library] if default not in whole or default in advised] == []

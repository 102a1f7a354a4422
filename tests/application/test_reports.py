"""Tests the verdict, and that the four reports agree and keep the clients' text as text."""

from __future__ import annotations

import json
from xml.etree import ElementTree

import pytest

from jepsen_like.application.analysis import LIMITS, Criteria, Ending, Result, Verdict
from jepsen_like.application.findings import Severity
from jepsen_like.application.reports.ci_reports import report_json, report_junit
from jepsen_like.application.reports.html_report import report_page
from jepsen_like.application.reports.report import Report
from jepsen_like.application.reports.text_report import report_text
from raftkafka.protocol.api_keys import ApiKey
from tests.application.build import Run


def report_of(verdict: Verdict) -> Report:
    return Report(verdict=verdict, version="raftkafka", facts={"command": "./app"}, command="raftkafka chaos --run ./app")


def losing(client: str = "app") -> Report:
    run = Run()
    run.send(10.1, "a", acks=1, client=client)
    run.elect(11, 2, keeps=0)
    return report_of(run.verdict())


def working() -> Run:
    run = Run()
    run.send(20, "a")
    return run


def test_every_report_names_the_fault_an_example_and_the_setting() -> None:
    for render in (report_text, report_page, report_json, report_junit):
        text = render(losing())
        assert all(part in text for part in ("kill node 1", "offset 0 of orders-0", "acks=all")), render


def test_reports_say_what_a_broker_cannot_know() -> None:
    assert all(LIMITS[1] in render(losing()) for render in (report_text, report_page, report_json))


def test_client_id_stays_text() -> None:
    client = '<script>"&\x1b[2J\x00\nPASSED'
    report = losing(client)
    assert "<script>" not in report_page(report)
    assert "\x1b" not in report_text(report)
    assert "\nPASSED" not in report_text(report)
    assert list(json.loads(report_json(report))["clients"]) == [client]
    assert ElementTree.fromstring(report_junit(report))[1].get("name") == 'client <script>"&\\x1b[2J\\x00\\nPASSED'


@pytest.mark.parametrize(
    ("ending", "criteria", "exit_code", "failures", "errors"),
    [
        (Ending(), Criteria(), 0, "0", "0"),
        (Ending(exit_code=0), Criteria(), 0, "0", "0"),
        (Ending(exit_code=-9), Criteria(), 1, "1", "0"),
        (Ending(verify_failure="It exited with code 1."), Criteria(), 1, "1", "0"),
        (Ending(killed_after_s=10), Criteria(), 0, "0", "0"),
        (Ending(killed_after_s=10), Criteria(fail_on=Severity.WARNING), 1, "1", "0"),
        (Ending(doubts=["Interrupted."]), Criteria(), 3, "0", "1"),
        (Ending(exit_code=1, doubts=["Interrupted."]), Criteria(), 1, "1", "0"),
    ],
)
def test_exit_code_and_junit_agree(ending: Ending, criteria: Criteria, exit_code: int, failures: str, errors: str) -> None:
    verdict = working().verdict(ending, criteria)
    suites = ElementTree.fromstring(report_junit(report_of(verdict)))
    assert (verdict.exit_code, suites.get("failures"), suites.get("errors")) == (exit_code, failures, errors)


def test_application_that_was_not_tested_does_not_pass() -> None:
    silent, early, unrecorded = Run(), Run(), working()
    silent.request(20, ApiKey.METADATA)
    early.send(1, "a")
    unrecorded.seen.gaps.append("Node 1 stopped recording.")
    assert [run.verdict().result for run in (silent, early, unrecorded)] == [Result.UNKNOWN] * 3
    assert early.verdict(criteria=Criteria(needs_faults=False)).result is Result.PASSED


def test_queries_of_the_run_itself_get_no_section() -> None:
    run = working()
    run.request(21, ApiKey.METADATA, client="raftkafka-cluster")
    run.send(22, "b", client="raftkafka-producer")
    assert [each.client for each in run.verdict().clients] == ["app", "raftkafka-producer"]

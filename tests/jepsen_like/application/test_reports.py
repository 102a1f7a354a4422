"""Tests the verdict, and that the four reports agree and keep the clients' text as text."""

from __future__ import annotations

import json
from pathlib import Path
from xml.etree import ElementTree

import attrs
import pytest

from jepsen_like.application import kinds
from jepsen_like.application.findings import Finding
from jepsen_like.application.kinds import Severity
from jepsen_like.application.libraries import REMEDIES
from jepsen_like.application.observations import Client, End, Process
from jepsen_like.application.reports.ci_reports import report_json, report_junit
from jepsen_like.application.reports.html_report import report_page
from jepsen_like.application.reports.report import Report
from jepsen_like.application.reports.text_report import report_text
from jepsen_like.application.selection import Allowance
from jepsen_like.application.verdict import LIMITS, Criteria, Ending, Omission, Reason, Verdict
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run, working


def report_of(verdict: Verdict) -> Report:
    return Report(verdict=verdict, version="raftkafka", facts={"command": "./app"}, command="raftkafka chaos --run ./app")


def losing(client: str = "app") -> Report:
    run = Run()
    run.seen.traits[client] = {"library": {"librdkafka 2.16"}, "acks": {"1"}}
    run.send(10.1, "a", acks=1, client=client)
    run.elect(11, 2, keeps=0)
    return report_of(run.verdict())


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
    ("end", "ending", "criteria", "exit_code", "failures", "errors"),
    [
        ((End.STOPPED, 143), Ending(), Criteria(), 0, "0", "0"),
        ((End.STOPPED, 1), Ending(), Criteria(), 1, "1", "0"),
        ((End.EXITED, 0), Ending(), Criteria(), 0, "0", "0"),
        ((End.EXITED, -9), Ending(), Criteria(), 1, "1", "0"),
        ((End.EXITED, -9), Ending(), Criteria(allowed=[Allowance("application-crashed", None)]), 0, "0", "0"),
        ((End.STOPPED, 0), Ending(verify_failure="It exited with code 1."), Criteria(), 1, "1", "0"),
        ((End.STOPPED, None), Ending(), Criteria(), 0, "0", "0"),
        ((End.STOPPED, None), Ending(), Criteria(fail_on=Severity.WARNING), 1, "1", "0"),
        ((End.STOPPED, 0), Ending(omissions=[Omission(Reason.CUT_SHORT, "Interrupted.")]), Criteria(), 3, "0", "1"),
        ((End.EXITED, 1), Ending(omissions=[Omission(Reason.CUT_SHORT, "Interrupted.")]), Criteria(), 1, "1", "0"),
    ],
)
def test_exit_code_and_junit_agree(
    end: tuple[End, int | None], ending: Ending, criteria: Criteria, exit_code: int, failures: str, errors: str
) -> None:
    run = working()
    run.seen.processes.append(Process(instance=1, at_s=0, until_s=100, end=end[0], exit_code=end[1]))
    verdict = run.verdict(ending, criteria)
    suites = ElementTree.fromstring(report_junit(report_of(verdict)))
    assert (verdict.exit_code, suites.get("failures"), suites.get("errors")) == (exit_code, failures, errors)


def test_finding_can_be_allowed_for_one_client_id_in_all_its_instances() -> None:
    run = working()
    run.seen.clients["mail (instance 2)"] = Client("mail", 2)
    run.send(30, "d", acks=1, client="mail (instance 2)")
    run.elect(31, 2, keeps=3, lost_s=30.5)
    name = "acknowledged-records-lost"
    assert [run.verdict(criteria=Criteria(allowed=[Allowance(name, each)])).exit_code for each in (None, "mail", "app")] == [0, 0, 1]
    (finding,) = json.loads(report_json(report_of(run.verdict(criteria=Criteria(allowed=[Allowance(name, "mail")])))))["findings"]
    assert (finding["client_id"], finding["instance"], finding["allowed"]) == ("mail", 2, True)


def test_report_explains_why_a_client_id_does_not_allow_a_finding_of_the_application() -> None:
    verdict = working().verdict(Ending(verify_failure="It failed."), Criteria(allowed=[Allowance("verify-failed", "app")]))
    assert verdict.exit_code == 1
    assert "Use --allow verify-failed." in dict(report_of(verdict).details(verdict.findings[0]))["Not allowed"]


def test_advice_has_the_settings_of_the_recognized_library_only() -> None:
    run = Run()
    run.seen.traits["app"] = {"library": {"kgo 1.22"}, "acks": {"1"}}
    run.send(10.1, "a", acks=1)
    run.elect(11, 2, keeps=0)
    text = report_text(report_of(run.verdict()))
    assert ("kgo.AllISRAcks" in text, "librdkafka" in text) == (True, False)


def test_a_framework_gets_its_own_setting_names_instead_of_those_of_its_library() -> None:
    run = Run()
    run.seen.traits["app"] = {"library": {"apache-kafka-java 4.3.1"}, "acks": {"1"}}
    run.seen.logged_frameworks = {"spring"}
    run.send(10.1, "a", acks=1)
    run.elect(11, 2, keeps=0)
    report = report_of(run.verdict())
    details = dict(report.details(report.verdict.findings[0]))
    assert details["Spring"] == "spring.kafka.producer.acks=all"
    assert "Java" not in details
    client = json.loads(report_json(report))["clients"]["app"]
    assert (client["libraries"], client["framework"]) == (["java"], "spring")


def test_junit_names_are_unique_across_clients_kinds_and_seeds() -> None:
    run = working()
    for client in ("idle", "quiet"):
        run.request(21, ApiKey.METADATA, client=client)
    verdict = run.verdict()
    same_name = (kinds.SINGLE_REPLICA, kinds.TWO_REPLICAS)
    findings = [Finding(kind=kind, client=None, count=1, faults=[], example="") for kind in same_name]
    names = []
    for seed in (1, 2):
        report = attrs.evolve(report_of(attrs.evolve(verdict, findings=findings)), seed=seed)
        names += [case.get("name") for case in ElementTree.fromstring(report_junit(report)).iter("testcase")]
    assert len(names) == len(set(names)) == 10
    assert "no findings (client idle, seed 2)" in names


def test_every_remedy_has_settings() -> None:
    used = {kind.remedy for kind in vars(kinds).values() if isinstance(kind, kinds.Kind)}
    assert (used | {"close-idle-connections"}) - {""} == set(REMEDIES)


def test_manual_lists_every_finding() -> None:
    manual = (Path(__file__).parents[3] / "docs/chaos/findings.md").read_text()
    assert [name for name in kinds.NAMES if f"`{name}`" not in manual] == []

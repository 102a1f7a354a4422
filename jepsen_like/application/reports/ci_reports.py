"""Renders the reports for programs: `report.json`, and `junit.xml` for CI servers."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any
from xml.etree import ElementTree

import attrs

from jepsen_like.application.analysis import LIMITS, Result
from jepsen_like.application.checks.stalls import Stall
from jepsen_like.application.client_sections import ClientSection
from jepsen_like.application.findings import Finding
from jepsen_like.application.libraries import LIBRARIES, settings_for
from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.reports.report import Report, client_facts
from jepsen_like.application.reports.text_report import finding_text
from jepsen_like.html_page import printable

JSON_VERSION = 1


def report_json(report: Report) -> str:
    """Returns the whole verdict as JSON. Times are in seconds since the start of the application."""
    verdict = report.verdict
    data = {
        "version": JSON_VERSION,
        "result": verdict.result.value,
        "reason": verdict.reason,
        "exit_code": verdict.exit_code,
        "doubts": list(verdict.doubts),
        "run": {"system": report.version, **report.facts, "repeat": report.command},
        "faults": [{**(_fault(report, fault) or {}), "tested_clients": clients} for fault, clients in verdict.faults.items()],
        "tested": verdict.tested,
        "not_tested": verdict.untested,
        "lag": [attrs.asdict(each) for each in verdict.lags],
        "findings": [_finding(report, each) for each in verdict.findings],
        "clients": {each.client: _client(report, each) for each in verdict.clients},
        "limits": LIMITS,
    }
    return json.dumps(data, indent=2) + "\n"


def _client(report: Report, section: ClientSection) -> dict[str, Any]:
    return {
        "client_id": section.identity.client_id,
        "instance": section.identity.instance,
        "libraries": section.libraries,
        "settings": section.settings,
        "totals": section.totals,
        "error_responses": section.errors,
        "findings": [each.kind.name for each in section.findings],
        "stalls": [_stall(report, each) for each in section.stalls],
        "notes": section.notes,
    }


def _finding(report: Report, finding: Finding) -> dict[str, Any]:
    identity = next((each.identity for each in report.verdict.clients if each.client == finding.client), None)
    return {
        "kind": finding.kind.name,
        "severity": finding.kind.severity.value,
        "cause": finding.kind.cause or None,
        "allowed": bool(finding.allowed_by),
        "client_id": identity and identity.client_id,
        "instance": identity and identity.instance,
        "count": finding.count,
        "summary": finding.summary,
        "causes": [{"fault": _fault(report, fault), "count": count} for fault, count in finding.faults],
        "example": finding.example,
        "timeline": [{"at_s": round(at_s - report.verdict.start_s, 3), "event": text} for at_s, text in finding.timeline],
        "advice": {"text": finding.kind.advice, **dict.fromkeys(LIBRARIES, ""), **settings_for(finding.kind.remedy)},
    }


def _stall(report: Report, stall: Stall) -> dict[str, Any]:
    return {
        "at_s": round(stall.changed_s - report.verdict.start_s, 3),
        "partition": str(stall.partition),
        "old_leader": stall.old_leader,
        "new_leader": stall.new_leader,
        **{name: round(getattr(stall, name), 3) for name in ("total_s", "without_leader_s", "to_notice_s", "other_s")},
        "resumed": stall.has_resumed,
        "fault": _fault(report, stall.fault),
    }


def _fault(report: Report, fault: FaultSpan | None) -> dict[str, Any] | None:
    if fault is None:
        return None
    start_s = report.verdict.start_s
    return {"kind": fault.kind, "text": fault.text, "at_s": round(fault.at_s - start_s, 3), "until_s": round(fault.until_s - start_s, 3)}


def report_junit(report: Report) -> str:
    """Returns one test suite for the application and one for each client. A finding is a test case, and an unknown result is an error."""
    verdict = report.verdict
    root = ElementTree.Element("testsuites", name="raftkafka chaos", time=f"{verdict.end_s - verdict.start_s:.3f}")
    suite = _add_suite(root, report, "application", [each for each in verdict.findings if each.client is None])
    if verdict.result is Result.UNKNOWN:
        ElementTree.SubElement(suite[0], "error", type="unknown", message=printable(verdict.reason))
    for section in verdict.clients:
        suite = _add_suite(root, report, f"client {section.client}", section.findings)
        ElementTree.SubElement(suite, "system-out").text = "\n".join(printable(f"{label}: {text}") for label, text in client_facts(section))
    for element in (root, *root):
        for attribute, tag in (("tests", "testcase"), ("failures", "failure"), ("errors", "error")):
            element.set(attribute, str(len(element.findall(f".//{tag}"))))
    ElementTree.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ElementTree.tostring(root, encoding="unicode") + "\n"


def _add_suite(root: ElementTree.Element, report: Report, name: str, findings: Sequence[Finding]) -> ElementTree.Element:
    name = printable(name)
    suite = ElementTree.SubElement(root, "testsuite", name=name)
    if not findings:
        ElementTree.SubElement(suite, "testcase", classname=name, name="no findings")
    for finding in findings:
        case_name = " ".join(filter(None, (finding.kind.name, finding.kind.cause)))
        case = ElementTree.SubElement(suite, "testcase", classname=name, name=case_name)
        text = finding_text(report, finding)
        if report.verdict.criteria.fails(finding):
            ElementTree.SubElement(case, "failure", type=finding.kind.name, message=finding.summary).text = text
        else:
            ElementTree.SubElement(case, "system-out").text = f"{finding.label.capitalize()}: {finding.summary}\n{text}"
    return suite

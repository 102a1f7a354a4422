"""Renders `report.txt`, which the command also prints."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator

from jepsen_like.application.analysis import LIMITS
from jepsen_like.application.findings import Finding
from jepsen_like.application.reports.report import STALL_COLUMNS, Report, client_facts
from jepsen_like.html_page import printable
from raftkafka.base.tables import table

WIDTH = 120
_LABEL_WIDTH = 13


def report_text(report: Report) -> str:
    """Returns the report. It ends with the verdict, which is what a terminal or a CI log shows last."""
    verdict = report.verdict
    lines = ["Application", *_labelled([(name.capitalize(), value) for name, value in report.facts.items()], indent=2)]
    lines += _labelled(report.fault_lines(), indent=2)
    lines += _findings(report, [each for each in verdict.findings if each.client is None])
    for section in verdict.clients:
        lines += ["", f"Client {section.client}", *_labelled(client_facts(section), indent=2), *_findings(report, section.findings)]
        if section.stalls:
            lines += ["", "  Longest stall after each leader change"]
            lines += table([STALL_COLUMNS, *report.stall_rows(section)], indent=4).split("\n")
    lines += ["", "What a broker cannot know"]
    lines += [line for each in LIMITS for line in textwrap.wrap(each, WIDTH, initial_indent="  - ", subsequent_indent="    ")]
    lines += ["", "Coverage", *_labelled(report.coverage_lines(), indent=2)]
    lines += ["", f"Repeat it with: {report.command}", "", f"{verdict.result.value.upper()}. {verdict.reason}"]
    lines += [f"  {each.label:<9}{each.client or 'application'}: {each.summary}" for each in verdict.findings]
    lines += [f"  {each}" for each in verdict.doubts]
    return "".join(f"{printable(line)}\n" for line in lines)


def finding_text(report: Report, finding: Finding) -> str:
    """Returns the explanation of one finding, with one labelled line for each part."""
    return "\n".join(printable(f"{label}: {text}") for label, text in report.details(finding))


def _findings(report: Report, findings: Iterable[Finding]) -> Iterator[str]:
    for each in findings:
        yield from ("", f"  {each.label.upper()} {each.kind.name}: {each.summary}")
        yield from _labelled(report.details(each), indent=4)


def _labelled(lines: Iterable[tuple[str, str]], *, indent: int) -> Iterator[str]:
    for label, text in lines:
        first = " " * indent + f"{label} ".ljust(_LABEL_WIDTH)
        yield from textwrap.wrap(printable(text), WIDTH, initial_indent=first, subsequent_indent=" " * len(first), break_on_hyphens=False)

"""Writes the reports of a run."""

from __future__ import annotations

from pathlib import Path

import attrs

from jepsen_like.application.reports.ci_reports import report_json, report_junit
from jepsen_like.application.reports.html_report import report_page
from jepsen_like.application.reports.report import Report
from jepsen_like.application.reports.summary import summary_markdown
from jepsen_like.application.reports.text_report import report_text
from raftkafka.base.atomic_files import write_atomically

_RENDERERS = {
    "report.txt": report_text,
    "report.html": report_page,
    "report.json": report_json,
    "junit.xml": report_junit,
    "summary.md": summary_markdown,
}


def write_reports(report: Report, directory: Path) -> Report:
    """Writes the reports next to the logs. Returns the report with the list of files to which its page links."""
    logs = sorted(path.name for path in directory.iterdir() if path.name not in _RENDERERS)
    report = attrs.evolve(report, files=[*logs, *(name for name in _RENDERERS if name != "report.html")])
    for name, render in _RENDERERS.items():
        write_atomically(directory / name, render(report))
    return report

"""Writes the reports of a run next to its history: `report.html`, and the shorter `report.txt`."""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from jepsen_like.chaos.reporting.availability_monitor import fault_impacts
from jepsen_like.chaos.reporting.grouping import Group, grouped
from jepsen_like.chaos.reporting.verdicts import Finding, Report, Verdicts, verdicts_of
from jepsen_like.checker import Anomaly, Verdict
from jepsen_like.checker.availability import fault_spans
from jepsen_like.history import NEMESIS, History, Op, OpType
from jepsen_like.html_page import banner, escaped, file_links, html_table, labelled, page, preformatted
from jepsen_like.plots import all_plots
from jepsen_like.plots_time import outages_svg, throughput_svg
from jepsen_like.verdict_text import operation_line
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.tables import Rows, table

MAX_LINE = 2_000
"""The maximum length of an operation in the text report. The HTML report shows it in full."""
_NUMBERS = range(1, 10)
"""The right-aligned columns of a table: all but the first."""


def write_report(directory: Path, report: Report, history: History, verdict: Verdict) -> None:
    """Writes `report.html` and `report.txt` into the report directory, with links to the other files there."""
    files = sorted(path.name for path in directory.iterdir() if path.name not in ("report.html", "report.txt"))
    write_atomically(directory / "report.html", report_page(report, history, verdict, files=files))
    write_atomically(directory / "report.txt", report_text(report, history, verdict, files=files))


def report_text(report: Report, history: History, verdict: Verdict, *, files: Sequence[str] = ()) -> str:
    """Returns the plain text report."""
    verdicts = verdicts_of(report, verdict)
    lines = [f"{report.version}: {verdicts.status.value}", ""]
    lines += [*(f"  {name}: {each.status.value}. {each.reason}" for name, each in _named(verdicts)), ""]
    lines += [f"  {name:<14}{value}" for name, value in report.options.items()]
    if verdict.availability:
        lines += ["", table(_availability(verdict), right=_NUMBERS, indent=2)]
    if report.samples:
        lines += ["", table(_fault_impacts(report, history), right=_NUMBERS, indent=2)]
    lines += ["", *(f"  {note}" for note in (*report.crashes, *report.notes))]
    operations = {op.index: op for op in history.operations}
    for group in grouped(verdict.anomalies, history):
        example = group.anomalies[0]
        lines += ["", f"  {len(group.anomalies)} x {group.kind}, fault: {group.fault}", f"    {example.text}"]
        lines += [f"      {operation_line(operations[index], MAX_LINE)}" for index in example.operations if index in operations]
    if report.command:
        lines += ["", f"  Repeat it with: {report.command}"]
    lines += ["", f"  Other files: {', '.join(files)}"] if files else []
    return "\n".join(lines).rstrip() + "\n"


def _named(verdicts: Verdicts) -> list[tuple[str, Finding]]:
    return [("Safety", verdicts.safety), ("Availability", verdicts.availability)]


def _charts(report: Report, history: History, verdict: Verdict) -> str:
    """Returns the plots over time, directly below each other, and then those of the order of records."""
    outages = [outages_svg(history, report.outages)] if report.outages else []
    if not report.has_own_clients:
        return "".join(outages)
    plots = [throughput_svg(history), *outages, *(svg for _, svg in all_plots(history, verdict))]
    return "<h2>Charts</h2>" + "".join(plots)


def report_page(report: Report, history: History, verdict: Verdict, *, files: Iterable[str] = ()) -> str:
    """Returns the HTML report."""
    verdicts = verdicts_of(report, verdict)
    parts = [
        f"<h1>Chaos on {escaped(report.version)}</h1><p class=quiet>{time.strftime('%Y-%m-%d %H:%M:%S')}, seed {report.seed}</p>",
        *(banner(each.status.value, f"{name}: {each.status.value}", each.reason) for name, each in _named(verdicts)),
        *(f"<p><b>{escaped(crash)}</b></p>" for crash in report.crashes),
        *(f"<p>{escaped(note)}</p>" for note in report.notes),
        "<p>Repeat it with</p>" + preformatted([report.command]) if report.command else "",
        file_links(files),
    ]
    if report.samples:
        parts += ["<h2>Partitions</h2>", html_table(_fault_impacts(report, history), right=_NUMBERS)]
        parts.append("<p class=quiet>The longest periods before the next fault.</p>")
    if report.has_own_clients:
        parts += [
            "<h2>Availability</h2>" + html_table(_availability(verdict), right=_NUMBERS),
            "<p class=quiet>Availability: the share of the time outside gaps of a second or more without an acknowledgement. Longest "
            "gap: the longest time without one.</p>",
            "<h2>Anomalies</h2>" + (_anomalies(verdict.anomalies, history) if verdict.anomalies else "<p>None.</p>"),
        ]
    parts += [
        _charts(report, history, verdict),
        "<h2>Anomalies that this workload allows</h2>" + _anomalies(verdict.allowed, history) if verdict.allowed else "",
        "<h2>Injected faults</h2>" + preformatted(report.fault_log or ["Nothing."]),
        "<h2>Operations</h2>" + html_table(_operation_counts(history), right=_NUMBERS) if report.has_own_clients else "",
        "<h2>The run</h2>" + labelled(report.options.items()),
        "<h2>Non-default node configs</h2>" + labelled(report.settings.items()) if report.settings else "",
    ]
    return page(f"Chaos: {report.version} {verdicts.status.value}", parts)


def _availability(verdict: Verdict) -> Rows:
    rows: list[Sequence[object]] = [("fault", "times", "seconds", "acknowledged", "per second", "availability", "longest gap")]
    for each in verdict.availability:
        rate = each.acknowledged / each.seconds if each.seconds else 0.0
        gap = f"{each.longest_gap_s:.1f} s"
        rows.append((each.fault, each.times, f"{each.seconds:.1f}", each.acknowledged, f"{rate:.0f}", f"{each.share:.1%}", gap))
    return rows


def _fault_impacts(report: Report, history: History) -> Rows:
    """Returns the offline and under-replicated periods of the user's partitions."""
    impacts = fault_impacts(report.samples, fault_spans(history))
    rows = [(each.fault, each.times, f"{each.offline_s:.1f} s", f"{each.under_replicated_s:.1f} s") for each in impacts]
    return [("fault", "times", "longest offline", "longest under-replicated"), *rows]


def _operation_counts(history: History) -> Rows:
    counts = Counter((op.f, op.type) for op in history.operations if op.process != NEMESIS)
    rows = [(f, *(counts[f, kind] for kind in OpType)) for f in sorted({f for f, _ in counts})]
    return [("operation", "begun", "ok", "fail", "info"), *rows]


def _anomalies(anomalies: Sequence[Anomaly], history: History) -> str:
    """Returns the anomalies grouped by kind and fault, with one full example of each group."""
    by_index = {op.index: op for op in history.operations}
    groups = grouped(anomalies, history)
    rows = [(each.kind, each.fault, len(each.anomalies)) for each in groups]
    return html_table([("kind", "fault", "times"), *rows], right=[2]) + "".join(_example(group, by_index) for group in groups)


def _example(group: Group, by_index: Mapping[int, Op]) -> str:
    example = group.anomalies[0]
    summary = f"<b>{escaped(group.kind)}</b>, fault {escaped(group.fault)}: {escaped(example.text)}"
    lines = preformatted(_operation(by_index[index]) for index in example.operations if index in by_index)
    return f"<details open><summary>{summary}</summary>{lines}</details>"


def _operation(op: Op) -> str:
    error = f"  ({op.error})" if op.error else ""
    return f"#{op.index}  {op.time_ns / 1e9:.3f} s  process {op.process}  {op.type.value} {op.f}  {json.dumps(op.value)}{error}"

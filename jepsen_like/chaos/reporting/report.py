"""Writes the reports of a run next to its history: `report.html`, and the shorter `report.txt`.

Invariants
- All text from a run is escaped, including error messages and logs.
- The page is self-contained. It includes its styles, SVG plots and numbers, and needs no network.
"""

from __future__ import annotations

import html
import json
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from urllib.parse import quote

from jepsen_like.chaos.reporting.availability_monitor import fault_impacts
from jepsen_like.chaos.reporting.grouping import Group, grouped
from jepsen_like.chaos.reporting.verdicts import Finding, Report, Status, Verdicts, verdicts_of
from jepsen_like.checker import Anomaly, Availability, Verdict
from jepsen_like.checker.availability import fault_spans
from jepsen_like.history import History, Op, op_as_json
from jepsen_like.plots import all_plots
from jepsen_like.plots_time import outages_svg, throughput_svg
from raftkafka.base.atomic_files import write_atomically

MAX_LINE = 2_000
"""The maximum length of an operation in the text report. The HTML report shows it in full."""

_COLOURS = {Status.PASSED: "#1a7f37", Status.FAILED: "#b3261e", Status.UNKNOWN: "#8a6d00", Status.NOT_CHECKED: "#57606a"}
_STYLE = """
body{font:15px/1.5 system-ui,sans-serif;color:#1c1c1c;background:#fff;max-width:1100px;margin:2rem auto;padding:0 1rem}
h1{font-size:1.6rem;margin:0 0 .2rem}h2{font-size:1.15rem;margin:2rem 0 .5rem;border-bottom:1px solid #ddd}
.verdict{color:#fff;border-radius:6px;padding:.6rem 1rem;margin:1rem 0;font-size:1.1rem}
table{border-collapse:collapse;margin:.5rem 0}td,th{padding:.2rem .8rem .2rem 0;text-align:left;vertical-align:top}
td.n,th.n{text-align:right;font-variant-numeric:tabular-nums}tbody tr:nth-child(odd){background:#f6f6f6}
pre{background:#f6f6f6;padding:.7rem;white-space:pre-wrap;overflow-wrap:anywhere;font-size:12.5px;line-height:1.4}details{margin:.4rem 0}
summary{cursor:pointer}svg{display:block;max-width:100%;height:auto}.kind{font-weight:600}.quiet{color:#666}
"""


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
        lines += ["", "  fault                 times   seconds     acked    per s   availability   longest gap"]
    for row in verdict.availability:
        lines.append(
            f"  {row.fault:<24}{row.times:>7}{row.seconds:>10.1f}{row.acknowledged:>10}{rate(row):>9.0f}{row.share:>15.1%}"
            f"{row.longest_gap_s:>12.1f} s"
        )
    if report.samples:
        lines += ["", "  fault                 times       longest offline   longest under-replicated"]
    for impact in fault_impacts(report.samples, fault_spans(history)) if report.samples else ():
        lines.append(f"  {impact.fault:<24}{impact.times:>7}{impact.offline_s:>20.1f} s{impact.under_replicated_s:>25.1f} s")
    lines += ["", *(f"  {note}" for note in (*report.crashes, *report.notes))]
    operations = {op.index: op for op in history.operations}
    for group in grouped(verdict.anomalies, history):
        example = group.anomalies[0]
        lines += ["", f"  {len(group.anomalies)} x {group.kind}, fault: {group.fault}", f"    {example.text}"]
        lines += [f"      {_short(_line(operations[index]), MAX_LINE)}" for index in example.operations if index in operations]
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
    made = time.strftime("%Y-%m-%d %H:%M:%S")
    verdicts = verdicts_of(report, verdict)
    parts = [
        f"<h1>Chaos on {_text(report.version)}</h1><p class=quiet>{made}, seed {report.seed}</p>",
        *(
            f'<p class=verdict style="background:{_COLOURS[each.status]}"><b>{name}: {each.status.value}</b>. {_text(each.reason)}</p>'
            for name, each in _named(verdicts)
        ),
        "".join(f"<p><b>{_text(crash)}</b></p>" for crash in report.crashes) + "".join(f"<p>{_text(note)}</p>" for note in report.notes),
        f"<p>Repeat it with</p><pre>{_text(report.command)}</pre>" if report.command else "",
        "<p>" + " · ".join(f'<a href="{_text(quote(name))}">{_text(name)}</a>' for name in files) + "</p>",
        "<h2>Partitions</h2>" + _fault_impacts(report, history) if report.samples else "",
        "<h2>Availability</h2>" + _availability(verdict.availability) if report.has_own_clients else "",
        "<h2>Anomalies</h2>" + _anomalies(verdict.anomalies, history, none="None.") if report.has_own_clients else "",
        _charts(report, history, verdict),
        _allowed(verdict, history),
        "<h2>Injected faults</h2><pre>" + _text("\n".join(report.fault_log) or "Nothing.") + "</pre>",
        "<h2>Operations</h2>" + _operations_table(history) if report.has_own_clients else "",
        "<h2>The run</h2>" + _table(report.options),
        "<h2>Non-default node configs</h2>" + _table(report.settings) if report.settings else "",
    ]
    title = f"Chaos: {report.version} {verdicts.status.value}"
    head = f"<meta charset=utf-8><title>{_text(title)}</title><style>{_STYLE}</style>"
    return f"<!doctype html><html lang=en>{head}<body>{''.join(parts)}</body></html>\n"


def rate(row: Availability) -> float:
    """Returns the acknowledged sends per second."""
    return row.acknowledged / row.seconds if row.seconds else 0.0


def _availability(rows: Iterable[Availability]) -> str:
    columns = ("times", "seconds", "acknowledged", "per second", "availability", "longest gap")
    head = "<tr><th>fault" + "".join(f"<th class=n>{column}" for column in columns)
    body = "".join(
        f"<tr><td>{_text(row.fault)}<td class=n>{row.times}<td class=n>{row.seconds:.1f}<td class=n>{row.acknowledged}"
        f"<td class=n>{rate(row):.0f}<td class=n>{row.share:.1%}<td class=n>{row.longest_gap_s:.1f} s"
        for row in rows
    )
    note = (
        "<p class=quiet>Availability: the share of the time outside gaps of a second or more without an acknowledgement. Longest "
        "gap: the longest time without one.</p>"
    )
    return f"<table><thead>{head}</thead><tbody>{body}</tbody></table>{note}"


def _fault_impacts(report: Report, history: History) -> str:
    """Returns the table of offline and under-replicated periods of the user's partitions."""
    head = "<tr><th>fault<th class=n>times<th class=n>offline<th class=n>under-replicated"
    body = "".join(
        f"<tr><td>{_text(row.fault)}<td class=n>{row.times}<td class=n>{row.offline_s:.1f} s<td class=n>{row.under_replicated_s:.1f} s"
        for row in fault_impacts(report.samples, fault_spans(history))
    )
    return f"<table><thead>{head}</thead><tbody>{body}</tbody></table><p class=quiet>The longest periods before the next fault.</p>"


def _anomalies(anomalies: Sequence[Anomaly], history: History, *, none: str) -> str:
    """Returns the anomalies grouped by kind and fault, with one full example of each group."""
    if not anomalies:
        return f"<p>{none}</p>"
    by_index = {op.index: op for op in history.operations}
    groups = grouped(anomalies, history)
    rows = "".join(f"<tr><td class=kind>{_text(each.kind)}<td>{_text(each.fault)}<td class=n>{len(each.anomalies)}" for each in groups)
    table = f"<table><thead><tr><th>kind<th>fault<th class=n>times</thead><tbody>{rows}</tbody></table>"
    return table + "".join(_example(group, by_index) for group in groups)


def _example(group: Group, by_index: Mapping[int, Op]) -> str:
    example = group.anomalies[0]
    lines = "\n".join(_operation(by_index[index]) for index in example.operations if index in by_index)
    return (
        f"<details open><summary><span class=kind>{_text(group.kind)}</span>, fault {_text(group.fault)}: {_text(example.text)}</summary>"
        f"<pre>{_text(lines)}</pre></details>"
    )


def _allowed(verdict: Verdict, history: History) -> str:
    if not verdict.allowed:
        return ""
    return "<h2>Anomalies that this workload allows</h2>" + _anomalies(verdict.allowed, history, none="")


def _operation(op: Op) -> str:
    error = f"  ({op.error})" if op.error else ""
    return f"#{op.index}  {op.time_ns / 1e9:.3f} s  process {op.process}  {op.type.value} {op.f}  {json.dumps(op.value)}{error}"


def _operations_table(history: History) -> str:
    counts: dict[str, dict[str, int]] = {}
    for op in history.operations:
        if op.process != "nemesis":
            kinds = counts.setdefault(op.f, {})
            kinds[op.type.value] = kinds.get(op.type.value, 0) + 1
    head = "<tr><th>operation<th class=n>begun<th class=n>ok<th class=n>fail<th class=n>info"
    body = "".join(
        f"<tr><td>{_text(f)}" + "".join(f"<td class=n>{kinds.get(kind, 0)}" for kind in ("invoke", "ok", "fail", "info"))
        for f, kinds in sorted(counts.items())
    )
    return f"<table><thead>{head}</thead><tbody>{body}</tbody></table>"


def _table(values: Mapping[str, str]) -> str:
    rows = "".join(f"<tr><td>{_text(name)}<td>{_text(str(value))}" for name, value in values.items())
    return f"<table><tbody>{rows}</tbody></table>"


def _line(op: Op) -> str:
    """Returns the operation as it appears in the history file."""
    return json.dumps(op_as_json(op))


def _short(text: str, most: int) -> str:
    return text if len(text) <= most else text[:most] + " …"


def _text(text: str) -> str:
    return html.escape(text)

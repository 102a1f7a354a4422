"""Renders `report.html`. The page is self-contained, and all text from the run is escaped."""

from __future__ import annotations

import html
from collections.abc import Iterable, Sequence
from urllib.parse import quote

from jepsen_like.application.analysis import LIMITS, ClientSection
from jepsen_like.application.findings import Finding
from jepsen_like.application.report import STALL_COLUMNS, Report, client_facts, printable

_STYLE = """
body{font:15px/1.5 system-ui,sans-serif;color:#1c1c1c;background:#fff;max-width:1100px;margin:2rem auto;padding:0 1rem}
td,li,h2,pre{overflow-wrap:anywhere}
h1{font-size:1.6rem;margin:0}h2{font-size:1.2rem;margin:2rem 0 .5rem;border-bottom:1px solid #ddd}h3{font-size:1rem;margin:.6rem 0 .2rem}
.verdict{color:#fff;border-radius:6px;padding:.6rem 1rem;font-size:1.1rem}
.passed{background:#1a7f37}.failed{background:#b3261e}.unknown{background:#8a6d00}
.finding{border-left:4px solid;padding:.1rem 1rem;margin:1rem 0}
.error{border-color:#b3261e;background:#fdf3f2}.warning{border-color:#8a6d00;background:#fdf9e8}
table{border-collapse:collapse;margin:.4rem 0}td,th{padding:.15rem 1.2rem .15rem 0;text-align:left;vertical-align:top}th{white-space:nowrap}
pre{background:#f6f6f6;padding:.7rem;white-space:pre-wrap}.quiet{color:#666}svg{width:100%;height:auto;font-size:12px}
"""
_WIDTH, _LEFT, _ROW = 1100, 170, 26
_NAME_LENGTH = 24
_SLOTS = 310


def report_page(report: Report) -> str:
    """Returns the page."""
    verdict = report.verdict
    result = verdict.result.value
    summary = (
        f'<li>{each.kind.severity.value}: <a href="#finding-{number}">{_text(each.client or "application")}: {_text(each.summary)}</a>'
        for number, each in enumerate(verdict.findings)
    )
    parts = [
        f"<h1>Chaos test of an application</h1><p class=quiet>{_text(report.version)}</p>",
        f'<p class="verdict {result}"><b>{result.capitalize()}.</b> {_text(verdict.reason)}</p>',
        f"<ul>{''.join(summary)}{_items(verdict.doubts)}</ul>",
        _timeline(report),
        "<h2>Application</h2>",
        _labelled([*((name.capitalize(), value) for name, value in report.facts.items())]),
        _labelled((f"Fault {number}", report.fault_text(each)) for number, each in enumerate(verdict.faults, 1)),
        *(_finding(report, each) for each in verdict.findings if each.client is None),
        *(_client(report, each) for each in verdict.clients),
        f"<h2>What a broker cannot know</h2><ul>{_items(LIMITS)}</ul>",
        f"<h2>Repeat this run</h2><pre>{_text(report.command)}</pre>",
        "<p>" + " · ".join(f'<a href="{quote(name)}">{_text(name)}</a>' for name in report.files) + "</p>",
    ]
    head = (
        f'<meta charset=utf-8><meta name=viewport content="width=device-width"><title>Chaos test: {result}</title><style>{_STYLE}</style>'
    )
    return f"<!doctype html><html lang=en>{head}<body>{''.join(parts)}</body></html>\n"


def _client(report: Report, section: ClientSection) -> str:
    parts = [f"<h2>Client {_text(section.client)}</h2>", _labelled(client_facts(section))]
    parts += [_finding(report, each) for each in section.findings] or ["<p>No findings.</p>"]
    if section.stalls:
        rows = [_row("th", STALL_COLUMNS), *(_row("td", each) for each in report.stall_rows(section))]
        parts.append(f"<h3>Longest stall after each leader change</h3><table>{''.join(rows)}</table>")
    return "".join(parts)


def _finding(report: Report, finding: Finding) -> str:
    severity = finding.kind.severity.value
    return (
        f'<div class="finding {severity}" id="finding-{report.verdict.findings.index(finding)}">'
        f"<h3>{severity.capitalize()}: {_text(finding.summary)} <span class=quiet>({finding.kind.name})</span></h3>"
        f"{_labelled(report.details(finding))}</div>"
    )


def _timeline(report: Report) -> str:
    """Returns one row for each client that shows when it made progress, over the numbered faults."""
    verdict = report.verdict
    clients = [each for each in verdict.clients if each.active_s]
    if not clients:
        return ""
    length_s = max(1.0, verdict.end_s - verdict.start_s)
    bottom, plot_width = _ROW * (len(clients) + 1), _WIDTH - _LEFT

    def x(at_s: float) -> float:
        return _LEFT + plot_width * min(1.0, max(0.0, (at_s - verdict.start_s) / length_s))

    shapes = []
    for number, fault in enumerate(verdict.faults, 1):
        left, width = x(fault.at_s), x(fault.until_s) - x(fault.at_s)
        label = f"{number} {fault.kind}" if width > 7 * (len(fault.kind) + 2) else str(number)
        shapes.append(
            f'<rect x="{left:.1f}" y="0" width="{max(1.0, width):.1f}" height="{bottom}" fill="#f6d9a8" opacity=".6">'
            f'<title>{_text(report.fault_text(fault))}</title></rect><text x="{left + 2:.1f}" y="15">{_text(label)}</text>'
        )
    slot = plot_width / _SLOTS
    for row, section in enumerate(clients, 1):
        path = "".join(
            f"M{_LEFT + each * slot:.0f} {row * _ROW + 12}h{slot:.0f}" for each in {(x(at_s) - _LEFT) // slot for at_s in section.active_s}
        )
        shapes.append(f'<text x="0" y="{row * _ROW + 16}">{_text(section.client[:_NAME_LENGTH])}</text>')
        shapes.append(f'<path d="{path}" stroke="#2459a8" stroke-width="14"/>')
    for second in range(0, int(length_s * 0.98) + 1, 5 * (1 + int(length_s // 75))):
        shapes.append(f'<text x="{x(verdict.start_s + second):.0f}" y="{bottom + 15}" text-anchor="middle" fill="#666">{second} s</text>')
    caption = "Blue marks show when a client produced or fetched records. Each fault is shaded until the cluster had recovered."
    return f'<svg viewBox="0 0 {_WIDTH} {bottom + 20}" role=img aria-label="{caption}">{"".join(shapes)}</svg><p class=quiet>{caption}</p>'


def _labelled(lines: Iterable[tuple[str, str]]) -> str:
    return "<table>" + "".join(f"<tr><th>{_text(label)}<td>{_text(text)}" for label, text in lines) + "</table>"


def _row(tag: str, cells: Sequence[str]) -> str:
    return "<tr>" + "".join(f"<{tag}>{_text(each)}" for each in cells)


def _items(texts: Iterable[str]) -> str:
    return "".join(f"<li>{_text(each)}" for each in texts)


def _text(text: str) -> str:
    return html.escape(printable(text))

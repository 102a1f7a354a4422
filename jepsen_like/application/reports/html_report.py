"""Renders `report.html`."""

from __future__ import annotations

from collections.abc import Iterable

from jepsen_like.application.analysis import LIMITS
from jepsen_like.application.client_sections import ClientSection
from jepsen_like.application.findings import Finding
from jepsen_like.application.reports.report import STALL_COLUMNS, Report, client_facts
from jepsen_like.html_page import banner, escaped, file_links, html_table, labelled, page, preformatted

_WIDTH, _LEFT, _ROW = 1100, 170, 26
_NAME_LENGTH = 24
_SLOTS = 310


def report_page(report: Report) -> str:
    """Returns the page."""
    verdict = report.verdict
    result = verdict.result.value
    summary = (
        f'<li>{each.label}: <a href="#finding-{number}">{escaped(each.client or "application")}: {escaped(each.summary)}</a>'
        for number, each in enumerate(verdict.findings)
    )
    parts = [
        f"<h1>Chaos test of an application</h1><p class=quiet>{escaped(report.version)}</p>",
        banner(result, result.capitalize(), verdict.reason),
        f"<ul>{''.join(summary)}{_items(verdict.doubts)}</ul>",
        _timeline(report),
        labelled(report.coverage_lines()),
        "<h2>Application</h2>",
        labelled([*((name.capitalize(), value) for name, value in report.facts.items())]),
        labelled(report.fault_lines()),
        *(_finding(report, each) for each in verdict.findings if each.client is None),
        *(_client(report, each) for each in verdict.clients),
        f"<h2>What a broker cannot know</h2><ul>{_items(LIMITS)}</ul>",
        "<h2>Repeat this run</h2>" + preformatted([report.command]),
        file_links(report.files),
    ]
    return page(f"Chaos test: {result}", parts)


def _client(report: Report, section: ClientSection) -> str:
    parts = [f"<h2>Client {escaped(section.client)}</h2>", labelled(client_facts(section))]
    parts += [_finding(report, each) for each in section.findings] or ["<p>No findings.</p>"]
    if section.stalls:
        parts += ["<h3>Longest stall after each leader change</h3>", html_table([STALL_COLUMNS, *report.stall_rows(section)])]
    return "".join(parts)


def _finding(report: Report, finding: Finding) -> str:
    severity = finding.label
    return (
        f'<div class="finding {severity}" id="finding-{report.verdict.findings.index(finding)}">'
        f"<h3>{severity.capitalize()}: {escaped(finding.summary)} <span class=quiet>({finding.kind.name})</span></h3>"
        f"{labelled(report.details(finding))}</div>"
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
            f'<title>{escaped(report.fault_text(fault))}</title></rect><text x="{left + 2:.1f}" y="15">{escaped(label)}</text>'
        )
    slot = plot_width / _SLOTS
    for row, section in enumerate(clients, 1):
        path = "".join(
            f"M{_LEFT + each * slot:.0f} {row * _ROW + 12}h{slot:.0f}" for each in {(x(at_s) - _LEFT) // slot for at_s in section.active_s}
        )
        shapes.append(f'<text x="0" y="{row * _ROW + 16}">{escaped(section.client[:_NAME_LENGTH])}</text>')
        shapes.append(f'<path d="{path}" stroke="#2459a8" stroke-width="14"/>')
    for second in range(0, int(length_s * 0.98) + 1, 5 * (1 + int(length_s // 75))):
        shapes.append(f'<text x="{x(verdict.start_s + second):.0f}" y="{bottom + 15}" text-anchor="middle" fill="#666">{second} s</text>')
    caption = "Blue marks show when a client produced or fetched records. Each fault is shaded until the cluster had recovered."
    svg = f'<svg viewBox="0 0 {_WIDTH} {bottom + 20}" font-size="12" role=img aria-label="{caption}">'
    return f"{svg}{''.join(shapes)}</svg><p class=quiet>{caption}</p>"


def _items(texts: Iterable[str]) -> str:
    return "".join(f"<li>{escaped(each)}" for each in texts)

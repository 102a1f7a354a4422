"""Draws the timeline of `report.html`. It has a row for each kind of fault, partition and client, and for the records that went wrong.

Lengths are in the pixels of the SVG's view box.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import attrs

from jepsen_like.application.chart_data import BACKLOG, LOST, REPEATED
from jepsen_like.application.observations import FaultSpan, Leadership, grouped
from jepsen_like.application.reports.report import Report
from jepsen_like.html_page import escaped

_WIDTH = 1100
_NAMES_WIDTH = 200
_PLOT_WIDTH = _WIDTH - _NAMES_WIDTH
_ROW_HEIGHT = 18
_BAR_HEIGHT = 14
_AXIS_HEIGHT = 20
_MARK_WIDTH = 3
_CHARACTER_WIDTH = 7
_MAX_NAME_LENGTH = 26
_MAX_PARTITIONS = 12
_TICK_UNIT_S = 5
_MAX_TICKS = 15
_MARK_COLOURS = {LOST: "#b3261e", BACKLOG: "#57606a", REPEATED: "#7b3fb5"}
_CLIENT_COLOUR = "#2459a8"
_NODE_COLOURS = ("#a9d3f5", "#b5e3b0", "#f3c4e2", "#f5e79e", "#c9c2f2", "#a8e6df", "#f7c5a8", "#d9d9d9", "#dbe8a4")
_CAPTION = (
    "Each fault has its number, and lasts until the cluster had recovered. A partition shows the node that led it, and is blank while it "
    "had no leader. Records are marked at the time when they were sent."
)


@attrs.frozen(kw_only=True)
class _Plot:
    """The period that the chart shows, and its height above the time axis."""

    start_s: float
    length_s: float
    height: int

    def x(self, at_s: float) -> float:
        """Returns the horizontal position of a time. A time outside the period is at the nearer edge."""
        share = (at_s - self.start_s) / self.length_s
        return _NAMES_WIDTH + _PLOT_WIDTH * min(1.0, max(0.0, share))


def activity_chart(report: Report) -> str:
    """Returns the chart with its caption, or nothing if no client has moved records."""
    verdict = report.verdict
    if not any(section.active_s for section in verdict.clients):
        return ""
    plot = _Plot(start_s=verdict.start_s, length_s=max(1.0, verdict.end_s - verdict.start_s), height=0)
    shapes = []
    row = 0
    for title, rows in _groups(report, plot).items():
        if rows:
            shapes.append(f'<text x="0" y="{row * _ROW_HEIGHT + 14}" font-weight="bold">{title}</text>')
            row += 1
        for name, drawing in rows:
            label = f'<text x="10" y="12">{escaped(name[:_MAX_NAME_LENGTH])}</text>'
            shapes.append(f'<g transform="translate(0 {row * _ROW_HEIGHT})">{label}{drawing}</g>')
            row += 1
    plot = attrs.evolve(plot, height=row * _ROW_HEIGHT)
    shades = [_shade(plot, fault) for fault in verdict.faults]
    opening = f'<svg viewBox="0 0 {_WIDTH} {plot.height + _AXIS_HEIGHT}" font-size="12" role=img aria-label="{_CAPTION}">'
    return f"<h2>Timeline</h2>{opening}{''.join(shades)}{''.join(shapes)}{_time_axis(plot)}</svg><p class=quiet>{_CAPTION}</p>"


def _groups(report: Report, plot: _Plot) -> dict[str, list[tuple[str, str]]]:
    """Returns the name and the drawing of each row, under their headings."""
    verdict = report.verdict
    numbered_by_kind = grouped(enumerate(verdict.faults, start=1), lambda numbered: numbered[1].kind)
    by_partition = sorted(grouped(verdict.leaderships, lambda leadership: leadership.partition).items())
    leaders_title = "Leaders" if len(by_partition) <= _MAX_PARTITIONS else f"Leaders ({_MAX_PARTITIONS} of {len(by_partition)} partitions)"
    return {
        "Records": [(name, _marks(plot, times, _MARK_COLOURS[name])) for name, times in verdict.marks.items()],
        "Faults": [(kind, _fault_bars(report, plot, numbered)) for kind, numbered in numbered_by_kind.items()],
        leaders_title: [(str(partition), _leader_bars(plot, leaderships)) for partition, leaderships in by_partition[:_MAX_PARTITIONS]],
        "Clients at work": [(each.client, _marks(plot, each.active_s, _CLIENT_COLOUR)) for each in verdict.clients if each.active_s],
    }


def _shade(plot: _Plot, fault: FaultSpan) -> str:
    """Returns a band behind all rows, which leads the eye from a fault to its effects."""
    left = plot.x(fault.at_s)
    return f'<path d="M{left:.1f} 0h{max(1.0, plot.x(fault.until_s) - left):.1f}V{plot.height}H{left:.1f}z" fill="#fdf1dc"/>'


def _fault_bars(report: Report, plot: _Plot, numbered: Iterable[tuple[int, FaultSpan]]) -> str:
    """Returns a bar for each fault of one kind. A number that would overlap the previous one is left out."""
    bars = []
    labels = []
    free_from = 0.0
    for number, fault in numbered:
        bars.append(_bar(plot, fault.at_s, fault.until_s, colour="#f0b35a", tooltip=report.fault_text(fault)))
        left = plot.x(fault.at_s)
        if left >= free_from:
            labels.append(_label(left, str(number)))
            free_from = left + _CHARACTER_WIDTH * len(str(number)) + _MARK_WIDTH
    return "".join(bars + labels)


def _leader_bars(plot: _Plot, leaderships: Sequence[Leadership]) -> str:
    shapes = []
    for leadership in leaderships:
        node_id = leadership.broker.node_id
        colour = _NODE_COLOURS[(node_id - 1) % len(_NODE_COLOURS)]
        shapes.append(_bar(plot, leadership.at_s, leadership.until_s, colour=colour, tooltip=f"node {node_id}, epoch {leadership.epoch}"))
        left = plot.x(leadership.at_s)
        if plot.x(leadership.until_s) - left > 2 * _CHARACTER_WIDTH + _MARK_WIDTH:
            shapes.append(_label(left, f"n{node_id}"))
    return "".join(shapes)


def _bar(plot: _Plot, begin_s: float, end_s: float, *, colour: str, tooltip: str) -> str:
    left = plot.x(begin_s)
    width = max(1.0, plot.x(end_s) - left)
    return f'<rect x="{left:.1f}" y="1" width="{width:.1f}" height="{_BAR_HEIGHT}" fill="{colour}"><title>{escaped(tooltip)}</title></rect>'


def _label(left: float, text: str) -> str:
    return f'<text x="{left + 1:.1f}" y="12" font-size="11" pointer-events="none">{text}</text>'


def _marks(plot: _Plot, times: Iterable[float], colour: str) -> str:
    """Returns a mark in each column that has one of the times."""
    columns = sorted({(plot.x(at_s) - _NAMES_WIDTH) // _MARK_WIDTH for at_s in times})
    marks = "".join(f"M{_NAMES_WIDTH + column * _MARK_WIDTH:.0f} 8h{_MARK_WIDTH}" for column in columns)
    return f'<path d="{marks}" stroke="{colour}" stroke-width="{_BAR_HEIGHT}"/>'


def _time_axis(plot: _Plot) -> str:
    """Returns labels at round numbers of seconds."""
    step_s = _TICK_UNIT_S * (1 + int(plot.length_s // (_TICK_UNIT_S * _MAX_TICKS)))
    last_s = int(plot.length_s * 0.98)  # a label at the very edge would be clipped
    labels = []
    for second in range(0, last_s + 1, step_s):
        x = plot.x(plot.start_s + second)
        labels.append(f'<text x="{x:.0f}" y="{plot.height + 15}" text-anchor="middle" fill="#666">{second} s</text>')
    return "".join(labels)

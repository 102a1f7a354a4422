"""Draws the chart of `report.html`: one row for each client that shows when it moved records, over the numbered faults.

Lengths are in the pixels of the SVG's view box.
"""

from __future__ import annotations

from collections.abc import Iterable

import attrs

from jepsen_like.application.client_sections import ClientSection
from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.reports.report import Report
from jepsen_like.html_page import escaped

_WIDTH = 1100
_NAMES_WIDTH = 170
_PLOT_WIDTH = _WIDTH - _NAMES_WIDTH
_ROW_HEIGHT = 26
_AXIS_HEIGHT = 20
_MARK_WIDTH = 3
_CHARACTER_WIDTH = 7
_LABEL_GAP = 4
_MAX_NAME_LENGTH = 24
_TICK_UNIT_S = 5
_MAX_TICKS = 15
_CAPTION = "Blue marks show when a client produced or fetched records. Each fault is shaded until the cluster had recovered."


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
    sections = [section for section in verdict.clients if section.active_s]
    if not sections:
        return ""
    rows = 1 + len(sections)  # the first row holds the labels of the faults
    plot = _Plot(start_s=verdict.start_s, length_s=max(1.0, verdict.end_s - verdict.start_s), height=rows * _ROW_HEIGHT)
    shapes = []
    for fault in verdict.faults:
        shapes.append(_fault_band(plot, fault, tooltip=report.fault_text(fault)))
    shapes.append(_fault_labels(plot, verdict.faults))
    for row, section in enumerate(sections, start=1):
        shapes.append(_client_row(plot, section, top=row * _ROW_HEIGHT))
    shapes.append(_time_axis(plot))
    opening = f'<svg viewBox="0 0 {_WIDTH} {plot.height + _AXIS_HEIGHT}" font-size="12" role=img aria-label="{_CAPTION}">'
    return f"{opening}{''.join(shapes)}</svg><p class=quiet>{_CAPTION}</p>"


def _fault_band(plot: _Plot, fault: FaultSpan, *, tooltip: str) -> str:
    """Returns a shaded band for the time of a fault."""
    left = plot.x(fault.at_s)
    width = plot.x(fault.until_s) - left
    return (
        f'<rect x="{left:.1f}" y="0" width="{max(1.0, width):.1f}" height="{plot.height}" fill="#f6d9a8" opacity=".6">'
        f"<title>{escaped(tooltip)}</title></rect>"
    )


def _fault_labels(plot: _Plot, faults: Iterable[FaultSpan]) -> str:
    """Returns each fault's number, with its kind if that fits into its band. A label that would overlap the previous one is left out."""
    labels = []
    free_from = 0.0
    for number, fault in enumerate(faults, start=1):
        left = plot.x(fault.at_s)
        if left < free_from:
            continue
        label = f"{number} {fault.kind}"
        if plot.x(fault.until_s) - left <= _CHARACTER_WIDTH * len(label):
            label = str(number)
        labels.append(f'<text x="{left + 2:.1f}" y="15">{escaped(label)}</text>')
        free_from = left + _CHARACTER_WIDTH * len(label) + _LABEL_GAP
    return "".join(labels)


def _client_row(plot: _Plot, section: ClientSection, *, top: int) -> str:
    """Returns the client's name, and a mark in each column in which it was active."""
    columns = {(plot.x(at_s) - _NAMES_WIDTH) // _MARK_WIDTH for at_s in section.active_s}
    marks = []
    for column in columns:
        left = _NAMES_WIDTH + column * _MARK_WIDTH
        marks.append(f"M{left:.0f} {top + 12}h{_MARK_WIDTH}")
    name = escaped(section.client[:_MAX_NAME_LENGTH])
    return f'<text x="0" y="{top + 16}">{name}</text><path d="{"".join(marks)}" stroke="#2459a8" stroke-width="14"/>'


def _time_axis(plot: _Plot) -> str:
    """Returns labels at round numbers of seconds."""
    step_s = _TICK_UNIT_S * (1 + int(plot.length_s // (_TICK_UNIT_S * _MAX_TICKS)))
    last_s = int(plot.length_s * 0.98)  # a label at the very edge would be clipped
    labels = []
    for second in range(0, last_s + 1, step_s):
        x = plot.x(plot.start_s + second)
        labels.append(f'<text x="{x:.0f}" y="{plot.height + 15}" text-anchor="middle" fill="#666">{second} s</text>')
    return "".join(labels)

"""Tests the timeline of an application's `report.html`."""

from __future__ import annotations

import re

import attrs

from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.reports.activity_chart import activity_chart
from tests.jepsen_like.application.test_reports import losing


def rows_of(chart: str) -> dict[str, str]:
    return dict(re.findall(r'<g [^>]*><text x="10" y="12">([^<]*)</text>(.*?)</g>', chart))


def labels_of(row: str) -> list[str]:
    return re.findall(r">([^<>]+)</text>", row)


def test_faults_in_quick_succession_all_have_a_bar_but_no_overlapping_labels() -> None:
    report = losing()
    faults = {FaultSpan(kind="kill", text="kill", at_s=at_s, until_s=at_s + 1): () for at_s in (10.0, 10.2, 10.4, 20.0)}
    row = rows_of(activity_chart(attrs.evolve(report, verdict=attrs.evolve(report.verdict, faults=faults))))["kill"]
    assert (row.count("<rect"), labels_of(row)) == (4, ["1", "4"])


def test_chart_shows_the_leaders_and_marks_the_lost_record_when_it_was_sent() -> None:
    rows = rows_of(activity_chart(losing()))
    assert labels_of(rows["orders-0"]) == ["n1", "n2"]
    [mark_x] = re.findall(r"M(\d+) ", rows["lost"])
    [fault_x] = re.findall(r'<rect x="([\d.]+)"', rows["kill"])
    assert abs(int(mark_x) - float(fault_x)) < 4
    assert "repeated" not in rows

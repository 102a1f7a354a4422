"""Tests the chart of an application's `report.html`."""

from __future__ import annotations

import re
from types import SimpleNamespace

from jepsen_like.application.observations import FaultSpan
from jepsen_like.application.reports.activity_chart import activity_chart


def test_faults_in_quick_succession_all_have_a_band_but_no_overlapping_labels() -> None:
    faults = [FaultSpan(kind="kill", text="kill", at_s=at_s, until_s=at_s + 1) for at_s in (10.0, 10.2, 10.4, 20.0)]
    verdict = SimpleNamespace(clients=[SimpleNamespace(client="billing", active_s=[1.0])], faults=faults, start_s=0.0, end_s=100.0)
    chart = activity_chart(SimpleNamespace(verdict=verdict, fault_text=lambda fault: fault.text))
    assert chart.count("<rect") == 4
    assert re.findall(r'y="15">([^<]+)', chart) == ["1", "4"]

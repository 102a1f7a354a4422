"""The HTML and text reports, from small constructed histories."""

from __future__ import annotations

import re
import threading
import time
from contextlib import closing
from html.parser import HTMLParser
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from jepsen_like.chaos.options import ChaosError, Options
from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.reporting.availability_monitor import AvailabilityMonitor, Sample, fault_impacts
from jepsen_like.chaos.reporting.grouping import fault_of, grouped
from jepsen_like.chaos.reporting.report import report_page, report_text, write_report
from jepsen_like.chaos.reporting.verdicts import Report
from jepsen_like.chaos.run import _watch
from jepsen_like.checker import check
from jepsen_like.checker.availability import FaultSpan
from jepsen_like.history import History, Op, OpType, read_history

SECOND = 1_000_000_000


def history_of(*operations: tuple[float, OpType, int | str, str, Any]) -> History:
    """Operations as (seconds, type, process, f, value)."""
    return History(
        options={"acks": "all", "subscribe": False, "transactions": False},
        operations=tuple(
            Op(index=index, time_ns=int(time_s * SECOND), type=kind, process=process, f=f, value=value, error=None)
            for index, (time_s, kind, process, f, value) in enumerate(operations)
        ),
    )


def a_send(begin_s: float, end_s: float, value: int) -> list[tuple[float, OpType, int | str, str, Any]]:
    return [
        (begin_s, OpType.INVOKE, 0, "send", [["send", "records-0", value]]),
        (end_s, OpType.OK, 0, "send", [["send", "records-0", [value, value]]]),
    ]


def fault(begin_s: float, end_s: float) -> tuple[tuple[float, OpType, int | str, str, Any], tuple[float, OpType, int | str, str, Any]]:
    begin, end = {"fault": "pause", "nodes": [], "phase": "begin"}, {"fault": "pause", "nodes": [2], "phase": "end", "text": "freeze <2>"}
    return (begin_s, OpType.INFO, "nemesis", "pause", begin), (end_s, OpType.INFO, "nemesis", "pause", end)


class _Links(HTMLParser):
    """Collects the external resources that a page would load, and rejects script and link tags."""

    def __init__(self) -> None:
        super().__init__()
        self.loads: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.loads += [value or "" for name, value in attrs if name == "src" or (name == "href" and tag != "a")]
        assert tag not in ("script", "link")


def test_page_is_self_contained_and_escapes_text_from_the_run(tmp_path: Path) -> None:
    begin, end = fault(2.0, 8.0)
    history = history_of(*a_send(0.5, 1.0, 0), begin, *a_send(2.1, 7.0, 1), end, *a_send(9.0, 10.0, 2))
    report = Report(
        options={"faults": "pause"},
        version="raftkafka 1",
        settings={"key": "<b>"},
        notes=["a <note>"],
        fault_log=["freeze <2>"],
        crashes=["Node 2 ended"],
        seed=1,
    )
    write_report(tmp_path, report, history, check(history))
    page = (tmp_path / "report.html").read_text()
    links = _Links()
    links.feed(page)
    assert not [load for load in links.loads if not load.startswith("#")]
    assert "<note>" not in page and "a &lt;note&gt;" in page and "freeze &lt;2&gt;" in page
    assert "Node 2 ended" in page and "Node 2 ended" in report_text(report, history, check(history))
    assert "<svg" in page and "Availability" in page
    assert (tmp_path / "report.txt").read_text().startswith(report_text(report, history, check(history)).rstrip())


def test_a_fault_is_at_the_same_place_in_every_chart() -> None:
    """The final reads continue after the last send, so a chart that ended with the sends would have another scale."""
    begin, end = fault(2.0, 8.0)
    last_poll = [(30.0, OpType.INVOKE, 1, "poll", [["poll"]]), (31.0, OpType.OK, 1, "poll", [["poll", {"records-0": [[0, 0], [1, 1]]}]])]
    history = history_of(*a_send(0.5, 1.0, 0), begin, *a_send(2.1, 7.0, 1), end, *last_poll)
    verdict = check(history)
    report = Report(options={}, version="", settings={}, notes=[], fault_log=[], crashes=[], seed=1, outages=verdict.outages)
    band = r'<svg [^>]*viewBox="0 0 (\d+) (?:(?!</svg>).)*?<rect x="([\d.]+)" y="[\d.]+" width="([\d.]+)"[^>]*><title>pause'
    places = re.findall(band, report_page(report, history, verdict))
    assert (len(places), len(set(places))) == (4, 1)


def test_anomalies_are_shown_with_their_operations(tmp_path: Path) -> None:
    history = history_of(
        *a_send(0.5, 1.0, 0),
        *a_send(1.1, 1.5, 1),
        (2.0, OpType.INVOKE, 1, "assign", ["records-0"]),
        (2.0, OpType.OK, 1, "assign", ["records-0"]),
        (2.1, OpType.INVOKE, 1, "poll", [["poll"]]),
        (2.2, OpType.OK, 1, "poll", [["poll", {"records-0": [[1, 1]]}]]),
    )
    verdict = check(history)
    report = Report(options={}, version="raftkafka 1", settings={}, notes=[], fault_log=[], crashes=[], seed=1)
    write_report(tmp_path, report, history, verdict)
    assert verdict.outcome.value == "invalid"
    page = (tmp_path / "report.html").read_text()
    assert "lost-write" in page and "process 0  ok send" in page


def test_run_whose_faults_were_all_skipped_has_only_the_impact_of_the_whole_run() -> None:
    assert [row.fault for row in fault_impacts([Sample(at_s=1.0, offline=0, under_replicated=0)], [])] == ["whole run"]


def test_anomalies_are_grouped_by_kind_and_fault() -> None:
    """Two values lost while node 2 was paused form one group. A value lost later is listed as "after pause"."""
    begin, end = fault(2.0, 4.0)
    sends = [*a_send(1.0, 1.1, 0), begin, *a_send(2.1, 2.2, 1), *a_send(3.1, 3.2, 2), end, *a_send(5.0, 5.1, 3), *a_send(6.0, 6.1, 4)]
    poll = [["poll", {"records-0": [[0, 0], [4, 4]]}]]
    history = history_of(
        *sends,
        (7.0, OpType.INVOKE, 1, "assign", ["records-0"]),
        (7.0, OpType.OK, 1, "assign", ["records-0"]),
        (7.1, OpType.INVOKE, 1, "poll", [["poll"]]),
        (7.2, OpType.OK, 1, "poll", poll),
    )
    lost = [each for each in grouped(check(history).anomalies, history) if each.kind == "lost-write"]
    assert [(each.fault, len(each.anomalies)) for each in lost] == [("pause", 2), ("after pause", 1)]


def test_a_send_that_waited_through_two_faults_belongs_to_the_one_in_which_it_completed() -> None:
    spans = [FaultSpan(fault=name, nodes="", begin_ns=at_s * SECOND, end_ns=(at_s + 3) * SECOND) for name, at_s in (("a", 2), ("b", 9))]
    operations = history_of(*a_send(2.5, 10.0, 0)).operations
    assert (fault_of(operations, spans), fault_of(operations[:1], spans)) == ("b", "a")


def test_a_recording_is_a_history_with_its_times_in_order(tmp_path: Path) -> None:
    recording = Recording(tmp_path / "history.jsonl", {"acks": "all"})
    begin_ns = time.monotonic_ns()
    recording.nemesis("pause", {"fault": "pause", "nodes": [1], "phase": "begin"})
    recording.add(begin_ns, OpType.INVOKE, 0, "send", [["send", "records-0", 1]])  # it arrives late from the client's process
    recording.add(time.monotonic_ns(), OpType.OK, 0, "send", [["send", "records-0", [0, 1]]])
    recording.close()
    recording.add(time.monotonic_ns(), OpType.INVOKE, 0, "poll", [["poll"]])
    history = read_history(tmp_path / "history.jsonl")
    assert [op.f for op in history.operations] == ["send", "pause", "send"]
    assert recording.progress.acknowledged == 1
    times = [op.time_ns for op in history.operations]
    assert times == sorted(times)


def test_run_fails_if_the_availability_monitor_fails(tmp_path: Path) -> None:
    recording = Recording(tmp_path / "history.jsonl", {})
    cluster, stop = Mock(views=Mock(side_effect=OSError("too many open files"))), threading.Event()
    monitor = AvailabilityMonitor(cluster=cluster, recording=recording, stop=stop)
    monitor.run()
    nemesis = Mock(log=[], error=None)
    with closing(recording), pytest.raises(ChaosError, match=r"availability monitor failed.*too many open files"):
        _watch(Options(time_s=recording.elapsed_s() + 1), nemesis, monitor, Mock(), recording, Mock())


def test_clients_blocked_until_the_heal_count_as_unavailable() -> None:
    begin, end = fault(2.0, 8.0)
    waits = (1.5, OpType.INVOKE, 1, "send", [["send", "records-0", 9]])
    healing = (8.0, OpType.INFO, "nemesis", "heal", {"fault": "heal", "nodes": [], "phase": "begin"})
    history = history_of(*a_send(0.5, 1.0, 0), waits, begin, end, healing)
    rows = {row.fault: row for row in check(history).availability}
    assert (rows["whole run"].seconds, rows["whole run"].longest_gap_s) == (7.5, 7.0)
    assert (rows["pause"].seconds, rows["pause"].share) == (6.0, 0.0)

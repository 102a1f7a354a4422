"""A pytest plugin that saves the duration of every test in build/durations/NAME.csv, with the highest CPU time first.

The times include the test's fixtures, so the first test that uses a shared cluster pays for its start. The CPU time includes that of a
child process once it has exited. Forked nodes are not children of the test's process, so their time is missing.
"""

from __future__ import annotations

import csv
import os
from collections.abc import Generator

import attrs
import pytest


@attrs.define
class Duration:
    """The time that one test has taken, and its result."""

    wall_s: float = 0.0
    cpu_s: float = 0.0
    outcome: str = "passed"


class Durations:
    """Each worker adds the CPU time to its reports, and the main process collects them."""

    def __init__(self, config: pytest.Config) -> None:
        self._path = config.rootpath / "build" / "durations" / f"{config.getoption('durations_name')}.csv"
        self._is_worker = hasattr(config, "workerinput")
        self._durations: dict[str, Duration] = {}
        self._reported_cpu_s = 0.0

    def pytest_collection_finish(self) -> None:
        self._reported_cpu_s = _cpu_s()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        cpu_s = _cpu_s()
        report.cpu_s = cpu_s - self._reported_cpu_s  # pytest-xdist sends such attributes to the main process.
        self._reported_cpu_s = cpu_s
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        duration = self._durations.setdefault(report.nodeid, Duration())
        duration.wall_s += report.duration
        duration.cpu_s += getattr(report, "cpu_s", 0.0)  # The report of a crashed worker has none.
        if not report.passed:
            duration.outcome = report.outcome

    def pytest_sessionfinish(self) -> None:
        if self._is_worker or not self._durations:
            return
        self._path.parent.mkdir(parents=True, exist_ok=True)
        with self._path.open("w", encoding="utf-8", newline="") as file:
            writer = csv.writer(file, lineterminator="\n")
            writer.writerow(("cpu_s", "wall_s", "outcome", "test"))
            for test, duration in sorted(self._durations.items(), key=lambda entry: entry[1].cpu_s, reverse=True):
                writer.writerow((f"{duration.cpu_s:.2f}", f"{duration.wall_s:.2f}", duration.outcome, test))


def _cpu_s() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system

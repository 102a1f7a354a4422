"""The pytest hooks of a shared cluster. They remove faults between tests, and add the brokers' logs to the report of a failed test."""

from __future__ import annotations

import contextlib
import itertools
import re
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from raftkafka.base import log_files
from raftkafka.testing.cluster import Cluster

LINES_SHOWN = 20
"""The number of lines of each broker's log in the report of a failure."""


@contextlib.contextmanager
def installed_hooks(request: pytest.FixtureRequest, cluster: Cluster) -> Iterator[None]:
    """Registers the hooks for the lifetime of the fixture that provides the cluster."""
    hooks = ClusterHooks(cluster, fixture_name=str(request.fixturename))
    request.config.pluginmanager.register(hooks)
    try:
        yield
    finally:
        hooks.is_active = False  # pytest closes the fixture inside `pytest_runtest_teardown`, which then continues.
        request.config.pluginmanager.unregister(hooks)


class ClusterHooks:
    """A pytest plugin that acts on the tests that use one fixture."""

    def __init__(self, cluster: Cluster, *, fixture_name: str) -> None:
        self.is_active = True
        self._cluster = cluster
        self._fixture_name = fixture_name
        self._began_s = 0.0
        self._log_starts: dict[int, int] = {}

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None, None, None]:
        if self._applies_to(item):
            self._began_s = self._cluster._call("now_s")
            self._log_starts = {node_id: log_files.end_position(self._cluster.log_path(node_id)) for node_id in self._cluster.node_ids}
        yield

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, None, None]:
        yield
        if self._applies_to(item) and nextitem is not None:
            self._cluster.restore()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.Session, None]:
        outcome = yield
        report: pytest.TestReport = outcome.get_result()  # type: ignore[attr-defined]
        if report.failed and self._applies_to(item):
            report.sections.append(("Kafka", self._failure_report(item)))

    def _applies_to(self, item: pytest.Item) -> bool:
        return self.is_active and self._fixture_name in getattr(item, "fixturenames", ())

    def _failure_report(self, item: pytest.Item) -> str:
        """Saves the logs and the trace of this test. Returns the end of each log and the locations of the files."""
        shown = []
        try:
            folder = _report_folder(item, subfolder="" if self._fixture_name == "kafka_cluster" else self._fixture_name)
            for node_id in self._cluster.node_ids:
                log = log_files.read_log(self._cluster.log_path(node_id), self._log_starts.get(node_id, 0))
                (folder / f"node{node_id}.log").write_bytes(log)
                lines = _without_repeats(log.decode(errors="replace").splitlines())
                shown += [f"node {node_id}: {'the last lines of its log' if lines else 'nothing in its log'}", *lines[-LINES_SHOWN:]]
            trace = self._cluster.write_trace(folder / "film.html", title=item.nodeid, since_s=self._began_s)
            shown += ["", f"Trace:     {trace.as_uri()}", f"Full logs: {folder}"]
        except Exception as error:  # An error here must not hide the test's own failure.
            shown.append(f"The brokers' logs could not be saved: {error!r}")
        return "\n".join(shown)


def _without_repeats(lines: list[str]) -> list[str]:
    """Replaces consecutive lines about the same event with the last one and a count."""
    kept = []
    for _, same in itertools.groupby(lines, key=lambda line: (line.split("] ", 1)[-1].split() or [""])[0]):
        *before, last = same
        kept.append(f"{last}   (and {len(before)} before it)" if before else last)
    return kept


def _report_folder(item: pytest.Item, *, subfolder: str) -> Path:
    chosen = item.config.getoption("--kafka-reports")
    if chosen:
        folder = Path(chosen).absolute() / re.sub(r"[^\w.-]+", "-", item.nodeid).strip("-")[-100:] / subfolder
        folder.mkdir(parents=True, exist_ok=True)
        return folder
    made: Path = item.config._tmp_path_factory.mktemp("kafka")  # type: ignore[attr-defined]
    return made

"""The pytest plugin, run in a separate pytest process: failure reports, and the cluster that tests share."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.balancing import NO_BALANCING

pytestmark = pytest.mark.cluster

CONFTEST = f"""
import pytest

@pytest.fixture(scope="session")
def kafka_nodes():
    return 2

@pytest.fixture(scope="session")
def kafka_settings():
    return {NO_BALANCING}
"""
FAILING = """
from confluent_kafka import Producer

def test_orders(kafka):
    topic = kafka.topic("orders")
    kafka.cluster.kill(kafka.cluster.leader_of(topic))
    assert not "this fails"

def test_next(kafka_cluster):
    kafka_cluster.wait_until_healthy(timeout_s=120)

def test_without():
    pass
"""
"""The second test must find the cluster healthy again. The third test does not use it."""


def test_failure_report_includes_the_logs_and_the_trace(tmp_path: Path) -> None:
    (tmp_path / "test_application.py").write_text(FAILING)
    (tmp_path / "conftest.py").write_text(CONFTEST)
    command = [sys.executable, "-P", "-m", "pytest", "-q", "-p", "no:cacheprovider", "--kafka-reports", "left", str(tmp_path)]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert "1 failed, 2 passed" in ended.stdout, ended.stdout + ended.stderr
    assert re.search(r"(?m)^node 2: the last lines of its log$", ended.stdout)
    trace = re.search(r"Trace: +file://(\S+)", ended.stdout)
    assert trace is not None, ended.stdout
    page = Path(trace[1]).read_text(encoding="utf-8")
    assert Path(trace[1]).is_relative_to(tmp_path / "left")
    assert "orders-1-0" in page, "the partition of the test is not in the trace"
    assert '"down"' in page, "the trace does not show that a node was killed"
    assert sorted(path.name for path in Path(trace[1]).parent.iterdir()) == ["film.html", "node1.log", "node2.log"]

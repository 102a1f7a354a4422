"""The application under `examples/`, with its own tests."""

from __future__ import annotations

import importlib
import json
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from raftkafka.cluster.waiting import wait_until
from raftkafka.testing.plugin import Kafka
from tests.testing.test_cluster import read, send

pytestmark = [pytest.mark.cluster, pytest.mark.essential]

EXAMPLE = Path(__file__).parents[2] / "examples" / "invoices"


def test_the_example_passes_its_tests() -> None:
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"]
    ended = subprocess.run(command, cwd=EXAMPLE, capture_output=True, text=True, timeout=120)
    assert "3 passed" in ended.stdout, ended.stdout + ended.stderr


def test_example_survives_rejected_commits_while_the_coordinator_moves(kafka: Kafka, monkeypatch: pytest.MonkeyPatch) -> None:
    """Four errors are injected, because librdkafka itself tries three times."""
    monkeypatch.syspath_prepend(EXAMPLE)
    run = importlib.import_module("invoices").run
    orders, invoices, stop = kafka.topic("orders"), kafka.topic("invoices"), threading.Event()
    application = threading.Thread(target=run, args=(kafka.bootstrap, orders, invoices), kwargs={"group": kafka.group(), "stop": stop})
    with kafka.cluster.inject_error("OffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS", times=4) as refused:
        application.start()
        send(kafka.bootstrap, orders, json.dumps({"id": 1, "lines": []}))
        while application.is_alive() and refused.count < 4:
            application.join(0.05)
    send(kafka.bootstrap, orders, json.dumps({"id": 2, "lines": []}))
    assert len(read(kafka.bootstrap, invoices, kafka.group(), 2)) == 2
    stop.set()
    application.join()


def test_the_example_starts_while_its_coordinator_moves(kafka: Kafka, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(EXAMPLE)
    run = importlib.import_module("invoices").run
    orders, invoices, stop = kafka.topic("orders"), kafka.topic("invoices"), threading.Event()
    application = threading.Thread(target=run, args=(kafka.bootstrap, orders, invoices), kwargs={"group": kafka.group(), "stop": stop})
    send(kafka.bootstrap, orders, json.dumps({"id": 1, "lines": []}))
    with kafka.cluster.inject_error("OffsetFetch", "NOT_COORDINATOR", times=1) as moved:
        application.start()
        try:
            wait_until(lambda: moved.count == 1)
            assert len(read(kafka.bootstrap, invoices, kafka.group(), 1)) == 1
        finally:
            stop.set()
            application.join()

"""Tests that a client of one test does not live on into the next tests."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
LEAVES_PRODUCERS = """
import gc, socket
import pytest
from confluent_kafka import Producer

pytestmark = pytest.mark.cluster

def new_producer():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return Producer({"bootstrap.servers": f"127.0.0.1:{server.getsockname()[1]}", "log_level": 0})

def producers():
    return [each for each in gc.get_objects() if type(each) is Producer]

def test_cycle():
    cycle = [new_producer()]
    cycle.append(cycle)

def test_undelivered_record():
    assert not producers()
    producer = new_producer()
    producer.produce("orders", b"x", on_delivery=lambda *_: producer)
"""
FINDS_NONE = "from test_a import producers\n\ndef test_none():\n    assert not producers()\n"


@pytest.mark.slow
def test_producers_end_with_their_test_or_its_module(tmp_path: Path) -> None:
    (tmp_path / "test_a.py").write_text(LEAVES_PRODUCERS)
    (tmp_path / "test_b.py").write_text(FINDS_NONE)
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-c",
        str(ROOT / "pyproject.toml"),
        "-p",
        "tests.conftest",
        "-p",
        "no:cacheprovider",
        str(tmp_path),
    ]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    ran = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert "3 passed" in ran.stdout, ran.stdout + ran.stderr

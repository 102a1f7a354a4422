"""Tests the file in which each run saves the durations of its tests."""

from __future__ import annotations

import csv
import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TESTS = """
import subprocess, sys
import pytest

def test_fails():
    assert False

def test_child_computes():
    subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"])

@pytest.mark.skip
def test_is_skipped():
    pass
"""


@pytest.mark.slow
def test_main_process_saves_the_cpu_time_and_outcome_of_each_test_of_its_workers(tmp_path: Path) -> None:
    (tmp_path / "test_timed.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-c", str(ROOT / "pyproject.toml"), "--rootdir", ".", "-p", "tests.conftest", "."]
    options = ["-n", "1", "--dist", "loadgroup", "--durations-name=mine"]
    subprocess.run([*command, *options], cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(ROOT)}, capture_output=True)
    lines = (tmp_path / "build" / "durations" / "mine.csv").read_text().splitlines()
    rows = {row["test"].partition("::")[2]: row for row in csv.DictReader(lines)}
    outcomes = {name: row["outcome"] for name, row in rows.items()}
    assert outcomes == {"test_fails": "failed", "test_child_computes": "passed", "test_is_skipped": "skipped"}
    assert float(rows["test_child_computes"]["cpu_s"]) >= 0.25

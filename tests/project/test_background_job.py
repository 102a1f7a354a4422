"""Tests that the suite can send signals to its processes when it was started with these signals ignored."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TESTS = """
import signal, subprocess
import pytest

@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGQUIT, signal.SIGHUP])
def test_signal_ends_a_child(number):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        child.send_signal(number)
    assert child.returncode == -number

def test_the_suite_itself_survives_a_hangup():
    signal.raise_signal(signal.SIGHUP)
"""


@pytest.mark.slow
def test_signals_end_child_processes_in_a_background_job_under_nohup(tmp_path: Path) -> None:
    (tmp_path / "test_signals.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-c", str(ROOT / "pyproject.toml"), "--rootdir", ".", "-p", "tests.conftest", "."]
    in_background = ["sh", "-c", 'ulimit -c 0; nohup "$@" & wait $!', "sh", *command]
    done = subprocess.run(in_background, cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(ROOT)}, capture_output=True, text=True)
    assert "4 passed" in done.stdout, done.stdout + done.stderr

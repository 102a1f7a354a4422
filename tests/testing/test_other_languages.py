"""The JUnit example and the Go example under `examples/`, which use the HTTP API."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from raftkafka.base.program import program

pytestmark = [pytest.mark.cluster, pytest.mark.long]

EXAMPLES = Path(__file__).parents[2] / "examples"


def run_example(name: str, command: list[str], directory: Path) -> subprocess.CompletedProcess[str]:
    """Runs a copy of an example, with this checkout's `raftkafka` on the PATH."""
    if shutil.which(command[0]) is None:
        pytest.skip(f"{command[0]} is not installed")
    launcher = directory / "raftkafka"
    launcher.write_text(f'#!/bin/sh\nexec {shlex.join(program())} "$@"\n')
    launcher.chmod(0o755)
    environment = {**os.environ, "PATH": f"{directory}{os.pathsep}{os.environ['PATH']}"}
    copy = shutil.copytree(EXAMPLES / name, directory / name, ignore=shutil.ignore_patterns("target"))
    return subprocess.run(command, cwd=copy, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900)


@pytest.mark.java
def test_junit_example_passes(tmp_path: Path) -> None:
    ended = run_example("junit", ["mvn", "--batch-mode", "test"], tmp_path)
    if re.search("Could not (transfer|resolve)|could not be resolved|release version 17 not supported", ended.stdout):
        pytest.skip(f"Maven cannot build the example here: {ended.stdout[-500:]}")
    assert ended.returncode == 0 and "Tests run: 2, Failures: 0, Errors: 0, Skipped: 0" in ended.stdout, ended.stdout[-5000:]


@pytest.mark.go
def test_go_example_passes(tmp_path: Path) -> None:
    ended = run_example("go-test", ["go", "test", "-count=1", "-v"], tmp_path)
    if re.search("requires go >=|invalid go version", ended.stdout):
        pytest.skip(f"Go is too old for the example: {ended.stdout}")
    assert ended.returncode == 0 and "--- PASS: TestProducerSurvivesFaults" in ended.stdout, ended.stdout[-5000:]

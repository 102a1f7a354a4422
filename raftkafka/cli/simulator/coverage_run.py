"""`raftkafka sim-coverage`: runs seeds under coverage.py and reports the code of the decision-making packages that they never reach."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import coverage

import raftkafka
from raftkafka.cli.simulator.coverage_report import read_coverage, report_lines

PACKAGES = ("raft", "replication", "controller", "storage", "coordinator", "group", "transaction", "share", "broker")
WORKER = "raftkafka.cli.simulator.coverage_worker"
ROOT = Path(raftkafka.__file__).parent

SETTINGS = """\
[run]
branch = true
parallel = true
data_file = {data_file}
source =
    {sources}

[report]
exclude_also =
    assert_never
"""
"""A separate config file for coverage.py, so that the result does not depend on the current directory."""


def measure(*, profile_name: str, seeds: Sequence[int], processes: int) -> int:
    """Prints the report. Returns 1 if a seed violates an invariant or a worker process fails, else 0."""
    with tempfile.TemporaryDirectory(prefix="raftkafka-coverage-") as directory:
        settings = Path(directory, "coveragerc")
        sources = "\n    ".join(str(ROOT / package) for package in PACKAGES)
        settings.write_text(SETTINGS.format(data_file=Path(directory, "data"), sources=sources), encoding="utf-8")
        has_passed = _run_workers(settings, profile_name, [seeds[first::processes] for first in range(min(processes, len(seeds)))])
        measured = coverage.Coverage(config_file=settings)
        measured.combine()
        files = read_coverage(measured, root=ROOT, scratch_file=Path(directory, "report.json"))
    print("\n".join(report_lines(files, PACKAGES)))
    print(f"\nseeds {seeds[0]} to {seeds[-1]}, profile {profile_name}: {'all passed' if has_passed else 'FAILED, see the messages above'}")
    return 0 if has_passed else 1


def _run_workers(settings: Path, profile_name: str, shares: Sequence[Sequence[int]]) -> bool:
    command = [sys.executable, "-P", "-m", "coverage", "run", f"--rcfile={settings}", "-m", WORKER, profile_name]
    workers: list[subprocess.Popen[bytes]] = []
    try:
        for seeds in shares:
            workers.append(subprocess.Popen([*command, *map(str, seeds)]))
        exit_codes = [worker.wait() for worker in workers]
    finally:
        for worker in workers:
            worker.kill()
            worker.wait()
    return not any(exit_codes)

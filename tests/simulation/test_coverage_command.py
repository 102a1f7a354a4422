"""`raftkafka sim-coverage` and its report."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import coverage
import pytest
from click.testing import CliRunner

from raftkafka.cli.commands import commands
from raftkafka.cli.simulator.coverage_report import read_coverage, report_lines
from raftkafka.cli.simulator.coverage_run import PACKAGES

SOURCE = """\
def recover(is_damaged):
    if is_damaged:
        print("truncate")
        print("report")
    if not is_damaged:
        print("open")


def unused():
    return 1


recover(False)
"""


@pytest.mark.slow
def test_report_names_unreached_lines_branches_and_functions(tmp_path: Path) -> None:
    (tmp_path / "storage").mkdir()
    (tmp_path / "storage" / "log.py").write_text(SOURCE)
    subprocess.run([sys.executable, "-m", "coverage", "run", "--branch", "storage/log.py"], cwd=tmp_path, check=True, capture_output=True)
    measured = coverage.Coverage(data_file=tmp_path / ".coverage", config_file=False)
    measured.load()
    files = read_coverage(measured, root=tmp_path, scratch_file=tmp_path / "report.json")
    lines = [" ".join(line.split()) for line in report_lines(files, ["storage"])]
    assert lines[1:] == [
        "storage/log.py: 6/9 statements, 2/4 branches reached",
        "recover: 3-4, 5->exit",
        "unused: never called (line 10)",
        "package statements branches",
        "storage 6/9 66.7 % 2/4 50.0 %",
        "total 6/9 66.7 % 2/4 50.0 %",
    ]


@pytest.mark.slow
@pytest.mark.long
def test_command_combines_its_workers_and_reports_every_package(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    profile = tmp_path / "tiny.toml"
    profile.write_text(
        "node_count = 1\nduration_ms = 100\n[workload]\nreplication_factor = 1\nmin_insync_replicas = 1\ngroup_members = 0\n"
    )
    result = CliRunner().invoke(commands, ["sim-coverage", "--profile", str(profile), "--seed", "5", "--count", "2", "--jobs", "2"])
    assert result.exit_code == 0, result.output
    assert sorted(re.findall(r"seed (\d+), .*: passed", capfd.readouterr().err)) == ["5", "6"]
    reached = dict(re.findall(r"^(\w+) +\d+/\d+ +[\d.]+ % +(\d+)/", result.output, re.MULTILINE))
    assert list(reached) == [*PACKAGES, "total"]
    assert int(reached["raft"]) > 0
    assert "TransactionCoordinator.list_transactions: never called" in result.output


def test_unknown_profile_is_a_usage_error() -> None:
    result = CliRunner().invoke(commands, ["sim-coverage", "--profile", "defualt"])
    assert (result.exit_code, "did you mean 'default'" in result.output) == (2, True)

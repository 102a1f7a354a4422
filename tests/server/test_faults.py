"""Tests for reading the faults file, which users may edit."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.server.faults import Faults, InjectedFaults
from raftkafka.server.log import ServerLog


@pytest.mark.parametrize(
    "damaged", ["", "[1]", "[" * 100_000, '{"delay_to_ms": {"2": 1e400}}', '{"cut_to": ["x"]}', '{"cut_to": 2}', '{"version": 2}']
)
def test_corrupt_faults_file_changes_nothing(tmp_path: Path, damaged: str, capfd: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "faults.json"
    faults = Faults(path=str(path), log=ServerLog(node_id=1), fail_directories=lambda directories: None)
    path.write_text("\ufeff" + '{"cut_to": [2]}', encoding="utf-8")
    faults.load()
    path.write_text(damaged)
    faults.load()
    assert faults.injected == InjectedFaults(cut_to=frozenset({2}))
    assert "faults-not-read" in "".join(capfd.readouterr())


def test_faults_file_of_newer_format_is_rejected(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "faults.json"
    path.write_text('{"version": 3, "cut_to": [2]}')
    faults = Faults(path=str(path), log=ServerLog(node_id=1), fail_directories=lambda directories: None)
    faults.load()
    assert faults.injected == InjectedFaults()
    assert "faults.json was written by a newer version of raftkafka (format 3; this one reads up to 1)" in "".join(capfd.readouterr())

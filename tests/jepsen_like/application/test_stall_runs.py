"""A service that hangs after a kill, on real processes."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen_like.application import thresholds
from raftkafka.cli.commands import commands
from tests.jepsen_like.application.test_job_runs import SERVICE
from tests.jepsen_like.application.test_runs import ONE_NODE

HANGS_AT_SECOND_START = f'echo >> "$RAFTKAFKA_DIR/starts"; [ $(wc -l < "$RAFTKAFKA_DIR/starts") -eq 2 ] && exec sleep 600; exec {SERVICE}'


@pytest.mark.cluster
@pytest.mark.long
@pytest.mark.parametrize(
    ("option", "result", "trials"),
    [
        pytest.param("--allow=stopped-working@kill-at-random", "passed", [("allowed", []), ("recovered", [])], marks=pytest.mark.sweep),
        ("--max-outage=5", "failed", [("failed", ["outage-too-long"])]),
    ],
)
def test_stall_is_accepted_or_limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, option: str, result: str, trials) -> None:
    monkeypatch.setattr(thresholds, "RECOVERY_LIMIT_S", 20.0)
    arguments = ["--run", HANGS_AT_SECOND_START, "--input-topic", "orders", "--output-topic", "invoices", *ONE_NODE, option]
    done = CliRunner().invoke(commands, ["chaos", *arguments, "--only", "kill-at-random,rejected-produce", "--output", str(tmp_path)])
    report = json.loads(next(tmp_path.glob("*/report.json")).read_text())
    assert [(trial["result"], trial["errors"]) for trial in report["trials"] if trial["at_s"]] == trials, done.output
    assert report["result"] == result, done.output

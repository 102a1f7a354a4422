"""Services that stall, on real processes."""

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


@pytest.mark.cluster
@pytest.mark.long
def test_pause_of_the_input_shows_a_stall_that_steady_input_cures(tmp_path: Path) -> None:
    plan = tmp_path / "pause.plan"
    fault = "0 ms +4000 inject-error all error=NOT_ENOUGH_REPLICAS"
    plan.write_text(f"trial until-hit load=last-record\n{fault}\n")
    arguments = ["--run", SERVICE.replace("copy_service", "lazy_service"), "--input-topic", "orders", "--output-topic", "invoices"]
    done = CliRunner().invoke(commands, ["chaos", *arguments, *ONE_NODE, "--plan", str(plan), "--max-outage=2", "--output", str(tmp_path)])
    report = json.loads(next(tmp_path.glob("*/report.json")).read_text())
    [stall] = [finding["example"] for finding in report["findings"] if finding["kind"] == "outage-too-long"]
    assert "the last inputs before a pause" in stall, done.output
    assert "resumed as soon as the input had continued" in stall

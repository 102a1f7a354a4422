"""Tests the messages that the site's worker sends while it grades a lab, without a browser."""

from __future__ import annotations

import itertools
import json
from typing import Any

import pytest

from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.site.lab_tab import check_lab
from tests.teaching.labs.projects.bugs import SOLUTIONS

pytestmark = pytest.mark.slow


def messages_of_one_run(source: str) -> list[dict[str, Any]]:
    """Plays the first case of the Raft project on a machine so slow that each call of the solution takes a second."""
    request = {"name": "raft", "source": source, "language": "en", "stages": [1], "case": PROJECTS["raft"].stages[0].cases[0].name}
    messages: list[dict[str, Any]] = []
    check_lab(json.dumps(request), lambda text: messages.append(json.loads(text)), clock=itertools.count().__next__)
    return messages


def test_slow_run_sends_heartbeats_before_it_has_any_result() -> None:
    started, *between, report = messages_of_one_run(SOLUTIONS["raft"])
    assert started == {"kind": "started"}
    assert between[:20] == [{"kind": "heartbeat"}] * 20
    assert report["status"] == "passed"


def test_flagged_report_names_the_line_for_the_editor() -> None:
    report = messages_of_one_run("x = 1\nimport raftkafka\n")[-1]
    assert report["status"] == "flagged"
    assert report["flagged_line"] == 2

"""Tests for the text and JSON formats of a node's log."""

from __future__ import annotations

import json
import re

import pytest

from raftkafka.base.observed import observed
from raftkafka.server.log import PEER_LINES_PER_SECOND, ServerLog


def test_a_line_begins_with_time_level_and_node(capsys: pytest.CaptureFixture[str]) -> None:
    ServerLog(node_id=3).observed(observed("broker-fenced", node=1, why="it shut down", isr=(2, 3)))
    line = capsys.readouterr().err
    assert re.fullmatch(
        r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z info    \[node 3\] broker-fenced node=1 why='it shut down' isr=\(2, 3\)\n", line
    )


def test_a_traceback_follows_on_lines_of_its_own(capsys: pytest.CaptureFixture[str]) -> None:
    ServerLog(node_id=3).error("failed", traceback="Traceback\n  here", api="Fetch")
    assert capsys.readouterr().err.partition(" error   ")[2] == "[node 3] failed api=Fetch\nTraceback\n  here\n"


def test_json_format(capsys: pytest.CaptureFixture[str]) -> None:
    ServerLog(node_id=3, log_format="json").warning("stuck", topic="Bücher", error=OSError("x"))
    entry = json.loads(capsys.readouterr().err)
    assert entry.pop("timestamp").endswith("Z")
    assert entry == {"logged_by": 3, "event": "stuck", "level": "warning", "topic": "Bücher", "error": "OSError('x')"}


def test_peer_warnings_are_rate_limited(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    log, now_s = ServerLog(node_id=3), 100.0
    monkeypatch.setattr("time.monotonic", lambda: now_s)
    for _ in range(PEER_LINES_PER_SECOND + 7):
        log.peer_warning("bad-frame")
    now_s += 1
    log.peer_warning("bad-frame")
    lines = capsys.readouterr().err.splitlines()
    assert len(lines) == PEER_LINES_PER_SECOND + 2
    assert lines[-2].endswith("peer-warnings-suppressed count=7")


@pytest.mark.parametrize("name", ["a\nforged-line", "a\rb", "\x1b[2J", "a\x00", "a\u2028b"])
def test_client_chosen_name_is_escaped(capsys: pytest.CaptureFixture[str], name: str) -> None:
    ServerLog(node_id=3).info("joined", group=name, members=[name], topic="주문")
    assert capsys.readouterr().err.endswith(f"joined group={name!r} members=[{name!r}] topic=주문\n")

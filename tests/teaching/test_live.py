"""Runs the live parts of the lessons on real brokers and checks the output of every command."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.cluster.ports import free_range
from raftkafka.teaching import live
from raftkafka.teaching.lessons import Lesson, LessonError, lessons

LIVE = [pytest.param(lesson, id=str(lesson.number)) for lesson in lessons() if lesson.live]


@pytest.mark.slow
@pytest.mark.cluster
@pytest.mark.parametrize("lesson", LIVE)
def test_live_part_runs_on_real_brokers(lesson: Lesson, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    output: list[str] = []
    try:
        live.run_commands(lesson.live[1:], output.append, port=free_range(3))
    finally:
        live.clean()
    assert sum(each.startswith("$ raftkafka ") for each in output) == sum(not line.startswith("> ") for line in lesson.live[1:])


def test_failing_command_raises_an_error_with_its_output() -> None:
    with pytest.raises(LessonError, match="No such command"):
        live.run_commands(["dance"], lambda text: None, port=1)

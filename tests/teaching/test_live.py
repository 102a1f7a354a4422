"""Runs the live parts of the lessons on real brokers and checks the output of every command."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.teaching import live
from raftkafka.teaching.course import course
from raftkafka.teaching.expressions import fill
from raftkafka.teaching.lessons import Lesson, LessonError
from tests.ports import free_first_port

LESSONS = [lesson for lesson in course() if lesson.live]
LIVE = [
    pytest.param(lesson, id=lesson.name, marks=pytest.mark.essential if lesson is LESSONS[0] else pytest.mark.long) for lesson in LESSONS
]


@pytest.mark.slow
@pytest.mark.cluster
@pytest.mark.parametrize("lesson", LIVE)
def test_live_part_runs_on_real_brokers(lesson: Lesson, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    output: list[str] = []
    try:
        values = live.run_commands(lesson.live, output.append, port=free_first_port(3))
    finally:
        live.clean()
    assert sum(each.startswith("$ raftkafka ") for each in output) == sum(not line.startswith(("> ", "check ")) for line in lesson.live)
    assert lesson.live_closing is not None
    assert all(fill(text, values) for text in lesson.live_closing.values())


@pytest.mark.slow
def test_failing_command_raises_an_error_with_its_output() -> None:
    with pytest.raises(LessonError, match="No such command"):
        live.run_commands(["dance"], lambda text: None, port=1)


@pytest.mark.slow
def test_false_statement_about_the_output_raises_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(live, "TIMEOUT_S", 0.0)
    with pytest.raises(LessonError, match="did not meet the lesson's expectation"):
        live.run_commands(["--help", "> {word}:", "check word == 'Nothing'"], lambda text: None, port=1)

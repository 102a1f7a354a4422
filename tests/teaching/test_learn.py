"""Tests of `raftkafka learn`."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from raftkafka.cli.commands import commands


def run_learn(*words: str, language: str = "C.UTF-8") -> tuple[int, str]:
    result = CliRunner(env={"LC_ALL": language}).invoke(commands, ["learn", *words])
    return result.exit_code, result.output


def test_lessons_are_listed_in_the_language_of_the_locale() -> None:
    assert "  3  Why must a vote be on disk before it is given?" in run_learn()[1]
    assert "  3  왜 투표는 먼저 디스크에 적어야 할까요?" in run_learn(language="ko_KR.UTF-8")[1]


def test_unknown_lesson_is_rejected() -> None:
    assert run_learn("13")[0] == 2


@pytest.mark.slow
def test_lesson_is_printed_with_the_times_of_its_events() -> None:
    code, text = run_learn("3", "--no-live")
    assert code == 0
    assert "2.063 s Two leaders in epoch 2, n2 and n3." in " ".join(text.split())

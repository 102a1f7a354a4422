"""Tests of `raftkafka learn`."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from raftkafka.cli.commands import commands


def said(*words: str, language: str = "C.UTF-8") -> tuple[int, str]:
    result = CliRunner(env={"LC_ALL": language}).invoke(commands, ["learn", *words])
    return result.exit_code, result.output


def test_it_lists_the_lessons_in_the_language_of_the_terminal() -> None:
    assert "  3  Why must a vote be on disk before it is given?" in said()[1]
    assert "  3  왜 투표는 먼저 디스크에 적어야 할까요?" in said(language="ko_KR.UTF-8")[1]


def test_a_lesson_that_is_not_there_is_refused() -> None:
    assert said("13")[0] == 2


@pytest.mark.slow
def test_a_lesson_is_told_with_the_times_of_its_run() -> None:
    code, text = said("3", "--no-live")
    assert code == 0
    assert "2.063 s Two leaders in epoch 2, n2 and n3." in " ".join(text.split())

"""Tests that every line of a lesson file is shown, or gets a notice with its line number."""

from __future__ import annotations

import re

import pytest

from raftkafka.teaching.lessons import Lesson, LessonError, parse_lesson
from raftkafka.teaching.terminal import Terminal

LINES = (
    *("title Title", "ask Question?", "unit Unit", "number 20", "code a:b"),
    *("run Run", "    seed 1", "Introduction."),
    *("predict Prediction?", "    * right", "    - wrong"),
    *("step Caption", "    wait 1 ms", "Explanation."),
    *("see n1 machine: starts", "Start."),
    *("end good", "Closing."),
    *("answer Answer.", "live Live", "    cluster status", "Result."),
)
ORIGINAL = "\n".join(LINES)


def inserted(after: str, *lines: str) -> tuple[str, int]:
    """Returns the lesson with more lines, and the number of the last of them."""
    count = LINES.index(after) + 1
    return "\n".join((*LINES[:count], *lines, *LINES[count:])), count + len(lines)


def translated(text: str) -> Lesson:
    return parse_lesson("x", ORIGINAL, translations={"ko": ("x.ko", text)})


def has_notice(lesson: Lesson, pattern: str) -> bool:
    return any(re.search(pattern, notice) for notice in lesson.notices)


def test_lesson_without_such_lines_has_no_notice() -> None:
    assert translated(ORIGINAL).notices == ()


@pytest.mark.parametrize(
    ("after", "line"),
    [
        *((after, "  - a list") for after in ("title Title", "ask Question?", "unit Unit", "number 20", "code a:b", "Closing.")),
        *((after, "A paragraph.") for after in ("unit Unit", "number 20", "code a:b")),
        *(("Explanation.", f"{keyword} 5") for keyword in ("title", "ask", "unit", "number")),
        *(("Result.", line) for line in ("answer Again.", "live Again", "end good")),
        ("answer Answer.", "\t- a list"),
        ("Explanation.", "#2 is the next record."),
    ],
)
@pytest.mark.parametrize("is_translation", [False, True])
def test_line_that_is_not_shown_gets_a_notice(after: str, line: str, is_translation: bool) -> None:
    text, number = inserted(after, line)
    try:
        message = "\n".join((translated(text) if is_translation else parse_lesson("x", text)).notices)
    except LessonError as error:
        assert is_translation, "only a translation whose blocks differ from the original's has always been an error"
        message = str(error)
    assert re.search(rf"^x(\.ko)?, line {number}: ", message, re.MULTILINE)


@pytest.mark.parametrize("word", ["title", "ask", "unit", "number", "code", "run", "predict", "step", "see", "end", "answer", "live"])
@pytest.mark.parametrize("start", ["A sentence that wraps before", "answer An answer that wraps before"])
def test_sentence_that_wraps_before_a_keyword_is_named_in_a_notice_or_in_the_error(word: str, start: str) -> None:
    try:
        message = parse_lesson("x", f"title t\nask a\nrun r\nstep s\n\n{start}\n{word} and continues.\n\nstep t\n").notices[0]
    except LessonError as error:
        message = str(error)
    assert message.startswith(f"x, line 7: '{word}' starts a block in the middle of a sentence")


@pytest.mark.parametrize("is_translation", [False, True])
def test_text_before_the_first_block_gets_a_notice(is_translation: bool) -> None:
    text = f"# A comment\nA preface.\n{ORIGINAL}"
    assert has_notice(translated(text) if is_translation else parse_lesson("x", text), r"line 2: .* before the first block")


@pytest.mark.parametrize("after", ["Introduction.", "Explanation.", "Start.", "Result."])
def test_indented_text_in_a_translation_gets_a_notice(after: str) -> None:
    text, number = inserted(after, "    들여 쓴 문장입니다.")
    assert has_notice(translated(text), rf"^x\.ko, line {number}: ")


@pytest.mark.parametrize("line", ["end good", "see n1 machine: starts", "code a:b"])
def test_text_after_an_untranslated_heading_gets_a_notice(line: str) -> None:
    assert has_notice(translated(ORIGINAL.replace(line, f"{line} 문장입니다.")), rf"^x\.ko, line {LINES.index(line) + 1}: ")


def test_name_of_a_unit_may_continue_on_the_next_line() -> None:
    assert parse_lesson("x", inserted("unit Unit", "two")[0]).unit["en"] == "Unit two"


def test_translation_may_be_a_copy_and_falls_back_to_the_original_text() -> None:
    (part,) = translated(ORIGINAL.replace("Explanation.", "설명입니다.").replace("\nClosing.", "")).parts
    assert (part.steps[0].text["ko"], part.closing["ko"]) == ("설명입니다.", "Closing.")


def test_blocks_need_no_blank_line_after_a_whole_sentence_or_before_instructions() -> None:
    text = "title t\nask a\nrun r\nNo full stop\nstep s\n    wait 1 ms\n**Done.**\n# A comment\nstep t\nNo full stop\nend good\n"
    assert len(parse_lesson("x", text).parts[0].steps) == 2


def test_terminal_removes_only_pairs_of_emphasis_marks() -> None:
    lines: list[str] = []
    Terminal(language="en", write=lines.append).say("A **term**, and 2**31.")
    assert lines == ["A term, and 2**31."]

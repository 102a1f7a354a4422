"""Tests the fault plan exercise. The solutions use only the facts that the student's file states."""

from __future__ import annotations

import re
import unicodedata

import pytest

from raftkafka.base.rules import Rule
from raftkafka.teaching.fault_plans import RULES, check_plan, exercise_file, variant_of

pytestmark = pytest.mark.slow

STUDENTS = {Rule.ACKS_ALL_WAITS: "s001", Rule.COUNT_WHOLE_ISR: "s003", Rule.ELECT_FROM_ISR: "s004"}


def solution(task: str, *, late_ms: int = 0) -> str:
    """Returns the fault lines that solve the task in an English exercise file."""
    text = " ".join(task.replace("\n#", " ").split())
    roles = re.search(r"leader is (n\d), and the followers are (n\d) and (n\d)", text)
    time = re.search(r"offset \d+ at (\d+) ms", text)
    assert roles is not None
    assert time is not None
    (leader, first, second), at = roles.groups(), int(time[1]) - 50 + late_ms
    if "without waiting" in text:
        return f"{at} ms +5000 isolate {leader}\n"
    if "a majority of the ISR" in text:
        return f"{at} ms +5000 cut {leader} {first}\n{at + 500} ms +5000 kill {leader}\n"
    return f"{at} ms +1200 kill {first}\n{at + 900} ms +5000 kill {second}\n{at + 1100} ms +5000 kill {leader}\n"


@pytest.mark.parametrize("rule", RULES)
def test_each_kind_of_variant_can_be_solved_from_its_text(rule: Rule) -> None:
    student = STUDENTS[rule]
    assert variant_of(student).rule is rule
    task = exercise_file(student, "en")
    report = check_plan(task + solution(task), student=student, language="en")
    assert report.passed, report.text
    lost_at = re.search(r"is lost at (\d+) ms", report.text)
    assert lost_at is not None
    assert variant_of(student).appended_ms < int(lost_at[1]) < variant_of(student).appended_ms + 3000
    assert report.trace is not None
    assert report.trace["focus"]["offset"] == variant_of(student).offset


def test_plan_must_lose_the_record_of_its_variant() -> None:
    task = exercise_file(STUDENTS[Rule.ACKS_ALL_WAITS], "en")
    unchanged, late = (check_plan(task + lines, student=None, language="en") for lines in ("", solution(task, late_ms=100)))
    assert (unchanged.passed, late.passed) == (False, False)
    assert unchanged.text.startswith("No acknowledged record is lost")
    assert late.text.startswith("The first lost record has offset")


def test_copied_plan_fails() -> None:
    author, other = STUDENTS[Rule.ACKS_ALL_WAITS], STUDENTS[Rule.ELECT_FROM_ISR]
    task = exercise_file(author, "en")
    assert "was submitted by" in check_plan(task + solution(task), student=other, language="en").text
    assert not check_plan(exercise_file(other, "ko") + solution(task), student=other, language="ko").passed


def test_plan_that_loses_data_despite_the_rule_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    student = STUDENTS[Rule.ACKS_ALL_WAITS]
    monkeypatch.setattr("raftkafka.teaching.fault_plans._replay", lambda variant, plan, is_broken: ((variant.offset,), 1, {"end_us": 1}))
    report = check_plan(f"student {student}\n", student=None, language="en")
    assert not report.passed
    assert "even with the rule" in report.text


def test_variant_ignores_case_and_the_normalization_of_file_names() -> None:
    assert variant_of("학생 A") == variant_of(unicodedata.normalize("NFD", "학생 a"))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "exactly one line"),
        ("student a\nstudent b", "exactly one line"),
        ("student a\nseed 3", "Line 2 is not an allowed fault"),
        ("student a\n1 ms +0 set all acks=1", "Line 2 is not an allowed fault"),
        ("student a\n1 ms +0 wipe n1", "Line 2 is not an allowed fault"),
        ("student a\n1 ms +0 kill n6", "unknown node"),
        ("student a\n1 ms +0 cut all n1", "unknown node"),
        ("student a\n-1 ms +0 kill n1", "must start between"),
        ("student a\n" + "1 ms +0 kill n1\n" * 11, "has 11 faults"),
        pytest.param("#" * 100_001, "longer than", id="long"),
    ],
)
def test_invalid_file_fails_with_an_explanation(text: str, message: str) -> None:
    report = check_plan(text, student=None, language="en")
    assert (report.passed, report.trace) == (False, None)
    assert message in report.text


@pytest.mark.parametrize("name", ["", " ", "a\nstudent b", "a" * 101])
def test_invalid_name_is_rejected(name: str) -> None:
    with pytest.raises(ValueError, match="printable characters"):
        exercise_file(name, "en")

"""Tests the lesson format, and that a lesson fails when it says something that its run does not show."""

from __future__ import annotations

import re

import pytest

from raftkafka.teaching.director import PlayedPart, play
from raftkafka.teaching.expressions import fill
from raftkafka.teaching.lesson_notices import notices_of
from raftkafka.teaching.lessons import LessonError, parse_lesson
from raftkafka.teaching.source_links import source_link

HEAD = "title t\nask a\nrun r\n"


def played(*instructions: str, caption: str = "c", end: str = "good") -> PlayedPart:
    lines = "".join(f"    {each}\n" for each in instructions)
    return play(parse_lesson("x", f"{HEAD}    set duration_ms 1500\nstep {caption}\n{lines}end {end}\n").parts[0])


@pytest.mark.slow
def test_conditions_become_a_fault_plan_and_values_fill_the_text() -> None:
    part = played("until acked == 1", "let at = now", "do pause n2", "wait 99 ms", "undo pause n2", caption="{at} {leader} {isr}")
    at, rest = part.steps[0].caption["en"].split(" ", 1)
    assert rest == "n1 n1, n2, n3"
    assert str(part.script.plan) == f"{int(at) + 1} ms +100 pause n2\n"


@pytest.mark.slow
def test_seed_is_chosen_to_meet_the_given_conditions() -> None:
    assert [played(f"given controller == {node}", caption="{controller}").steps[0].caption["en"] for node in ("n1", "n2")] == ["n1", "n2"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("instruction", "message"),
    [
        ("check n2.end == 7", r"x, line 7: 'check n2.end == 7': this is false at \d+ ms; n2.end is 1"),
        ("until leader == n3", "'until leader == n3' never happens; leader is n1"),
        ("see n1 machine: explodes", "never happens"),
        ("check nobody.end == 1", "name 'nobody' is not defined"),
        ("check n1._machine", "may use only public names"),
        ("check n1.end ==", "not a valid expression"),
        ("do kil n1", "Did you mean kill"),
        ("do kill n9", "there is no node 'n9'"),
        ("wait a while", "expected a line like 'wait 200 ms'"),
        ("show view films", "expected view logs"),
    ],
)
def test_false_or_invalid_instruction_fails_with_its_place(instruction: str, message: str) -> None:
    with pytest.raises(LessonError, match=message):
        played("until acked == 0", instruction)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines", "notice"),
    [
        ("step s\n    show messages that are lost", "line 5: .* 'that' is not a kind of message"),
        ("step s\n    show partition leaders in blue", "line 5: .* not the name of a partition"),
        ("step s\n    do cut n1 n1", "line 5: .* node 1 is on both sides"),
        ("    set duration_ms 900\nstep s\n    do cut n1 all", "'set duration_ms' has no effect in run 1"),
        ("    ignore X99\nstep s\n    given acked < 0", "line 3: .* no invariant with the id 'X99'"),
    ],
)
def test_doubtful_line_gets_a_notice_and_the_lesson_plays(lines: str, notice: str) -> None:
    lesson = parse_lesson("x", f"{HEAD}{lines}\n    given acked < 0")
    assert re.search(notice, notices_of(lesson)[0])
    assert len(play(lesson.parts[0]).steps) == 1


@pytest.mark.slow
def test_wrong_outcome_fails() -> None:
    with pytest.raises(LessonError, match="the run ends with 'good', but the lesson says 'lost'"):
        played("until acked == 0", end="lost")


@pytest.mark.slow
def test_see_blocks_follow_a_fixed_plan_or_a_counterexample() -> None:
    text = (
        f"{HEAD}    profile lesson\n    set duration_ms 600\n    300 ms +100 kill n2\n"
        "see {node} machine: is killed\n{node} crashes.\nend good\n"
        "run s\n    counterexample bump-leader-epoch-on-election\nsee world VIOLATION: both lead epoch {epoch}\nEpoch {epoch}.\n"
        "end broken: D11 a-former-name\n"
    )
    assert [play(part).steps[0].caption["en"] for part in parse_lesson("x", text).parts] == ["n2 crashes.", "Epoch 0."]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("title t\n", "needs a 'title', an 'ask' and a 'run' line"),
        (HEAD, "every run needs a 'step'"),
        (f"{HEAD}see somebody do\n", "x, line 4: .* expected a line like"),
        ("title t\nsee n1 log: x\n", "line 2: 'see' must come after a 'run' line"),
        (f"{HEAD}step s\n    dance now\n", "line 5: 'dance now' is not an instruction"),
        (f"{HEAD}predict p\n    - a\n    - b\nstep s\n", "line 4: a prediction needs"),
        (f"{HEAD}predict p\n    - a\n    * b\nend good\n", "must be followed by the step"),
        (f"{HEAD}step s\nend fine\n", "the outcome must be"),
        (f"{HEAD}    counterexample nothing\nstep s\n", "line 3: in the script of this run, there is no rule"),
    ],
)
def test_invalid_lesson_is_rejected(text: str, message: str) -> None:
    with pytest.raises(LessonError, match=message):
        parse_lesson("x", text)


@pytest.mark.parametrize(
    ("translation", "message"),
    [
        (HEAD, "x.ko: expected 'predict', as in x, line 4"),
        (f"{HEAD}predict p\n    * b\n    - a\nstep s\n", "the same order and marks"),
        (f"{HEAD}predict p\n    - a\n    * b\nstep s\nstep s\n", "x.ko, line 8: the original has no such 'step' block"),
    ],
)
def test_translation_must_have_the_same_blocks(translation: str, message: str) -> None:
    with pytest.raises(LessonError, match=message):
        parse_lesson("x", f"{HEAD}predict p\n    - a\n    * b\nstep s\n", translations={"ko": ("x.ko", translation)})


@pytest.mark.parametrize(
    "reference", ["raftkafka.raft.status:nothing", "raftkafka.nothing:f", "os:getcwd", "raftkafka.raft.status:RaftStatus"]
)
def test_link_must_name_a_function_of_the_product(reference: str) -> None:
    with pytest.raises(LessonError, match="names no function"):
        source_link(reference)


def test_korean_particles_follow_the_value() -> None:
    text = "{a}{이/가} {b}{이/가} {a}{으로/로} {c}{으로/로} {c}{을/를}"
    assert fill(text, {"a": "n1", "b": "n2", "c": 10}) == "n1이 n2가 n1로 10으로 10을"

"""Runs every lesson and checks its steps against the events. Translations must have the same steps."""

from __future__ import annotations

import re

import pytest

from raftkafka.simulation.run import run_seed
from raftkafka.simulation.trace_recorder import RunRecorder
from raftkafka.simulation.world import World
from raftkafka.teaching.lessons import LANGUAGES, NAME, LessonError, Part, events_of, lessons, match_steps, outcome_mismatch, parse_lesson
from tests.trace.viewer_scripts import HAS_NODE, left_in_english, roots, translated

READ = ("fault", "machine", "election", "leader", "isr", "log", "broker", "client", "VIOLATION")
"""The event categories that the viewer lists."""
ROOTS = ("fault: ", "message: c", "machine: starts")
"""The allowed root causes: an injected fault, a client request, or the start of a node."""
ERROR = re.compile(r"(?<!\()\b[A-Z]+(_[A-Z]+)+")
PARTS = [pytest.param(part, id=f"{lesson.number}-{place}") for lesson in lessons() for place, part in enumerate(lesson.parts, start=1)]


@pytest.mark.slow
@pytest.mark.parametrize("part", PARTS)
def test_lesson_matches_its_run(part: Part) -> None:
    recorders: list[RunRecorder] = []

    def watch(world: World) -> RunRecorder:
        recorders.append(RunRecorder(world))
        return recorders[0]

    script = part.script
    result = run_seed(
        script.seed or 0,
        profile=part.profile,
        plan=script.plan,
        broken_rules=part.rules,
        ignored_invariants=script.ignored_invariants,
        watch=watch,
    )
    assert outcome_mismatch(part, result) is None
    trace = recorders[0].content(result)
    events = events_of(trace)
    seen, values = match_steps(part, events)
    assert len(seen) == len(part.steps)
    assert not any(NAME.search(step.text) for step in seen), "a name has no captured value"
    assert set(NAME.findall(part.closing)) <= values.keys()
    if HAS_NODE:
        texts = sorted({event.text for event in events if event.what in READ})
        assert left_in_english(texts) == []
        assert [text for text in translated(texts) if ERROR.search(text)] == [], "an error code has no Korean explanation"
        ends = roots(trace, [(found.at_us, found.who, step.what) for found, step in zip(seen, part.steps, strict=True)])
        assert [end for end in ends if not end.startswith(ROOTS)] == []


def test_there_are_twelve_lessons() -> None:
    assert [lesson.number for lesson in lessons()] == list(range(1, 13))


@pytest.mark.parametrize("language", [language for language in LANGUAGES if language != "en"])
def test_a_translation_has_the_same_runs_and_steps(language: str) -> None:
    for lesson, other in zip(lessons(), lessons(language), strict=True):
        assert [(part.script, part.end) for part in other.parts] == [(part.script, part.end) for part in lesson.parts]
        steps = [[(step.who, step.what, step.words) for step in part.steps] for part in lesson.parts]
        assert [[(step.who, step.what, step.words) for step in part.steps] for part in other.parts] == steps
        assert other.live[1:] == lesson.live[1:]
        assert other.title != lesson.title
        texts = [
            (step, there)
            for part, its in zip(lesson.parts, other.parts, strict=True)
            for step, there in zip(part.steps, its.steps, strict=True)
        ]
        assert all(step.text and there.text and step.text != there.text for step, there in texts)


def test_error_names_the_step_that_does_not_match() -> None:
    lesson = parse_lesson(1, "title t\nask a\nrun r\n    seed 1\nsee {node} machine: explodes\nIt explodes.\n")
    with pytest.raises(LessonError, match=r"no event matches 'see \{node\} machine: explodes'"):
        match_steps(lesson.parts[0], [])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("title t\n", "needs a 'title', an 'ask' and a 'run' line"),
        ("title t\nask a\nrun r\n    seed 1\nsee somebody do\n", "expected a line like"),
        ("title t\nsee n1 log: x\n", "'see' must come after a 'run' line"),
    ],
)
def test_invalid_lesson_is_rejected(text: str, message: str) -> None:
    with pytest.raises(LessonError, match=message):
        parse_lesson(1, text)

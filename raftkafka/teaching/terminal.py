"""Formats a lesson for the terminal, with the time of each step."""

from __future__ import annotations

from collections.abc import Iterator
from textwrap import fill

from raftkafka.simulation.run import run_seed
from raftkafka.teaching.lessons import Event, Lesson, LessonError, Part, match_steps, outcome_mismatch, substitute
from raftkafka.trace.event_log import EventLog, TraceLine

WIDTH = 100
INDENT = " " * 12


def lesson_lines(lesson: Lesson) -> Iterator[str]:
    """Yields the lines of a lesson. Each simulation starts only after its introduction has been yielded."""
    yield f"{lesson.number}. {lesson.title}"
    yield fill(lesson.ask, WIDTH)
    for part in lesson.parts:
        yield f"\n-- {part.title}"
        yield fill(part.text, WIDTH)
        yield from _run(part)


def _run(part: Part) -> Iterator[str]:
    lines: list[TraceLine] = []
    script = part.script
    result = run_seed(
        script.seed or 0,
        profile=part.profile,
        plan=script.plan,
        broken_rules=part.rules,
        ignored_invariants=script.ignored_invariants,
        watch=lambda world: EventLog(world, lines.append),
    )
    wrong = outcome_mismatch(part, result)
    if wrong is not None:
        raise LessonError(wrong)
    seen, values = match_steps(part, [Event(line.at_us, line.who, line.what.value, line.where, line.text) for line in lines])
    for step in seen:
        yield fill(step.text, WIDTH, initial_indent=f"{step.at_us / 1_000_000:9.3f} s ", subsequent_indent=INDENT)
    if part.closing:
        yield fill(substitute(part.closing, values), WIDTH)

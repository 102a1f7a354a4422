"""Finds the parts of a lesson that do not work as written, but do not stop it.

A lecturer's lesson still plays, with these notices. For a built-in lesson, each of them is a test failure.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator

from raftkafka.faults.kinds import InvalidFault
from raftkafka.simulation.faults import Fault
from raftkafka.teaching.director import chooses_its_duration
from raftkafka.teaching.lessons import Instruction, Lesson, LessonError, Verb
from raftkafka.teaching.source_links import source_link
from raftkafka.trace.buffer import KINDS


def notices_of(lesson: Lesson) -> list[str]:
    """Returns the notices about the text, the links and the instructions of a lesson, without playing it."""
    notices = list(lesson.notices)
    for reference in lesson.code:
        try:
            source_link(reference)
        except LessonError as error:
            notices.append(f"{lesson.name}: {error}. The link is left out")
    for number, part in enumerate(lesson.parts, start=1):
        if "duration_ms" in part.script.settings and chooses_its_duration(part.steps):
            notices.append(f"{lesson.name}: 'set duration_ms' has no effect in run {number}, which ends after its last step")
        for step in part.steps:
            notices += [f"{each}: {notice}" for each in step.instructions for notice in _instruction_notices(each)]
    return notices


def _instruction_notices(instruction: Instruction) -> Iterator[str]:
    match instruction.verb, instruction.argument.split():
        case _ if "{" in instruction.argument:
            pass  # Its value is known only during the run.
        case Verb.SHOW, ["partition", *words] if not re.fullmatch(r"\S+-[0-9]+", " ".join(words)):
            yield "this shows nothing, because it is not the name of a partition, such as records-0"
        case Verb.SHOW, ["messages", *words] if words != ["none"]:
            yield from (f"{word!r} is not a kind of message" for word in words if word not in KINDS and not word[0].isupper())
        case Verb.DO, _:
            with contextlib.suppress(InvalidFault):  # The run reports that.
                yield from Fault.parse(f"0 ms +0 {instruction.argument}").notices

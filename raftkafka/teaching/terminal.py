"""Presents a lesson in a terminal: each step with the state of the nodes, and a prediction before each result."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import attrs

from raftkafka.base.printable import printable
from raftkafka.base.texts import catalogue, say
from raftkafka.teaching.cluster_state import PARTITION
from raftkafka.teaching.director import PlayedStep, play
from raftkafka.teaching.lessons import Lesson, Part, Prediction
from raftkafka.teaching.source_links import source_links

_TYPOGRAPHY = "\u00a0\u00ad\u2009\u200b\u200c\u200d\u200e\u200f\u202f\u3000"
"""The special spaces, joiners and marks that the text of a lesson may need. A terminal does not execute them."""
WIDTH = 100
INDENT = " " * 4


@attrs.frozen(kw_only=True)
class Terminal:
    """Writes lessons in one language. `choose` prompts for a number from 1 to its second argument; without it, nothing is asked."""

    language: str
    write: Callable[[str], None]
    choose: Callable[[str, int], int] | None = None

    def list_lessons(self, lessons: Sequence[Lesson], command: str) -> None:
        """Lists the lessons by unit. `command` starts the first one."""
        width = max(len(lesson.name) for lesson in lessons)
        unit = ""
        for lesson in lessons:
            if lesson.unit[self.language] != unit:
                unit = lesson.unit[self.language]
                self.write("")
                self.say(unit)
            number = f" {self._word('also', number=lesson.number)}" if lesson.number is not None else ""
            self.write(printable(f"  {lesson.name:<{width}}  {lesson.title[self.language]}{number}", keep=_TYPOGRAPHY))
        self.write(f"\n{self._word('start', command=command)}")

    def teach(self, lesson: Lesson) -> None:
        """Presents the simulated part of a lesson. Raises `LessonError` if a run does not match it."""
        self.say(lesson.title[self.language])
        self.say(lesson.ask[self.language])
        for part in lesson.parts:
            self._part(part)
        self.write("")
        if lesson.answer[self.language]:
            self.say(self._word("answer", answer=lesson.answer[self.language]))
        for link in source_links(lesson):
            self.write(self._word("code", place=f"{link.name}, {link.file}:{link.first_line}"))

    def say(self, text: str, indent: str = "") -> None:
        """Writes a text of a lesson as wrapped paragraphs, without its emphasis marks."""
        for paragraph in filter(None, re.sub(r"\*\*(.+?)\*\*", r"\1", text).split("\n\n")):
            one_line = printable(re.sub(r"[\t\r\n]", " ", paragraph), keep=_TYPOGRAPHY)
            self.write("\n".join(indent + line for line in _wrapped(one_line, WIDTH - len(indent))))

    def _part(self, part: Part) -> None:
        self.write("")
        self.say(f"== {part.title[self.language]}")
        self.say(part.text[self.language])
        played = play(part)
        for step in played.steps:
            self.write("")
            if step.prediction is not None:
                self._predict(step.prediction)
            self.say(f"{step.at_us / 1e6:.3f} s  {step.caption[self.language]}")
            for line in self._node_lines(step):
                self.write(f"{INDENT}| {line}")
            self.say(step.text[self.language], INDENT)
        if played.closing[self.language]:
            self.write("")
            self.say(played.closing[self.language])

    def _predict(self, prediction: Prediction) -> None:
        self.say(self._word("predict", question=prediction.question[self.language]))
        for number, choice in enumerate(prediction.choices, start=1):
            self.say(f"{number}) {choice[self.language]}", INDENT)
        chosen = self.choose(self._word("prompt"), len(prediction.choices)) - 1 if self.choose is not None else None
        self.say(
            self._word("right" if chosen == prediction.right else "result", choice=prediction.choices[prediction.right][self.language])
        )
        self.write("")

    def _node_lines(self, step: PlayedStep) -> Iterator[str]:
        is_raft = step.focus["view"] == "raft"
        for node in step.nodes if is_raft or step.focus["partition"] == PARTITION else ():
            facts = self._raft_facts(node) if is_raft else self._replica_facts(node)
            if not node["up"]:
                facts = [self._word("down")]
            elif node["is_controller"]:
                facts.append(self._word("controller"))
            if node["in_elr"] and not is_raft:
                facts.append(self._word("elr"))
            if facts:
                yield f"{node['name']}: {'; '.join(facts)}"

    def _raft_facts(self, node: Mapping[str, Any]) -> list[str]:
        role = self._word(f"role-{node['role']}" if f"role-{node['role']}" in catalogue("terminal") else "follower")
        log = self._word("raft", term=node["term"], last_index=node["last_index"], commit_index=node["commit_index"])
        return [log, self._word("snapshot", index=node["snapshot_index"]), role] if node["snapshot_index"] else [log, role]

    def _replica_facts(self, node: Mapping[str, Any]) -> list[str]:
        if node["end"] < 0:
            return []
        log = self._word("log", epoch=node["epoch"], end=node["end"], high_watermark=node["hw"])
        facts = [log, self._word("leader" if node["leads"] else "follower")]
        return [*facts, self._word("isr")] if node["in_isr"] else facts

    def _word(self, key: str, **values: object) -> str:
        return say(f"terminal.{key}", self.language, **values)


def _wrapped(text: str, width: int) -> Iterator[str]:
    """Wraps at spaces. Unlike `textwrap`, it counts a Korean syllable as the two columns that it occupies."""
    line = ""
    for word in text.split(" "):
        longer = f"{line} {word}" if line else word
        if line and sum(2 if unicodedata.east_asian_width(each) == "W" else 1 for each in longer) > width:
            yield line
            longer = word
        line = longer
    yield line

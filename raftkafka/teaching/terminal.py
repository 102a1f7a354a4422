"""Presents a lesson in a terminal: each step with the state of the nodes, and a prediction before each result."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import attrs

from raftkafka.teaching.cluster_state import PARTITION
from raftkafka.teaching.director import PlayedStep, play
from raftkafka.teaching.lessons import Lesson, Part, Prediction, Text
from raftkafka.teaching.source_links import source_link

WIDTH = 100
INDENT = " " * 4
WORDS: Mapping[str, Text] = {
    "predict": {"en": "Predict: {0}", "ko": "예측해 보세요: {0}"},
    "prompt": {"en": "Your prediction", "ko": "예측한 번호"},
    "right": {"en": "You predicted correctly: {0}", "ko": "예측이 맞았습니다: {0}"},
    "result": {"en": "The run shows: {0}", "ko": "실행 결과: {0}"},
    "answer": {"en": "Answer: {0}", "ko": "답: {0}"},
    "code": {"en": "In the code: {0}", "ko": "구현 코드: {0}"},
    "also": {"en": "(or {0})", "ko": "(또는 {0})"},
    "start": {"en": "To start a lesson: {0}", "ko": "레슨을 시작하려면 다음을 실행하세요: {0}"},
    "down": {"en": "down", "ko": "다운됨"},
    "controller": {"en": "controller", "ko": "컨트롤러"},
    "leader": {"en": "partition leader", "ko": "파티션 리더"},
    "follower": {"en": "follower", "ko": "팔로워"},
    "isr": {"en": "in the ISR", "ko": "ISR에 있음"},
    "log": {
        "en": "leader epoch {0}, log end offset {1}, high watermark {2}",
        "ko": "리더 에포크 {0}, 로그 끝 오프셋 {1}, 하이 워터마크 {2}",
    },
    "raft": {"en": "term {0}, last index {1}, commitIndex {2}", "ko": "term {0}, 마지막 index {1}, commitIndex {2}"},
}
RAFT_ROLES: Mapping[str, Text] = {
    "leader": {"en": "Raft leader", "ko": "Raft 리더"},
    "candidate": {"en": "candidate", "ko": "후보"},
    "prospective": {"en": "pre-candidate", "ko": "예비 후보"},
    "observer": {"en": "observer", "ko": "옵저버"},
}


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
            number = f" {self._word('also', lesson.number)}" if lesson.number is not None else ""
            self.write(_printable(f"  {lesson.name:<{width}}  {lesson.title[self.language]}{number}"))
        self.write(f"\n{self._word('start', command)}")

    def teach(self, lesson: Lesson) -> None:
        """Presents the simulated part of a lesson. Raises `LessonError` if a run does not match it."""
        links = [source_link(reference) for reference in lesson.code]
        self.say(lesson.title[self.language])
        self.say(lesson.ask[self.language])
        for part in lesson.parts:
            self._part(part)
        self.write("")
        if lesson.answer[self.language]:
            self.say(self._word("answer", lesson.answer[self.language]))
        for link in links:
            self.write(self._word("code", f"{link.name}, {link.file}:{link.first_line}"))

    def say(self, text: str, indent: str = "") -> None:
        """Writes a text of a lesson as wrapped paragraphs, without its emphasis marks."""
        for paragraph in filter(None, text.replace("**", "").split("\n\n")):
            self.write("\n".join(indent + line for line in _wrapped(_printable(paragraph), WIDTH - len(indent))))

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
        self.say(self._word("predict", prediction.question[self.language]))
        for number, choice in enumerate(prediction.choices, start=1):
            self.say(f"{number}) {choice[self.language]}", INDENT)
        chosen = self.choose(self._word("prompt"), len(prediction.choices)) - 1 if self.choose is not None else None
        self.say(self._word("right" if chosen == prediction.right else "result", prediction.choices[prediction.right][self.language]))
        self.write("")

    def _node_lines(self, step: PlayedStep) -> Iterator[str]:
        is_raft = step.focus["view"] == "raft"
        for node in step.nodes if is_raft or step.focus["partition"] == PARTITION else ():
            facts = self._raft_facts(node) if is_raft else self._replica_facts(node)
            if not node["up"]:
                facts = [self._word("down")]
            elif node["is_controller"]:
                facts.append(self._word("controller"))
            if facts:
                yield f"{node['name']}: {'; '.join(facts)}"

    def _raft_facts(self, node: Mapping[str, Any]) -> list[str]:
        role = RAFT_ROLES.get(node["role"], WORDS["follower"])[self.language]
        return [self._word("raft", node["term"], node["last_index"], node["commit_index"]), role]

    def _replica_facts(self, node: Mapping[str, Any]) -> list[str]:
        if node["end"] < 0:
            return []
        facts = [self._word("log", node["epoch"], node["end"], node["hw"]), self._word("leader" if node["leads"] else "follower")]
        return [*facts, self._word("isr")] if node["in_isr"] else facts

    def _word(self, key: str, *values: object) -> str:
        return WORDS[key][self.language].format(*values)


def _printable(text: str) -> str:
    """Replaces control characters, which a terminal would execute."""
    return re.sub(r"[\x00-\x1f\x7f-\x9f]", " ", text)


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

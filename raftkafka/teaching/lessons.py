"""The lesson file format and its parser. docs/learn/writing-lessons.md is the reference.

    title Why does a partition have a leader?
    ask Which replica decides the order of the records?

    run The leader crashes
    The introduction of the run.

    predict Which broker accepts the next record?
        - None, until n1 returns
        * One of the followers

    step {leader} is the new partition leader
        do kill n1
        until leader == n2 and n2.leads
        check lost == 0
    The explanation of the step.

    end good

A line that starts with a keyword begins a block. Its indented lines are instructions or choices, and its other lines are text. A
translation has the same blocks, with the choices but without the instructions, so the scenario is written only once.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator, Mapping, Sequence
from importlib import resources

import attrs

from raftkafka.base.rules import UnknownRule, rule_named
from raftkafka.base.texts import ENGLISH, LANGUAGES
from raftkafka.faults.kinds import InvalidFault
from raftkafka.simulation.script import Script, parse_script

PROFILE = "course"
"""The simulator profile of a run that names none."""
GOOD, LOST, BROKEN = "good", "lost", "broken: "
KEYWORDS = ("title", "ask", "unit", "number", "code", "run", "predict", "step", "see", "end", "answer", "live")
UNTRANSLATED = ("number", "code")
COUNTEREXAMPLE, WITH_THE_RULE = "counterexample ", " with the rule"
RIGHT, WRONG = "* ", "- "

Text = Mapping[str, str]
"""A text in each of the `LANGUAGES`."""


class LessonError(Exception):
    """Raised if a lesson file is invalid, or if a run does not match its lesson."""


class Verb(enum.Enum):
    """The first word of an instruction."""

    UNTIL = "until"
    SEE = "see"
    WAIT = "wait"
    DO = "do"
    UNDO = "undo"
    LET = "let"
    GIVEN = "given"
    CHECK = "check"
    SHOW = "show"


@attrs.frozen(kw_only=True)
class Instruction:
    """One indented line of a step. `place` is its file and line number."""

    verb: Verb
    argument: str
    place: str

    def __str__(self) -> str:
        return f"{self.place}: '{self.verb.value} {self.argument}'"


@attrs.frozen(kw_only=True)
class Prediction:
    """A multiple-choice question that the student answers before a step is shown. `right` is an index into `choices`."""

    question: Text
    choices: tuple[Text, ...]
    right: int


@attrs.frozen(kw_only=True)
class Step:
    """A moment of a run: the instructions that lead to it, and the texts that explain it."""

    instructions: tuple[Instruction, ...]
    caption: Text
    text: Text
    prediction: Prediction | None = None


@attrs.frozen(kw_only=True)
class Part:
    """One run of a lesson. `end` is its expected outcome, and `closing` is shown with its last step."""

    title: Text
    text: Text
    script: Script
    steps: tuple[Step, ...] = ()
    end: str = GOOD
    closing: Text = attrs.field(factory=lambda: dict.fromkeys(LANGUAGES, ""))


@attrs.frozen(kw_only=True)
class Lesson:
    """A parsed lesson."""

    name: str
    title: Text
    ask: Text
    unit: Text
    answer: Text
    parts: tuple[Part, ...]
    number: int | None = None
    """A second name of the lesson in links and commands. It is not the lesson's position in the course."""
    code: tuple[str, ...] = ()
    """The functions that implement the subject of the lesson, each as `module:name`."""
    live_title: Text | None = None
    live_closing: Text | None = None
    live: tuple[str, ...] = ()
    """Commands for a real cluster (`teaching.live`)."""


@attrs.frozen(kw_only=True)
class _Block:
    """A keyword line and the lines that follow it. `indented` holds (place, line) pairs."""

    keyword: str
    place: str
    heading: str
    indented: tuple[tuple[str, str], ...]
    body: str


@attrs.frozen
class _Translated:
    """The same block in each language."""

    blocks: Mapping[str, _Block]

    @property
    def original(self) -> _Block:
        return self.blocks[ENGLISH]

    @property
    def heading(self) -> Text:
        return {language: block.heading for language, block in self.blocks.items()}

    @property
    def body(self) -> Text:
        return {language: block.body for language, block in self.blocks.items()}

    @property
    def whole(self) -> Text:
        """The heading and the body as one text, for keywords whose text may continue on the next line."""
        return {language: f"{block.heading} {block.body}".strip() for language, block in self.blocks.items()}


def parse_lesson(name: str, text: str, *, file: str = "", translations: Mapping[str, tuple[str, str]] | None = None) -> Lesson:
    """Parses a lesson. `translations` maps a language to (file name, text). Raises `LessonError` with the file and line of a mistake."""
    file = file or name
    head: dict[str, _Translated] = {}
    code: list[str] = []
    parts: list[Part] = []
    prediction: _Translated | None = None
    for each in _with_translations(list(_blocks(text, file)), translations or {}):
        block = each.original
        if prediction is not None and block.keyword not in ("step", "see"):
            break
        match block.keyword:
            case "code":
                code.append(block.heading)
            case "run":
                parts.append(Part(title=each.heading, text=each.body, script=_script(block)))
            case "predict" | "step" | "see" | "end" if not parts:
                raise LessonError(f"{block.place}: {block.keyword!r} must come after a 'run' line")
            case "predict":
                prediction = each
            case "step" | "see":
                parts[-1] = attrs.evolve(parts[-1], steps=(*parts[-1].steps, _step(each, prediction)))
                prediction = None
            case "end":
                if block.heading not in (GOOD, LOST) and not block.heading.startswith(BROKEN):
                    raise LessonError(f"{block.place}: the outcome must be 'good', 'lost' or 'broken: INVARIANT', not {block.heading!r}")
                parts[-1] = attrs.evolve(parts[-1], end=block.heading, closing=each.body)
            case _:
                head[block.keyword] = each
    if prediction is not None:
        raise LessonError(f"{prediction.original.place}: 'predict' must be followed by the step that shows the result")
    if not {"title", "ask"} <= head.keys() or not parts or not all(part.steps for part in parts):
        raise LessonError(f"{file}: a lesson needs a 'title', an 'ask' and a 'run' line, and every run needs a 'step'")
    return _lesson(name, head, tuple(parts), tuple(code))


def _lesson(name: str, head: Mapping[str, _Translated], parts: tuple[Part, ...], code: tuple[str, ...]) -> Lesson:
    def text(keyword: str) -> Text:
        return head[keyword].whole if keyword in head else dict.fromkeys(LANGUAGES, "")

    number, live = head["number"].original if "number" in head else None, head.get("live")
    if number is not None and not re.fullmatch(r"[0-9]{1,4}", number.heading):
        raise LessonError(f"{number.place}: {number.heading!r} is not a lesson number")
    return Lesson(
        name=name,
        title=text("title"),
        ask=text("ask"),
        unit=text("unit"),
        answer=text("answer"),
        parts=parts,
        number=int(number.heading) if number is not None else None,
        code=code,
        live_title=live.heading if live is not None else None,
        live_closing=live.body if live is not None else None,
        live=tuple(line for _, line in live.original.indented) if live is not None else (),
    )


def _blocks(text: str, file: str) -> Iterator[_Block]:
    lines = [(f"{file}, line {number}", line.rstrip()) for number, line in enumerate(text.splitlines(), start=1)]
    lines = [(place, line) for place, line in lines if not line.lstrip().startswith("#")]
    starts = [index for index, (_, line) in enumerate(lines) if line.partition(" ")[0] in KEYWORDS]
    for start, end in zip(starts, [*starts[1:], len(lines)], strict=False):
        place, first = lines[start]
        keyword, _, heading = first.partition(" ")
        rest = lines[start + 1 : end]
        body = "\n".join(line for _, line in rest if not line[:1].isspace()).strip()
        yield _Block(
            keyword=keyword,
            place=place,
            heading=heading.strip(),
            indented=tuple((where, line.strip()) for where, line in rest if line[:1].isspace()),
            body="\n\n".join(" ".join(paragraph.split()) for paragraph in body.split("\n\n")),
        )


def _with_translations(blocks: Sequence[_Block], translations: Mapping[str, tuple[str, str]]) -> Iterator[_Translated]:
    """Pairs each block with its translations. A language without a translation gets the original."""
    others = {
        language: (file, (block for block in _blocks(text, file) if block.keyword not in UNTRANSLATED))
        for language, (file, text) in translations.items()
    }
    for block in blocks:
        found = dict.fromkeys(LANGUAGES, block)
        for language, (file, translated) in others.items() if block.keyword not in UNTRANSLATED else ():
            other = next(translated, None)
            if other is None or other.keyword != block.keyword:
                raise LessonError(f"{other.place if other else file}: expected {block.keyword!r}, as in {block.place}")
            found[language] = other
        yield _Translated(found)
    for _, translated in others.values():
        for extra in translated:
            raise LessonError(f"{extra.place}: the original has no such {extra.keyword!r} block")


def _script(block: _Block) -> Script:
    lines = [line for _, line in block.indented]
    try:
        if len(lines) == 1 and lines[0].startswith(COUNTEREXAMPLE):
            return _counterexample(lines[0].removeprefix(COUNTEREXAMPLE))
        script = parse_script("\n".join(lines))
    except (InvalidFault, UnknownRule) as error:
        raise LessonError(f"{block.place}: in the script of this run, {error}") from None
    return attrs.evolve(script, profile=script.profile or PROFILE)


def _counterexample(name: str) -> Script:
    rule = rule_named(name.removesuffix(WITH_THE_RULE))
    file = resources.files("raftkafka.simulation") / "counterexamples" / f"{rule.value}.txt"
    script = parse_script(file.read_text(encoding="utf-8"))
    return attrs.evolve(script, broken_rules=()) if name.endswith(WITH_THE_RULE) else script


def _step(each: _Translated, prediction: _Translated | None) -> Step:
    """Builds a step. A `see` block is a step that waits for one event and has only a caption."""
    block = each.original
    is_short = block.keyword == Verb.SEE.value
    lines = [(block.place, f"see {block.heading}"), *block.indented] if is_short else block.indented
    return Step(
        instructions=tuple(_instruction(place, line) for place, line in lines),
        caption=each.body if is_short else each.heading,
        text=dict.fromkeys(LANGUAGES, "") if is_short else each.body,
        prediction=_prediction(prediction) if prediction is not None else None,
    )


def _instruction(place: str, line: str) -> Instruction:
    word, _, argument = line.partition(" ")
    verbs = [verb.value for verb in Verb]
    if word not in verbs or not argument.strip():
        raise LessonError(f"{place}: {line!r} is not an instruction; expected one of {', '.join(verbs)}, followed by an argument")
    if word == Verb.SEE.value and not re.fullmatch(r"\S+ \S+: .*", argument):
        raise LessonError(f"{place}: {line!r} is invalid; expected a line like 'see {{node}} election: votes for'")
    return Instruction(verb=Verb(word), argument=argument.strip(), place=place)


def _prediction(each: _Translated) -> Prediction:
    marks = [line[: len(RIGHT)] for _, line in each.original.indented]
    if marks.count(RIGHT) != 1 or set(marks) != {RIGHT, WRONG}:
        raise LessonError(
            f"{each.original.place}: a prediction needs indented choices: the right one after '* ', and the others after '- '"
        )
    for block in each.blocks.values():
        if [line[: len(RIGHT)] for _, line in block.indented] != marks:
            raise LessonError(f"{block.place}: the choices must have the same order and marks as in {each.original.place}")
    choices = tuple(
        {language: block.indented[index][1][len(RIGHT) :] for language, block in each.blocks.items()} for index in range(len(marks))
    )
    return Prediction(question=each.whole, choices=choices, right=marks.index(RIGHT))

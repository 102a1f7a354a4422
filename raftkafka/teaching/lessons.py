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

Invariant: every line that is not a comment is used, gets a notice, or is rejected with its place. What a release has accepted is never
rejected.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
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
WITH_FIXED_HEADING = (*UNTRANSLATED, "see", "end")
"""The keywords whose heading is not a text for the student."""
WITH_INDENTED_LINES = ("run", "predict", "step", "see", "live")
REPEATABLE = ("code", "predict", "step", "see")
EVENT = re.compile(r"\S+ \S+: .*")
OUTCOME = re.compile(f"{GOOD}|{LOST}|{BROKEN}.*")
SENTENCE_END = re.compile(r"""[.?!:…。]["'”’)*`]*$""")
HOW_TO_WRAP = "If this line continues a text, move its first word to the end of the previous line"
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
    notices: tuple[str, ...] = attrs.field(default=(), eq=False)
    """The lines that are not shown, or that may not be read as the author meant. Each notice names its place."""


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
        return self._in_each_language(lambda block: block.heading)

    @property
    def body(self) -> Text:
        return self._in_each_language(lambda block: block.body)

    @property
    def whole(self) -> Text:
        """The heading and the body as one text, for keywords whose text may continue on the next line."""
        return self._in_each_language(lambda block: f"{block.heading} {block.body}".strip())

    def _in_each_language(self, text_of: Callable[[_Block], str]) -> Text:
        """A text that a translation leaves out is shown in the original."""
        return {language: text_of(block) or text_of(self.original) for language, block in self.blocks.items()}


def parse_lesson(name: str, text: str, *, file: str = "", translations: Mapping[str, tuple[str, str]] | None = None) -> Lesson:
    """Parses a lesson. `translations` maps a language to (file name, text). Raises `LessonError` with the file and line of a mistake."""
    notices: list[str] = []
    try:
        lesson = _parse(name, text, file or name, translations or {}, notices)
    except LessonError as error:
        raise LessonError("\n".join([*notices, str(error)])) from None  # A notice often names the cause.
    return attrs.evolve(lesson, notices=tuple(notices))


def _parse(name: str, text: str, file: str, translations: Mapping[str, tuple[str, str]], notices: list[str]) -> Lesson:
    blocks = list(_blocks(text, file, notices))
    notices += _repeat_notices(blocks)
    head: dict[str, _Translated] = {}
    code: list[str] = []
    parts: list[Part] = []
    prediction: _Translated | None = None
    for each in _with_translations(blocks, translations, notices):
        block = each.original
        if prediction is not None and block.keyword not in ("step", "see"):
            break
        match block.keyword:
            case "code":
                code.append(block.heading)
            case "run":
                parts.append(Part(title=each.heading, text=each.body, script=_script(block)))
                notices += [f"{block.place}: in the script of this run, {notice}" for notice in parts[-1].script.notices]
            case "predict" | "step" | "see" | "end" if not parts:
                raise LessonError(f"{block.place}: {block.keyword!r} must come after a 'run' line")
            case "predict":
                prediction = each
            case "step" | "see":
                parts[-1] = attrs.evolve(parts[-1], steps=(*parts[-1].steps, _step(each, prediction)))
                prediction = None
            case "end":
                if not OUTCOME.fullmatch(block.heading):
                    raise LessonError(f"{block.place}: the outcome must be 'good', 'lost' or 'broken: INVARIANT', not {block.heading!r}")
                parts[-1] = attrs.evolve(parts[-1], end=block.heading, closing=each.body)
            case _:
                head[block.keyword] = each
    if prediction is not None:
        raise LessonError(f"{prediction.original.place}: 'predict' must be followed by the step that shows the result")
    if "live" in head and not head["live"].original.indented:
        notices.append(f"{head['live'].original.place}: 'live' needs indented commands. {HOW_TO_WRAP}")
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


def _blocks(text: str, file: str, notices: list[str]) -> Iterator[_Block]:
    lines = list(_without_comments(text, file, notices))
    starts = [index for index, (_, line) in enumerate(lines) if _keyword_of(line)]
    for place, line in lines[: starts[0] if starts else None]:
        if line:
            notices.append(f"{place}: this text before the first block is not shown; move it into a block, or start it with '# '")
    for start, end in zip(starts, [*starts[1:], len(lines)], strict=False):
        block = _block(*lines[start], lines[start + 1 : end], notices)
        previous = lines[start - 1][1] if start else ""
        if _is_text(previous) and not SENTENCE_END.search(previous) and _could_be_text(block):
            notices.append(
                f"{block.place}: {block.keyword!r} starts a block in the middle of a sentence. {HOW_TO_WRAP}; otherwise add a blank line"
            )
        yield block


def _without_comments(text: str, file: str, notices: list[str]) -> Iterator[tuple[str, str]]:
    """Yields (place, line) pairs."""
    previous = ""
    for number, line in enumerate(map(str.rstrip, text.splitlines()), start=1):
        place = f"{file}, line {number}"
        if _is_text(previous) and re.match(r"#\w", line):
            notices.append(f"{place}: '#' starts a comment. {HOW_TO_WRAP}; otherwise add a space after '#'")
        if not line.lstrip().startswith("#"):
            previous = line
            yield place, line


def _keyword_of(line: str) -> str:
    word = line.partition(" ")[0]
    return word if word in KEYWORDS else ""


def _is_text(line: str) -> bool:
    return bool(line) and not line[0].isspace() and _keyword_of(line) in ("", "answer")


def _could_be_text(block: _Block) -> bool:
    """Returns whether a block could be the rest of a sentence that was wrapped before a keyword."""
    syntax = {"see": EVENT, "end": OUTCOME}.get(block.keyword)
    return not block.indented and not (syntax and syntax.fullmatch(block.heading))


def _block(place: str, first: str, rest: Sequence[tuple[str, str]], notices: list[str]) -> _Block:
    keyword, _, heading = first.partition(" ")
    for where, line in rest:
        if line[:1].isspace() and keyword not in WITH_INDENTED_LINES:
            notices.append(f"{where}: this line is not shown, because {keyword!r} takes no indented lines; remove the indentation")
        elif line and keyword in UNTRANSLATED:
            notices.append(f"{where}: this text is not shown, because {keyword!r} takes only one line; move it into a run")
        elif line and keyword == "unit":
            notices.append(f"{where}: this text becomes a part of the unit's name; move it into a run")
    body = "\n".join(line for _, line in rest if not line[:1].isspace()).strip()
    return _Block(
        keyword=keyword,
        place=place,
        heading=heading.strip(),
        indented=tuple((where, line.strip()) for where, line in rest if line[:1].isspace()),
        body="\n\n".join(" ".join(paragraph.split()) for paragraph in body.split("\n\n")),
    )


def _repeat_notices(blocks: Sequence[_Block]) -> Iterator[str]:
    """Yields a notice for each block that replaces an earlier one."""
    places: dict[str, str] = {}
    for block in blocks:
        if block.keyword == "run":
            places.pop("end", None)
        elif block.keyword not in REPEATABLE:
            if block.keyword in places:
                yield f"{block.place}: this {block.keyword!r} replaces the one in {places[block.keyword]}. {HOW_TO_WRAP}"
            places[block.keyword] = block.place


def _with_translations(blocks: Sequence[_Block], translations: Mapping[str, tuple[str, str]], notices: list[str]) -> Iterator[_Translated]:
    """Pairs each block with its translations. A language without a translation gets the original."""
    others = {language: (file, _translated_blocks(text, file, blocks, notices)) for language, (file, text) in translations.items()}
    for block in blocks:
        found = dict.fromkeys(LANGUAGES, block)
        for language, (file, translated) in others.items() if block.keyword not in UNTRANSLATED else ():
            other = next(translated, None)
            if other is None or other.keyword != block.keyword:
                raise LessonError(f"{other.place if other else file}: expected {block.keyword!r}, as in {block.place}")
            notices += _untranslated_part_notices(other, block)
            found[language] = other
        yield _Translated(found)
    for _, translated in others.values():
        for extra in translated:
            raise LessonError(f"{extra.place}: the original has no such {extra.keyword!r} block")


def _translated_blocks(text: str, file: str, originals: Sequence[_Block], notices: list[str]) -> Iterator[_Block]:
    """Yields the blocks of a translation without its `number` and `code` lines, because only those of the original are used."""
    copies = {(block.keyword, block.heading) for block in originals}
    for block in _blocks(text, file, notices):
        if block.keyword not in UNTRANSLATED:
            yield block
        elif (block.keyword, block.heading) not in copies:
            notices.append(f"{block.place}: this line has no effect, because only the original's {block.keyword!r} lines are used")


def _untranslated_part_notices(translated: _Block, original: _Block) -> Iterator[str]:
    """Yields a notice for each instruction or fixed heading of a translation that is not a copy, because only the original's are used."""
    if original.keyword in WITH_FIXED_HEADING and translated.heading not in ("", original.heading):
        yield f"{translated.place}: {original.place} is used instead of this line; put the text on the next line"
    copies = {line for _, line in original.indented}
    for place, line in translated.indented if original.keyword != "predict" else ():
        if line not in copies:
            yield f"{place}: the original has no such indented line, so it has no effect; remove its indentation to show it as text"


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
    if word == Verb.SEE.value and not EVENT.fullmatch(argument):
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

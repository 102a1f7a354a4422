"""Parses lessons and checks them against simulator runs. A lesson has a question, one or more runs, and the events expected in each run.

    title Why must a vote be on disk before it is given?
    ask A node grants a vote and then loses power. What if it forgets the vote?

    run A forgotten vote
        seed 2                                      a simulator script (docs/internals/simulation.md), or
        counterexample truncate-by-epoch            a stored one; append `with the rule` to keep the safety rule enabled
    All other lines are text for the reader.

    see {voter} election: votes for {first} in epoch {epoch}
    {voter} votes for {first}.

    end broken: Q1 election-safety

A `see` line gives an event's actor, its category (`trace.phrases.Category`), and part of its text. A name in braces captures a value, which
must be the same in later steps and can be used in the text. `end` gives the outcome of the run: `good`, `lost` (acknowledged records are
lost, as acks=1 allows) or `broken: INVARIANT`. A translation changes only the titles, the question and the text.

Invariant: steps refer to no times and need no fixed node names, so a lesson stays valid as long as its events happen in order.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from importlib import resources
from typing import Any

import attrs

from raftkafka.base.rules import Rule, rule_named
from raftkafka.simulation.profiles import DEFAULT, Profile, load_profile
from raftkafka.simulation.run import Result
from raftkafka.simulation.script import Script, parse_script
from raftkafka.simulation.settings_paths import with_settings

LANGUAGES = ("en", "ko")
INDENT = "    "
COUNTEREXAMPLE = "counterexample "
WITH_THE_RULE = " with the rule"
NAME = re.compile(r"\{(\w+)\}")
GOOD, LOST, BROKEN = "good", "lost", "broken: "


class LessonError(Exception):
    """Raised if a lesson file is invalid, or if a run does not match its lesson."""


@attrs.frozen
class Event:
    """An event of a simulator run, with its time in microseconds."""

    at_us: int
    who: str
    what: str
    where: str
    text: str


@attrs.frozen(kw_only=True)
class Step:
    """The pattern of an expected event, and the text that explains the event to the reader."""

    who: str
    what: str
    words: str
    text: str = ""

    def found(self, event: Event, known: Mapping[str, str]) -> dict[str, str] | None:
        """Returns the known and newly captured values if the event matches this step, and None otherwise."""
        if event.what != self.what:
            return None
        values = dict(known)
        for pattern, text, is_whole in ((self.who, event.who, True), (self.words, f"{event.where} {event.text}", False)):
            names: list[str] = []
            compiled = "".join(_token_regex(part, names, values) for part in re.split(r"(\{\w+\}|\*)", pattern))
            match = re.fullmatch(compiled, text) if is_whole else re.search(compiled, text)
            if match is None:
                return None
            values.update(zip(names, match.groups(), strict=True))
        return values


def _token_regex(part: str, names: list[str], values: Mapping[str, str]) -> str:
    """Converts one token of a pattern to a regular expression. A new name becomes a capture group and is appended to `names`."""
    if part == "*":
        return ".*?"
    name = NAME.fullmatch(part)
    if name is None:
        return re.escape(part)
    if name[1] in values:
        return re.escape(values[name[1]])
    names.append(name[1])
    return r"([\w-]+)"


@attrs.frozen(kw_only=True)
class Part:
    """One run of a lesson."""

    title: str
    script: Script
    text: str = ""
    steps: tuple[Step, ...] = ()
    end: str = GOOD
    closing: str = ""
    """The text that is shown after the last step."""

    @property
    def rules(self) -> tuple[Rule, ...]:
        """The safety rules that are disabled in this run."""
        return tuple(map(rule_named, self.script.broken_rules))

    @property
    def profile(self) -> Profile:
        return with_settings(load_profile(self.script.profile or DEFAULT), self.script.settings)


@attrs.frozen(kw_only=True)
class Lesson:
    """A parsed lesson. `number` starts at 1. `live` holds a heading followed by commands for a real cluster (`teaching.live`)."""

    number: int
    title: str
    ask: str
    parts: tuple[Part, ...]
    live: tuple[str, ...] = ()


@attrs.frozen
class MatchedStep:
    """A step that matched an event. `index` is the position of the event in the run."""

    index: int
    at_us: int
    who: str
    where: str
    text: str


def lessons(language: str = "en") -> list[Lesson]:
    """Returns all lessons in a language, ordered by number."""
    suffix = ".txt" if language == "en" else f".{language}.txt"
    folder = resources.files(__package__) / "lessons"
    names = sorted(entry.name for entry in folder.iterdir() if entry.name.endswith(suffix) and entry.name.count(".") == suffix.count("."))
    return [parse_lesson(int(name[:2]), (folder / name).read_text(encoding="utf-8")) for name in names]


def parse_lesson(number: int, text: str) -> Lesson:
    """Parses the text of a lesson file. Raises `LessonError` if it is invalid."""
    head: dict[str, str] = {}
    parts: list[Part] = []
    live: list[str] = []
    for word, rest, indented, body in _blocks(text):
        match word:
            case "title" | "ask":
                head[word] = rest
            case "run":
                parts.append(Part(title=rest, script=_script(indented), text=body))
            case "see" if parts:
                who_and_what, colon, words = rest.partition(": ")
                if not colon or len(who_and_what.split()) != 2:
                    raise LessonError(f"lesson {number}: 'see {rest}' is invalid; expected a line like 'see {{node}} election: votes for'")
                who, what = who_and_what.split()
                step = Step(who=who, what=what, words=words, text=body)
                parts[-1] = attrs.evolve(parts[-1], steps=(*parts[-1].steps, step))
            case "end" if parts:
                parts[-1] = attrs.evolve(parts[-1], end=rest, closing=body)
            case "live":
                live = [rest, *indented]
            case _:
                raise LessonError(f"lesson {number}: {word!r} must come after a 'run' line")
    if set(head) != {"title", "ask"} or not parts:
        raise LessonError(f"lesson {number} needs a 'title', an 'ask' and a 'run' line")
    return Lesson(number=number, title=head["title"], ask=head["ask"], parts=tuple(parts), live=tuple(live))


def _blocks(text: str) -> Iterator[tuple[str, str, list[str], str]]:
    """Yields (keyword, rest of the line, indented lines, text) for each line that starts with a keyword of the format."""
    starts = re.compile(r"^(title|ask|run|see|end|live) (.*)$", re.MULTILINE)
    found = list(starts.finditer(text))
    for index, start in enumerate(found):
        until = found[index + 1].start() if index + 1 < len(found) else len(text)
        lines = text[start.end() : until].strip("\n").split("\n")
        indented = [line[len(INDENT) :] for line in lines if line.startswith(INDENT)]
        body = "\n".join(line for line in lines if not line.startswith(INDENT)).strip()
        yield start[1], start[2].strip(), indented, "\n\n".join(" ".join(each.split()) for each in body.split("\n\n"))


def _script(lines: Sequence[str]) -> Script:
    if len(lines) == 1 and lines[0].startswith(COUNTEREXAMPLE):
        name = lines[0].removeprefix(COUNTEREXAMPLE)
        rule = name.removesuffix(WITH_THE_RULE)
        file = resources.files("raftkafka.simulation") / "counterexamples" / f"{rule}.txt"
        script = parse_script(file.read_text(encoding="utf-8"))
        return attrs.evolve(script, broken_rules=()) if name != rule else script
    return parse_script("\n".join(lines))


def match_steps(part: Part, events: Sequence[Event]) -> tuple[list[MatchedStep], dict[str, str]]:
    """Matches the steps of a part to the events of its run, in order. Returns the matches and the captured values.

    The search backtracks if a later step does not match the values captured earlier. Raises `LessonError` with the first step that cannot
    be matched.
    """

    def search(place: int, start: int, known: dict[str, str]) -> tuple[list[int], dict[str, str]] | None:
        if place == len(part.steps):
            return [], known
        deepest[0] = max(deepest[0], place)
        for index in range(start, len(events)):
            values = part.steps[place].found(events[index], known)
            if values is not None:
                rest = search(place + 1, index + 1, values)
                if rest is not None:
                    return [index, *rest[0]], rest[1]
        return None

    deepest = [0]
    found = search(0, 0, {})
    if found is None:
        step = part.steps[deepest[0]]
        raise LessonError(f"{part.title}: no event matches 'see {step.who} {step.what}: {step.words}'")
    places, values = found
    seen = [
        MatchedStep(index, events[index].at_us, events[index].who, events[index].where, substitute(step.text, values))
        for index, step in zip(places, part.steps, strict=True)
    ]
    return seen, values


def substitute(text: str, values: Mapping[str, str]) -> str:
    """Replaces the names in braces with their captured values."""
    return NAME.sub(lambda name: values.get(name[1], name[0]), text)


def outcome_mismatch(part: Part, result: Result) -> str | None:
    """Returns an error message if the outcome of the run differs from the part's `end` line, and None otherwise."""
    first = f"{BROKEN}{result.violations[0].invariant}" if result.violations else LOST if result.allowed_losses else GOOD
    return None if first == part.end else f"{part.title}: the outcome is {first!r}, but the lesson expects {part.end!r}"


def events_of(trace: Mapping[str, Any]) -> list[Event]:
    """Returns the events of a trace (see `trace.buffer`)."""
    texts, lanes, subjects = trace["texts"], trace["lanes"], trace["subjects"]
    return [Event(at, lanes[lane], texts[what], subjects[subject], texts[text]) for at, lane, what, subject, text in trace["events"]]

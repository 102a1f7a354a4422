"""The text of a plan, which `raftkafka sim`, `raftkafka chaos`, `raftkafka cluster inject` and the test API read.

    # No two leaders: ...                 a comment
    seed 7
    profile swarm
    break vote-once-per-epoch             safety rules to disable, separated by commas
    ignore Q11a                           invariants to ignore
    set workload.partitions 1             overrides a number in the profile
    set properties.num.io.threads 1       sets a node property
    1200 ms +300 kill n2                  a fault that starts at 1.2 s and lasts 0.3 s

All keyword lines are optional. A future format would start with `format 2`.

A `#` begins a comment, unless it is inside a value that can contain it, as in `client=app#1`.

Invariant: text that is not in an ordinary comment has an effect, gets a notice, or is rejected.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Iterable
from typing import Generic, Protocol, TypeVar

import attrs

from raftkafka.base.formats import NewerFormat, require_known_format
from raftkafka.base.rules import BROKEN_RULES_KEY
from raftkafka.faults.kinds import InvalidFault

FORMAT = 1
KEYWORDS = ("format", "seed", "profile", "break", "ignore", "set")
KEYWORD_ALIASES = {"overlook": "ignore"}
PROPERTIES_PREFIX = "properties."

_COMMENT = re.compile(r"(?<!\S)#.*", re.DOTALL)


class HasNotices(Protocol):
    """A parsed fault line."""

    @property
    def notices(self) -> tuple[str, ...]:
        """What the author should know about how the line was read."""


F = TypeVar("F", bound=HasNotices)
T = TypeVar("T")


@attrs.frozen
class KeywordLine:
    """A line of a plan that is not a fault."""

    number: int
    keyword: str
    values: list[str]

    @property
    def quoted(self) -> str:
        """The line as a message shows it."""
        return repr(" ".join([self.keyword, *self.values])[:200])


@attrs.frozen
class PlanLines(Generic[F]):
    """The lines of a plan, in the order of the text. Each notice names its line."""

    keyword_lines: list[KeywordLine]
    faults: list[F]
    notices: list[str]


def parse_plan_lines(text: str, parse_fault_line: Callable[[str], F], *, checks_values: bool = True) -> PlanLines[F]:
    """Parses a plan. Raises `InvalidFault` with the line number.

    Without `checks_values`, a keyword line other than `format` may have any values. That suits a runtime that does not use them all.
    """

    def parse_line(number: int, content: str) -> KeywordLine | F:
        first, *values = content.split()
        keyword = KEYWORD_ALIASES.get(first, first)
        if keyword not in KEYWORDS:
            return parse_fault_line(content)
        if "#" in content and not _can_contain_hash(keyword, values):
            raise InvalidFault(f"the value of {keyword!r} cannot contain '#'.")
        if checks_values or keyword == "format":
            _check_values(keyword, values)
        return KeywordLine(number, keyword, " ".join(values).replace(",", " ").split() if keyword in ("break", "ignore") else values)

    lines: PlanLines[F] = PlanLines([], [], [])
    for number, line in enumerate(text.removeprefix("\ufeff").split("\n"), start=1):
        if not (content := _COMMENT.sub("", line).strip()):
            continue
        try:
            parsed, notices = _with_or_without_hash(content, functools.partial(parse_line, number))
        except InvalidFault as error:
            raise InvalidFault(f"line {number}: {error}") from None
        if isinstance(parsed, KeywordLine):
            lines.keyword_lines.append(parsed)
        else:
            lines.faults.append(parsed)
            notices += parsed.notices
        lines.notices.extend(f"line {number}: {notice}" for notice in notices)
    return lines


def replaced_line_notices(lines: Iterable[KeywordLine]) -> list[str]:
    """Returns a notice for each `seed`, `profile` or `set` line whose value a later line replaces."""
    latest: dict[tuple[str, ...], KeywordLine] = {}
    notices = []
    for line in lines:
        if line.keyword in ("seed", "profile", "set"):
            subject = (line.keyword, *line.values[:-1])
            if (earlier := latest.get(subject)) and earlier.values != line.values:
                notices.append(f"line {earlier.number}: {earlier.quoted} has no effect, because line {line.number} replaces it.")
            latest[subject] = line
    return notices


def split_fault_line(line: str) -> tuple[int, int, str]:
    """Returns the start and the duration in ms, and the text of the fault. Raises `InvalidFault`."""
    match line.split(maxsplit=3):
        case [at, "ms", duration, text] if duration.startswith("+"):
            return _integer(at), _integer(duration), text
        case _:
            raise InvalidFault(f"{line.strip()[:200]!r} is not a valid fault; expected a line like '1200 ms +300 kill n2'.")


def _with_or_without_hash(content: str, parse: Callable[[str], T]) -> tuple[T, list[str]]:
    """Parses a whole line, or else the text before a `#` inside a word, which is where a comment has always been allowed to begin."""
    try:
        return parse(content), []
    except InvalidFault:
        before, mark, comment = content.partition("#")
        if not mark:
            raise
    effect = f"{(mark + comment)[:200]!r} is dropped as a comment, so the line is read as {before[:200]!r}."
    return parse(before), [f"{effect} Put a space before the '#' if you meant a comment."]


def _can_contain_hash(keyword: str, values: list[str]) -> bool:
    """Returns whether the `#` in a keyword line is part of the path of a profile, or of a valid value of a broker config."""
    from raftkafka.metadata.config_defs import BROKER_DEFS, InvalidValue, parse_value

    match keyword, values:
        case "profile", [path]:
            return ".toml" in path.rpartition("#")[2]
        case "set", [path, value] if definition := BROKER_DEFS.get(path.removeprefix(PROPERTIES_PREFIX)):
            try:
                parse_value(definition, value)
            except InvalidValue:
                return False
            return definition.name != BROKEN_RULES_KEY
        case _:
            return False


def _check_values(keyword: str, values: list[str]) -> None:
    match keyword, values:
        case "format", [version]:
            try:
                require_known_format("it", version, newest=FORMAT)
            except (NewerFormat, ValueError) as error:
                raise InvalidFault(str(error)) from None
        case "seed", [seed]:
            _integer(seed)
        case ("break" | "ignore", [_, *_]) | ("profile", [_]) | ("set", [_, _]):
            pass
        case _:
            raise InvalidFault(f"{keyword!r} needs {'a name and a value' if keyword == 'set' else 'one value'}.")


def _integer(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise InvalidFault(f"{text[:200]!r} is not an integer.") from None

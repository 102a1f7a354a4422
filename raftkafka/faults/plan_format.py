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
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import attrs

from raftkafka.base.formats import NewerFormat, require_known_format
from raftkafka.faults.kinds import InvalidFault

F = TypeVar("F")

FORMAT = 1
KEYWORDS = ("format", "seed", "profile", "break", "ignore", "set")
KEYWORD_ALIASES = {"overlook": "ignore"}


@attrs.frozen
class KeywordLine:
    """A line of a plan that is not a fault."""

    number: int
    keyword: str
    values: list[str]


def parse_plan_lines(text: str, parse_fault_line: Callable[[str], F]) -> tuple[list[KeywordLine], list[F]]:
    """Returns the keyword lines and the faults of a plan, in the order of the text. Raises `InvalidFault` with the line number."""
    keyword_lines: list[KeywordLine] = []
    faults: list[F] = []
    for number, line in enumerate(text.split("\n"), start=1):
        content = line.partition("#")[0].strip()
        first, *values = content.split() or [""]
        keyword = KEYWORD_ALIASES.get(first, first)
        try:
            if keyword in KEYWORDS:
                keyword_lines.append(KeywordLine(number, keyword, _checked_values(keyword, values)))
            elif content:
                faults.append(parse_fault_line(content))
        except InvalidFault as error:
            raise InvalidFault(f"line {number}: {error}") from None
    return keyword_lines, faults


def split_fault_line(line: str) -> tuple[int, int, str]:
    """Returns the start and the duration in ms, and the text of the fault. Raises `InvalidFault`."""
    match line.split(maxsplit=3):
        case [at, "ms", duration, text] if duration.startswith("+"):
            return _integer(at), _integer(duration), text
        case _:
            raise InvalidFault(f"{line.strip()[:200]!r} is not a valid fault; expected a line like '1200 ms +300 kill n2'.")


def _checked_values(keyword: str, values: list[str]) -> list[str]:
    match keyword, values:
        case "format", [version]:
            try:
                require_known_format("it", version, newest=FORMAT)
            except (NewerFormat, ValueError) as error:
                raise InvalidFault(str(error)) from None
        case "seed", [seed]:
            _integer(seed)
        case "break" | "ignore", [_, *_]:
            return " ".join(values).replace(",", " ").split()
        case ("profile", [_]) | ("set", [_, _]):
            pass
        case _:
            raise InvalidFault(f"{keyword!r} needs {'a name and a value' if keyword == 'set' else 'one value'}.")
    return values


def _integer(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise InvalidFault(f"{text[:200]!r} is not an integer.") from None

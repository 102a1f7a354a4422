"""The outputs that the user has named, and what the user has declared about them."""

from __future__ import annotations

import enum
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import attrs

_DEAD_LETTER_NAME = re.compile(r"(^|[._-])(dlt|dlq|dead(-?letters?)?|errors?|failed|failures?|poison|invalid)($|[._-])", re.IGNORECASE)


class Guarantee(enum.Enum):
    """Whether an input may be missing from the output, and whether it may be repeated there."""

    AT_LEAST_ONCE = "at-least-once"
    AT_MOST_ONCE = "at-most-once"
    EXACTLY_ONCE = "exactly-once"

    def __str__(self) -> str:
        return self.value.replace("-", " ")

    @property
    def forbids_loss(self) -> bool:
        return self is not Guarantee.AT_MOST_ONCE

    @property
    def forbids_repeats(self) -> bool:
        return self is not Guarantee.AT_LEAST_ONCE


class Match(enum.Enum):
    """Which of several outputs an id must reach."""

    ANY = "any"
    ALL = "all"


class Range(NamedTuple):
    """The smallest and the largest number of records that one input leads to."""

    least: int
    most: int

    def __str__(self) -> str:
        if self.least < self.most:
            return f"{self.least} to {self.most} times"
        return "once" if self.least == 1 else f"{self.least} times"


@attrs.frozen(kw_only=True)
class Outputs:
    """Where the application puts its results: in topics, and in places that shell commands print."""

    topics: Sequence[str] = ()
    commands: Sequence[str] = ()
    guarantee: Guarantee = Guarantee.AT_LEAST_ONCE
    is_ordered: bool = False
    match: Match | None = None
    """None if the run measures it."""
    counts: Mapping[str, Range] = attrs.field(factory=dict)
    """How often an id appears in each output, by the output's name. The run measures the count of any other output."""

    @property
    def commands_by_name(self) -> dict[str, str]:
        """The commands by their names in the reports. A name has a space, so it cannot be a topic's."""
        if len(self.commands) == 1:
            return {"the output command": self.commands[0]}
        return {f"output command {number}": command for number, command in enumerate(self.commands, 1)}

    @property
    def names(self) -> list[str]:
        """The names of all outputs. The name of a topic is the topic itself."""
        return [*self.topics, *self.commands_by_name]

    @property
    def regular_names(self) -> list[str]:
        """The names of the outputs, without the topics that are named like a place for dead letters."""
        return [name for name in self.names if not _DEAD_LETTER_NAME.search(name)]

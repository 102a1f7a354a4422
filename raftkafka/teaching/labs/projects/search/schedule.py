"""A run of the search, written as a few numbers."""

from __future__ import annotations

import re
import string

import attrs

_DIGITS = string.digits + string.ascii_lowercase
_MOVE_WIDTH = 3
MOVE_COUNT = len(_DIGITS) ** _MOVE_WIDTH
MAX_MOVES = 30
MAX_BURST = 140
"""The most entries that a move writes at once. The search can exceed every batch size up to 128."""
_NAME = re.compile(rf"([0-9]{{1,9}})-([0-9]{{1,3}})(?:-((?:[0-9a-z]{{{_MOVE_WIDTH}}}){{1,{MAX_MOVES}}}))?")


@attrs.frozen(kw_only=True)
class Schedule:
    """Each move is a seed for that move's choices. What it chooses from depends on the state of the nodes at that moment.

    `seed` decides the number of nodes and the ordinary delays of the network. `burst` is the number of entries in a large write. A schedule
    without moves only makes one such write while a follower is isolated, which shows how many entries the student sends in one batch.
    """

    seed: int
    burst: int
    moves: tuple[int, ...] = ()

    @property
    def name(self) -> str:
        """A text from which `parse_schedule` restores the schedule, such as `12-5-0k3a9z`."""
        moves = "".join(map(_move_text, self.moves))
        return f"{self.seed}-{self.burst}-{moves}".removesuffix("-")


def parse_schedule(name: str) -> Schedule | None:
    """Returns the schedule that has a name, or None if there is none."""
    match = _NAME.fullmatch(name)
    if match is None or not 1 <= int(match[2]) <= MAX_BURST:
        return None
    digits = match[3] or ""
    moves = [int(digits[start : start + _MOVE_WIDTH], len(_DIGITS)) for start in range(0, len(digits), _MOVE_WIDTH)]
    return Schedule(seed=int(match[1]), burst=int(match[2]), moves=tuple(moves))


def _move_text(move: int) -> str:
    text = ""
    for _ in range(_MOVE_WIDTH):
        move, digit = divmod(move, len(_DIGITS))
        text = _DIGITS[digit] + text
    return text

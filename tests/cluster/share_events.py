"""Reads the output of share group members (ShareMember.java), and works out what happened to each record.

`KafkaShareConsumer` does not report every acknowledgement. If a broker has left its metadata, it keeps the acknowledgements for that broker
unsent, and does not call the callback until it sees the broker again. An idle consumer refreshes its metadata only every five minutes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

Slot = tuple[int, int]
"""A partition and an offset."""


class MemberEvent(NamedTuple):
    """One line of a member's output. `details` are the delivery count and the value after `got`, and the error after `failed`."""

    at_ms: int
    member: str
    what: str
    slot: Slot
    details: tuple[str, ...]

    def __str__(self) -> str:
        return " ".join((str(self.at_ms), self.member, self.what, *self.details))


def _event(member: str, line: str) -> MemberEvent | None:
    words = line.split()
    if len(words) < 4 or words[1] not in ("got", "accepted", "released", "failed"):
        return None
    return MemberEvent(int(words[0]), member, words[1], (int(words[2]), int(words[3])), tuple(words[4:]))


def _complete_lines(path: Path) -> list[str]:
    return path.read_text().split("\n")[:-1]


def events_of(paths: Iterable[Path]) -> list[MemberEvent]:
    """Returns the events in the members' output files in time order. The events of one member keep their order."""
    events = [event for path in paths for line in _complete_lines(path) if (event := _event(path.stem, line))]
    return sorted(events, key=lambda event: event.at_ms)


def other_output(path: Path) -> list[str]:
    """Returns the lines of a member's output that are not events, such as a stack trace."""
    return [line for line in _complete_lines(path) if _event(path.stem, line) is None]


def accepted_values(events: Iterable[MemberEvent], *, killed: str = "") -> set[int]:
    """Returns the values of the records that a member has accepted, and for which it then got a result.

    A failure counts too, because the broker may have persisted the acknowledgement and been killed before it responded. The `killed` member
    needs no result, because it may have been killed before it printed one.
    """
    accepting: dict[tuple[str, Slot], int] = {}
    values = set()
    for event in events:
        delivery = (event.member, event.slot)
        if event.what == "got":
            accepting[delivery] = int(event.details[1])
        elif event.what == "released":
            del accepting[delivery]
        elif delivery in accepting:
            values.add(accepting.pop(delivery))
    return values | {value for (member, _), value in accepting.items() if member == killed}


def confirmation_times(events: Iterable[MemberEvent]) -> dict[Slot, int]:
    """Returns when the broker first confirmed that a record is accepted. A result that may belong to a release is left out."""
    open_releases: Counter[tuple[str, Slot]] = Counter()
    times: dict[Slot, int] = {}
    for event in events:
        delivery = (event.member, event.slot)
        if event.what == "released":
            open_releases[delivery] += 1
        elif event.what != "got" and open_releases[delivery]:
            open_releases[delivery] -= 1
        elif event.what == "accepted":
            times.setdefault(event.slot, event.at_ms)
    return times

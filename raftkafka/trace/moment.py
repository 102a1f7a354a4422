"""The decisive moment of a run, at which its film opens.

What breaks an invariant is mostly noticed when it happens. What the committed log shows, a batch that is there twice, is noticed when the
high watermark has passed it, and what only the history shows, a record that is gone, when everything has been read back: then the moment is
the one at which the log came to be so. Of a good run it is the first new leader after a fault.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

FOUND_LATER = ("batches", "checker", "clients", "K1", "C2 commits", "T1 ", "T2 ", "T3 ", "T4 ", "T5 ", "T6 ", "T8 ", "T9 ")
"""How the names of the checks begin that look at what is committed, or at the end."""
PLACE = re.compile(r"\b([\w.]+-\d+)\b")
OFFSET = re.compile(r"(?:\bat(?: offsets?)? |-\d+=)(\d+)(?: and (\d+))?")
LATER_LEADER = re.compile(r"LEADS in epoch [1-9]|LEADS the quorum in epoch (?!1\b)")
"""Who leads first follows nobody."""
TELLING = ("fault", "machine", "election", "leader", "isr", "log")
SHORTEST_US, LONGEST_US = 2_000, 1_500_000
STEPS_BEFORE = 4
"""So many times at which something tells what happened are in view before the moment."""

Film = Mapping[str, Any]
Event = tuple[int, str, str]
"""When, what about, and the sentence."""


def decisive_moment(film: Film, invariant: str, text: str) -> dict[str, int] | None:
    """When it happened (`at`), and what is to be in view (`from`, `to`), in microseconds. `invariant` and `text` say what was broken; empty
    for a good run. None when nothing happened at all."""
    events = [(row[0], film["texts"][row[2]], film["texts"][row[4]]) for row in film["events"]]
    at_us = _of_violation(film, events, invariant, text) if invariant else _of_good_run(film, events)
    if at_us is None:
        return None
    before = sorted({when for when, what, _ in events if when < at_us and what in TELLING})
    span_us = at_us - before[-STEPS_BEFORE] if len(before) >= STEPS_BEFORE else SHORTEST_US
    span_us = min(max(span_us * 6 // 5, SHORTEST_US), LONGEST_US)
    return {"at": at_us, "from": max(0, at_us - span_us), "to": at_us + span_us // 4}


def _of_violation(film: Film, events: Sequence[Event], invariant: str, text: str) -> int | None:
    found_us = next((when for when, what, _ in events if what == "VIOLATION"), film["end_us"])
    if not invariant.startswith(FOUND_LATER):
        return int(found_us)
    place = next((name for name in PLACE.findall(text) if any(each["subject"] == name for each in film["replicas"])), None)
    offset = OFFSET.search(text)
    if place is not None and offset is not None:
        is_lost = "lost" in invariant
        times = _losses(film, place, int(offset[1])) if is_lost else _appends(film, place, int(offset[2] or offset[1]))
        first = min(times, default=None)
        if first is not None:
            return first
    return next((when for when, what, _ in reversed(events) if when < found_us and what in ("leader", "isr", "log", "machine")), found_us)


def _appends(film: Film, place: str, offset: int) -> Iterator[int]:
    """When a leader came to have a record at an offset."""
    for replica in film["replicas"]:
        if replica["subject"] == place:
            yield from (row[0] for row in replica["states"] if row[1] == "leader" and row[4] > offset)


def _losses(film: Film, place: str, offset: int) -> Iterator[int]:
    """When a replica that had a record had it no more, or one led that never had it, although another one did."""
    appended_us = min(_appends(film, place, offset), default=film["end_us"])
    for replica in film["replicas"]:
        if replica["subject"] == place:
            had = False
            for row in replica["states"]:
                has = row[4] > offset
                if row[0] > appended_us and ((had and not has) or (row[1] == "leader" and not has)):
                    yield row[0]
                had = has


def _of_good_run(film: Film, events: Sequence[Event]) -> int | None:
    first_fault_us = min((fault[0] for fault in film["faults"]), default=None)
    if first_fault_us is None:
        return next((when for when, what, text in events if what == "leader" and text.startswith("LEADS")), None)
    led = (when for when, what, text in events if when > first_fault_us and what in ("leader", "election") and LATER_LEADER.match(text))
    return next(led, first_fault_us)

"""Fencings, controller elections and session lapses during a run, taken from the nodes' logs."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from datetime import datetime

import attrs

WARM_UP_S = 60.0
"""The time that sessions get to adapt to the machine. After it, a run without faults must not fence a broker."""

_FENCED = "broker-fenced"
_ELECTED = "controller-active"
_LAPSED = "session-lost"
_LINE = re.compile(rf"(\S+Z) \w+ +(\[node \d+\] ({_FENCED}|broker-unfenced|{_ELECTED}|candidate|session-\S+)(?: .*)?)")


@attrs.frozen(kw_only=True)
class NodeEvent:
    """A log line. `at_s` counts from the start of the history."""

    at_s: float
    kind: str
    text: str

    def __str__(self) -> str:
        return f"{self.at_s:8.1f} s  {self.text}"


def node_events(lines: Iterable[str], *, start_epoch_s: float) -> list[NodeEvent]:
    """Returns the events that were logged since `start_epoch_s`, a wall-clock time, in order of time."""
    events = [
        NodeEvent(at_s=datetime.fromisoformat(match[1]).timestamp() - start_epoch_s, kind=match[3], text=match[2])
        for line in lines
        if (match := _LINE.fullmatch(line))
    ]
    return sorted((event for event in events if event.at_s >= 0), key=lambda event: event.at_s)


def late_fencings(events: Sequence[NodeEvent]) -> list[NodeEvent]:
    """Returns the fencings after the warm-up."""
    return [event for event in events if event.kind == _FENCED and event.at_s > WARM_UP_S]


def event_counts(events: Sequence[NodeEvent]) -> str:
    """Returns a sentence for the report."""
    counts = []
    for name, kind in (("fencings", _FENCED), ("controller elections", _ELECTED), ("session lapses", _LAPSED)):
        times = [event.at_s for event in events if event.kind == kind]
        counts.append(f"{name} {len(times)} ({sum(at_s > WARM_UP_S for at_s in times)})")
    return f"Node events (after the first {WARM_UP_S:.0f} s): {', '.join(counts)}. events.txt has their times."

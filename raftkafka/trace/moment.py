"""Finds the key moment of a run, at which the viewer opens.

Most invariant violations are detected as they happen, but some are detected later. A duplicated batch is detected when the high watermark
passes it, and a lost record is detected when the log is read back at the end. In these cases the key moment is the time of the append or
the loss. In a run without violations, it is the first leader change after a fault.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

DETECTED_LATE = ("batches", "checker", "clients", "K1", "C2 commits", "T1 ", "T2 ", "T3 ", "T4 ", "T5 ", "T6 ", "T8 ", "T9 ")
"""Name prefixes of the checks that detect a violation late, because they examine the committed log or the final history."""
PARTITION_NAME = re.compile(r"\b([\w.]+-\d+)\b")
OFFSET = re.compile(r"(?:\bat(?: offsets?)? |-\d+=)(\d+)(?: and (\d+))?")
LATER_LEADER = re.compile(r"LEADS in epoch [1-9]|LEADS the quorum in epoch (?!1\b)")
"""Matches a leader change. The first leader of a partition or of the quorum does not count as a change."""
SIGNIFICANT = ("fault", "machine", "election", "leader", "isr", "log")
SHORTEST_US, LONGEST_US = 2_000, 1_500_000
STEPS_BEFORE = 4
"""The number of distinct times with a significant event that the initial view includes before the key moment."""

Trace = Mapping[str, Any]
Event = tuple[int, str, str]
"""An event as (time, category, text)."""


def key_moment(trace: Trace, invariant: str, text: str) -> dict[str, int] | None:
    """Returns the key moment (`at`) and the time range to show (`from`, `to`) in microseconds, or None if nothing happened.

    `invariant` and `text` describe the violation, and are empty if the run had none.
    """
    events = [(row[0], trace["texts"][row[2]], trace["texts"][row[4]]) for row in trace["events"]]
    at_us = _of_violation(trace, events, invariant, text) if invariant else _of_passing_run(trace, events)
    if at_us is None:
        return None
    before = sorted({when for when, what, _ in events if when < at_us and what in SIGNIFICANT})
    span_us = at_us - before[-STEPS_BEFORE] if len(before) >= STEPS_BEFORE else SHORTEST_US
    span_us = min(max(span_us * 6 // 5, SHORTEST_US), LONGEST_US)
    return {"at": at_us, "from": max(0, at_us - span_us), "to": at_us + span_us}


def _of_violation(trace: Trace, events: Sequence[Event], invariant: str, text: str) -> int | None:
    found_us = next((when for when, what, _ in events if what == "VIOLATION"), trace["end_us"])
    if not invariant.startswith(DETECTED_LATE):
        return int(found_us)
    partition = next((name for name in PARTITION_NAME.findall(text) if any(each["subject"] == name for each in trace["replicas"])), None)
    offset = OFFSET.search(text)
    if partition is not None and offset is not None:
        is_lost = "lost" in invariant
        times = _losses(trace, partition, int(offset[1])) if is_lost else _appends(trace, partition, int(offset[2] or offset[1]))
        first = min(times, default=None)
        if first is not None:
            return first
    return next((when for when, what, _ in reversed(events) if when < found_us and what in ("leader", "isr", "log", "machine")), found_us)


def _appends(trace: Trace, partition: str, offset: int) -> Iterator[int]:
    """Yields the times of the leader states whose log contains the offset. The earliest one is the time of the append."""
    for replica in trace["replicas"]:
        if replica["subject"] == partition:
            yield from (row[0] for row in replica["states"] if row[1] == "leader" and row[4] > offset)


def _losses(trace: Trace, partition: str, offset: int) -> Iterator[int]:
    """Yields the times, after a record was appended, at which a replica lost the record or was the leader without it."""
    appended_us = min(_appends(trace, partition, offset), default=trace["end_us"])
    for replica in trace["replicas"]:
        if replica["subject"] == partition:
            had = False
            for row in replica["states"]:
                has = row[4] > offset
                if row[0] > appended_us and ((had and not has) or (row[1] == "leader" and not has)):
                    yield row[0]
                had = has


def _of_passing_run(trace: Trace, events: Sequence[Event]) -> int | None:
    first_fault_us = min((fault[0] for fault in trace["faults"]), default=None)
    if first_fault_us is None:
        return next((when for when, what, text in events if what == "leader" and text.startswith("LEADS")), None)
    led = (when for when, what, text in events if when > first_fault_us and what in ("leader", "election") and LATER_LEADER.match(text))
    return next(led, first_fault_us)

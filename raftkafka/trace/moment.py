"""Finds the key moment of a run, at which the viewer opens.

Most invariant violations are detected as they happen, but some are detected later. A duplicated batch is detected when the high watermark
passes it, and a lost record is detected when the log is read back at the end. In these cases the key moment is the time of the append or
the loss. In a run without violations, it is the first leader change after a fault.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

DETECTED_LATE = ("batches", "checker", "clients", "K1", "C2 commits", "T1 ", "T2 ", "T3 ", "T4 ", "T5 ", "T6 ", "T8 ", "T9 ")
"""Name prefixes of the checks that detect a violation late, because they examine the committed log or the final history."""
PARTITION_NAME = re.compile(r"\b([\w.]+-\d+)\b")
OFFSET = re.compile(r"(?:\bat(?: offsets?)? |-\d+=)(\d+)(?: and (\d+))?")
LATER_LEADER = re.compile(r"LEADS in epoch [1-9]|LEADS the quorum in epoch (?!1\b)")
"""Matches a leader change. The first leader of a partition or of the quorum does not count as a change."""
SIGNIFICANT = ("fault", "machine", "election", "leader", "isr", "log")
_CAUSES = ("leader", "isr", "log", "machine")
"""The categories of the events that may have caused a violation whose text names no offset."""
SHORTEST_US = 2_000
LONGEST_US = 1_500_000
STEPS_BEFORE = 4
"""The number of distinct times with a significant event that the initial view includes before the key moment."""

Trace = Mapping[str, Any]


class _Event(NamedTuple):
    at_us: int
    category: str
    text: str


class _ReplicaState(NamedTuple):
    at_us: int
    is_leader: bool
    log_end_offset: int


def key_moment(trace: Trace, invariant: str, text: str) -> dict[str, int] | None:
    """Returns the key moment (`at`) and the time range to show (`from`, `to`) in microseconds, or None if nothing happened.

    `invariant` and `text` describe the violation, and are empty if the run had none.
    """
    events = _events(trace)
    at_us = _of_violation(trace, events, invariant, text) if invariant else _of_passing_run(trace, events)
    if at_us is None:
        return None
    before = sorted({event.at_us for event in events if event.at_us < at_us and event.category in SIGNIFICANT})
    span_us = at_us - before[-STEPS_BEFORE] if len(before) >= STEPS_BEFORE else SHORTEST_US
    span_us = min(max(span_us * 6 // 5, SHORTEST_US), LONGEST_US)
    return {"at": at_us, "from": max(0, at_us - span_us), "to": at_us + span_us}


def _of_violation(trace: Trace, events: Sequence[_Event], invariant: str, text: str) -> int:
    """Returns when a violation happened."""
    violation_times = (event.at_us for event in events if event.category == "VIOLATION")
    detected_us = int(next(violation_times, trace["end_us"]))
    if not invariant.startswith(DETECTED_LATE):
        return detected_us
    record_us = _of_named_record(trace, text, is_lost="lost" in invariant)
    if record_us is not None:
        return record_us
    for event in reversed(events):
        if event.at_us < detected_us and event.category in _CAUSES:
            return event.at_us
    return detected_us


def _of_named_record(trace: Trace, text: str, *, is_lost: bool) -> int | None:
    """Returns when the record that a violation's text names was lost or appended. For a duplicate, the second offset counts."""
    traced_partitions = {replica["subject"] for replica in trace["replicas"]}
    partitions = [name for name in PARTITION_NAME.findall(text) if name in traced_partitions]
    match = OFFSET.search(text)
    if not partitions or match is None:
        return None
    first_offset, second_offset = match.groups()
    if is_lost:
        return min(_losses(trace, partitions[0], int(first_offset)), default=None)
    return min(_appends(trace, partitions[0], int(second_offset or first_offset)), default=None)


def _appends(trace: Trace, partition: str, offset: int) -> Iterator[int]:
    """Yields the times of the leader states whose log contains the offset. The earliest one is the time of the append."""
    for states in _replica_histories(trace, partition):
        for state in states:
            if state.is_leader and state.log_end_offset > offset:
                yield state.at_us


def _losses(trace: Trace, partition: str, offset: int) -> Iterator[int]:
    """Yields the times, after a record was appended, at which a replica lost the record or was the leader without it."""
    appended_us = min(_appends(trace, partition, offset), default=trace["end_us"])
    for states in _replica_histories(trace, partition):
        had_record = False
        for state in states:
            has_record = state.log_end_offset > offset
            if state.at_us > appended_us and not has_record and (had_record or state.is_leader):
                yield state.at_us
            had_record = has_record


def _of_passing_run(trace: Trace, events: Sequence[_Event]) -> int | None:
    """Returns the time of the first leader change after a fault. Without faults, it is the time of the first leader."""
    first_fault_us: int | None = min((start_us for start_us, *_ in trace["faults"]), default=None)
    if first_fault_us is None:
        first_leaders = (event.at_us for event in events if event.category == "leader" and event.text.startswith("LEADS"))
        return next(first_leaders, None)
    for event in events:
        if event.at_us > first_fault_us and event.category in ("leader", "election") and LATER_LEADER.match(event.text):
            return event.at_us
    return first_fault_us


# The rows of a trace, as `buffer.py` writes them


def _events(trace: Trace) -> list[_Event]:
    texts = trace["texts"]
    events = []
    for at_us, _lane, category_index, _subject, text_index, *_ in trace["events"]:
        events.append(_Event(at_us=at_us, category=texts[category_index], text=texts[text_index]))
    return events


def _replica_histories(trace: Trace, partition: str) -> Iterator[list[_ReplicaState]]:
    """Yields the states of each replica of a partition, in order of time."""
    for replica in trace["replicas"]:
        if replica["subject"] == partition:
            yield [_replica_state(row) for row in replica["states"]]


def _replica_state(row: Sequence[Any]) -> _ReplicaState:
    at_us, role, _leader_epoch, _log_start_offset, log_end_offset, *_ = row
    return _ReplicaState(at_us=at_us, is_leader=role == "leader", log_end_offset=log_end_offset)

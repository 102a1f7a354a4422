"""Finds the outages of each partition: the periods in which clients were sending to it and no send was acknowledged.

The other partitions do not count, because one that stays available would hide the outage. Neither do the writes of the leader probe, which
finds a new leader sooner than an ordinary client.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from jepsen_like.checker.availability import MIN_OUTAGE_NS, FaultSpan, fault_spans
from jepsen_like.checker.operations import NEVER_NS, Completion, HistoryIndex
from jepsen_like.checker.values import Outage
from jepsen_like.history import History, OpType


def outages(history: History, indexed: HistoryIndex, *, min_ns: int = MIN_OUTAGE_NS) -> tuple[Outage, ...]:
    """Returns the outages that last at least `min_ns`, in the order of their start."""
    attempts: dict[str, list[tuple[Completion, bool]]] = {}
    for each in indexed.completions:
        # A failed transaction was usually aborted deliberately. Its keys may also get no other send for a long time.
        if each.f == "send" or (each.f == "txn" and each.type is not OpType.FAIL):
            acknowledged = {key for key, offset, _ in each.sends if each.ok or (each.f == "send" and offset is not None)}
            for key in {key for key, _, _ in each.sends}:
                attempts.setdefault(key, []).append((each, key in acknowledged))
    spans = fault_spans(history)
    last_ns = history.operations[-1].time_ns if history.operations else 0
    found = [
        Outage(begin_s=begin_ns / 1e9, end_s=end_ns / 1e9, subject=key, fault=faults_during(spans, begin_ns, end_ns))
        for key, sends in attempts.items()
        for begin_ns, end_ns in _gaps(sends, last_ns)
        if end_ns - begin_ns >= min_ns
    ]
    return tuple(sorted(found, key=lambda outage: (outage.begin_s, outage.subject)))


def faults_during(spans: Sequence[FaultSpan], begin_ns: float, end_ns: float) -> str:
    """Returns the names of the faults that were active in this period, or an empty string."""
    return ", ".join(dict.fromkeys(span.fault for span in spans if span.begin_ns <= end_ns and begin_ns <= span.end_ns))


def _gaps(sends: Sequence[tuple[Completion, bool]], last_ns: int) -> Iterator[tuple[int, int]]:
    """Yields the periods before each acknowledgement in which a client was trying. `sends` are in the order of their completion."""
    previous_ns = 0
    trying_since_ns = NEVER_NS
    for each, is_acknowledged in sends:
        trying_since_ns = min(trying_since_ns, each.invoke_ns)
        if is_acknowledged:
            yield max(previous_ns, trying_since_ns), each.end_ns
            previous_ns, trying_since_ns = each.end_ns, NEVER_NS
    if trying_since_ns != NEVER_NS:
        unacknowledged = [each for each, _ in sends if each.end_ns > previous_ns]
        # An operation of a killed client never completes. It does not count if a later send was acknowledged.
        if any(each.invoke_ns >= previous_ns or each.end_ns != NEVER_NS for each in unacknowledged):
            yield max(previous_ns, trying_since_ns), min(last_ns, max(each.end_ns for each in unacknowledged))

"""Runs all checks on a history and produces the verdict.

Invariants
- If no send or no poll succeeded, the outcome is never VALID, and the checks for order and loss are skipped.
- Anomalies that the workload allows are reported separately, never dropped.

Source: docs/chaos/checker.md lists the allowed anomalies.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from jepsen_like.checker.availability import availability
from jepsen_like.checker.consumption import consume_counts
from jepsen_like.checker.cycles import cycles
from jepsen_like.checker.external_order import external_polls, external_sends, pipelined_sends
from jepsen_like.checker.group_offsets import group_offset_anomalies
from jepsen_like.checker.group_reads import not_consumed
from jepsen_like.checker.internal_order import internal_polls, internal_sends
from jepsen_like.checker.leaders import acknowledging_nodes, two_leaders
from jepsen_like.checker.lost_writes import lost_writes
from jepsen_like.checker.operations import HistoryIndex, index_history
from jepsen_like.checker.outages import outages
from jepsen_like.checker.processing import processing_anomalies
from jepsen_like.checker.read_values import aborted_reads, invented_reads, precommitted_reads
from jepsen_like.checker.realtime import nonmonotonic_realtime, realtime_lags
from jepsen_like.checker.sharing import sharing_anomalies
from jepsen_like.checker.transactions import by_transaction
from jepsen_like.checker.unseen import unseen, unseen_over_time
from jepsen_like.checker.values import Anomaly, Outcome, Verdict
from jepsen_like.checker.version_orders import VersionOrder, duplicates, inconsistent_offsets, version_orders
from jepsen_like.history import History, OpType

ALWAYS_ALLOWED = ("int-send-skip", "resent-duplicate", "G0", "G0-process", "G0-realtime")
ALLOWED_WITH_SUBSCRIBE = ("poll-skip", "nonmonotonic-poll")
ALLOWED_WITH_WW_DEPS = ("G1c", "G1c-process", "G1c-realtime")
ALLOWED_WITHOUT_ACKS_ALL = (
    "lost-write",
    "unseen",
    "nonmonotonic-send",
    "int-nonmonotonic-send",
    "nonmonotonic-pipelined-send",
    "nonmonotonic-realtime",
)
"""With acks=1, a leader may acknowledge a record and crash before it is replicated. Another record then gets its offset."""
ONLY_AFTER_FINAL_READS = ("unseen", "not-consumed", "not-taken")
"""These anomalies also appear if a history ends before the consumers have read everything."""
_SHOWN_ERRORS = 3


def check(history: History) -> Verdict:
    """Checks a history. Raises `HistoryError` if it is malformed, for example with a completion without a start, or a value sent twice."""
    indexed = index_history(history)
    orders = version_orders(indexed)
    counts = _counts(history, indexed)
    anomalies, allowed = _findings(indexed, orders, counts)
    outcome, reason = _outcome(history, counts, anomalies)
    return Verdict(
        outcome=outcome,
        reason=reason,
        anomalies=anomalies,
        allowed=allowed,
        counts=counts,
        availability=availability(history, indexed),
        unseen=unseen_over_time(indexed),
        lags=realtime_lags(indexed, orders),
        consume_counts=consume_counts(indexed),
        outages=outages(history, indexed),
    )


class Findings(NamedTuple):
    """The violations in a history, and the anomalies that its workload allows."""

    anomalies: tuple[Anomaly, ...]
    allowed: tuple[Anomaly, ...]


def findings(history: History) -> Findings:
    """Returns the anomalies that `check` finds, without computing the statistics for a report."""
    indexed = index_history(history)
    return _findings(indexed, version_orders(indexed), _counts(history, indexed))


def _findings(indexed: HistoryIndex, orders: dict[str, VersionOrder], counts: dict[str, int]) -> Findings:
    found = list(_anomalies(indexed, orders)) if counts["sent ok"] and counts["polls ok"] else list(_without_reads(indexed))
    allowed_kinds = allowed_of(indexed)
    return Findings(
        anomalies=tuple(each for each in found if each.kind not in allowed_kinds),
        allowed=tuple(each for each in found if each.kind in allowed_kinds),
    )


def allowed_of(indexed: HistoryIndex) -> frozenset[str]:
    """The kinds of anomalies that the workload of a history allows."""
    kinds = [*ALWAYS_ALLOWED]
    if indexed.option("subscribe"):
        kinds += ALLOWED_WITH_SUBSCRIBE
    if indexed.option("ww_deps"):
        kinds += ALLOWED_WITH_WW_DEPS
    if not indexed.acks_all:
        kinds += ALLOWED_WITHOUT_ACKS_ALL
    return frozenset(kinds)


def _anomalies(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterable[Anomaly]:
    """Runs every check, the most serious first."""
    lost = list(lost_writes(indexed, orders))
    reported: set[tuple[str | None, int]] = {(each.key, each.operations[0]) for each in lost}
    return itertools.chain(
        two_leaders(indexed),
        by_transaction(indexed, lost),
        inconsistent_offsets(indexed, orders),
        duplicates(indexed, orders),
        aborted_reads(indexed),
        invented_reads(indexed),
        precommitted_reads(indexed),
        unseen(indexed, reported),
        external_polls(indexed, orders),
        internal_polls(indexed, orders),
        external_sends(indexed, orders),
        internal_sends(indexed, orders),
        pipelined_sends(indexed),
        nonmonotonic_realtime(indexed),
        cycles(indexed, orders),
        processing_anomalies(indexed, orders),
        sharing_anomalies(indexed),
        not_consumed(indexed),
        group_offset_anomalies(indexed),
    )


def _without_reads(indexed: HistoryIndex) -> Iterable[Anomaly]:
    """Runs the checks that are meaningful even if no send or no poll succeeded."""
    return itertools.chain(
        two_leaders(indexed),
        aborted_reads(indexed),
        invented_reads(indexed),
        nonmonotonic_realtime(indexed),
        group_offset_anomalies(indexed),
    )


def _outcome(history: History, counts: dict[str, int], anomalies: tuple[Anomaly, ...]) -> tuple[Outcome, str]:
    if anomalies:
        kinds = len({each.kind for each in anomalies})
        return Outcome.INVALID, f"{len(anomalies)} {_s(len(anomalies), 'anomaly', 'anomalies')} of {kinds} {_s(kinds, 'kind', 'kinds')}."
    if not counts["sent ok"]:
        return Outcome.UNKNOWN, f"No send was acknowledged, so the history proves nothing. {_attempts(history, 'send', 'txn')}"
    if not counts["polls ok"]:
        return Outcome.UNKNOWN, f"No poll succeeded, so the history proves nothing. {_attempts(history, 'poll')}"
    return Outcome.VALID, "Nothing was lost, duplicated, invented or out of order."


def _attempts(history: History, f: str, *similar: str) -> str:
    """Returns a sentence that says what became of the operations of a kind, none of which succeeded."""
    operations = [op for op in history.operations if op.f in (f, *similar)]
    begun = sum(op.type is OpType.INVOKE for op in operations)
    if not begun:
        return f"No client began a {f}."
    results = Counter(op.error or f"type {op.type.value}" for op in operations if op.type is not OpType.INVOKE)
    parts = [f"{count} ended with {result}" for result, count in results.most_common(_SHOWN_ERRORS)]
    if begun > results.total():
        parts.append(f"{begun - results.total()} never completed")
    return f"Of {begun} {_s(begun, 'attempt', 'attempts')}, {', '.join(parts)}."


def _s(count: int, one: str, many: str) -> str:
    return one if count == 1 else many


def _counts(history: History, indexed: HistoryIndex) -> dict[str, int]:
    sent = {OpType.OK: 0, OpType.FAIL: 0, OpType.INFO: 0}
    polls = read = 0
    for each in indexed.completions:
        sent[each.type] += len(each.sends)
        if each.ok and each.f in ("poll", "txn"):
            polls += each.f == "poll" or bool(each.reads)
            read += sum(map(len, each.reads.values()))
    return {
        "operations": len(indexed.completions),
        "sent ok": sent[OpType.OK],
        "sent fail": sent[OpType.FAIL],
        "sent info": sent[OpType.INFO],
        "polls ok": polls,
        "values read": read,
        "distinct values read": sum(map(len, indexed.ok_read.values())),
        "keys": len(indexed.writer_of.keys() | indexed.ok_read.keys()),
        "leader epochs": len(acknowledging_nodes(indexed)),
        "processes": len({each.process for each in indexed.completions}),
        "seconds": round(history.operations[-1].time_ns / 1e9) if history.operations else 0,
    }

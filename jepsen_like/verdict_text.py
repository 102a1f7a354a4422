"""Formats a verdict for a terminal: what was checked, the anomalies, and the history lines that show them."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping

from jepsen_like.checker import Anomaly, Outcome, Verdict
from jepsen_like.history import History, Op, op_as_json

SHOWN_OF_A_KIND = 3
SHOWN_OPERATIONS = 4
MAX_LINE = 240

_MEANINGS = {
    "two-leaders": "two nodes acknowledged writes to one partition in one leader epoch",
    "lost-write": "acknowledged but never read, although consumers read past it",
    "lost-transaction": "committed but never read, although consumers read past it",
    "torn-transaction": "only part of a transaction is visible",
    "inconsistent-offsets": "two values at one offset",
    "duplicate": "one value at two offsets",
    "resent-duplicate": "one value at two offsets, after a retry for a missing response",
    "G1a": "a read of a send that definitely failed",
    "invented-read": "a read of a value that was never sent",
    "precommitted-read": "a read of one's own value before it was committed",
    "unseen": "acknowledged but not read by the end of the history",
    "poll-skip": "a consumer's next poll skipped records",
    "nonmonotonic-poll": "a consumer's next poll went back",
    "int-poll-skip": "one poll skipped records",
    "int-nonmonotonic-poll": "one poll went back",
    "nonmonotonic-send": "a producer's later send is earlier in the log",
    "nonmonotonic-pipelined-send": "sends that were in flight together are in the wrong order",
    "int-send-skip": "other producers wrote between the sends of one operation",
    "int-nonmonotonic-send": "sends of one operation are in the wrong order",
    "nonmonotonic-realtime": "a send that began after an acknowledgement got a lower offset",
    "group-offset-lost": "a committed group offset was lost",
    "group-offset-invented": "a group offset that was never committed",
    "processed-twice": "two transactions consumed the same value",
    "not-processed": "a group went past a value that no transaction consumed",
    "G0": "writes form a dependency cycle",
    "G1c": "writes and reads form a dependency cycle",
}


def verdict_text(history: History, verdict: Verdict) -> str:
    """Returns the text, with a final newline."""
    lines = [f"{verdict.outcome.value.upper()}: {verdict.reason}", "", *_checked(history, verdict)]
    if verdict.availability:
        lines += ["", *_availability(verdict)]
    operations = {op.index: op for op in history.operations}
    if verdict.anomalies:
        lines += ["", "Anomalies", *_by_kind(verdict.anomalies, operations)]
    if verdict.allowed:
        lines += ["", f"Allowed here ({_why_allowed(history)})", *_by_kind(verdict.allowed, operations)]
    if verdict.outcome is Outcome.UNKNOWN:
        lines += ["", "Unknown is not valid: a run in which nothing succeeded proves nothing."]
    return "\n".join(lines) + "\n"


def _checked(history: History, verdict: Verdict) -> list[str]:
    counts = verdict.counts
    options = ", ".join(f"{name} {_option(history.options[name])}" for name in sorted(history.options))
    who = f"{counts['processes']} processes on {counts['keys']} keys in {counts['seconds']} s"
    lines = [
        f"Checked    {counts['operations']} operations of {who}",
        f"Sent       {counts['sent ok']} acknowledged, {counts['sent fail']} failed, {counts['sent info']} with an unknown outcome",
        f"Read       {counts['values read']} values in {counts['polls ok']} polls, {counts['distinct values read']} of them distinct",
    ]
    if options:
        lines.append(f"Options    {options}")
    if counts["leader epochs"]:
        lines.append(f"Leaders    the acknowledging node is known for {counts['leader epochs']} leader epochs")
    if verdict.outages:
        lines.append(f"Outages    {len(verdict.outages)}, the longest {max(verdict.outages, key=lambda outage: outage.seconds)}")
    if verdict.lags:
        worst = max(verdict.lags, key=lambda lag: lag.lag_ns)
        behind = f"{worst.lag_ns / 1e9:.2f} s behind the known log end"
        lines.append(f"Lag        at worst a poll of {worst.key} by process {worst.process} was {behind}")
    if verdict.consume_counts:
        times = ", ".join(f"{count} values {times} x" for times, count in verdict.consume_counts.items())
        lines.append(f"Consumed   by one member: {times}")
    return lines


def _option(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def _availability(verdict: Verdict) -> list[str]:
    width = max(len(row.fault) for row in verdict.availability)
    lines = [f"{'Fault':<{width + 2}}  times  seconds  acknowledged  availability  longest gap"]
    for row in verdict.availability:
        lines.append(
            f"  {row.fault:<{width}}  {row.times:>5}  {row.seconds:>7.1f}  {row.acknowledged:>12}"
            f"  {row.share:>12.1%}  {row.longest_gap_s:>9.2f} s"
        )
    return lines


def _why_allowed(history: History) -> str:
    reasons = ["producers interleave"]
    if history.options.get("subscribe"):
        reasons.append("a group rebalances its keys")
    if history.options.get("ww_deps"):
        reasons.append("ww_deps is on")
    acks = str(history.options.get("acks", "all"))
    if acks not in ("all", "-1"):
        reasons.append(f"acks={acks} can lose unreplicated records when a leader crashes")
    return "; ".join(reasons)


def _by_kind(anomalies: Iterable[Anomaly], operations: Mapping[int, Op]) -> Iterable[str]:
    kinds: dict[str, list[Anomaly]] = {}
    for each in anomalies:
        kinds.setdefault(each.kind, []).append(each)
    for kind, found in kinds.items():
        meaning = _MEANINGS.get(kind) or _MEANINGS.get(kind.partition("-")[0], "")
        yield f"  {kind}, {len(found)} x: {meaning}"
        for each in found[:SHOWN_OF_A_KIND]:
            yield f"    {each.text}"
            for index in each.operations[:SHOWN_OPERATIONS]:
                yield f"      {operation_line(operations[index])}"
        if len(found) > SHOWN_OF_A_KIND:
            yield f"    and {len(found) - SHOWN_OF_A_KIND} more"


def operation_line(op: Op, most: int = MAX_LINE) -> str:
    """Returns the operation as it appears in the history file, shortened to `most` characters."""
    text = json.dumps(op_as_json(op))
    return text if len(text) <= most else text[:most] + " …"

"""Checks the order between a process's consecutive operations: a poll continues where the last one stopped, and sends move forward.

`delta` is the distance in the version order between the last record of one operation and the first record of the next. It should be 1. A
larger value is a skip, which is normal for sends because other producers write too, and for polls over deleted records. A smaller value is
a step backwards, which is allowed only for a consumer whose position was removed by a deletion that is unconfirmed, or that a fault may
have undone. Unknown positions are ignored.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly
from jepsen_like.checker.version_orders import VersionOrder
from jepsen_like.history import Process

SHOWN = 10


def external_polls(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterator[Anomaly]:
    """Finds poll-skip and nonmonotonic-poll anomalies."""
    last_of: dict[Process, dict[str, Completion]] = {}
    for each in indexed.completions:
        if not each.ok:
            continue
        if each.f in ("assign", "subscribe"):
            kept = frozenset(each.value)
            last = last_of.get(each.process, {})
            last_of[each.process] = {key: before for key, before in last.items() if key in kept}
        elif each.reads or each.rebalanced:
            last = last_of.setdefault(each.process, {})
            for key in each.rebalanced:
                last.pop(key, None)
            for key in each.reads:
                before = last.get(key)
                if before is not None:
                    yield from _poll(indexed, orders[key], before, each)
                last[key] = each


def _poll(indexed: HistoryIndex, order: VersionOrder, before: Completion, now: Completion) -> Iterator[Anomaly]:
    last_offset, last_value = before.reads[order.key][-1]
    offset, value = now.reads[order.key][0]
    index = order.index_of_offset
    delta = index[offset] - index[last_offset]
    if delta == 1 or (delta > 1 and order.offsets[index[offset] - 1] < indexed.deleted_before(order.key, operation=now.index)):
        return
    if delta < 1 and indexed.may_restart(order.key, position=last_offset + 1, since=before.index, until=now.index):
        return
    operations = (before.index, now.index)
    who = f"process {now.process}"
    if delta > 1:
        skipped = order.by_index[index[last_offset] + 1 : index[offset]]
        text = (
            f"{who} read {order.key} up to offset {last_offset} (value {last_value}) and then from {offset}, and skipped {_values(skipped)}"
        )
        yield Anomaly(kind="poll-skip", key=order.key, text=text, operations=operations)
    else:
        text = f"{who} read {order.key} up to offset {last_offset} (value {last_value}) and then went back to {offset} (value {value})"
        yield Anomaly(kind="nonmonotonic-poll", key=order.key, text=text, operations=operations)


def external_sends(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterator[Anomaly]:
    """Finds nonmonotonic-send anomalies: a process's later send precedes its earlier send in the log."""
    last_of: dict[tuple[Process, str], tuple[int, int, Completion]] = {}
    for each in indexed.completions:
        if not each.sends or not each.known:
            continue
        ends: dict[str, tuple[int, int]] = {}
        for key, _, value in each.sends:
            place = orders[key].by_value.get(value) if key in orders else None
            if place is None:
                continue
            if key not in ends:
                before = last_of.get((each.process, key))
                if before is not None and place - before[0] < 1:
                    text = (
                        f"process {each.process} sent {before[1]} to {key} and later {value}, "
                        f"but {value} is at offset {orders[key].offsets[place]}, before {orders[key].offsets[before[0]]}"
                    )
                    yield Anomaly(kind="nonmonotonic-send", key=key, text=text, operations=(before[2].index, each.index))
            ends[key] = (place, value)
        for key, (place, value) in ends.items():
            last_of[each.process, key] = (place, value, each)


def _values(skipped: list[int]) -> str:
    shown = ", ".join(map(str, skipped[:SHOWN]))
    noun = "value" if len(skipped) == 1 else "values"
    return f"{noun} {shown}" + (f" and {len(skipped) - SHOWN} more" if len(skipped) > SHOWN else "")


def pipelined_sends(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Compares each send that names its producer with that producer's previous send to the same key.

    `external_sends` and `realtime` compare only sends that did not overlap. This check also covers those that were in flight together.
    """
    last: dict[tuple[int | None, str], tuple[int, int, Completion]] = {}
    for each in sorted((each for each in indexed.completions if each.producer is not None), key=lambda each: each.invoke_index):
        for key, offset, value in each.sends:
            if offset is None:
                continue
            before = last.get((each.producer, key))
            if before is not None and before[2] is not each and offset <= before[0]:
                text = (
                    f"producer {each.producer} sent {before[1]} to {key} and later {value}, "
                    f"but {value} got offset {offset} and {before[1]} got offset {before[0]}"
                )
                yield Anomaly(kind="nonmonotonic-pipelined-send", key=key, text=text, operations=(*before[2].operations, *each.operations))
            last[each.producer, key] = (offset, value, each)

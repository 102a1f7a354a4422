"""Checks exactly-once processing: each input record is processed by exactly one of the transactions that commit a group's offsets.

processed-twice: two committed transactions of a group consumed the same value.
not-processed: a group's committed offset is past a value that none of its transactions consumed.

A transaction has consumed the records that it read below the offset that it committed. If its outcome is unknown, its writes decide: it
committed if any of them was read, and it aborted if consumers read past them. Otherwise it may have committed, and its input is not
reported as unprocessed.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections.abc import Iterator

import attrs

from jepsen_like.checker.operations import Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly
from jepsen_like.checker.version_orders import VersionOrder


@attrs.define(eq=False)
class _Input:
    """A group's consumption of one key: the transactions that definitely consumed each offset, and the offsets that one may
    have consumed.
    """

    sure: dict[int, list[Completion]] = attrs.field(factory=dict)
    possible: set[int] = attrs.field(factory=set)
    begin: int | None = None
    """The group's starting point: the lowest offset that any transaction read, including aborted ones."""
    furthest: tuple[int, Completion] | None = None
    """The highest offset that was definitely committed, and the transaction that committed it."""


def processing_anomalies(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterator[Anomaly]:
    """Yields the values that were processed twice or never, by group and key."""
    inputs: dict[tuple[str, str], _Input] = {}
    read_until = _read_until(indexed)
    for each in indexed.completions:
        if each.consumed:
            _take(inputs, each, committed=_was_committed(indexed, each, read_until))
    for (group, key), found in sorted(inputs.items()):
        yield from _twice(group, key, found)
        if key in orders:
            yield from _never(indexed, group, orders[key], found)


def _read_until(indexed: HistoryIndex) -> dict[str, int]:
    """Returns the highest offset of each key at which a successful read ended."""
    until: dict[str, int] = {}
    for each in indexed.completions:
        if each.ok:
            for key, records in each.reads.items():
                until[key] = max(until.get(key, -1), records[-1][0])
    return until


def _was_committed(indexed: HistoryIndex, each: Completion, read_until: dict[str, int]) -> bool | None:
    """Returns whether a transaction committed, or None if the history does not show it."""
    if each.ok or not each.known:
        return each.ok
    if any(value in indexed.committed.get(key, ()) for key, _, value in each.sends):
        return True
    passed = any(offset is not None and offset < read_until.get(key, -1) for key, offset, _ in each.sends)
    return False if passed else None


def _take(inputs: dict[tuple[str, str], _Input], each: Completion, *, committed: bool | None) -> None:
    for group, offsets in each.consumed.items():
        for key, next_offset in offsets.items():
            found = inputs.setdefault((group, key), _Input())
            read = [offset for offset, _ in each.reads.get(key, ()) if offset < next_offset]
            found.begin = min([*read, *([] if found.begin is None else [found.begin])], default=None)
            if not committed:
                found.possible.update(read if committed is None else ())
                continue
            for offset in read:
                found.sure.setdefault(offset, []).append(each)
            if found.furthest is None or next_offset > found.furthest[0]:
                found.furthest = next_offset, each


def _twice(group: str, key: str, found: _Input) -> Iterator[Anomaly]:
    for offset, consumers in sorted(found.sure.items()):
        if len(consumers) > 1:
            text = f"the record at offset {offset} of {key} was processed by {len(consumers)} committed transactions of group {group}"
            operations = tuple(index for each in consumers for index in each.operations)
            yield Anomaly(kind="processed-twice", key=key, text=text, operations=operations)


def _never(indexed: HistoryIndex, group: str, order: VersionOrder, found: _Input) -> Iterator[Anomaly]:
    if found.furthest is None or found.begin is None:
        return
    (end, last), begin = found.furthest, found.begin
    readable = indexed.ok_read.get(order.key, {})
    for offset, value in zip(order.offsets, order.by_index, strict=True):
        is_input = begin <= offset < end and value in readable and offset >= indexed.deleted_before(order.key)
        if is_input and offset not in found.sure and offset not in found.possible:
            text = (
                f"group {group} is past offset {end} of {order.key}, and none of its transactions has processed value {value} at {offset}"
            )
            yield Anomaly(kind="not-processed", key=order.key, text=text, operations=last.operations)

"""Reconstructs the order of the values in each key's log (Jepsen's version order), and finds contradictions in it.

The evidence comes from all polls, including failed ones, because any record that a consumer saw must be safe. It also comes from every send
with a known offset that must have been committed. Transaction markers leave offsets without a value, so a value's position is its `index`
among the offsets that have one.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import attrs

from jepsen_like.checker.operations import HistoryIndex
from jepsen_like.checker.values import Anomaly


@attrs.define(eq=False)
class VersionOrder:
    """The version order of one key. If an offset has several values, `by_index` holds the one that was seen first."""

    key: str
    values_at: dict[int, int | list[int]]
    """The value at each offset, or a list if several different values were seen there."""
    offsets: list[int] = attrs.field(factory=list)
    by_index: list[int] = attrs.field(factory=list)
    index_of_offset: dict[int, int] = attrs.field(factory=dict)
    by_value: dict[int, int] = attrs.field(factory=dict)
    """The first index of each value."""
    repeated: dict[int, list[int]] = attrs.field(factory=dict)
    """The offsets of each value that occurs at more than one offset."""

    def all_at(self, index: int) -> list[int]:
        """All values that were seen at an index."""
        found = self.values_at[self.offsets[index]]
        return found if isinstance(found, list) else [found]


def version_orders(indexed: HistoryIndex) -> dict[str, VersionOrder]:
    """The version order of each key."""
    orders: dict[str, VersionOrder] = {}
    for each in indexed.completions:
        for key, records in each.reads.items():
            order = orders.get(key)
            if order is None:
                order = orders[key] = VersionOrder(key=key, values_at={})
            values_at = order.values_at
            for offset, value in records:
                if values_at.setdefault(offset, value) != value:
                    _contradict(values_at, offset, value)
    for key, committed in indexed.committed.items():
        order = orders.setdefault(key, VersionOrder(key=key, values_at={}))
        for value, offset in committed.items():
            if offset is not None and order.values_at.setdefault(offset, value) != value and indexed.acks_all:
                _contradict(order.values_at, offset, value)
    for order in orders.values():
        _compress(order)
    return dict(sorted(orders.items()))


def _contradict(values_at: dict[int, int | list[int]], offset: int, value: int) -> None:
    found = values_at[offset]
    if not isinstance(found, list):
        values_at[offset] = [found, value]
    elif value not in found:
        found.append(value)


def _compress(order: VersionOrder) -> None:
    order.offsets = sorted(order.values_at)
    order.index_of_offset = {offset: index for index, offset in enumerate(order.offsets)}
    for index, offset in enumerate(order.offsets):
        found = order.values_at[offset]
        order.by_index.append(found[0] if isinstance(found, list) else found)
        for value in found if isinstance(found, list) else (found,):
            if order.by_value.setdefault(value, index) != index:
                order.repeated.setdefault(value, [order.offsets[order.by_value[value]]]).append(offset)


def inconsistent_offsets(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterator[Anomaly]:
    """Finds offsets at which different values were seen."""
    for key, order in orders.items():
        wrong = {offset: found for offset, found in order.values_at.items() if isinstance(found, list)}
        if not wrong:
            continue
        witnesses = _witnesses(indexed, key, wrong.keys())
        for offset, values in sorted(wrong.items()):
            text = f"{key} has {len(values)} values at offset {offset}: {_list(values)}"
            yield Anomaly(kind="inconsistent-offsets", key=key, text=text, operations=tuple(witnesses[offset, value] for value in values))


def duplicates(indexed: HistoryIndex, orders: dict[str, VersionOrder]) -> Iterator[Anomaly]:
    """Finds values at several offsets. The kind is resent-duplicate if the client's retries explain all of them, and
    otherwise duplicate.
    """
    resent = Counter(each for completion in indexed.completions for each in completion.resent)
    for key, order in orders.items():
        if not order.repeated:
            continue
        witnesses = _witnesses(indexed, key, {offset for offsets in order.repeated.values() for offset in offsets})
        for value, offsets in order.repeated.items():
            operations = [indexed.writer_of[key][value].invoke_index] if value in indexed.writer_of.get(key, ()) else []
            operations += [witnesses[offset, value] for offset in offsets]
            times = 1 + resent[key, value]
            sent = "once" if times == 1 else f"{times} times because no response arrived"
            text = f"value {value} of {key} was sent {sent} and is in the log {len(offsets)} times: at offsets {_list(offsets)}"
            kind = "duplicate" if len(offsets) > times else "resent-duplicate"
            yield Anomaly(kind=kind, key=key, text=text, operations=tuple(dict.fromkeys(operations)), offsets=tuple(offsets))


def _witnesses(indexed: HistoryIndex, key: str, offsets: object) -> dict[tuple[int, int], int]:
    """Returns the first operation that observed each (offset, value) pair at these offsets."""
    found: dict[tuple[int, int], int] = {}
    for each in indexed.completions:
        for offset, value in each.reads.get(key, ()):
            if offset in offsets:  # type: ignore[operator]
                found.setdefault((offset, value), each.index)
        for sent_key, sent_offset, value in each.sends:
            if sent_key == key and sent_offset is not None and sent_offset in offsets:  # type: ignore[operator]
                found.setdefault((sent_offset, value), each.index)
    return found


def _list(numbers: list[int]) -> str:
    return " and ".join(map(str, numbers)) if len(numbers) < 4 else ", ".join(map(str, numbers[:10]))

"""Checks share groups (KIP-932): every record is delivered to some member, and is not delivered again after it was accepted.

not-taken: an acknowledged value was never delivered to any member.
taken-again: a value was delivered again more than the lock duration after its acceptance was confirmed. An earlier redelivery does not
count, because a record can wait in one member's buffer while its lock expires and another member accepts it.

Source: docs/chaos/checker.md. The history's options give the group's keys ("shared") and the lock duration ("held_ms").
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly

SHOWN = 10
_NS_PER_MS = 1_000_000


def sharing_anomalies(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Yields the share group's anomalies by key. A history without a share group has none."""
    keys = indexed.options.get("shared") or ()
    taken: dict[str, set[int]] = {key: set() for key in keys}
    accepted: dict[tuple[str, int], Completion] = {}
    held_ns = int(indexed.options.get("held_ms", 0)) * _NS_PER_MS
    for each in indexed.completions:
        if not each.ok:
            continue
        if each.f == "accept":
            for key, offsets in each.value.items():
                for offset in offsets:
                    accepted.setdefault((key, offset), each)
        elif each.f == "take":
            for key, records in each.value.items():
                taken.setdefault(key, set()).update(value for _, value in records)
                yield from _again(key, records, each, accepted, held_ns)
    for key in keys:
        yield from _never(indexed, key, taken[key])


def _again(
    key: str, records: list[list[int]], take: Completion, accepted: dict[tuple[str, int], Completion], held_ns: int
) -> Iterator[Anomaly]:
    for offset, value in records:
        before = accepted.get((key, offset))
        if before is not None and take.invoke_ns - before.end_ns > held_ns:
            text = f"value {value} at offset {offset} of {key} was accepted, and later delivered to the group again"
            yield Anomaly(kind="taken-again", key=key, text=text, operations=(*before.operations, *take.operations))


def _never(indexed: HistoryIndex, key: str, taken: set[int]) -> Iterator[Anomaly]:
    left = [value for value in indexed.committed.get(key, {}) if value not in taken]
    if left:
        shown = ", ".join(map(str, left[:SHOWN])) + (f" and {len(left) - SHOWN} more" if len(left) > SHOWN else "")
        writers = dict.fromkeys(indexed.writer_of[key][value].index for value in left[:SHOWN])
        text = f"no member of the share group received these acknowledged values of {key}: {shown}"
        yield Anomaly(kind="not-taken", key=key, text=text, operations=tuple(writers))

"""not-consumed: a group that must read everything has missed a committed value, even if another consumer has read it.

A process declares its group with a `join` operation, whose value is {"group": name, "keys": [...]}. The members of the group together must
read every committed value of these keys before the history ends. Groups deliver at least once, so a redelivery is only counted.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import attrs

from jepsen_like.checker.operations import HistoryIndex
from jepsen_like.checker.values import Anomaly
from jepsen_like.history import Process

SHOWN = 10


@attrs.define(eq=False)
class GroupReads:
    """How often a group has read each (key, value)."""

    keys: set[str] = attrs.field(factory=set)
    counts: Counter[tuple[str, int]] = attrs.field(factory=Counter)
    is_share_group: bool = False

    @property
    def redelivered(self) -> int:
        """The number of values that were delivered more than once."""
        return sum(count > 1 for count in self.counts.values())

    def missed(self, indexed: HistoryIndex) -> list[tuple[str, int]]:
        """Returns the committed (key, value) pairs that no member has read."""
        return [(key, value) for key in sorted(self.keys) for value in indexed.committed.get(key, ()) if (key, value) not in self.counts]


def group_reads(indexed: HistoryIndex) -> dict[str, GroupReads]:
    """Returns the reads of every group that a process has joined, by group name."""
    groups: dict[str, GroupReads] = {}
    group_of: dict[Process, GroupReads] = {}
    for each in indexed.completions:
        if not each.ok:
            continue
        match each.f, each.value:
            case "join", {"group": str(name), "keys": list(keys)}:
                group_of[each.process] = groups.setdefault(name, GroupReads())
                groups[name].keys.update(map(str, keys))
            case _ if each.process in group_of:
                group = group_of[each.process]
                group.is_share_group |= each.f == "take"
                for key, records in (each.value if each.f == "take" else each.reads).items():
                    group.counts.update((key, value) for _, value in records)
    return groups


def not_consumed(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Yields an anomaly for each group that has missed values. For a share group, `sharing` reports them as not-taken."""
    for name, group in sorted(group_reads(indexed).items()):
        missed = group.missed(indexed)
        if missed and not group.is_share_group:
            shown = ", ".join(f"{value} of {key}" for key, value in missed[:SHOWN])
            writers = dict.fromkeys(indexed.writer_of[key][value].index for key, value in missed[:SHOWN])
            text = f"group {name} did not read {len(missed)} of the committed values, starting with {shown}"
            yield Anomaly(kind="not-consumed", key=missed[0][0], text=text, operations=tuple(writers))

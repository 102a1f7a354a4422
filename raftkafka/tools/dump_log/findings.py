"""Collects the inconsistencies in the dumped files. Like Apache Kafka's tool, the dump reports them at the end."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import attrs

Pairs = dict[Path, list[tuple[int, int]]]


@attrs.frozen(kw_only=True)
class Findings:
    """The inconsistencies of each file, as pairs of numbers in the order in which they were found."""

    index_mismatches: Pairs = attrs.Factory(dict)
    """The offset of an index entry, and the last offset of the batch at its position."""
    time_mismatches: Pairs = attrs.Factory(dict)
    """The timestamp of an index entry, and the largest timestamp of the batch that ends at its offset."""
    times_out_of_order: Pairs = attrs.Factory(dict)
    """The timestamp of an index entry, and that of the previous entry."""
    offsets_not_found: Pairs = attrs.Factory(dict)
    """The offset of an index entry, and the last offset of the batch that contains it (-1 if there is none)."""
    gaps: Pairs = attrs.Factory(dict)
    """The offsets of two adjacent records that are not consecutive."""

    def lines(self) -> Iterator[str]:
        """Yields the report. As in Apache Kafka, offset index mismatches are listed in reverse order."""
        for path, pairs in self.index_mismatches.items():
            yield f"Mismatches in :{path}"
            yield from (f"  Index offset: {first}, log offset: {second}" for first, second in reversed(pairs))
        for path, pairs in self.time_mismatches.items():
            yield f"Found timestamp mismatch in :{path}"
            yield from (f"  Index timestamp: {first}, log timestamp: {second}" for first, second in pairs)
        for path, pairs in self.times_out_of_order.items():
            yield f"Found out of order timestamp in :{path}"
            yield from (f"  Index timestamp: {first}, Previously indexed timestamp: {second}" for first, second in pairs)
        for path, pairs in self.offsets_not_found.items():
            yield f"The following indexed offsets are not found in :{path}"
            yield from (f"Indexed offset: {first}, found log offset: {second}" for first, second in pairs)
        for path, pairs in self.gaps.items():
            yield f"Non-consecutive offsets in {path}"
            yield from (f"  {first} is followed by {second}" for first, second in pairs)


def note(pairs: Pairs, path: Path, first: int, second: int) -> None:
    """Records an inconsistency in a file."""
    pairs.setdefault(path.absolute(), []).append((first, second))

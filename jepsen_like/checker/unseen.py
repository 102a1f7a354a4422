"""unseen: acknowledged values that no consumer has read yet. There must be none after the final reads.

Source: docs/chaos/checker.md. Values that are reported as lost are not reported again as unseen.
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import HistoryIndex
from jepsen_like.checker.values import Anomaly

MAX_POINTS = 2_000
SHOWN = 10


def unseen_over_time(indexed: HistoryIndex) -> tuple[tuple[int, int], ...]:
    """Returns (time in ns, unseen count) over all keys, downsampled to about 2,000 points. The last point is the final count."""
    points: list[tuple[int, int]] = []
    sent: set[tuple[str, int]] = set()
    read: set[tuple[str, int]] = set()
    count = 0
    for each in indexed.completions:
        if not each.ok:
            continue
        for key, _, value in each.sends:
            sent.add((key, value))
            count += (key, value) not in read
        for key, records in each.reads.items():
            for record in records:
                place = (key, record[1])
                if place not in read:
                    read.add(place)
                    count -= place in sent
        if not points or points[-1][1] != count:
            points.append((each.end_ns, count))
    step = len(points) // MAX_POINTS + 1
    return tuple(points[::step]) if (len(points) - 1) % step == 0 else (*points[::step], points[-1])


def unseen(indexed: HistoryIndex, lost: set[tuple[str | None, int]]) -> Iterator[Anomaly]:
    """Yields an anomaly for each key that has unseen values at the end. `lost` holds the (key, invoke index) of sends already reported."""
    for key, committed in sorted(indexed.committed.items()):
        read = indexed.ok_read.get(key, {})
        deleted = indexed.deleted_before(key)
        left = [value for value, offset in committed.items() if value not in read and (offset is None or offset >= deleted)]
        left = [value for value in left if (key, indexed.writer_of[key][value].invoke_index) not in lost]
        if not left:
            continue
        writers = [indexed.writer_of[key][value] for value in left[:SHOWN]]
        shown = ", ".join(map(str, left[:SHOWN])) + (f" and {len(left) - SHOWN} more" if len(left) > SHOWN else "")
        noun = "value" if len(left) == 1 else "values"
        text = f"{len(left)} acknowledged {noun} of {key} had not been read when the history ended: {shown}"
        yield Anomaly(
            kind="unseen", key=key, text=text, operations=tuple(dict.fromkeys(writer.index for writer in writers)), count=len(left)
        )

"""consume-counts: how often one group member consumed the same value in successful operations. This is a statistic, not an anomaly.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

from collections import Counter

from jepsen_like.checker.operations import HistoryIndex


def consume_counts(indexed: HistoryIndex) -> dict[int, int]:
    """Returns how many values one process consumed once, twice, and so on. The result is empty without the "subscribe" option."""
    if not indexed.option("subscribe"):
        return {}
    consumed: Counter[tuple[int | str, str, int]] = Counter()
    for each in indexed.completions:
        if each.ok:
            for key, records in each.reads.items():
                consumed.update((each.process, key, record[1]) for record in records)
    return dict(sorted(Counter(consumed.values()).items()))

"""Computes how much counters have grown recently, for metrics that show the current rate instead of a total.

The growth is computed at a scrape, from the values that were saved at earlier scrapes. A node that is never scraped pays nothing.

Invariant: the window is the last minute or slightly more. It is longer only if the last scrape is older than that. The first scrape covers
the time since the node started.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Mapping
from typing import Any, Generic, NamedTuple, TypeVar

SPAN_MS = 60_000
KEPT_EVERY_MS = 10_000
"""The minimum time between two saved samples, however frequent the scrapes are."""

Key = TypeVar("Key", bound=Hashable)


class Growth(NamedTuple, Generic[Key]):
    """The increase of each counter that has changed, and the length of the window in ms."""

    counts: dict[Key, int]
    span_ms: int

    def per_second(self, key: Key) -> float:
        """Returns the rate of one counter."""
        return 1000 * self.counts.get(key, 0) / self.span_ms if self.span_ms else 0.0


class CounterHistory:
    """Stores earlier samples of named sets of counters."""

    def __init__(self) -> None:
        self._kept: dict[str, deque[tuple[int, Mapping[Any, int]]]] = {}

    def growth(self, name: str, counts: Mapping[Key, int], *, started_ms: int, now_ms: int) -> Growth[Key]:
        """Returns the recent increase of these counters, which were all zero at `started_ms`."""
        kept = self._kept.setdefault(name, deque([(started_ms, {})]))
        while len(kept) > 1 and kept[1][0] <= now_ms - SPAN_MS:
            kept.popleft()
        since_ms, before = kept[0]
        grown = {key: count - before.get(key, 0) for key, count in counts.items() if count != before.get(key, 0)}
        if now_ms - kept[-1][0] >= KEPT_EVERY_MS:
            kept.append((now_ms, dict(counts)))
        return Growth(grown, now_ms - since_ms)

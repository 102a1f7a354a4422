"""Finds the items that overlap a period, without reading those that ended before it."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from itertools import accumulate
from typing import Generic, TypeVar

T = TypeVar("T")
Period = tuple[float, float]


class Periods(Generic[T]):
    """Items of which each lasts for a period."""

    def __init__(self, items: Iterable[T], period_of: Callable[[T], Period]) -> None:
        self._period_of = period_of
        self._items = sorted(items, key=lambda item: period_of(item)[0])
        # The running maximum of the ends is sorted, so it can be searched.
        self._latest_ends_s = list(accumulate((period_of(item)[1] for item in self._items), max))

    def overlapping(self, begin_s: float, end_s: float) -> Iterator[T]:
        """Yields the items in the order of their beginnings. Both ends of a period belong to it."""
        for index in range(bisect_left(self._latest_ends_s, begin_s), len(self._items)):
            at_s, until_s = self._period_of(self._items[index])
            if at_s > end_s:
                return
            if until_s >= begin_s:
                yield self._items[index]


def covered_s(periods: Iterable[Period], begin_s: float, end_s: float) -> float:
    """Returns how much of the time between two moments lies in any of the periods."""
    total_s = 0.0
    for at_s, until_s in sorted(periods):
        total_s += max(0.0, min(until_s, end_s) - max(at_s, begin_s))
        begin_s = max(begin_s, until_s)
    return total_s

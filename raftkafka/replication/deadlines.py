"""A timer set for many waiters, most of which complete long before their deadline. Adding and removing a waiter are O(1).

Deadlines are rounded up to buckets of `granularity_ms`. Each bucket is a dictionary, so a completed waiter leaves at most an empty bucket.
"""

from __future__ import annotations

import heapq
import sys
from collections.abc import Hashable, Iterator
from itertools import islice
from typing import Generic, TypeVar

from raftkafka.base.never import NEVER_MS

Waiter = TypeVar("Waiter", bound=Hashable)


class Deadlines(Generic[Waiter]):
    """A set of waiters, ordered by deadline."""

    __slots__ = ("_buckets", "_due", "_granularity_ms", "_heap", "earliest_ms")

    def __init__(self, *, granularity_ms: int) -> None:
        self._granularity_ms = granularity_ms
        self._buckets: dict[int, dict[Waiter, None]] = {}
        self._due: dict[Waiter, int] = {}
        self._heap: list[int] = []
        self.earliest_ms = NEVER_MS
        """The earliest deadline, rounded up, or the far future if the set is empty. It is cached because it is read far more often than it
        changes.
        """

    def __len__(self) -> int:
        return len(self._due)

    def __iter__(self) -> Iterator[Waiter]:
        """Iterates over the waiters in the order in which they were added."""
        return iter(self._due)

    def set(self, waiter: Waiter, deadline_ms: int) -> None:
        """Adds the waiter, or changes its deadline."""
        if waiter in self._due:
            self.discard(waiter)
        due = -(-deadline_ms // self._granularity_ms)
        bucket = self._buckets.get(due)
        if bucket is None:
            bucket = self._buckets[due] = {}
            heapq.heappush(self._heap, due)
            self.earliest_ms = self._heap[0] * self._granularity_ms
        bucket[waiter] = None
        self._due[waiter] = due

    def bring_forward(self, waiter: Waiter, deadline_ms: int) -> None:
        """Sets the waiter's deadline, unless it already has an earlier one."""
        if waiter not in self._due or deadline_ms < self._due[waiter] * self._granularity_ms:
            self.set(waiter, deadline_ms)

    def discard(self, waiter: Waiter) -> None:
        """Removes the waiter if it is present."""
        due = self._due.pop(waiter, None)
        if due is not None:
            bucket = self._buckets[due]
            del bucket[waiter]
            if not bucket and due == self._heap[0]:
                self._drop_empty_front()

    def due_ms(self, waiter: Waiter) -> int:
        """Returns the waiter's deadline, or the far future if the waiter is not present."""
        due = self._due.get(waiter)
        return NEVER_MS if due is None else due * self._granularity_ms

    def _drop_empty_front(self) -> None:
        heap, buckets = self._heap, self._buckets
        while heap and not buckets[heap[0]]:
            del buckets[heapq.heappop(heap)]
        self.earliest_ms = heap[0] * self._granularity_ms if heap else NEVER_MS

    def expire(self, now_ms: int, *, at_most: int = sys.maxsize) -> list[Waiter]:
        """Removes and returns up to `at_most` expired waiters, in deadline order."""
        expired: list[Waiter] = []
        while len(expired) < at_most and self.earliest_ms <= now_ms:
            bucket = self._buckets[self._heap[0]]
            for waiter in list(islice(bucket, at_most - len(expired))):
                del bucket[waiter], self._due[waiter]
                expired.append(waiter)
            self._drop_empty_front()
        return expired

"""The current time of a call, and the timers of a coordinator.

Invariants
- A key has at most one timer. Scheduling the key again moves that timer.
- Timers run in the order of their deadlines. Timers with equal deadlines run in the order in which they were scheduled.

Every heartbeat postpones a timer, so that needs no heap operation: the old heap entry stays, and is queued again when it reaches the top.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Hashable
from typing import NamedTuple

from raftkafka.base.never import NEVER_MS

UNLIMITED = 1 << 62
MAX_SPARE_ENTRIES = 256
"""The heap is rebuilt when it has this many entries more than two for each timer."""


class Instant(NamedTuple):
    """The time of a call: `now_ms` is monotonic and used for deadlines, and `wall_ms` is Unix time and used in records."""

    now_ms: int
    wall_ms: int


class Outage(NamedTuple):
    """A period in which a coordinator could not take requests: its session had lapsed, or its process was stalled."""

    start_ms: int
    end_ms: int
    rejected_requests: bool = False
    """Whether clients got errors. Otherwise their requests were only delayed, and are served right after the outage."""

    def postponed(self, deadline_ms: int) -> int:
        """Returns a deadline that does not hold this outage against a client.

        No deadline moves by more than the length of the outage, so time between outages always counts and every timer runs eventually.
        If requests were only delayed, a deadline that is at least that length away from the end of the outage does not move at all.
        """
        length_ms = self.end_ms - self.start_ms
        if self.rejected_requests:
            return deadline_ms + length_ms
        return max(deadline_ms, min(deadline_ms, self.end_ms) + length_ms)


Action = Callable[[Instant], None]


class _Timer:
    __slots__ = ("action", "deadline_ms", "is_fixed", "queued_ms")

    def __init__(self, deadline_ms: int, action: Action, *, is_fixed: bool) -> None:
        self.is_fixed = is_fixed
        self.deadline_ms = deadline_ms
        self.queued_ms = deadline_ms
        self.action = action


class Timers:
    """Timers by key. `moved` is called with each deadline that is queued, so that the owner can wake up in time."""

    def __init__(self, moved: Callable[[int], None] = lambda deadline_ms: None) -> None:
        self._timers: dict[Hashable, _Timer] = {}
        self._heap: list[tuple[int, int, Hashable]] = []
        self._sequence = 0
        self._moved = moved

    def __len__(self) -> int:
        return len(self._timers)

    def __contains__(self, key: Hashable) -> bool:
        return key in self._timers

    def schedule(self, key: Hashable, deadline_ms: int, action: Action, *, is_fixed: bool = False) -> None:
        """Runs the action at the deadline, unless the key is cancelled or scheduled again first.

        `is_fixed` is for periodic checks that do not wait for a client. `postpone` does not move them.
        """
        timer = self._timers.get(key)
        if timer is None:
            self._timers[key] = _Timer(deadline_ms, action, is_fixed=is_fixed)
            self._queue(key, deadline_ms)
            return
        timer.deadline_ms, timer.action, timer.is_fixed = deadline_ms, action, is_fixed
        if deadline_ms < timer.queued_ms:
            timer.queued_ms = deadline_ms
            self._queue(key, deadline_ms)

    def cancel(self, key: Hashable) -> None:
        """Cancels the timer, if there is one."""
        self._timers.pop(key, None)

    def postpone(self, outage: Outage) -> None:
        """Moves the deadlines that clients could not meet because of the outage."""
        for timer in self._timers.values():
            if not timer.is_fixed:
                timer.deadline_ms = outage.postponed(timer.deadline_ms)

    def clear(self) -> None:
        """Cancels all timers."""
        self._timers.clear()
        self._heap.clear()

    def next_deadline_ms(self) -> int:
        """Returns a lower bound for the next deadline, or `NEVER_MS` if there are no timers."""
        return self._heap[0][0] if self._heap else NEVER_MS

    def run_due(self, instant: Instant, *, at_most: int = UNLIMITED) -> int:
        """Runs up to `at_most` due timers, earliest first, and returns how many ran.

        This includes timers that the actions themselves schedule, if they are already due.
        """
        count = 0
        while count < at_most and self._heap and self._heap[0][0] <= instant.now_ms:
            queued_ms, _, key = heapq.heappop(self._heap)
            timer = self._timers.get(key)
            if timer is None or timer.queued_ms != queued_ms:
                continue
            if timer.deadline_ms > instant.now_ms:
                timer.queued_ms = timer.deadline_ms
                self._queue(key, timer.deadline_ms)
                continue
            del self._timers[key]
            timer.action(instant)
            count += 1
        return count

    def _queue(self, key: Hashable, deadline_ms: int) -> None:
        self._sequence += 1
        heapq.heappush(self._heap, (deadline_ms, self._sequence, key))
        if len(self._heap) > 2 * len(self._timers) + MAX_SPARE_ENTRIES:
            self._drop_stale_entries()
        self._moved(deadline_ms)

    def _drop_stale_entries(self) -> None:
        """Keeps only the first entry that would run each timer. A stale entry would stay until its deadline, which may be weeks away."""
        current: dict[Hashable, tuple[int, int, Hashable]] = {}
        for entry in sorted(self._heap):
            queued_ms, _, key = entry
            timer = self._timers.get(key)
            if timer is not None and timer.queued_ms == queued_ms:
                current.setdefault(key, entry)
        self._heap = list(current.values())  # a sorted list is a heap

"""Detects the periods in which this process did not run: it was stopped, had no CPU, or was busy with one long step.

A node cannot hear its peers during a stall, so it must not count that time as their silence. The node notices a stall by being called
later than the deadline that it asked for. No clock is read, so the simulator exercises the same code.
"""

from __future__ import annotations

from collections import deque

from raftkafka.base.never import NEVER_MS

MIN_STALL_MS = 20
"""The shortest delay that counts as a stall. Timers can be this late on a healthy host too."""

REMEMBERED_STALLS = 256


class Stalls:
    """The node calls `expect` with each deadline, `notice` when the time is past `watch_ms`, and `ticked` when its timers have run."""

    __slots__ = ("_counted_until_ms", "_due_ms", "_recent", "watch_ms")

    def __init__(self) -> None:
        self.watch_ms = NEVER_MS
        """A call after this time means that the process has stalled."""
        self._due_ms = NEVER_MS
        self._counted_until_ms = 0
        self._recent: deque[tuple[int, int]] = deque(maxlen=REMEMBERED_STALLS)
        """The end and the duration of each stall."""

    def expect(self, deadline_ms: int, now_ms: int) -> None:
        """Records that the next tick is due at `deadline_ms`. A tick that is already overdue keeps its original deadline."""
        if deadline_ms > now_ms:
            self._due_ms = deadline_ms
            self.watch_ms = deadline_ms + MIN_STALL_MS
        elif self._due_ms > now_ms:
            self._due_ms = now_ms
            self.watch_ms = now_ms + MIN_STALL_MS

    def overdue_ms(self, now_ms: int) -> int:
        """Returns how late the tick is, including the time that `notice` has already returned."""
        return now_ms - self._due_ms

    def notice(self, now_ms: int) -> int:
        """Records a stall that ends now, and returns its duration. No period is returned twice."""
        duration_ms = now_ms - max(self._due_ms, self._counted_until_ms)
        self._counted_until_ms = now_ms
        self.watch_ms = now_ms + MIN_STALL_MS
        self._recent.append((now_ms, duration_ms))
        return duration_ms

    def ticked(self) -> None:
        """Records that the timers have run. Nothing is due until the next `expect`."""
        self._due_ms = self.watch_ms = NEVER_MS

    def total_ms(self, since_ms: int) -> int:
        """Returns the total duration of the stalls that ended after `since_ms`."""
        total_ms = 0
        for end_ms, duration_ms in reversed(self._recent):
            if end_ms <= since_ms:
                break
            total_ms += duration_ms
        return total_ms

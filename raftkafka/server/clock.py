"""The node's clock: monotonic milliseconds that start at the wall-clock time."""

from __future__ import annotations

import time

_NS_PER_MS = 1_000_000


class NodeClock:
    """`now_ms` follows the monotonic clock, which stands still while the host sleeps. The wall clock is read separately."""

    __slots__ = ("_base_ns", "_offset_ms", "injected_offset_ms")

    def __init__(self) -> None:
        self._base_ns = time.time_ns() - time.monotonic_ns()
        self._offset_ms = 0
        self.injected_offset_ms = 0
        """An injected shift of the wall clock (`server.faults`)."""

    def now_ms(self) -> int:
        return (time.monotonic_ns() + self._base_ns) // _NS_PER_MS

    def wall_offset_ms(self, now_ms: int) -> int:
        """Returns the wall-clock time minus `now_ms`, which the caller has just read. It changes when the system clock is set or the host
        has slept.

        A process that is descheduled between reading the two clocks must not mistake that for a step, so a new value counts only if the
        monotonic clock has not moved while it was measured.
        """
        while not -1 <= (step_ms := time.time_ns() // _NS_PER_MS - now_ms - self._offset_ms) <= 1:
            before_ms, now_ms = now_ms, self.now_ms()
            if now_ms - before_ms <= 1:
                self._offset_ms += step_ms
                break
        return self._offset_ms + self.injected_offset_ms

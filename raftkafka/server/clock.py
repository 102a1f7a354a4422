"""The node's clock: monotonic milliseconds that start at the wall-clock time."""

from __future__ import annotations

import time

_NS_PER_MS = 1_000_000


class NodeClock:
    """`now_ms` follows CLOCK_MONOTONIC. `wall_offset_ms` is how far the wall clock has moved away from it since startup."""

    __slots__ = ("_base_ns", "injected_offset_ms")

    def __init__(self) -> None:
        self._base_ns = time.time_ns() - time.monotonic_ns()
        self.injected_offset_ms = 0
        """An injected shift of the wall clock (`server.faults`)."""

    def now_ms(self) -> int:
        return (time.monotonic_ns() + self._base_ns) // _NS_PER_MS

    def wall_offset_ms(self) -> int:
        """Returns the wall-clock time minus `now_ms`. This is non-zero after the system clock has been set."""
        return time.time_ns() // _NS_PER_MS + self.injected_offset_ms - self.now_ms()

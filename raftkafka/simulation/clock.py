"""The clocks of a simulated machine. They drift at their own rate, and the wall clock may have an offset.

Invariant: `now_ms` never decreases, even when the rate changes.
"""

from __future__ import annotations

from raftkafka.simulation.events import EventHeap

EPOCH_MS = 1_800_000_000_000
"""The wall-clock time at the start of a simulation."""

_MILLION = 1_000_000


class SimClock:
    """A drifting clock. `rate_ppm` is its drift relative to virtual time, and `wall_offset_ms` is the error of the wall clock."""

    def __init__(self, heap: EventHeap, *, rate_ppm: int = 0, wall_offset_ms: int = 0) -> None:
        self.wall_offset_ms = wall_offset_ms
        self._heap = heap
        self._rate = _MILLION + rate_ppm
        self._since_us = 0
        self._base = EPOCH_MS * _MILLION * 1000
        """The time at `_since_us`, in units small enough that applying the rate needs no rounding."""

    def now_ms(self) -> int:
        return (self._base + (self._heap.now_us - self._since_us) * self._rate) // (_MILLION * 1000)

    def when_us(self, now_ms: int) -> int:
        """Returns the first virtual microsecond at which `now_ms()` reaches the given value."""
        return self._since_us - ((self._base - now_ms * _MILLION * 1000) // self._rate)

    def change_rate(self, by_ppm: int) -> None:
        """Changes the clock's rate by `by_ppm` from now on."""
        now_us = self._heap.now_us
        self._base += (now_us - self._since_us) * self._rate
        self._since_us = now_us
        self._rate += by_ppm

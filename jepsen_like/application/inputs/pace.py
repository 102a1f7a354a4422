"""Decides when the next input is due."""

from __future__ import annotations

import math
import threading

BURST_S = 0.25
"""The inputs come in bursts, so that a consumer has several of them in hand when a fault hits."""


class Pace:
    """A token bucket that is filled once for each burst. Any thread may call its methods.

    The bucket holds only one burst, so inputs that could not be sent in time are not made up for later.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._tokens_per_burst = 0.0
        self._limit = math.inf
        self._tokens = 0.0
        self._extra_tokens = 0
        self._taken = 0
        self._next_burst_s = -math.inf

    def set_rate(self, records_per_s: float, *, limit: int | None) -> None:
        """Sets the rate from now on, and the limit of the total number of inputs."""
        with self._lock:
            new_pace = (records_per_s * BURST_S, math.inf if limit is None else limit)
            if new_pace == (self._tokens_per_burst, self._limit):
                return  # The run repeats the rate several times a second, which must not drop the rest of a burst.
            self._tokens_per_burst, self._limit = new_pace
            # Even at a low rate, the very first input is due at once.
            self._tokens = 1.0 if self._taken == 0 and records_per_s > 0 else self._tokens % 1

    def add_extra(self, count: int) -> None:
        """Makes this many inputs due at once, in addition to the rate."""
        with self._lock:
            self._extra_tokens += count

    def is_due(self) -> bool:
        with self._lock:
            return self._taken < self._limit and (self._extra_tokens > 0 or self._tokens >= 1)

    def take(self) -> None:
        """Counts an input that is being sent."""
        with self._lock:
            self._taken += 1
            if self._extra_tokens > 0:
                self._extra_tokens -= 1
            else:
                self._tokens = max(0.0, self._tokens - 1)

    def refill(self, now_s: float) -> None:
        """Adds the tokens of a burst if its time has come."""
        with self._lock:
            if self._taken >= self._limit:
                self._extra_tokens = 0  # They must not come as a surprise when the limit is raised.
            if now_s < self._next_burst_s:
                return
            self._tokens = min(self._tokens, 1.0) + self._tokens_per_burst
            is_on_schedule = now_s < self._next_burst_s + BURST_S
            self._next_burst_s = (self._next_burst_s if is_on_schedule else now_s) + BURST_S

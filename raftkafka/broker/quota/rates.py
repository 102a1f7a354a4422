"""Kafka's two ways to measure usage against a quota: a rate over sliding windows, and a token bucket.

`SampledRate` keeps `window_count` windows of `window_ms` each. The rate is their sum divided by the time that they cover, which counts as
at least `window_count - 1` windows. An idle client may therefore use that many windows of quota in one burst, and is then throttled until
its rate falls to the quota. `TokenBucket` fills at the rate of the quota, holds up to `window_count` windows of it, and may be overdrawn
once.

Invariants
- Over any time t, a client that obeys its throttle times uses at most quota x (t + window_count x window_ms), plus one last request.
- Time and amounts are arguments. Nothing changes between calls.

Sources: KIP-13, KIP-219, KIP-599; Apache Kafka's Rate, SampledStat, QuotaUtils, TokenBucket.
"""

from __future__ import annotations

from collections import deque

MS_PER_SECOND = 1_000


class SampledRate:
    """A rate per second, measured over sliding windows."""

    __slots__ = ("_samples", "_total", "_window_count", "_window_ms", "used_ms")

    def __init__(self, *, window_count: int, window_ms: int) -> None:
        self._window_count = window_count
        self._window_ms = window_ms
        self._samples: deque[list[float]] = deque()  # [start_ms, amount], oldest first
        self._total = 0.0
        self.used_ms = 0
        """The time of the last call to `record`."""

    def record(self, amount: float, now_ms: int) -> None:
        """Adds an amount to the current window. A negative amount undoes an earlier one."""
        self.used_ms = now_ms
        self._forget_old(now_ms)
        samples = self._samples
        if not samples or now_ms - samples[-1][0] >= self._window_ms:
            samples.append([now_ms, 0.0])
            if len(samples) > self._window_count:
                self._total -= samples.popleft()[1]
        samples[-1][1] += amount
        self._total += amount

    def per_second(self, now_ms: int) -> float:
        """Returns the rate over the retained windows."""
        self._forget_old(now_ms)
        return self._total * MS_PER_SECOND / self._covered_ms(now_ms)

    def wait_ms(self, quota: float, now_ms: int) -> int:
        """Returns how long the client must be idle for the rate to fall to `quota` per second, or 0 if it is within the quota."""
        rate = self.per_second(now_ms)
        if rate <= quota:
            return 0
        return round((rate - quota) / quota * self._covered_ms(now_ms))

    def _covered_ms(self, now_ms: int) -> int:
        elapsed_ms = now_ms - int(self._samples[0][0]) if self._samples else 0
        missing = self._window_count - 1 - elapsed_ms // self._window_ms
        return max(elapsed_ms + max(missing, 0) * self._window_ms, self._window_ms)

    def _forget_old(self, now_ms: int) -> None:
        samples, kept_ms = self._samples, self._window_count * self._window_ms
        while samples and now_ms - samples[0][0] >= kept_ms:
            self._total -= samples.popleft()[1]
        if not samples:
            self._total = 0.0


class TokenBucket:
    """A token bucket that refills at the rate of a quota."""

    __slots__ = ("_filled_ms", "_tokens", "_window_s")

    def __init__(self, *, window_count: int, window_ms: int, quota: float, now_ms: int) -> None:
        self._window_s = window_count * window_ms / MS_PER_SECOND
        self._tokens = quota * self._window_s
        self._filled_ms = now_ms

    def wait_ms(self, quota: float, now_ms: int) -> int:
        """Returns the time until the bucket is no longer overdrawn, or 0 if it is not overdrawn."""
        self._fill(quota, now_ms)
        return 0 if self._tokens >= 0 else round(-self._tokens / quota * MS_PER_SECOND)

    def take(self, count: float, quota: float, now_ms: int) -> None:
        """Removes `count` tokens, even if that overdraws the bucket."""
        self._fill(quota, now_ms)
        self._tokens -= count

    def _fill(self, quota: float, now_ms: int) -> None:
        grown = self._tokens + quota * (now_ms - self._filled_ms) / MS_PER_SECOND
        self._tokens = min(grown, quota * self._window_s)
        self._filled_ms = now_ms

"""Chooses which requests to trace. All are traced while that is cheap. A busy node traces a sample, to keep its CPU time for clients.

Invariant: whether a request is sampled depends on a checksum of its bytes. Both ends of a connection therefore choose the same requests,
so a request appears together with its response. If one end is busier, its sample is a subset of the other end's.

The rate can fall to almost nothing, because tracing has costs that do not depend on it. Each end therefore also traces the first requests
of a few connections in each interval, so that no kind of traffic disappears from the trace.
"""

from __future__ import annotations

MAX_TIME_SHARE = 0.02
"""The approximate fraction of its time that a node may spend on tracing."""
MAX_SAMPLED_REQUESTS = 150
"""The maximum number of sampled requests per update. This bounds the cost when a quiet node suddenly becomes busy."""
GUARANTEED_CONNECTIONS, GUARANTEED_REQUESTS = 10, 3
_FINEST = (1 << 10) - 1


class Sampling:
    """Adapts the sampling rate to the cost of the previous interval."""

    def __init__(self) -> None:
        self._mask = 0
        self._chosen = 0
        self._guaranteed: dict[int, int] = {}

    @property
    def is_partial(self) -> bool:
        """Whether the node is so busy that only a sample is traced."""
        return self._mask != 0

    def choose(self, key: int) -> bool:
        """Returns whether to trace the request with this checksum. Call it once per request, because it counts the request."""
        if key & self._mask or self._chosen >= MAX_SAMPLED_REQUESTS:
            return False
        self._chosen += 1
        return True

    def choose_as_guaranteed(self, connection: int) -> bool:
        """Returns whether to trace a request that `choose` left out. Call it once per request, because it counts the request."""
        count = self._guaranteed.get(connection, 0)
        if not self.is_partial or count >= GUARANTEED_REQUESTS or (not count and len(self._guaranteed) >= GUARANTEED_CONNECTIONS):
            return False
        self._guaranteed[connection] = count + 1
        return True

    def end_interval(self, share: float) -> None:
        """Ends an interval and adapts the rate. `share` is the fraction of the interval that was spent on tracing."""
        self._chosen = 0
        self._guaranteed.clear()
        if share < MAX_TIME_SHARE / 4:
            self._mask >>= 1
        while share > MAX_TIME_SHARE and self._mask < _FINEST:
            self._mask = self._mask << 1 | 1
            share /= 2

"""Chooses the session timeout that this node needs, from the delays that it has seen recently: its stalls and its heartbeats' round trips.

`broker.session.timeout.ms` is the minimum. Two patterns lengthen the timeout:

- *Sustained* delays, in at least half of the last ten seconds, mean a busy machine or a slow link. The next delay may be much longer than
  any seen so far, so the margin is wide.
- *Repeated* long delays on an otherwise quiet machine are covered from the third one on, with a narrow margin.

One or two isolated delays change nothing, so a node that was paused once is replaced just as fast the next time.
"""

from __future__ import annotations

from raftkafka.metadata.session_timeouts import MAX_SESSION_TIMEOUT_MS

WINDOW_S = 20
"""A delay is forgotten after this many seconds."""

RECENT_S, SUSTAINED_S = 10, 5
"""Delays count as sustained when at least `SUSTAINED_S` of the last `RECENT_S` seconds had one."""

CALM_S = 5
"""The machine counts as calm after this many seconds without a delay."""

NEGLIGIBLE_FRACTION = 20
"""A delay is ignored if it is shorter than the minimum timeout divided by this number."""

STEPS_PER_MINIMUM = 4
"""The timeout moves in steps, because the controller writes each change to the metadata log."""


class AdaptiveTimeout:
    """Keeps the longest delay of each second. It costs nothing on a host without delays."""

    def __init__(self, minimum_ms: int, *, adapts: bool = True) -> None:
        self.minimum_ms = minimum_ms
        self._adapts = adapts
        self._longest_ms: dict[int, int] = {}

    def observe(self, delay_ms: int, now_ms: int) -> None:
        """Records a delay that has just ended."""
        if self._adapts and delay_ms * NEGLIGIBLE_FRACTION >= self.minimum_ms:
            second = now_ms // 1_000
            self._longest_ms[second] = max(delay_ms, self._longest_ms.get(second, 0))

    def timeout_ms(self, now_ms: int) -> int:
        """Returns the session timeout to request from the controller."""
        if not self._longest_ms:
            return self.minimum_ms
        second = now_ms // 1_000
        self._longest_ms = {when: delay_ms for when, delay_ms in self._longest_ms.items() if when > second - WINDOW_S}
        delays_ms = sorted(self._longest_ms.values(), reverse=True)
        if sum(when > second - RECENT_S for when in self._longest_ms) >= SUSTAINED_S:
            needed_ms = self.minimum_ms + 3 * delays_ms[len(delays_ms) // 2] + 3 * delays_ms[1]
        else:
            needed_ms = delays_ms[2] * 3 // 2 if len(delays_ms) > 2 else 0
        step_ms = max(1, self.minimum_ms // STEPS_PER_MINIMUM)
        return max(self.minimum_ms, min(-(-needed_ms // step_ms) * step_ms, MAX_SESSION_TIMEOUT_MS))

    def is_calm(self, now_ms: int) -> bool:
        """Returns whether there has been no recent delay, and the timeout is at its minimum."""
        return not self._longest_ms or (max(self._longest_ms) < now_ms // 1_000 - CALM_S and not self.extra_ms(now_ms))

    def extra_ms(self, now_ms: int) -> int:
        """Returns the amount by which the timeout exceeds its minimum."""
        return self.timeout_ms(now_ms) - self.minimum_ms

"""Which requests of a node are filmed: all while that takes little of its time, else a sample: a busy node has its time for clients.

Invariant: whether a request is in the sample follows from its bytes. So both ends of a connection choose the same, and a conversation is
told whole; an end that has more to do than the other tells a part of what that one tells.
"""

from __future__ import annotations

MAX_TIME_SHARE = 0.02
"""Of its time a node spends about so much on being filmed."""
MAX_SAMPLED_REQUESTS = 150
"""So many requests in one take at most, as when a quiet node is busy from one moment to the next."""
_FINEST = (1 << 10) - 1


class Sampling:
    """Chooses by what the last take has cost."""

    def __init__(self) -> None:
        self._mask = 0
        self._chosen = 0

    @property
    def is_partial(self) -> bool:
        """Whether there is so much to do that only a sample is told."""
        return self._mask != 0

    def has(self, key: int) -> bool:
        """Whether the request with this key, a checksum, is told. Each is asked for once."""
        if key & self._mask or self._chosen >= MAX_SAMPLED_REQUESTS:
            return False
        self._chosen += 1
        return True

    def end_interval(self, share: float) -> None:
        """A take has ended, of whose time this share was spent on filming."""
        self._chosen = 0
        if share < MAX_TIME_SHARE / 4:
            self._mask >>= 1
        while share > MAX_TIME_SHARE and self._mask < _FINEST:
            self._mask = self._mask << 1 | 1
            share /= 2

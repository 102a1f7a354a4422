"""Counts committed metadata entries, and measures the commit latency while this node leads the quorum."""

from __future__ import annotations

from collections import Counter, deque


class CommitTimes:
    """The commit statistics of one node. `counts` maps a latency in ms to the number of commits with that latency."""

    def __init__(self) -> None:
        self.counts: Counter[int] = Counter()
        self.led_count = self.followed_count = 0
        """The number of entries that were committed while this node was the leader, and while it was a follower."""
        self.seen_end_offset = 0
        """The offset up to which entries have been counted. Entries that were in the log at startup are not counted."""
        self._open: deque[tuple[int, int]] = deque()
        """The last offset and the append time of each uncommitted write."""

    def written(self, last_offset: int, now_ms: int) -> None:
        """Records that the leader has appended entries up to this offset."""
        self._open.append((last_offset, now_ms))

    def committed(self, last_offset: int, now_ms: int, *, leads: bool) -> None:
        """Records that the entries up to this offset are committed."""
        count = last_offset + 1 - self.seen_end_offset
        if count > 0:
            self.seen_end_offset = last_offset + 1
            self.led_count += count if leads else 0
            self.followed_count += 0 if leads else count
        while self._open and self._open[0][0] <= last_offset:
            self.counts[now_ms - self._open.popleft()[1]] += 1

    def deposed(self) -> None:
        """Forgets the uncommitted writes, because the new leader may commit different entries at their offsets."""
        self._open.clear()

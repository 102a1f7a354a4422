"""Spreads the heartbeats of all groups over time, so that many simultaneous rebalances do not overload the coordinator.

A group that has just changed wants a heartbeat from each member every 0.1 s. Each heartbeat reserves a time slot, and is delayed if the
slots around its preferred time are taken. Members of stable groups use their normal interval, but may be moved earlier so that members that
started together do not stay synchronized.
"""

from __future__ import annotations

MS_PER_SLOT = 2
BUCKET_MS = 50
"""The length of a time bucket. Slots are counted per bucket."""
SLOTS_PER_BUCKET = BUCKET_MS // MS_PER_SLOT
MAX_ADVANCE_DIVISOR = 5
"""The heartbeat interval of a stable group may be shortened by at most one part in this many."""


class HeartbeatScheduler:
    """The heartbeat slots of one node, shared by all its groups."""

    def __init__(self) -> None:
        self._taken: dict[int, int] = {}
        """The number of reserved slots in each time bucket."""
        self._free_after: dict[int, int] = {}
        """For each full bucket, the next bucket that may have a free slot."""
        self._now = 0

    def take(self, now_ms: int, *, soonest_ms: int, latest_ms: int) -> int:
        """Reserves a slot and returns the member's heartbeat interval. The member prefers `soonest_ms`, and must not exceed `latest_ms`."""
        self._forget_before(now_ms // BUCKET_MS)
        last = (now_ms + latest_ms) // BUCKET_MS
        if soonest_ms >= latest_ms:
            earlier = range(last, last - latest_ms // MAX_ADVANCE_DIVISOR // BUCKET_MS - 1, -1)
            bucket = next((bucket for bucket in earlier if self._taken.get(bucket, 0) < SLOTS_PER_BUCKET), last)
            preferred = last
        else:
            preferred = (now_ms + soonest_ms) // BUCKET_MS
            bucket = self._free_from(preferred)
        if bucket > last:
            return latest_ms
        self._taken[bucket] = self._taken.get(bucket, 0) + 1
        return min(soonest_ms, latest_ms) if bucket == preferred else min(latest_ms, bucket * BUCKET_MS - now_ms)

    def _free_from(self, bucket: int) -> int:
        full = []
        while self._taken.get(bucket, 0) >= SLOTS_PER_BUCKET:
            full.append(bucket)
            bucket = self._free_after.get(bucket, bucket + 1)
        self._free_after.update(dict.fromkeys(full, bucket))
        return bucket

    def _forget_before(self, now: int) -> None:
        if now - self._now > len(self._taken):
            self._taken = {bucket: count for bucket, count in self._taken.items() if bucket >= now}
            self._free_after = {bucket: free for bucket, free in self._free_after.items() if bucket >= now}
            self._now = now

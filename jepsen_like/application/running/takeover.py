"""Tells when other instances have taken over the work of a paused one. Only from then on can it do harm as a zombie."""

from __future__ import annotations

from itertools import takewhile

from jepsen_like.application.observations import Delivery, Observations, Partition

WORK_S = 1.5
"""The least time that a successor gets for the records that it has fetched."""
_RECENT = 1_000


class Takeover:
    """The partitions of an instance at the time of its pause."""

    def __init__(self, seen: Observations, instance: int, paused_s: float) -> None:
        self._instance = instance
        self._paused_s = paused_s
        latest = {each.partition: each for each in seen.deliveries[-_RECENT:]}
        fetched = {partition: each.end_offset for partition, each in latest.items() if seen.identity(each.client).instance == instance}
        committed = {each.partition: each.offset for each in seen.commits[-_RECENT:] if each.is_accepted}
        self.partitions = frozenset(fetched)
        # Without commits, the brokers cannot see the progress of an application.
        self._unfinished = {partition for partition, end in fetched.items() if committed and committed.get(partition, 0) < end}

    def has_begun(self, seen: Observations) -> bool:
        return bool(self._first_deliveries(seen))

    def is_complete(self, seen: Observations, now_s: float) -> bool:
        """A fetch is not enough: a busy successor may drop the records at the next rebalance, before it has processed them."""
        first = self._first_deliveries(seen)
        recent = takewhile(lambda each: each.at_s > self._paused_s, reversed(seen.commits))
        advanced = {
            each.partition
            for each in recent
            if each.is_accepted and each.partition in first and each.offset > first[each.partition].start_offset
        }
        return self._unfinished <= advanced and any(now_s > each.at_s + WORK_S for each in first.values())

    def _first_deliveries(self, seen: Observations) -> dict[Partition, Delivery]:
        recent = takewhile(lambda each: each.at_s > self._paused_s, reversed(seen.deliveries))
        others = (each for each in recent if seen.identity(each.client).instance != self._instance)
        return {each.partition: each for each in others if each.partition in self.partitions}

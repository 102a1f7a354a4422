"""Tells when other instances have taken over the work of a paused one. Only from then on can it do harm as a zombie."""

from __future__ import annotations

from jepsen_like.application.activity import instance_of, latest_deliveries_to, since, uncommitted_partitions
from jepsen_like.application.observations import Delivery, Observations, Partition
from jepsen_like.application.thresholds import SUCCESSOR_WORK_S, TAKEOVER_S


class Takeover:
    """The partitions of an instance at the time of its pause."""

    def __init__(self, seen: Observations, instance: int, paused_s: float) -> None:
        self._instance = instance
        self._paused_s = paused_s
        self.partitions = frozenset(delivery.partition for delivery in latest_deliveries_to(seen, instance))
        commits_in_time = (seen.measured.commit_interval_s or 0.0) < TAKEOVER_S / 2
        self._unfinished = uncommitted_partitions(seen, instance) if commits_in_time else set()
        """The partitions in which the instance holds uncommitted records, and in which the successor's commit shows its progress."""

    def has_begun(self, seen: Observations) -> bool:
        """Whether another instance has fetched records of these partitions."""
        return bool(self._first_deliveries(seen))

    def is_complete(self, seen: Observations, now_s: float) -> bool:
        """Whether a successor has committed some of the paused instance's records in each partition.

        A fetch is not enough, because a busy successor may drop the records at the next rebalance, before it has processed them.
        """
        first_deliveries = self._first_deliveries(seen)
        advanced = set()
        for commit in since(seen.commits, self._paused_s):
            first = first_deliveries.get(commit.partition)
            if commit.is_accepted and first is not None and commit.offset > first.start_offset:
                advanced.add(commit.partition)
        has_had_time = any(now_s > delivery.at_s + SUCCESSOR_WORK_S for delivery in first_deliveries.values())
        return has_had_time and self._unfinished <= advanced

    def _first_deliveries(self, seen: Observations) -> dict[Partition, Delivery]:
        first: dict[Partition, Delivery] = {}
        for delivery in since(seen.deliveries, self._paused_s):
            if delivery.partition in self.partitions and instance_of(seen, delivery) != self._instance:
                first.setdefault(delivery.partition, delivery)
        return first

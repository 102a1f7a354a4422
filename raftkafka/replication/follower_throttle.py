"""The follower side of the replication throttle. It limits the size and timing of fetches for replicas outside the ISR."""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.protocol.fetch_codec import FetchPartition
from raftkafka.replication.partition import Partition
from raftkafka.replication.replicas import Replicas

RECHECK_MS = 1_000
"""The longest time that a follower waits before it rechecks the throttle, which may have been lifted."""


class FollowerThrottle:
    """Applies the follower throttle to one fetcher's partitions. Only `ready_ms` is called while no throttle is set."""

    __slots__ = ("_replicas", "_throttle")

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self._throttle = replicas.throttle

    def is_exhausted(self, now_ms: int) -> bool:
        """Returns whether the throttle currently allows no more bytes."""
        return self._throttle.follower.available(now_ms) <= 0

    def limit(self, requested: Iterable[tuple[Partition, FetchPartition]], now_ms: int) -> None:
        """Lowers the size limits in a request, so that its throttled partitions together ask for no more than the bytes available now.

        The lowest limit is 1, with which the leader still sends one batch.
        """
        requested_bytes = 0
        for partition, request in requested:
            if self._is_throttled(partition):
                left_bytes = self._throttle.follower.available(now_ms) - requested_bytes
                request.partition_max_bytes = max(1, min(request.partition_max_bytes, left_bytes))
                requested_bytes += request.partition_max_bytes

    def spend(self, partition: Partition, size_bytes: int, now_ms: int) -> None:
        """Charges the received record bytes to the throttle."""
        if self._is_throttled(partition):
            self._throttle.follower.spend(size_bytes, now_ms)

    def ready_ms(self, partition: Partition, now_ms: int) -> int:
        """Returns the earliest time at which the partition may be fetched again."""
        if not self._throttle.limits_follower or not self._is_throttled(partition):
            return now_ms
        return min(self._throttle.follower.ready_ms(now_ms), now_ms + RECHECK_MS)

    def _is_throttled(self, partition: Partition) -> bool:
        """Returns whether the topic throttles this replica and the metadata shows it outside the ISR."""
        if not self._throttle.covers_follower(partition.topic, partition.key.partition):
            return False
        registration = self._replicas.image.partition(partition.key)
        return registration is not None and self._replicas.node_id not in registration.isr

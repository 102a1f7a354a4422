"""The calls that the node makes in the same way on the group, transaction and share coordinators."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Generic

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.observed import ObservedEvent
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.runtime import CoordinatorRuntime, S
from raftkafka.coordinator.timers import Instant


class Coordinator(Generic[S]):
    """A coordinator that stores its state in the partitions of an internal topic. A subclass adds the requests."""

    _runtime: CoordinatorRuntime[S]
    _partition_count: Callable[[], int]
    """Returns the number of partitions of the internal topic, or 0 if it does not exist yet."""

    def _partition_of(self, key: str) -> int:
        """Returns the partition that stores a key. Raises COORDINATOR_NOT_AVAILABLE if the internal topic does not exist yet."""
        partition_count = self._partition_count()
        if not partition_count:
            raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return partition_for(key, partition_count)

    def elected(self, partition: int, leader_epoch: int, now_ms: int, wall_ms: int) -> None:
        """Starts loading a partition that this node now leads."""
        self._runtime.elected(partition, leader_epoch, Instant(now_ms, wall_ms))

    def resigned(self, partition: int, now_ms: int, wall_ms: int) -> None:
        """Unloads a partition that this node no longer leads."""
        self._runtime.resigned(partition, Instant(now_ms, wall_ms))

    def high_watermark_advanced(self, partition: int, high_watermark: int, now_ms: int, wall_ms: int) -> None:
        """Completes the requests whose records are now committed."""
        self._runtime.high_watermark_advanced(partition, high_watermark, Instant(now_ms, wall_ms))

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs the timers that are due."""
        self._runtime.tick(Instant(now_ms, wall_ms))

    def next_deadline_ms(self) -> int:
        """Returns the earliest time at which `tick` has work to do."""
        return self._runtime.next_deadline_ms()

    def drain(self) -> list[ObservedEvent]:
        """Returns the events that were reported since the last call."""
        return self._runtime.drain()

    @property
    def load_times_ms(self) -> Mapping[int, int]:
        """A histogram of partition load times since the node started: milliseconds to count."""
        return self._runtime.load_times_ms

    def partitions(self) -> list[int]:
        """Returns the partitions that this node coordinates or is loading."""
        return self._runtime.partitions()

    def read_end_offset(self, partition: int) -> int | None:
        """Returns the offset up to which this node has read a partition that it serves. Used by invariant checkers."""
        return self._runtime.read_end_offset(partition)

    def active_shard(self, partition: int, leader_epoch: int) -> S | None:
        """Returns the shard of a partition if it is active in this leader epoch. Used by invariant checkers."""
        return self._runtime.active(partition, leader_epoch)

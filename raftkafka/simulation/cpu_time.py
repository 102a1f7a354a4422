"""Models the CPU time of a node, so that a node which computes for too long appears unresponsive to the others.

The time is estimated, never measured. Tasks of the cooperative scheduler report their own cost, and other work is estimated from the bytes
read from and written to the disk. The node handles its next event when that time has passed.

Invariants
- Work that totals less than `MIN_BUSY_US` takes no virtual time. Network latency absorbs it, and the simulation stays fast.
- One step of a node spends at most `MAX_COOPERATIVE_US` in cooperative tasks, because their purpose is to keep steps short.
"""

from __future__ import annotations

from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.events import EventHeap

MIN_BUSY_US = 1_000
MAX_COOPERATIVE_US = 10_000
"""Twice the cooperative scheduler's budget for one step."""
BYTES_PER_US = 20
"""The rate at which a node checks, decodes and copies the bytes that it reads or writes, in Python."""


class CpuTime:
    """Accumulates the estimated CPU time of one process."""

    def __init__(self, *, heap: EventHeap, disk: SimDisk, scheduler: CooperativeScheduler | None) -> None:
        self._heap = heap
        self._disk = disk
        self._scheduler = scheduler
        self._cooperative_us = 0
        self._moved_bytes = disk.moved_bytes
        self.longest_cooperative_us = 0
        """The longest time spent in cooperative tasks during one step."""
        self._done_us = 0
        """The virtual time at which all work so far is complete."""

    def take(self, slowness: int) -> int:
        """Returns how long the node stays busy with the work done since the last call, multiplied by `slowness`, or 0 if that is
        negligible.
        """
        cooperative_us = self._scheduler.spent_us if self._scheduler is not None else 0
        moved_bytes = self._disk.moved_bytes
        if cooperative_us == self._cooperative_us and moved_bytes == self._moved_bytes:
            return 0
        if cooperative_us != self._cooperative_us:
            self.longest_cooperative_us = max(self.longest_cooperative_us, cooperative_us - self._cooperative_us)
        # A cooperative task's reported cost includes the bytes that it reads, and it often reads ahead for later steps.
        cost_us = cooperative_us - self._cooperative_us or (moved_bytes - self._moved_bytes) // BYTES_PER_US
        self._cooperative_us, self._moved_bytes = cooperative_us, moved_bytes
        now_us = self._heap.now_us
        self._done_us = max(self._done_us, now_us) + cost_us * slowness
        busy_us = self._done_us - now_us
        return busy_us if busy_us >= MIN_BUSY_US else 0

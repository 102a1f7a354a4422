"""How long the work of a node takes in a world, so that one that computes for too long is dead to the others.

The time is an estimate, from what was done and from no clock: what went on in slices says so itself (`base.slices`), and of all else the
bytes that it read and wrote are counted at the disk. The next thing happens to the node when the time is over.

Invariants
- Work below `LEAST_US` in all takes no time of its own; the delays of the network have room for it, and a run stays quick.
- No step does more than `MOST_SLICED_US` of the work that can go on in slices: that is what they are for.
"""

from __future__ import annotations

from raftkafka.base.slices import Slices
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.events import EventHeap

LEAST_US = 1_000
MOST_SLICED_US = 10_000
"""Twice the budget of a step."""
BYTES_PER_US = 20
"""What a node goes through in Python when it reads or writes something: check, decode, copy."""


class Work:
    """What one process has done. `slowness` is how many times longer everything takes on its machine."""

    def __init__(self, *, heap: EventHeap, disk: SimDisk, slices: Slices | None) -> None:
        self._heap = heap
        self._disk = disk
        self._slices = slices
        self._sliced_us = 0
        self._moved_bytes = disk.moved_bytes
        self.longest_slice_us = 0
        """The most work in slices that was done in one step."""
        self._done_us = 0
        """When all that was done would be over."""

    def take(self, slowness: int) -> int:
        """How long the node is busy from now on with what it has done since it was last asked; 0: no time worth telling."""
        sliced_us = self._slices.spent_us if self._slices is not None else 0
        moved_bytes = self._disk.moved_bytes
        if sliced_us == self._sliced_us and moved_bytes == self._moved_bytes:
            return 0
        if sliced_us != self._sliced_us:
            self.longest_slice_us = max(self.longest_slice_us, sliced_us - self._sliced_us)
        # A bit of sliced work says what the bytes cost that it reads, often for some bits to come.
        cost_us = sliced_us - self._sliced_us or (moved_bytes - self._moved_bytes) // BYTES_PER_US
        self._sliced_us, self._moved_bytes = sliced_us, moved_bytes
        now_us = self._heap.now_us
        self._done_us = max(self._done_us, now_us) + cost_us * slowness
        busy_us = self._done_us - now_us
        return busy_us if busy_us >= LEAST_US else 0

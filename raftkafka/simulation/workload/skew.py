"""Chooses partitions for a skewed load, in which a few partitions are hot and the hot set changes over time.

Invariant: the distribution depends only on the seed and the current time, so all producers agree on which partitions are hot.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

from raftkafka.simulation.events import US_PER_MS, EventHeap
from raftkafka.simulation.workload.known_cluster import Slot


class Skew:
    """Gives the n-th hottest partition a weight of 1 / n ** `exponent`. The ranking changes every `shift_ms`, until `hold` is called."""

    def __init__(
        self, *, heap: EventHeap, slots: Sequence[Slot], exponent: float, shift_ms: int, chance: Callable[[str], random.Random]
    ) -> None:
        self._heap = heap
        self._slots = list(slots)
        self._shares = [1 / (rank + 1) ** exponent for rank in range(len(slots))]
        self._shift_us = shift_ms * US_PER_MS
        self._chance = chance
        self._turn = -1
        self._ranked: list[Slot] = []
        self._held = False

    def choose(self, rng: random.Random) -> Slot:
        """Returns the partition for the next batch."""
        turn = self._turn if self._held else self._heap.now_us // self._shift_us
        if turn != self._turn:
            self._turn = turn
            self._ranked = self._chance(f"skew/{turn}").sample(self._slots, len(self._slots))
        return rng.choices(self._ranked, self._shares)[0]

    def hold(self) -> None:
        """Keeps the current ranking for the rest of the run."""
        self._held = self._turn >= 0

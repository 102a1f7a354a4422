"""Chooses partitions for a skewed load, in which a few partitions are hot and the hot set changes over time.

Invariant: the distribution depends only on the seed and the current time, so all producers agree on which partitions are hot.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

import attrs

from raftkafka.simulation.events import US_PER_MS, EventHeap
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition


@attrs.define(eq=False, kw_only=True)
class Skew:
    """Gives the n-th hottest partition a weight of 1 / n ** `exponent`. The ranking changes every `shift_ms`, until `hold` is called."""

    _heap: EventHeap
    _topic_partitions: Sequence[TopicAndPartition]
    _exponent: float
    _shift_ms: int
    _make_rng: Callable[[str], random.Random]
    _turn: int = -1
    _ranked: list[TopicAndPartition] = attrs.field(factory=list)
    _held: bool = False

    def choose(self, rng: random.Random) -> TopicAndPartition:
        """Returns the partition for the next batch."""
        turn = self._turn if self._held else self._heap.now_us // (self._shift_ms * US_PER_MS)
        if turn != self._turn:
            self._turn = turn
            self._ranked = self._make_rng(f"skew/{turn}").sample(self._topic_partitions, len(self._topic_partitions))
        shares = [1 / (rank + 1) ** self._exponent for rank in range(len(self._ranked))]
        return rng.choices(self._ranked, shares)[0]

    def hold(self) -> None:
        """Keeps the current ranking for the rest of the run."""
        self._held = self._turn >= 0

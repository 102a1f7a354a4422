"""Chooses partitions for a skewed load, in which a few partitions are hot and the hot set changes over time.

Invariant: the distribution depends only on the seed and the current time, so all producers agree on which partitions are hot.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

from raftkafka.simulation.events import US_PER_MS, EventHeap
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition


class Skew:
    """Gives the n-th hottest partition a weight of 1 / n ** `exponent`. The ranking changes every `shift_ms`, until `hold` is called."""

    def __init__(
        self,
        *,
        heap: EventHeap,
        topic_partitions: Sequence[TopicAndPartition],
        exponent: float,
        shift_ms: int,
        make_rng: Callable[[str], random.Random],
    ) -> None:
        self._heap = heap
        self._topic_partitions = list(topic_partitions)
        self._shares = [1 / (rank + 1) ** exponent for rank in range(len(topic_partitions))]
        self._shift_us = shift_ms * US_PER_MS
        self._make_rng = make_rng
        self._turn = -1
        self._ranked: list[TopicAndPartition] = []
        self._held = False

    def choose(self, rng: random.Random) -> TopicAndPartition:
        """Returns the partition for the next batch."""
        turn = self._turn if self._held else self._heap.now_us // self._shift_us
        if turn != self._turn:
            self._turn = turn
            self._ranked = self._make_rng(f"skew/{turn}").sample(self._topic_partitions, len(self._topic_partitions))
        return rng.choices(self._ranked, self._shares)[0]

    def hold(self) -> None:
        """Keeps the current ranking for the rest of the run."""
        self._held = self._turn >= 0

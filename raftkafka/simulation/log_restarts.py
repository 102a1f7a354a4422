"""Recognizes the one case in which a batch of an idempotent producer may be duplicated, in Apache Kafka too.

A follower that has fallen behind the leader's log start offset discards its log and starts again there. It never sees the deleted batches,
so it has no state for their producers. If it becomes the leader while a producer is still retrying such a batch, it appends the batch
again. The Fetch protocol carries no producer state that could prevent this.
"""

from __future__ import annotations

from itertools import pairwise

from jepsen_like.checker.values import Anomaly
from raftkafka.base.observed import ObservedEvent


class LogRestarts:
    """Collects the offsets at which followers have restarted their logs."""

    def __init__(self) -> None:
        self._restarts: list[tuple[str, int]] = []

    def observed(self, who: str, event: ObservedEvent) -> None:
        """A listener for `Trace.listeners`."""
        if event.kind == "log-restarted":
            self._restarts.append((str(event.fields["partition"]), int(str(event.fields["log_start_offset"]))))

    def explain(self, anomaly: Anomaly) -> bool:
        """Returns whether the anomaly is a duplicate with a log restart between each pair of occurrences."""
        if anomaly.kind != "duplicate":
            return False
        starts = [offset for key, offset in self._restarts if key == anomaly.key]
        return all(any(first < start <= second for start in starts) for first, second in pairwise(sorted(anomaly.offsets)))

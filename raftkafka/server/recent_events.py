"""Keeps a node's latest leadership and ISR events, so that a trace that starts later can show how the cluster reached its state."""

from __future__ import annotations

import time
from collections import deque

from raftkafka.base.observed import ObservedEvent

MAX_EVENTS = 1_000
KINDS = frozenset(
    (
        *("became-leader", "leader-elected", "leader-moved", "partition-offline", "controller-active"),
        *("isr-changed", "isr-shrunk", "isr-expanded", "broker-fenced", "broker-unfenced"),
    )
)


class RecentEvents:
    """The latest events with their wall-clock times in microseconds. Internal topics are left out, because they have many partitions."""

    def __init__(self) -> None:
        self.events: deque[tuple[int, ObservedEvent]] = deque(maxlen=MAX_EVENTS)

    def note(self, event: ObservedEvent) -> None:
        if event.kind in KINDS and not str(event.fields.get("partition", "")).startswith("__"):
            self.events.append((time.time_ns() // 1_000, event))

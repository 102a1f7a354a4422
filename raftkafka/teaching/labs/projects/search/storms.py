"""Distinguishes a storm of messages from a slow repair of long logs, when a schedule reaches the limit on the steps of a run.

The search makes long logs, for which a correct but wasteful design may need any number of steps. Such a run proves nothing. It is a failure
only if the nodes repeat one message again and again, at a rate that no single exchange of requests and responses reaches.
"""

from __future__ import annotations

from collections import Counter

from raftkafka.simulation.events import US_PER_SECOND
from raftkafka.teaching.labs.projects.interface import Host, Message

STORM_REPEATS = 1_000
STORM_US = 5 * US_PER_SECOND


class StormDetector:
    """Counts the messages of the last part of a run, which begins at `start_us`."""

    def __init__(self, start_us: int) -> None:
        self._start_us = start_us
        self._counts: Counter[tuple[Host, Host, str]] = Counter()

    def sent(self, target: Host, message: Message) -> None:
        self._counts[message.sender, target, repr(message)] += 1

    def is_storm(self, now_us: int) -> bool:
        """Returns whether the messages so far are a storm."""
        return now_us - self._start_us < STORM_US and max(self._counts.values(), default=0) >= STORM_REPEATS

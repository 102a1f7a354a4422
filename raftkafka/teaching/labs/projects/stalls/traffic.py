"""Keeps the recent messages and timers of a run, as the evidence for the explanation of a stall."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Mapping
from typing import Any, NamedTuple

from raftkafka.teaching.labs.projects.interface import Host, Message

MAX_EVENTS = 6_000
"""The events of each kind that are kept. A design with the suggested timers has fewer in the longest wait."""


class Sent(NamedTuple):
    at_us: int
    target: Host
    message: Message
    is_reaction: bool
    """Whether the sender was handling a message, and not a timer."""


class Received(NamedTuple):
    at_us: int
    target: Host
    message: Message
    disk: Mapping[str, Any]
    """The receiver's disk before it handled the message. The controller has none."""


class TimerFired(NamedTuple):
    at_us: int
    node: int
    name: Hashable


class TimerSet(NamedTuple):
    """A node has set a long timer while it was handling a message."""

    message: Message
    node: int
    name: Hashable


class Traffic:
    """The last events of each kind, oldest first."""

    def __init__(self) -> None:
        self.sent: deque[Sent] = deque(maxlen=MAX_EVENTS)
        self.received: deque[Received] = deque(maxlen=MAX_EVENTS)
        self.timers_fired: deque[TimerFired] = deque(maxlen=MAX_EVENTS)
        self.timers_set: deque[TimerSet] = deque(maxlen=MAX_EVENTS)

    @property
    def complete_since_us(self) -> int:
        """The time since which no message has been forgotten. Only for a later time can the absence of a message be proved."""
        return max((events[0].at_us + 1 for events in (self.sent, self.received) if len(events) == MAX_EVENTS), default=0)

"""Requests of group members that come in crowds: a few are worked on at a time, and producers and consumers have their turn in between.

Hundreds of consumers ask in the same moment when they start together, and when their coordinator has moved. Each request is short, and all
of them would take longer than a broker's session. The first member of a kind also waits for the code that serves it, which only who has
such groups loads.
"""

from __future__ import annotations

import contextlib
import importlib
from collections import deque
from collections.abc import Callable

from raftkafka.base.slices import ALONE, Slices, Work
from raftkafka.broker.network.connection import Connection

MEMBERS_KEYS = frozenset({11, 12, 13, 14, 68, 76})
"""JoinGroup, Heartbeat, LeaveGroup, SyncGroup, ConsumerGroupHeartbeat, ShareGroupHeartbeat."""
AT_ONCE, WITHIN_MS = 10, 100
"""So many begin at once within this time, which is much longer than they take. The others wait, for a moment when nobody else has work."""
US_PER_REQUEST = 600
"""About how long one takes."""

_SHARE_STATES = ("share.state_records", "share.coordinator", "broker.coordinators.share_state_messages")
CODE = {
    68: ("group.consumer.values", "group.consumer.changes", "group.consumer.consumer_group", "group.consumer.heartbeat"),
    76: ("group.consumer.values", "group.consumer.pace", "group.share.share_group", "group.share.heartbeat", *_SHARE_STATES),
    78: ("share.share_partition", "share.fetches", "share.leader", *_SHARE_STATES),
}
"""What serves ConsumerGroupHeartbeat, ShareGroupHeartbeat and ShareFetch, in an order in which each module adds a few milliseconds."""

Begin = Callable[[int], None]
"""Begins with a request, at a time in ms."""


class Crowds:
    """Those of one node."""

    def __init__(self, slices: Slices, *, loading_takes_time: bool) -> None:
        self._slices = slices
        self._unloaded = dict(CODE) if loading_takes_time else {}
        self._waiting: deque[tuple[int, Connection, Begin]] = deque()
        self._since_ms = self._count = 0

    def has_to_wait(self, api_key: int, now_ms: int) -> bool:
        """Whether a request that has just come is one of too many, or the first of its kind."""
        if api_key in self._unloaded:
            return True
        if api_key not in MEMBERS_KEYS:
            return False
        if now_ms - self._since_ms >= WITHIN_MS:
            self._since_ms, self._count = now_ms, 0
        self._count += 1
        return bool(self._waiting) or self._count > AT_ONCE

    def wait(self, api_key: int, connection: Connection, begin: Begin) -> None:
        """Begins with it when those before it are done; never when its connection has closed by then."""
        if not self._waiting:
            self._slices.add(self._go_on())
        self._waiting.append((api_key, connection, begin))

    def _go_on(self) -> Work:
        while self._waiting:
            api_key, connection, begin = self._waiting[0]
            if api_key in self._unloaded:
                yield from self._load(api_key)
            if not connection.closed:
                begin(self._slices.now_ms)
            self._waiting.popleft()
            yield US_PER_REQUEST

    def _load(self, api_key: int) -> Work:
        for module in self._unloaded[api_key]:
            with contextlib.suppress(Exception):  # the request meets it again, and is refused and counted for it
                importlib.import_module(f"raftkafka.{module}")
            yield ALONE
        del self._unloaded[api_key]

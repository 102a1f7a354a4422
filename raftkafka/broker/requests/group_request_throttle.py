"""Spreads out bursts of group membership requests, so that Produce and Fetch requests are served in between.

Hundreds of consumers send requests at the same moment when they start together or their coordinator moves. Each request is short, but
together they would take longer than the broker's session timeout. The first request for a group type also waits while its modules are
imported. Brokers without such groups never import them.
"""

from __future__ import annotations

import contextlib
import importlib
from collections import deque
from collections.abc import Callable

from raftkafka.base.scheduler import LONG_STEP_NEXT, CooperativeScheduler, CooperativeTask
from raftkafka.protocol.api_keys import ApiKey

MEMBERS_KEYS = frozenset(
    {
        ApiKey.JOIN_GROUP,
        ApiKey.HEARTBEAT,
        ApiKey.LEAVE_GROUP,
        ApiKey.SYNC_GROUP,
        ApiKey.CONSUMER_GROUP_HEARTBEAT,
        ApiKey.SHARE_GROUP_HEARTBEAT,
    }
)
"""The APIs that are throttled."""
MAX_BURST, BURST_WINDOW_MS = 10, 100
"""At most `MAX_BURST` requests start immediately in each `BURST_WINDOW_MS`, which is far longer than they take. The rest run when
the node is idle.
"""
US_PER_REQUEST = 600
"""The estimated processing time of one request."""

_SHARE_STATES = ("share.state_records", "share.coordinator", "broker.coordinators.share_state_messages")
LAZY_MODULES: dict[int, tuple[str, ...]] = {
    ApiKey.CONSUMER_GROUP_HEARTBEAT: (
        "group.modern.changes",
        "group.consumer.values",
        "group.consumer.changes",
        "group.consumer.consumer_group",
        "group.consumer.heartbeat",
    ),
    ApiKey.SHARE_GROUP_HEARTBEAT: (
        "group.modern.changes",
        "group.share.changes",
        "group.share.share_group",
        "group.share.heartbeat",
        *_SHARE_STATES,
    ),
    ApiKey.SHARE_FETCH: ("share.share_partition", "share.fetches", "share.leader", *_SHARE_STATES),
}
"""The modules that serve ConsumerGroupHeartbeat, ShareGroupHeartbeat and ShareFetch. In this order, each import takes a few
milliseconds.
"""

Begin = Callable[[int], None]
"""Starts processing a request. The argument is the current time in ms."""


class GroupRequestThrottle:
    """The queue of delayed group requests on one node."""

    def __init__(self, scheduler: CooperativeScheduler, *, loading_takes_time: bool) -> None:
        self._scheduler = scheduler
        self._unloaded = dict(LAZY_MODULES) if loading_takes_time else {}
        self._waiting: deque[tuple[int, Begin]] = deque()
        self._since_ms = self._count = 0

    def count_request(self, api_key: int, now_ms: int) -> bool:
        """Counts a new request, and returns whether it must wait because it is part of a burst or its modules are not imported yet."""
        if api_key in self._unloaded:
            return True
        if api_key not in MEMBERS_KEYS:
            return False
        if now_ms - self._since_ms >= BURST_WINDOW_MS:
            self._since_ms, self._count = now_ms, 0
        self._count += 1
        return bool(self._waiting) or self._count > MAX_BURST

    def wait(self, api_key: int, begin: Begin) -> None:
        """Queues a request."""
        if not self._waiting:
            self._scheduler.add(self._process_queue())
        self._waiting.append((api_key, begin))

    def _process_queue(self) -> CooperativeTask:
        while self._waiting:
            api_key, begin = self._waiting[0]
            if api_key in self._unloaded:
                yield from self._load(api_key)
            begin(self._scheduler.now_ms)
            self._waiting.popleft()
            yield US_PER_REQUEST

    def _load(self, api_key: int) -> CooperativeTask:
        for module in self._unloaded[api_key]:
            with contextlib.suppress(Exception):  # the handler hits the same error again, and it is reported there
                importlib.import_module(f"raftkafka.{module}")
            yield LONG_STEP_NEXT
        del self._unloaded[api_key]

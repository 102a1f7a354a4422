"""Delays a request until the broker has sent the responses to the earlier requests on its connection, as a Kafka broker does.

A client therefore reads its own writes, and a Metadata request behind a long Fetch gets the state from after that wait. Produce and Fetch
requests do not wait, which increases their throughput. Neither do the requests of another broker, whose responses need no order.

The responses then go out one by one. If they arrived together, an idle librdkafka consumer would keep losing its coordinator after a failed
commit. A response that fault injection holds back counts as sent, so that injected delays do not add up.

Invariant: a waiting request reserves its response slot when it arrives.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.never import NEVER_MS
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.protocol.api_keys import ApiKey

_SLOW_READS = (ApiKey.FETCH, ApiKey.METADATA)
"""These requests can wait for records or for an election, and change nothing that a later request needs."""

Begin = Callable[[int, int], None]
"""Starts processing a request. The arguments are the monotonic time and the wall-clock time in ms."""


class RequestOrder:
    """The waiting requests of all connections. A timer starts them, so that the runtime first sends the previous response."""

    def __init__(self) -> None:
        self._waiting: dict[ResponseSlot, Begin] = {}
        self._ready: list[ResponseSlot] = []
        self._due_ms = NEVER_MS

    def wait(self, slot: ResponseSlot, begin: Begin) -> None:
        """Queues a request until the earlier ones on its connection have a response."""
        self._waiting[slot] = begin

    def drop_requests_of(self, connection: Connection) -> None:
        """Forgets the waiting requests of a closed connection whose current request will get no response."""
        for slot in connection.slots:
            self._waiting.pop(slot, None)

    @property
    def waiting_count(self) -> int:
        """The number of waiting requests."""
        return len(self._waiting)

    def schedule_next(self, connection: Connection, now_ms: int) -> bool:
        """Schedules the next request of a connection whose responses the runtime is about to send. Returns whether there is one."""
        if not self._waiting:
            return False
        slot = _first_unanswered(connection)
        if slot is None or slot not in self._waiting:
            return False
        self._ready.append(slot)
        self._due_ms = min(self._due_ms, now_ms)
        return True

    def next_deadline_ms(self) -> int:
        return self._due_ms

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Starts the scheduled requests."""
        ready = self._ready
        self._ready = []
        self._due_ms = NEVER_MS
        for slot in ready:
            if (begin := self._waiting.pop(slot, None)) is not None:
                begin(now_ms, wall_ms)

    def start_before_produce(self, connection: Connection, now_ms: int, wall_ms: int) -> bool:
        """Starts the requests that wait only for slow reads, so that a Produce request does not overtake them. Returns whether it did."""
        if not self._waiting:
            return False
        has_started = False
        for slot in list(connection.slots):
            if slot.is_gate or slot.api_key in _SLOW_READS:
                continue
            if (begin := self._waiting.pop(slot, None)) is not None:
                begin(now_ms, wall_ms)
                has_started = True
            if slot.buffers is None:
                break
        return has_started


def must_wait(connection: Connection) -> bool:
    """Returns whether a new request on this connection would have to wait."""
    return not connection.is_peer and _first_unanswered(connection) is not None


def _first_unanswered(connection: Connection) -> ResponseSlot | None:
    for slot in connection.slots:
        if slot.buffers is None and not slot.is_gate:
            return slot
    return None

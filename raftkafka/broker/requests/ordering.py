"""Requests that wait for what their client asked before them on the same connection.

Kafka's brokers begin a request when the one before it is answered, so that a client sees what it has written: it sends a commit, and then
asks what is committed. Here requests of a connection are worked on at once, and only their answers keep the order. That is a gain for
Produce and Fetch, and for questions one after the other; whatever else comes behind a change that is not answered yet waits for it here.

Invariants
- A request other than Produce and Fetch begins when every earlier request of its connection that may change something has been answered.
- One that waits has its place in the order of answers from the beginning.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from raftkafka.broker.network.connection import Connection, ResponseSlot

READS = frozenset({1, 2, 3, 9, 10, 12, 15, 16, 18, 23, 29, 32, 35, 46, 48, 50, 55, 60, 61, 65, 66, 69, 74, 75, 77, 89, 90, 10_002})
"""The APIs whose requests change nothing that a client could ask for: nobody waits for their answers."""

Begin = Callable[[int, int], None]
"""Begins with a request, at a time in ms and a wall time."""


class RequestOrder:
    """The requests of all connections that wait."""

    def __init__(self) -> None:
        self._waiting: dict[Connection, deque[tuple[ResponseSlot, Begin]]] = {}

    def wait(self, slot: ResponseSlot, begin: Begin) -> None:
        """Calls `begin` out of `go_on` when all that came before this slot is done."""
        self._waiting.setdefault(slot.connection, deque()).append((slot, begin))

    @property
    def waiting_count(self) -> int:
        """How many wait."""
        return sum(map(len, self._waiting.values()))

    def can_go_on(self, answered: Iterable[Connection]) -> bool:
        """Whether a request that has waited may begin, now that these connections have had answers. Others wait as before."""
        waiting = self._waiting
        return bool(waiting) and any(each in waiting and may_begin(waiting[each][0][0]) for each in answered)

    def go_on(self, now_ms: int, wall_ms: int) -> None:
        """Begins with what may begin on connections that have had an answer in this turn."""
        for connection, waiting in [(each, waiting) for each, waiting in self._waiting.items() if each.touched]:
            while waiting and may_begin(waiting[0][0]):
                _, begin = waiting.popleft()
                begin(now_ms, wall_ms)
            if not waiting:
                del self._waiting[connection]


def may_begin(slot: ResponseSlot) -> bool:
    """Whether nothing that may change something is unanswered before this slot."""
    for earlier in slot.connection.slots:
        if earlier is slot:
            break
        if earlier.changes and earlier.buffers is None:
            return False
    return True


def must_wait(connection: Connection) -> bool:
    """Whether a request that comes now would have to wait."""
    return any(slot.changes and slot.buffers is None for slot in connection.slots)

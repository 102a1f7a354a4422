"""Delays a request until the earlier writes on its connection have completed.

A Kafka broker starts a request only after it has responded to the previous one, so a client reads its own writes: an OffsetFetch sees the
preceding OffsetCommit. This broker processes the requests of a connection concurrently and orders only the responses. That speeds up
Produce, Fetch and consecutive reads. Any other request that follows a pending write waits here.

Invariants
- A request other than Produce and Fetch starts only when every earlier request on its connection that may modify state has a response.
- A waiting request reserves its response slot when it arrives.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.protocol.api_keys import ApiKey

READS = frozenset(
    {
        ApiKey.FETCH,
        ApiKey.LIST_OFFSETS,
        ApiKey.METADATA,
        ApiKey.OFFSET_FETCH,
        ApiKey.FIND_COORDINATOR,
        ApiKey.HEARTBEAT,
        ApiKey.DESCRIBE_GROUPS,
        ApiKey.LIST_GROUPS,
        ApiKey.API_VERSIONS,
        ApiKey.OFFSET_FOR_LEADER_EPOCH,
        ApiKey.DESCRIBE_ACLS,
        ApiKey.DESCRIBE_CONFIGS,
        ApiKey.DESCRIBE_LOG_DIRS,
        ApiKey.LIST_PARTITION_REASSIGNMENTS,
        ApiKey.DESCRIBE_CLIENT_QUOTAS,
        ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS,
        ApiKey.DESCRIBE_QUORUM,
        ApiKey.DESCRIBE_CLUSTER,
        ApiKey.DESCRIBE_PRODUCERS,
        ApiKey.DESCRIBE_TRANSACTIONS,
        ApiKey.LIST_TRANSACTIONS,
        ApiKey.CONSUMER_GROUP_DESCRIBE,
        ApiKey.LIST_CONFIG_RESOURCES,
        ApiKey.DESCRIBE_TOPIC_PARTITIONS,
        ApiKey.SHARE_GROUP_DESCRIBE,
        ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS,
        ApiKey.DESCRIBE_FAILURES,
    }
)
"""The APIs that modify no state that a client can read. Later requests do not wait for them."""

Begin = Callable[[int, int], None]
"""Starts processing a request. The arguments are the monotonic time and the wall-clock time in ms."""


class RequestOrder:
    """The waiting requests of all connections."""

    def __init__(self) -> None:
        self._waiting: dict[Connection, deque[tuple[ResponseSlot, Begin]]] = {}

    def wait(self, slot: ResponseSlot, begin: Begin) -> None:
        """Queues a request. `resume` calls `begin` when the earlier writes on the connection have completed."""
        self._waiting.setdefault(slot.connection, deque()).append((slot, begin))

    @property
    def waiting_count(self) -> int:
        """The number of waiting requests."""
        return sum(map(len, self._waiting.values()))

    def can_resume(self, connections: Iterable[Connection]) -> bool:
        """Returns whether a waiting request can start on one of these connections, which have just completed responses."""
        waiting = self._waiting
        return bool(waiting) and any(each in waiting and may_begin(waiting[each][0][0]) for each in connections)

    def resume(self, now_ms: int, wall_ms: int) -> None:
        """Starts the requests that no longer have to wait, on the connections that have just completed a response."""
        for connection, waiting in [(each, waiting) for each, waiting in self._waiting.items() if each.flush_scheduled]:
            while waiting and may_begin(waiting[0][0]):
                _, begin = waiting.popleft()
                begin(now_ms, wall_ms)
            if not waiting:
                del self._waiting[connection]


def may_begin(slot: ResponseSlot) -> bool:
    """Returns whether all writes before this slot have completed."""
    for earlier in slot.connection.slots:
        if earlier is slot:
            break
        if earlier.changes and earlier.buffers is None:
            return False
    return True


def must_wait(connection: Connection) -> bool:
    """Returns whether a new request on this connection would have to wait."""
    return any(slot.changes and slot.buffers is None for slot in connection.slots)

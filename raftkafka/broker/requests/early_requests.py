"""Holds client requests until the metadata shows that the broker is registered and unfenced.

An empty or outdated metadata image would report existing topics and brokers as unknown, and clients treat some of those errors as fatal.
(Kafka brokers also listen from the start, and accept connections once they have their metadata.)
"""

from __future__ import annotations

from raftkafka.base.errors import PeerError
from raftkafka.broker.network.connection import Connection

MAX_HELD_BYTES = 16 << 20


class EarlyRequests:
    """The waiting frames in arrival order, up to a total of `MAX_HELD_BYTES`."""

    def __init__(self) -> None:
        self._held: list[tuple[Connection, bytes]] = []
        self._held_bytes = 0

    def __bool__(self) -> bool:
        return bool(self._held)

    def hold(self, connection: Connection, frame: memoryview) -> None:
        """Keeps a copy of a frame. Raises `PeerError`, which closes the connection, if too many bytes are waiting."""
        if self._held_bytes + len(frame) > MAX_HELD_BYTES:
            raise PeerError("the broker is still starting, and too many requests are waiting")
        self._held.append((connection, bytes(frame)))
        self._held_bytes += len(frame)

    def take(self) -> list[tuple[Connection, bytes]]:
        """Removes and returns the waiting frames, except those of connections that have closed."""
        held, self._held = self._held, []
        self._held_bytes = 0
        return [(connection, frame) for connection, frame in held if not connection.closed]

"""Holds client requests while the broker's session is lapsed (`membership/session.py`).

Most lapses end within milliseconds, with the same leaders as before. Rejecting requests meanwhile would send clients to look for a new
leader or coordinator that does not exist, and would open gaps in the sequence numbers of pipelining producers.

Invariants
- The requests of a connection are served in order: once one of them is held, all later ones are held too.
- The server stops reading from a connection that is held, so only the frames that it has already read are kept here.
- Replication continues: a connection on which a follower has fetched is not held.
"""

from __future__ import annotations

from collections.abc import Iterator

from raftkafka.base.errors import PeerError
from raftkafka.broker.network.connection import Connection

MAX_HELD_BYTES = 256 << 20
"""The limit for all connections together."""


class HeldRequests:
    """The waiting frames of each connection."""

    def __init__(self) -> None:
        self._frames: dict[Connection, list[bytearray]] = {}
        self._held_bytes = 0

    def __bool__(self) -> bool:
        return bool(self._frames)

    def hold(self, connection: Connection, frame: memoryview) -> None:
        """Keeps a copy of the frame. Raises `PeerError`, which closes the connection, when too many bytes are waiting."""
        if self._held_bytes + len(frame) > MAX_HELD_BYTES:
            raise PeerError("too many requests are waiting for this broker to renew its session with the controller")
        connection.is_held = True
        self._frames.setdefault(connection, []).append(bytearray(frame))
        self._held_bytes += len(frame)

    def release(self) -> Iterator[tuple[Connection, list[bytearray]]]:
        """Yields each connection that is still open with its frames, in the order in which they began to wait."""
        held, self._frames, self._held_bytes = self._frames, {}, 0
        for connection, frames in held.items():
            connection.is_held = False
            if not connection.closed:
                yield connection, frames

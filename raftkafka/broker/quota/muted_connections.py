"""Mutes the connections of clients that have exceeded a quota (KIP-219).

The runtime stops reading from a connection while its `muted` flag is set. Frames that it has already read are kept here and served when the
throttle time ends.

Invariants
- The requests of a connection are served in order, whether it is muted or not.
- If a muted connection is muted again, it waits until the later of the two times.
- As in Apache Kafka, a wait runs to its end even if the quota is raised or removed.
"""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.errors import PeerError
from raftkafka.broker.network.connection import Connection
from raftkafka.replication.deadlines import Deadlines

MAX_HELD_BYTES = 64 << 20
"""The limit for all connections together. The runtime stops reading, so only the frames of one event loop turn can accumulate."""

Serve = Callable[[Connection, list[bytearray], int], None]


@attrs.define(eq=False, repr=False, kw_only=True)
class MutedConnections:
    """The muted connections, their deadlines and their waiting frames.

    The callbacks: `serve` processes frames and closes a connection that sent an invalid one, `unmuted` tells the runtime to resume
    reading, and `deadline_changed` reports that the next deadline has changed.
    """

    _serve: Serve
    _unmuted: Callable[[Connection], None]
    _deadline_changed: Callable[[], None]

    _deadlines: Deadlines[Connection] = attrs.field(factory=lambda: Deadlines(granularity_ms=1))
    _held: dict[Connection, list[bytearray]] = attrs.field(factory=dict)
    _held_bytes: int = 0

    def mute(self, connection: Connection, until_ms: int) -> None:
        """Mutes a connection until at least `until_ms`."""
        if connection.closed:
            return
        if not connection.muted or self._deadlines.due_ms(connection) < until_ms:
            self._deadlines.set(connection, until_ms)
        connection.muted = True
        self._deadline_changed()

    def hold(self, connection: Connection, frame: memoryview) -> None:
        """Keeps a copy of a frame. Raises `PeerError`, which closes the connection, if too many bytes are waiting."""
        if self._held_bytes + len(frame) > MAX_HELD_BYTES:
            raise PeerError("the connection is throttled by a quota, and too many request bytes are waiting")
        self._held.setdefault(connection, []).append(bytearray(frame))
        self._held_bytes += len(frame)

    def closed(self, connection: Connection) -> None:
        """Forgets a connection."""
        if connection.muted:
            connection.muted = False
            self._deadlines.discard(connection)
            self._take(connection)

    def next_deadline_ms(self) -> int:
        """Returns the time at which the next connection is unmuted."""
        return self._deadlines.earliest_ms

    def tick(self, now_ms: int) -> None:
        """Unmutes the connections that are due and serves their waiting frames. If a frame mutes one again, the rest return
        through `hold`.
        """
        for connection in self._deadlines.expire(now_ms):
            connection.muted = False
            self._unmuted(connection)
            self._serve(connection, self._take(connection), now_ms)

    def _take(self, connection: Connection) -> list[bytearray]:
        frames = self._held.pop(connection, [])
        self._held_bytes -= sum(map(len, frames))
        return frames

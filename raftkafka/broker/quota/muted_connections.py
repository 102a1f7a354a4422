"""Mutes the connections of clients that have exceeded a quota (KIP-219).

The runtime stops reading from a connection while its `muted` flag is set. Frames that it has already read are kept here and served when the
throttle time ends.

Invariants
- The requests of a connection are served in order, whether it is muted or not.
- If a muted connection is muted again, it waits until the later of the two times.
- A wait never outlasts its quota: it ends when the quota is removed, and shrinks in proportion when the quota is raised.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from raftkafka.base.errors import DecodeError, PeerError
from raftkafka.broker.network.connection import Connection
from raftkafka.replication.deadlines import Deadlines

MAX_HELD_BYTES = 64 << 20
"""The limit for all connections together. The runtime stops reading, so only the frames of one event loop turn can accumulate."""

Serve = Callable[[Connection, memoryview, int], None]
QuotaLimit = Callable[[str, str, str], float | None]
"""Returns the current limit for a quota key, a principal and a client id, or None if there is no such quota."""


class QuotaWait(NamedTuple):
    """A wait for a quota, with the limit from which it was computed."""

    key: str
    client_id: str
    limit: float
    until_ms: int


class MutedConnections:
    """The muted connections, their deadlines and their waiting frames.

    The callbacks: `serve` processes one frame, `unmuted` tells the runtime to resume reading, `refused` closes a connection that sent an
    invalid frame, and `deadline_changed` reports that the next deadline has changed.
    """

    def __init__(
        self,
        *,
        serve: Serve,
        unmuted: Callable[[Connection], None],
        refused: Callable[[Connection, str], None],
        deadline_changed: Callable[[], None],
    ) -> None:
        self._serve = serve
        self._unmuted = unmuted
        self._refused = refused
        self._deadline_changed = deadline_changed
        self._deadlines: Deadlines[Connection] = Deadlines(granularity_ms=1)
        self._held: dict[Connection, list[bytearray]] = {}
        self._held_bytes = 0
        self._quota_waits: dict[Connection, dict[tuple[str, str], QuotaWait]] = {}
        self._fixed_until_ms: dict[Connection, int] = {}
        """Waits that no quota change shortens, such as the delay after a failed authentication."""

    def mute(self, connection: Connection, until_ms: int) -> None:
        """Mutes a connection until at least `until_ms`."""
        if not connection.closed:
            self._fixed_until_ms[connection] = max(until_ms, self._fixed_until_ms.get(connection, 0))
            self._schedule(connection)

    def throttle(self, connection: Connection, wait: QuotaWait) -> None:
        """Mutes a connection that has exceeded a quota."""
        if connection.closed:
            return
        waits = self._quota_waits.setdefault(connection, {})
        earlier = waits.get((wait.key, wait.client_id))
        if earlier is None or earlier.until_ms < wait.until_ms:
            waits[wait.key, wait.client_id] = wait
        self._schedule(connection)

    def quotas_changed(self, limit_of: QuotaLimit, now_ms: int) -> None:
        """Shortens the waits whose quota was raised or removed. A lower quota applies from the connection's next request on."""
        for connection, waits in self._quota_waits.items():
            for name, wait in waits.items():
                limit = limit_of(wait.key, connection.principal, wait.client_id)
                if limit is None:
                    waits[name] = wait._replace(until_ms=now_ms)
                elif limit > wait.limit:
                    waits[name] = wait._replace(limit=limit, until_ms=now_ms + round((wait.until_ms - now_ms) * wait.limit / limit))
            self._schedule(connection)

    def _schedule(self, connection: Connection) -> None:
        quota_ms = max((wait.until_ms for wait in self._quota_waits.get(connection, {}).values()), default=0)
        self._deadlines.set(connection, max(quota_ms, self._fixed_until_ms.get(connection, 0)))
        connection.muted = True
        self._deadline_changed()

    def _unmute(self, connection: Connection) -> None:
        connection.muted = False
        self._quota_waits.pop(connection, None)
        self._fixed_until_ms.pop(connection, None)

    def hold(self, connection: Connection, frame: memoryview) -> None:
        """Keeps a copy of a frame. Raises `PeerError`, which closes the connection, if too many bytes are waiting."""
        if self._held_bytes + len(frame) > MAX_HELD_BYTES:
            raise PeerError("the connection is throttled by a quota, and too many request bytes are waiting")
        self._held.setdefault(connection, []).append(bytearray(frame))
        self._held_bytes += len(frame)

    def closed(self, connection: Connection) -> None:
        """Forgets a connection."""
        if connection.muted:
            self._unmute(connection)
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
            self._unmute(connection)
            self._unmuted(connection)
            try:
                for frame in self._take(connection):
                    self._serve(connection, memoryview(frame), now_ms)
            except (DecodeError, PeerError) as error:
                self._refused(connection, str(error))

    def _take(self, connection: Connection) -> list[bytearray]:
        frames = self._held.pop(connection, [])
        self._held_bytes -= sum(map(len, frames))
        return frames

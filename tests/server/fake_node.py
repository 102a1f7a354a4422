"""A fake node for testing the server. The first byte of each frame selects an action, such as echoing the frame."""

from __future__ import annotations

import struct
import time
from collections.abc import Callable, Sequence

from raftkafka.base.disk import Persist
from raftkafka.base.errors import DecodeError, DiskError
from raftkafka.base.never import NEVER_MS
from raftkafka.broker.effects import CloseConnection, Flush, Halt, LinkId, NodeEffect
from raftkafka.broker.network.connection import Connection, ResponseSlot

ECHO = b"e"
SWALLOW = b"s"
"""The node sends no response."""
LATER = b"l"
"""The node responds at the next call of `release`."""
WORK = b"w"
"""The node responds after `work_s` of CPU time."""
GROW = b"g"
"""The next four bytes give the size of the response."""
MALFORMED = b"n"
CLOSE = b"c"
HALT = b"h"
BUG = b"b"
PERSIST = b"p"
"""The node responds after a `Persist` has completed."""


def _slot(connection: Connection) -> ResponseSlot:
    return connection.reserve(api_key=0, now_ms=0)


class FakeNode:
    """Implements `NodePort`, and records its lifecycle callbacks in `calls`."""

    def __init__(self) -> None:
        self.wall_offset_ms = 0
        self.stopped = False
        self.work_s = 0.0
        self.calls: list[str] = []
        self.effects: list[NodeEffect] = []
        self.connections: list[Connection] = []
        self.link_frames: list[bytes] = []
        self.frame_count = 0
        self.deadline_ms = NEVER_MS
        self.ticks: list[int] = []
        self.on_tick: Callable[[int], None] = lambda now_ms: None
        self._touched: list[Connection] = []
        self._later: list[ResponseSlot] = []
        self._persists: dict[int, ResponseSlot] = {}

    def start(self, now_ms: int, wall_ms: int) -> None:
        self.calls.append("start")

    def connection_opened(self, conn: Connection) -> None:
        self.connections.append(conn)
        self.calls.append("opened")

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self.connections.remove(conn)
        self.calls.append("closed")

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        self.frame_count += 1
        kind = bytes(frame[:1])
        if kind == ECHO:
            self._complete(_slot(conn), bytes(frame))
        elif kind == LATER:
            self._later.append(_slot(conn))
        elif kind == WORK:
            begun = time.thread_time()
            while time.thread_time() - begun < self.work_s:
                pass
            self._complete(_slot(conn), b"worked")
        elif kind == GROW:
            self._complete(_slot(conn), bytes(*struct.unpack(">i", frame[1:5])))
        elif kind == PERSIST:
            token = self.frame_count
            self._persists[token] = _slot(conn)
            self.effects.append(Persist(token, syncs=(bytes(frame[1:]).decode(),)))
        else:
            self._special(conn, kind)

    def _special(self, conn: Connection, kind: bytes) -> None:
        if kind == MALFORMED:
            raise DecodeError("nonsense")
        if kind == BUG:
            raise AssertionError("a bug")
        if kind == CLOSE:
            self.effects.append(CloseConnection(conn, "asked for"))
        if kind == HALT:
            self.effects.append(Halt("asked for"))

    def release(self) -> None:
        """Responds to all waiting `LATER` requests."""
        for slot in self._later:
            self._complete(slot, b"released")
        self._later.clear()

    def link_opened(self, link_id: LinkId, now_ms: int) -> None:
        self.calls.append(f"link_opened {link_id}")

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None:
        self.link_frames.append(bytes(frame))

    def link_closed(self, link_id: LinkId, *, refused: bool, now_ms: int) -> None:
        self.calls.append(f"link_closed {link_id} refused={refused}")

    def persisted(self, token: int, now_ms: int) -> None:
        self._complete(self._persists.pop(token), b"persisted")

    def persist_failed(self, token: int, error: DiskError, now_ms: int) -> None:
        self._complete(self._persists.pop(token), f"failed {error.path}".encode())

    def tick(self, now_ms: int) -> None:
        self.ticks.append(now_ms)
        self.deadline_ms = NEVER_MS
        self.on_tick(now_ms)

    def next_deadline_ms(self) -> int:
        return self.deadline_ms

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]:
        effects, self.effects = self.effects, []
        for conn in self._touched:
            conn.flush_scheduled = False
            effects.append(Flush(conn))
        self._touched.clear()
        return effects

    def begin_shutdown(self, now_ms: int) -> None:
        self.calls.append("begin_shutdown")
        self.stopped = True

    def _complete(self, slot: ResponseSlot, payload: bytes) -> None:
        slot.complete((struct.pack(">i", len(payload)) + payload,))
        if not slot.connection.flush_scheduled:
            slot.connection.flush_scheduled = True
            self._touched.append(slot.connection)

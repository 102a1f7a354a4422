"""The interface between a node and its runtime (the server or the simulator). The runtime passes in events and executes the effects.

`broker.node.BrokerNode` implements it. Tests use smaller implementations.

The contract of both runtimes
- All calls come from one thread and are never nested. After a group of events, the runtime calls `process_pending` once and executes the
  returned effects in order, before the next event.
- `connection_closed` is called exactly once for each `connection_opened`, regardless of which side closed the connection. No frame of that
  connection follows it.
- An `OpenLink` leads to `link_opened` or `link_closed`. `link_closed` is called at most once per link, and never after `CloseLink`.
- Each `Persist` leads to exactly one `persisted` or `persist_failed`. Different tokens may complete in any order.
- `wall_offset_ms` is current at every event.
- After `Halt`, the runtime sends nothing more from the node.
- `frame_received` and `link_frame` raise `DecodeError` or `PeerError` for invalid input, and the runtime then closes that connection.
  Any other exception is a bug that could not be contained (`base.failures`), and the process stops.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from raftkafka.base.errors import DiskError
from raftkafka.broker.effects import LinkId, NodeEffect
from raftkafka.broker.network.connection import Connection


class NodePort(Protocol):
    """The methods that a runtime calls. `now_ms` is monotonic and starts near the wall-clock time, which is `now_ms + wall_offset_ms`."""

    wall_offset_ms: int

    @property
    def stopped(self) -> bool:
        """Whether the graceful shutdown is complete and the process may exit."""

    def start(self, now_ms: int, wall_ms: int) -> None: ...

    def connection_opened(self, conn: Connection) -> None: ...

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        """Delivers a frame without its length prefix. The buffer is writable, and the runtime reuses it after the call."""

    def connection_closed(self, conn: Connection, now_ms: int) -> None: ...

    def link_opened(self, link_id: LinkId, now_ms: int) -> None: ...

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None: ...

    def link_closed(self, link_id: LinkId, *, refused: bool, now_ms: int) -> None:
        """Reports a closed link. `refused` means "connection refused", which is a hint that the peer has crashed."""

    def persisted(self, token: int, now_ms: int) -> None: ...

    def persist_failed(self, token: int, error: DiskError, now_ms: int) -> None: ...

    def tick(self, now_ms: int) -> None: ...

    def next_deadline_ms(self) -> int: ...

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]: ...

    def begin_shutdown(self, now_ms: int) -> None: ...

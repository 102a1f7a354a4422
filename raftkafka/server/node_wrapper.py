"""The base of the wrappers that stand between the driver and the node: error injection, client capture and tracing."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import DiskError
from raftkafka.broker.effects import LinkId, NodeEffect
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.node_port import NodePort


class NodeWrapper:
    """A `NodePort` that passes every call to `node`. A subclass overrides the calls that it observes or changes."""

    def __init__(self, node: NodePort) -> None:
        self.node = node

    @property
    def wall_offset_ms(self) -> int:
        return self.node.wall_offset_ms

    @wall_offset_ms.setter
    def wall_offset_ms(self, value: int) -> None:
        self.node.wall_offset_ms = value

    @property
    def stopped(self) -> bool:
        return self.node.stopped

    def start(self, now_ms: int, wall_ms: int) -> None:
        self.node.start(now_ms, wall_ms)

    def connection_opened(self, conn: Connection) -> None:
        self.node.connection_opened(conn)

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        self.node.frame_received(conn, frame, now_ms)

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self.node.connection_closed(conn, now_ms)

    def link_opened(self, link_id: LinkId, now_ms: int) -> None:
        self.node.link_opened(link_id, now_ms)

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None:
        self.node.link_frame(link_id, frame, now_ms)

    def link_closed(self, link_id: LinkId, *, refused: bool, now_ms: int) -> None:
        self.node.link_closed(link_id, refused=refused, now_ms=now_ms)

    def persisted(self, token: int, now_ms: int) -> None:
        self.node.persisted(token, now_ms)

    def persist_failed(self, token: int, error: DiskError, now_ms: int) -> None:
        self.node.persist_failed(token, error, now_ms)

    def tick(self, now_ms: int) -> None:
        self.node.tick(now_ms)

    def next_deadline_ms(self) -> int:
        return self.node.next_deadline_ms()

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]:
        return self.node.process_pending(now_ms)

    def begin_shutdown(self, now_ms: int) -> None:
        self.node.begin_shutdown(now_ms)

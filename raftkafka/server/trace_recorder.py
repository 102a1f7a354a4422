"""Records a trace of a real node: the messages that it sends and receives, its events, and the changes of its replicas.

`TracedNode` wraps the node only while there is a subscriber, so tracing costs nothing at other times.

Invariants
- Tracing does not change behaviour. Every call reaches the node unchanged, and the node's effects keep their order.
- The cost is bounded. Under load only a sample of the messages is recorded (`sampling`). The others are counted and not decoded.
- The sender records a message between nodes, together with a key that matches it to its arrival at the other node.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Container, Iterable, Sequence
from typing import Any
from zlib import crc32

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import translations_of
from raftkafka.broker.effects import Flush, LinkId, NodeEffect, SendOnLink
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID
from raftkafka.broker.node import BrokerNode
from raftkafka.broker.node_port import NodePort
from raftkafka.protocol.framing import frames_of, read_request_header
from raftkafka.server.node_wrapper import NodeWrapper
from raftkafka.server.sampling import Sampling
from raftkafka.trace.event_log import EventLog, TraceLine
from raftkafka.trace.messages import Kind, Message, MessageReader
from raftkafka.trace.phrases import describe
from raftkafka.trace.replica_states import ReplicaStates

MAX_IDLE_MESSAGES = 50
"""The limit per update on idle client and replication messages, which only poll or keep a session alive."""
GROWTH_EVERY = 3
"""A busy node reports log growth only in every nth update. It reports all other replica changes in the next update."""
MAX_PARTITIONS = 60
LARGE_BYTES = 256 << 10
"""A write larger than this is not decoded, because it contains many records."""
_KEY_BYTES = 512
_NODE_NAME = re.compile(r"n\d+")

NODE_LINKS = "control/"
"""The name prefix of links that carry raftkafka's inter-node protocol. All other links carry the Kafka protocol."""


class TraceRecorder:
    """Buffers trace events for one subscriber."""

    def __init__(self, node: BrokerNode, *, without: Container[str] = (), earlier: Iterable[tuple[int, ObservedEvent]] = ()) -> None:
        """`without` contains the client ids to leave out of the trace. `earlier` are timed events from before the trace."""
        self.me = f"n{node.config.node_id}"
        self.failure: Exception | None = None
        self._node = node
        self._without = without
        self._controller_listener = node.config.controller_listener_name
        self._states = ReplicaStates(self, max_partitions=MAX_PARTITIONS)
        self.spent_s = 0.0
        """The time spent on tracing since the last update."""
        self._drained_at = time.perf_counter()
        self._sampling = Sampling()
        self._update_number = 0
        self._reader = MessageReader(self._states.topic_name)
        self._event_log = EventLog(self, self._line)
        self._clients: dict[int, str] = {}
        self._messages: list[list[Any]] = []
        self._idle: list[list[Any]] = []
        self._arrived: list[list[Any]] = []
        self._events: list[list[Any]] = []
        self._left_out = 0
        self._earlier = [[at_us, self.me, *found] for at_us, event in earlier if (found := _event_columns(event))]

    # The `TraceSource` interface.

    @property
    def now_us(self) -> int:
        """The wall clock, which all nodes on one host share."""
        return time.time_ns() // 1_000

    def nodes(self) -> Iterable[NodePort]:
        return (self._node,)

    @property
    def is_sampling(self) -> bool:
        """Whether the node is so busy that only a sample of its messages is recorded."""
        return self._sampling.is_partial

    # Recording.

    def received(self, connection: Connection, frame: memoryview) -> None:
        """Records a client's request or another node's message."""
        number, peer = id(connection), self._peer(connection, frame)
        if peer == NODE_CLIENT_ID:  # a node that is still authenticating has not sent its id yet
            del self._clients[number]
            return
        if peer in self._without:
            return
        between_nodes = connection.listener == self._controller_listener
        self._reader.joined(number, peer, between_nodes=between_nodes)
        key = key_of(frame)
        if _is_node(peer):
            self._arrived.append([self.now_us, peer, key])
            if not between_nodes and self._is_sampled(number, key):
                self._reader.expect_response(number, frame)
        elif between_nodes or self._is_sampled(number, key):
            self._add_message(peer, self.me, 0, self._reader.message(number, peer, frame))
        else:
            self._left_out += 1

    def responded(self, connection: Connection) -> None:
        """Records the responses that are about to be sent on a connection."""
        peer = self._clients.get(id(connection))
        if peer is not None and self._reader.awaits_responses(id(connection)):
            for frame in self._frames(connection.out):
                self._add_sent_message(id(connection), peer, frame, key_of(frame) if _is_node(peer) else 0)

    def closed(self, connection: Connection) -> None:
        self._reader.forget(id(connection))
        self._clients.pop(id(connection), None)

    def sent_on_link(self, link_id: LinkId, buffers: Sequence[Buffer]) -> None:
        between_nodes, peer = link_id.startswith(NODE_LINKS), _node_at(link_id)
        self._reader.joined(hash(link_id), self.me, between_nodes=between_nodes)
        for frame in self._frames(buffers):
            key = key_of(frame)
            if between_nodes or self._is_sampled(hash(link_id), key):
                self._add_sent_message(hash(link_id), peer, frame, key)
            else:
                self._left_out += 1

    def received_on_link(self, link_id: LinkId, frame: memoryview) -> None:
        self._arrived.append([self.now_us, _node_at(link_id), key_of(frame)])

    def observed(self, event: ObservedEvent) -> None:
        self._event_log.observed(self.me, event)

    def drain(self) -> dict[str, Any]:
        """Returns everything recorded since the last call as one update, and clears the buffers."""
        if self.failure is not None:
            raise self.failure
        now_us = self.now_us
        replicas = []
        with_growth = not self._sampling.is_partial or self._update_number % GROWTH_EVERY == 0
        self._update_number += 1
        began = time.perf_counter()
        self._sampling.end_interval(self.spent_s / max(0.001, began - self._drained_at))
        self.spent_s, self._drained_at = 0.0, began
        for change in self._states.changes(self.me, self._node, with_growth=with_growth):
            self._event_log.changed(change)
            replicas.append([now_us, change.subject, *change.after.as_row()])
        update = {
            "node": self.me,
            "now": now_us,
            "messages": self._messages + self._idle,
            "arrived": self._arrived,
            "events": self._events,
            "replicas": replicas,
            "leftOut": self._left_out,
            "earlier": self._earlier,
        }
        self._earlier = []
        self._messages = []
        self._idle = []
        self._arrived = []
        self._events = []
        self._left_out = 0
        return update

    # Helpers.

    def _is_sampled(self, connection: int, key: int) -> bool:
        return self._sampling.choose(key) or self._sampling.choose_as_guaranteed(connection)

    def _peer(self, connection: Connection, frame: memoryview) -> str:
        """Returns the name of the peer: `n<id>` for a node, and the client id for a client."""
        known = self._clients.get(id(connection))
        if known is None:
            node_id = connection.node_id
            known = self._clients[id(connection)] = f"n{node_id}" if node_id >= 0 else _client(frame)
        return known

    def _frames(self, buffers: Sequence[Buffer]) -> Iterable[bytes]:
        """Splits one write into frames. A large write is only counted, and yields no frames."""
        if sum(map(len, buffers)) > LARGE_BYTES:
            self._left_out += 1
            return ()
        return frames_of(b"".join(buffers))

    def _add_sent_message(self, number: int, peer: str, frame: bytes, key: int) -> None:
        self._add_message(self.me, peer, key, self._reader.message(number, self.me, frame))

    def _add_message(self, source: str, target: str, key: int, message: Message | None) -> None:
        if message is None:
            return
        if message.idle and len(self._idle) >= MAX_IDLE_MESSAGES and message.kind not in (Kind.RAFT, Kind.CONTROL):
            self._left_out += 1
            return
        rows = self._idle if message.idle else self._messages
        texts = (message.name, message.text, translations_of(message.text))
        rows.append([self.now_us, source, target, key, message.kind.value, message.is_response, message.idle, *texts])

    def _line(self, line: TraceLine) -> None:
        self._events.append([line.at_us, line.who, line.what.value, line.where, line.text, translations_of(line.text)])


def _event_columns(event: ObservedEvent) -> list[Any]:
    """Returns the category, the log, the text and its translations of an event, or nothing if it has no line in the event log."""
    description = describe(event)
    return [] if description is None else [description.what.value, description.where, description.text, translations_of(description.text)]


def _is_node(peer: str) -> bool:
    return _NODE_NAME.fullmatch(peer) is not None


def _node_at(link_id: LinkId) -> str:
    return f"n{link_id.rpartition('/')[2]}"


def key_of(frame: bytes | memoryview) -> int:
    """Returns a non-zero checksum of the frame, which is the same at the sender and the receiver."""
    return crc32(frame[:_KEY_BYTES], len(frame)) or 1


def _client(frame: memoryview) -> str:
    try:
        name = read_request_header(frame)[0].client_id
    except DecodeError:
        name = ""
    return f"client {name}" if not name or _NODE_NAME.fullmatch(name) else name


class TracedNode(NodeWrapper):
    """Wraps a node, and passes its inputs and effects to the recorders."""

    def __init__(self, node: NodePort) -> None:
        super().__init__(node)
        self.recorders: list[TraceRecorder] = []

    def _record(self, action: Callable[[TraceRecorder], None]) -> None:
        """Applies the action to each recorder. A recorder that raises is removed, and the node is not affected."""
        for recorder in list(self.recorders):
            began = time.perf_counter()
            try:
                action(recorder)
                recorder.spent_s += time.perf_counter() - began
            except Exception as error:
                recorder.failure = error
                self.recorders.remove(recorder)

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        self._record(lambda recorder: recorder.received(conn, frame))
        self.node.frame_received(conn, frame, now_ms)

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self._record(lambda recorder: recorder.closed(conn))
        self.node.connection_closed(conn, now_ms)

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None:
        self._record(lambda recorder: recorder.received_on_link(link_id, frame))
        self.node.link_frame(link_id, frame, now_ms)

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]:
        effects = self.node.process_pending(now_ms)
        self._record(lambda recorder: _record_effects(effects, recorder))
        return effects


def _record_effects(effects: Sequence[NodeEffect], recorder: TraceRecorder) -> None:
    for effect in effects:
        match effect:
            case Flush():
                recorder.responded(effect.connection)
            case SendOnLink():
                recorder.sent_on_link(effect.link_id, effect.buffers)
            case ObservedEvent():
                recorder.observed(effect)

"""Answers on purpose, for authors of clients: a node that refuses, is late, or loses the connection, when it is told to.

    Order(api_key=0, client_id="billing", times=3, error=ErrorCode.NOT_LEADER_OR_FOLLOWER, tally="/tmp/.../order-1")

`FaultInjectingNode` stands before the node and carries orders out; everything else reaches the node as it came. Only a process that was started on a
leash (`server.leash`) has one: any other node pays nothing for this, and nobody can give it an order.

Invariants
- A consumer names in a fetch session only what is new (KIP-227). It is told that its session is gone, names all partitions, and gets the
  error for each of them.
- Answers keep their order on a connection: an answer that is held back has a slot of its own before it, which ends when its time has come.
- Other nodes are never answered on purpose: what they ask is the cluster's own life.
- All orders that fit a request hold: their delays add up, the first error counts.
- "The next three" are three in the cluster, whichever nodes they come to.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import attrs

from raftkafka.base.errors import ApiError, DecodeError, DiskError, ErrorCode
from raftkafka.broker.effects import CloseConnection, Flush, LinkId, NodeEffect
from raftkafka.broker.handlers import handler
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID, SASL_KEYS
from raftkafka.broker.node_port import NodePort
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY
from raftkafka.protocol.framing import RequestHeader, encode_response, read_request_body, read_request_header
from raftkafka.protocol.registry import APIS

if TYPE_CHECKING:  # loaded when there is something to refuse
    from raftkafka.protocol.messages import fetch, produce

LOST = "the answer is lost on purpose"


@attrs.frozen(kw_only=True)
class FaultRule:
    """What is to become of the next requests that fit."""

    api_key: int
    client_id: str | None = None
    """Of whom; None for all clients."""
    skip: int = 0
    """So many that fit are answered as usual first."""
    times: int | None = None
    """How often; None until it is withdrawn."""
    error: ErrorCode | None = None
    late_ms: int = 0
    lost: bool = False
    """Whether the connection drops in place of the answer."""
    carried_out: bool = False
    """Whether the node does what it was asked before the client is told the error, or nothing."""
    tally: str
    """A file that all nodes have in common, with a byte for each request that fitted."""

    def matches(self, header: RequestHeader) -> bool:
        """Whether it speaks of such a request."""
        return header.api_key == self.api_key and self.client_id in (None, header.client_id)

    def count_match(self) -> bool:
        """Whether the request that has come now is one of its `times`, whichever node the others have come to."""
        descriptor = os.open(self.tally, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.write(descriptor, b".")
            number = os.lseek(descriptor, 0, os.SEEK_CUR)  # where this byte ends, though others write too
        finally:
            os.close(descriptor)
        return number > self.skip and (self.times is None or number <= self.skip + self.times)


@attrs.define(kw_only=True, eq=False)
class _HeldResponse:
    """An answer that does not leave yet: the slot that holds it back, its own, and what is to become of it."""

    connection: Connection
    gate: ResponseSlot
    response: ResponseSlot
    late_ms: int
    lost: bool
    replacement: bytes | None
    due_ms: int | None = None
    """Known when the node has answered."""


class FaultInjectingNode:
    """The node, with orders before it. `rules` are by their numbers."""

    def __init__(self, node: NodePort) -> None:
        self.node = node
        self.rules: dict[int, FaultRule] = {}
        self._held: list[_HeldResponse] = []
        self._effects: list[NodeEffect] = []

    # What concerns answers.

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        matching = self._matching_rules(conn, frame) if self.rules else []
        if not matching:
            self.node.frame_received(conn, frame, now_ms)
            return
        header, offset = read_request_header(frame)
        request = read_request_body(header, frame, offset)
        if header.api_key == FETCH_KEY and request.session_id and any(rule.error is not None for rule in matching):
            from raftkafka.protocol.messages import fetch

            session_not_found = fetch.FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
            conn.reserve(api_key=FETCH_KEY, now_ms=now_ms, changes=False).complete([encode_response(header, session_not_found)])
            self._effects.append(Flush(conn))
            return
        rules = [rule for rule in matching if rule.count_match()]
        if not rules:
            self.node.frame_received(conn, frame, now_ms)
            return
        error = next((rule.error for rule in rules if rule.error is not None), None)
        lost = any(rule.lost for rule in rules)
        replacement = error_response_frame(header, request, error) if error is not None else None
        gate = conn.reserve(api_key=header.api_key, now_ms=now_ms, changes=False)
        if all(rule.carried_out or (rule.error is None and not rule.lost) for rule in rules):
            self.node.frame_received(conn, frame, now_ms)
        elif header.api_key != PRODUCE_KEY or request.acks != 0:
            conn.reserve(api_key=header.api_key, now_ms=now_ms, changes=False).complete([])
        response = conn.slots[-1]
        if response is gate:  # the client wants no answer; of an error it is told by the end of its connection, as by any node
            _open(gate)
            if lost or error is not None:
                self._effects.append(CloseConnection(conn, LOST))
            return
        late_ms = sum(rule.late_ms for rule in rules)
        self._held.append(_HeldResponse(connection=conn, gate=gate, response=response, late_ms=late_ms, lost=lost, replacement=replacement))

    def process_pending(self, now_ms: int) -> Sequence[NodeEffect]:
        effects = self.node.process_pending(now_ms)
        if not self._held and not self._effects:
            return effects
        own, self._effects = self._effects, []
        waiting = []
        for held in self._held:
            if held.connection.closed:
                continue
            if held.due_ms is None and held.response.buffers is not None:
                held.due_ms = now_ms + held.late_ms
            if held.due_ms is None or held.due_ms > now_ms:
                waiting.append(held)
            elif held.lost:
                own.append(CloseConnection(held.connection, LOST))
            else:
                if held.replacement is not None:
                    held.response.buffers = [held.replacement]
                _open(held.gate)
                own.append(Flush(held.connection))
        self._held = waiting
        return [*effects, *own]

    def next_deadline_ms(self) -> int:
        return min([self.node.next_deadline_ms(), *(held.due_ms for held in self._held if held.due_ms is not None)])

    def _matching_rules(self, conn: Connection, frame: memoryview) -> list[FaultRule]:
        """The orders for such a request. What cannot be read is for the node to refuse."""
        if conn.node_id >= 0:
            return []
        try:
            header, _ = read_request_header(frame)
        except DecodeError:
            return []
        if header.api_key not in APIS or not APIS[header.api_key].supports(header.api_version):
            return []
        if header.api_key in SASL_KEYS and header.client_id == NODE_CLIENT_ID:
            return []
        return [rule for rule in self.rules.values() if rule.matches(header)]

    # Everything else is the node's.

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

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self.node.connection_closed(conn, now_ms)

    def link_opened(self, link_id: LinkId, now_ms: int) -> None:
        self.node.link_opened(link_id, now_ms)

    def link_frame(self, link_id: LinkId, frame: memoryview, now_ms: int) -> None:
        self.node.link_frame(link_id, frame, now_ms)

    def link_closed(self, link_id: LinkId, *, response_body: bool, now_ms: int) -> None:
        self.node.link_closed(link_id, response_body=response_body, now_ms=now_ms)

    def persisted(self, token: int, now_ms: int) -> None:
        self.node.persisted(token, now_ms)

    def persist_failed(self, token: int, error: DiskError, now_ms: int) -> None:
        self.node.persist_failed(token, error, now_ms)

    def tick(self, now_ms: int) -> None:
        self.node.tick(now_ms)

    def begin_shutdown(self, now_ms: int) -> None:
        self.node.begin_shutdown(now_ms)


def _open(gate: ResponseSlot) -> None:
    """What was held back moves on. The gate itself answers no request, and is counted as none."""
    gate.complete([])
    if gate in gate.connection.completed:
        gate.connection.completed.remove(gate)


def error_response_frame(header: RequestHeader, request: Any, code: ErrorCode) -> bytes:
    """The answer that refuses a whole request with this code, as its API says it."""
    if header.api_key == PRODUCE_KEY:
        return encode_response(header, _produce_error(request, code))
    if header.api_key == FETCH_KEY:
        return encode_response(header, _fetch_error(request, code))
    response_body = handler(header.api_key).error_response(request, ApiError(code, "refused on purpose"), header.api_version)
    return encode_response(header, response_body)


def _produce_error(request: produce.ProduceRequest, code: ErrorCode) -> produce.ProduceResponse:
    from raftkafka.protocol.messages import produce

    return produce.ProduceResponse(
        responses=[
            produce.TopicProduceResponse(
                name=topic.name,
                topic_id=topic.topic_id,
                partition_responses=[
                    produce.PartitionProduceResponse(index=each.index, error_code=code, base_offset=-1) for each in topic.partition_data
                ],
            )
            for topic in request.topic_data
        ]
    )


def _fetch_error(request: fetch.FetchRequest, code: ErrorCode) -> fetch.FetchResponse:
    from raftkafka.protocol.messages import fetch

    topics = [
        fetch.FetchableTopicResponse(
            topic=topic.topic,
            topic_id=topic.topic_id,
            partitions=[
                fetch.PartitionData(partition_index=each.partition, error_code=code, high_watermark=-1, records=b"")
                for each in topic.partitions
            ],
        )
        for topic in request.topics
    ]
    return fetch.FetchResponse(responses=topics)

"""Error injection for testing clients. On command, a node returns errors, delays responses or drops the connection.

    FaultRule(api_key=0, client_id="billing", times=3, error=ErrorCode.NOT_LEADER_OR_FOLLOWER, tally="/tmp/.../order-1")

`FaultInjectingNode` wraps the node and applies the rules. Everything else reaches the node unchanged. Only a process that was started with
a control socket (`server.control_socket`) has this wrapper, so other nodes pay nothing for it and cannot be given rules.

Invariants
- An incremental fetch (KIP-227) lists only the partitions that changed. So the consumer first gets FETCH_SESSION_ID_NOT_FOUND, then sends a
  full fetch, and gets the injected error for every partition.
- Responses on a connection keep their order. A delayed response waits behind an empty slot, the gate, which completes when the delay ends.
- An injected fault causes only what the real fault could cause. The idempotent batches behind a rejected one are rejected too, the requests
  behind a dropped one are dropped too, and DUPLICATE_SEQUENCE_NUMBER, which clients take as success, replaces only a success.
- Rules never apply to requests from other nodes.
- All rules that match a request apply. Their delays add up, and the first error wins.
- `skip` and `times` count requests across the whole cluster, whichever nodes receive them.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import attrs

from raftkafka.base.errors import ApiError, DecodeError, ErrorCode
from raftkafka.broker.effects import CloseConnection, Flush, NodeEffect
from raftkafka.broker.handlers import handler
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID, SASL_KEYS
from raftkafka.broker.node_port import NodePort
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY
from raftkafka.protocol.framing import (
    RequestHeader,
    encode_response,
    read_message,
    read_request_body,
    read_request_header,
    read_response_header,
)
from raftkafka.protocol.registry import APIS
from raftkafka.replication.sequence_gaps import SequenceGaps
from raftkafka.server.node_wrapper import NodeWrapper

if TYPE_CHECKING:  # imported at runtime only when an error is injected
    from raftkafka.protocol.messages import fetch, produce

SIZE_BYTES = 4
LOST = "injected fault: the response is dropped"


@attrs.frozen(kw_only=True)
class FaultRule:
    """Describes which requests to affect, and which fault to inject."""

    api_key: int
    client_id: str | None = None
    """The client id to match, or None for all clients."""
    listeners: Sequence[str] = ()
    """The listeners whose clients to match, or none for all listeners."""
    skip: int = 0
    """The number of matching requests to handle normally first."""
    times: int | None = None
    """The number of requests to affect, or None for all of them until the rule is removed."""
    error: ErrorCode | None = None
    late_ms: int = 0
    lost: bool = False
    """Whether the connection is closed instead of sending the response."""
    carried_out: bool = False
    """Whether the node executes the request even though the client gets an error or no response."""
    tally: str
    """The path of a counter file that all nodes share. Each matching request appends one byte."""

    def matches(self, header: RequestHeader, listener: str) -> bool:
        """Returns whether the rule matches a request with this header that arrived on this listener."""
        is_on_listener = not self.listeners or listener in self.listeners
        return header.api_key == self.api_key and self.client_id in (None, header.client_id) and is_on_listener

    def count_match(self) -> bool:
        """Counts a matching request in the shared counter file, and returns whether `skip` and `times` select it."""
        descriptor = os.open(self.tally, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.write(descriptor, b".")
            number = os.lseek(descriptor, 0, os.SEEK_CUR)  # the position after this byte, even if other nodes append concurrently
        finally:
            os.close(descriptor)
        return number > self.skip and (self.times is None or number <= self.skip + self.times)


@attrs.define(kw_only=True, eq=False)
class _HeldResponse:
    """A response that is held back. `gate` is the slot that blocks it, and `replacement` is the error response to send instead."""

    connection: Connection
    gate: ResponseSlot
    response: ResponseSlot
    late_ms: int
    lost: bool
    replacement: bytes | None
    claims_success_for: RequestHeader | None = None
    """The header of a Produce request whose injected error tells the client that the records are stored."""
    due_ms: int | None = None
    """The time at which to release the response. It is set when the node has completed the response."""


class FaultInjectingNode(NodeWrapper):
    """Wraps a node and applies fault rules to its clients' requests. `rules` maps each rule's number to the rule."""

    def __init__(self, node: NodePort, sequence_gaps: SequenceGaps) -> None:
        super().__init__(node)
        self._sequence_gaps = sequence_gaps
        self._broken: set[Connection] = set()
        """The connections that have lost a request, and so cannot deliver a later one."""
        self.rules: dict[int, FaultRule] = {}
        self._held: list[_HeldResponse] = []
        self._effects: list[NodeEffect] = []

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        if conn in self._broken:
            return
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
        claims_success = header.api_key == PRODUCE_KEY and error is ErrorCode.DUPLICATE_SEQUENCE_NUMBER
        if claims_success or all(rule.carried_out or (rule.error is None and not rule.lost) for rule in rules):
            self.node.frame_received(conn, frame, now_ms)
        else:
            self._withhold(conn, header, request, None if lost else error, now_ms)
        response = conn.slots[-1]
        if response is gate:  # acks=0 has no response, so the client learns of an error by a closed connection, as usual
            _open(gate)
            if lost or error is not None:
                self._effects.append(CloseConnection(conn, LOST))
            return
        late_ms = sum(rule.late_ms for rule in rules)
        held = _HeldResponse(connection=conn, gate=gate, response=response, late_ms=late_ms, lost=lost, replacement=replacement)
        held.claims_success_for = header if claims_success else None
        self._held.append(held)

    def _withhold(self, conn: Connection, header: RequestHeader, request: Any, error: ErrorCode | None, now_ms: int) -> None:
        """Keeps a request from the node, because it gets an error or, without `error`, is dropped."""
        if header.api_key != PRODUCE_KEY or request.acks != 0:
            conn.reserve(api_key=header.api_key, now_ms=now_ms, changes=False).complete([])
        if error is None:
            self._broken.add(conn)
        elif header.api_key == PRODUCE_KEY:
            for topic in request.topic_data:
                for each in topic.partition_data:
                    self._sequence_gaps.add(topic.name or bytes(topic.topic_id), each.index, each.records or b"", error)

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
                if held.replacement is not None and not _would_hide_failure(held):
                    held.response.buffers = [held.replacement]
                _open(held.gate)
                own.append(Flush(held.connection))
        self._held = waiting
        return [*effects, *own]

    def next_deadline_ms(self) -> int:
        return min([self.node.next_deadline_ms(), *(held.due_ms for held in self._held if held.due_ms is not None)])

    def _matching_rules(self, conn: Connection, frame: memoryview) -> list[FaultRule]:
        """Returns the rules that match a request. A malformed request matches none, and the node rejects it."""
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
        return [rule for rule in self.rules.values() if rule.matches(header, conn.listener)]

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self._broken.discard(conn)
        self.node.connection_closed(conn, now_ms)


def _would_hide_failure(held: _HeldResponse) -> bool:
    """Returns whether the injected error would report records as stored although the node has rejected them."""
    header = held.claims_success_for
    if header is None:
        return False
    from raftkafka.protocol.messages import produce

    frame = memoryview(b"".join(held.response.buffers or ()))[SIZE_BYTES:]
    _, offset = read_response_header(frame, PRODUCE_KEY, header.api_version)
    response, _ = read_message(produce.ProduceResponse, header.api_version, frame, offset)
    return any(each.error_code for topic in response.responses for each in topic.partition_responses)


def _open(gate: ResponseSlot) -> None:
    """Releases the response behind a gate. The gate is not a real response, so it is excluded from the request metrics."""
    gate.complete([])
    if gate in gate.connection.completed:
        gate.connection.completed.remove(gate)


def error_response_frame(header: RequestHeader, request: Any, code: ErrorCode) -> bytes:
    """Returns the encoded response that rejects a whole request with this error code, in the format of its API."""
    if header.api_key == PRODUCE_KEY:
        return encode_response(header, _produce_error(request, code))
    if header.api_key == FETCH_KEY:
        return encode_response(header, _fetch_error(request, code))
    response_body = handler(header.api_key).error_response(request, ApiError(code, "injected error"), header.api_version)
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

"""Error injection for testing clients. On command, a node returns errors, delays responses or drops the connection.

    FaultRule(api_key=0, client_id="billing", times=3, error=ErrorCode.NOT_LEADER_OR_FOLLOWER, tally="/tmp/.../order-1")

`FaultInjectingNode` wraps the node and applies the rules. Everything else reaches the node unchanged. Only a process that was started with
a control socket (`server.control_socket`) has this wrapper, so other nodes pay nothing for it and cannot be given rules.

Invariants
- An incremental fetch (KIP-227) lists only the partitions that changed. So the consumer first gets FETCH_SESSION_ID_NOT_FOUND, then sends a
  full fetch, and gets the injected error for every partition.
- An error for one topic leaves the other topics of the request to the node (`injected_errors`). Delays and drops affect whole requests.
- Responses on a connection keep their order. A delayed response waits behind an empty slot, the gate, which completes when the delay ends.
- An injected fault causes only what the real fault could cause. The idempotent batches behind a rejected one are rejected too, the requests
  behind a dropped one are dropped too, and DUPLICATE_SEQUENCE_NUMBER, which clients take as success, replaces only a success.
- Rules never apply to requests from other nodes. They apply to those of the test API (`helper_clients`) only if they name its client id.
- All rules that match a request apply. Their delays add up, and the first error for a topic wins.
- `skip` and `times` count requests across the whole cluster, whichever nodes receive them.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import attrs

from raftkafka.base import helper_clients
from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError, ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.broker.effects import CloseConnection, Flush, NodeEffect
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID, SASL_KEYS
from raftkafka.broker.node import BrokerNode
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY
from raftkafka.protocol.framing import RequestHeader, read_request_body, read_request_header
from raftkafka.protocol.registry import APIS
from raftkafka.server.node_wrapper import NodeWrapper

if TYPE_CHECKING:  # imported at runtime only when a rule exists
    from raftkafka.server.injected_errors import ClientRequest, TopicKey

LOST = "injected fault: the response is dropped"
_PARKED_CHECK_INTERVAL_MS = 5


@attrs.frozen(kw_only=True)
class FaultRule:
    """Describes which requests to affect, and which fault to inject."""

    api_key: int
    client_id: str | None = None
    """The client id to match, or None for all clients except the helpers of the test API."""
    topic: str | None = None
    """The name of a topic that a Produce or Fetch request must include. Only this topic gets the error."""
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
    resets: bool = False
    """Whether the connection of a lost request ends with a TCP reset, as after a failure of the network."""
    carried_out: bool = False
    """Whether the node executes the request even though the client gets an error or no response."""
    parks: bool = False
    """Whether the node keeps the request, and the later ones of its connection, unread until the rule is removed."""
    stale_partitions: Sequence[Sequence[Any]] = ()
    """What Metadata responses say about these partitions: the topic, the index, the leader, its epoch, the replicas and the ISR."""
    hidden_topics: Sequence[str] = ()
    """The topics that do not exist according to Metadata responses."""
    expired_offsets: Sequence[Sequence[Any]] = ()
    """Each is a topic, an index and an offset. OffsetFetch hides that offset, ListOffsets returns it, and Fetch rejects older ones."""
    tally: str
    """The path of a counter file that all nodes share. Each matching request appends one byte."""

    def matches(self, header: RequestHeader, listener: str) -> bool:
        """Returns whether the rule matches a request with this header that arrived on this listener."""
        is_on_listener = not self.listeners or listener in self.listeners
        is_from_client = header.client_id not in helper_clients.ALL if self.client_id is None else header.client_id == self.client_id
        return header.api_key == self.api_key and is_from_client and is_on_listener

    @property
    def is_used_up(self) -> bool:
        """Whether the rule has affected `times` requests."""
        return self.times is not None and os.path.exists(self.tally) and os.path.getsize(self.tally) >= self.skip + self.times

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
    """A response that is held back. `gate` is the slot that blocks it, and `alter` puts the errors into the node's response."""

    connection: Connection
    gate: ResponseSlot
    response: ResponseSlot
    late_ms: int
    lost: bool
    resets: bool
    alter: Callable[[Sequence[Buffer]], bytes] | None
    due_ms: int | None = None
    """The time at which to release the response. It is set when the node has completed the response."""


class FaultInjectingNode(NodeWrapper):
    """Wraps a node and applies fault rules to its clients' requests. `rules` maps each rule's number to the rule."""

    def __init__(self, node: BrokerNode) -> None:
        super().__init__(node)
        self._components = node.components
        self._broken: set[Connection] = set()
        """The connections that have lost a request, and so cannot deliver a later one."""
        self._parked: dict[Connection, list[bytes]] = {}
        self._parked_check_ms = 0
        """When to check whether the parked requests may continue. The removal of a rule does not wake the node."""
        self.rules: dict[int, FaultRule] = {}
        self._held: list[_HeldResponse] = []
        self._effects: list[NodeEffect] = []

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        if conn in self._broken:
            return
        if conn in self._parked:
            self._parked[conn].append(bytes(frame))
            return
        request, matching = self._match(conn, frame) if self.rules else (None, [])
        parking = [rule for rule in matching if rule.parks and rule.count_match()]
        if parking:
            self._parked[conn] = [bytes(frame)]
        elif request is not None and request.is_incremental_fetch and any(rule.error is not None for rule in matching):
            conn.reserve(api_key=FETCH_KEY, now_ms=now_ms).complete([request.session_not_found()])
            self._effects.append(Flush(conn))
        elif request is not None and (rules := [rule for rule in matching if rule.count_match()]):
            self._apply(rules, conn, request, now_ms)
        else:
            self.node.frame_received(conn, frame, now_ms)

    def _apply(self, rules: Sequence[FaultRule], conn: Connection, request: ClientRequest, now_ms: int) -> None:
        """Gives the node what it may execute of a request, and holds back the response."""
        errors, withheld = self._errors(rules, request)
        lost = any(rule.lost for rule in rules)
        is_dropped = any(rule.lost and not rule.carried_out for rule in rules)
        gate = conn.reserve(api_key=request.header.api_key, now_ms=now_ms, is_gate=True)
        if is_dropped:
            self._broken.add(conn)
        for key, index, records in request.batches_of(withheld):
            self._components.replicas.sequence_gaps.add(key, index, records, errors[key])
        if not is_dropped and (frame := request.frame_for_node(errors, withheld)) is not None:
            self.node.frame_received(conn, frame, now_ms)
        elif request.has_response:
            conn.reserve(api_key=request.header.api_key, now_ms=now_ms).complete([])
        response = conn.slots[-1]
        if response is gate:  # acks=0 has no response, so the client learns of an error by a closed connection, as usual
            _open(gate)
            if lost or errors:
                self._effects.append(CloseConnection(conn, LOST))
            return
        late_ms = sum(rule.late_ms for rule in rules)
        alter = partial(request.response_with, errors) if errors else self._change(rules, request)
        resets = any(rule.resets for rule in rules)
        self._held.append(
            _HeldResponse(connection=conn, gate=gate, response=response, late_ms=late_ms, lost=lost, resets=resets, alter=alter)
        )

    def _errors(self, rules: Sequence[FaultRule], request: ClientRequest) -> tuple[dict[TopicKey, ErrorCode], set[TopicKey]]:
        """Returns the error for each part of a request that gets one, and those of these parts that the node must not execute."""
        errors: dict[TopicKey, ErrorCode] = {}
        withheld: set[TopicKey] = set()
        for key in request.parts:
            for rule in rules:
                if rule.error is not None and rule.topic in (None, self._name_of(key)):
                    error = errors.setdefault(key, rule.error)
                    claims_success = rule.api_key == PRODUCE_KEY and error is ErrorCode.DUPLICATE_SEQUENCE_NUMBER
                    if not (rule.carried_out or claims_success):
                        withheld.add(key)
        return errors, withheld

    def _change(self, rules: Sequence[FaultRule], request: ClientRequest) -> Callable[[Sequence[Buffer]], bytes] | None:
        """Returns the function that alters the metadata or the offsets in a response, if a rule asks for that."""
        from raftkafka.server.injected_metadata import altered_metadata
        from raftkafka.server.injected_offsets import altered_offsets

        expired = {(topic, index): offset for rule in rules for topic, index, offset in rule.expired_offsets}
        if expired:
            return partial(altered_offsets, request, expired=expired, name_of=self._name_of)
        stale_partitions = [partition for rule in rules for partition in rule.stale_partitions]
        hidden_topics = {topic for rule in rules for topic in rule.hidden_topics}
        if stale_partitions or hidden_topics:
            return partial(altered_metadata, request, stale_partitions=stale_partitions, hidden_topics=hidden_topics)
        return None

    def _name_of(self, key: TopicKey) -> str:
        """Returns the name of a topic, or an empty string for an id that this node does not know."""
        if isinstance(key, str):
            return key
        topic = self._components.services.image.topics.by_id.get(TopicId(key))
        return "" if topic is None else topic.name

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
                own.append(CloseConnection(held.connection, LOST, resets=held.resets))
            else:
                if held.alter is not None:
                    held.response.buffers = [held.alter(held.response.buffers or ())]
                _open(held.gate)
                own.append(Flush(held.connection))
        self._held = waiting
        return [*effects, *own]

    def tick(self, now_ms: int) -> None:
        self.node.tick(now_ms)
        self._parked_check_ms = now_ms + _PARKED_CHECK_INTERVAL_MS
        if self._parked and not any(rule.parks for rule in self.rules.values()):
            parked, self._parked = self._parked, {}
            for conn, frames in parked.items():
                for frame in frames:
                    self.frame_received(conn, memoryview(frame), now_ms)

    def next_deadline_ms(self) -> int:
        deadlines_ms = [self.node.next_deadline_ms(), *(held.due_ms for held in self._held if held.due_ms is not None)]
        if self._parked:
            deadlines_ms.append(self._parked_check_ms)
        return min(deadlines_ms)

    def _match(self, conn: Connection, frame: memoryview) -> tuple[ClientRequest | None, list[FaultRule]]:
        """Returns a request and the rules that match it. A malformed request matches none, and the node rejects it."""
        from raftkafka.server.injected_errors import ClientRequest
        from raftkafka.server.injected_share_errors import SHARE_KEYS, ShareRequest

        try:
            header, offset = read_request_header(frame)
            is_from_node = conn.node_id >= 0 or (header.api_key in SASL_KEYS and header.client_id == NODE_CLIENT_ID)
            if is_from_node or header.api_key not in APIS or not APIS[header.api_key].supports(header.api_version):
                return None, []
            rules = [rule for rule in self.rules.values() if rule.matches(header, conn.listener) and not rule.is_used_up]
            if not rules:
                return None, []
            request = ClientRequest(header, read_request_body(header, frame, offset), frame)
        except DecodeError:
            return None, []
        if header.api_key in SHARE_KEYS:
            request = ShareRequest(header, request.body, frame, self._components.services.share.leader.sessions.of_connection(conn))
        rules = [rule for rule in rules if rule.error is None or request.can_get(rule.error)]
        names = set(map(self._name_of, request.topics(self._components.replicas.fetch_sessions)))
        return request, [rule for rule in rules if rule.topic is None or rule.topic in names]

    def connection_closed(self, conn: Connection, now_ms: int) -> None:
        self._broken.discard(conn)
        self._parked.pop(conn, None)
        self.node.connection_closed(conn, now_ms)


def _open(gate: ResponseSlot) -> None:
    """Releases the response behind a gate. The gate is not a real response, so it is excluded from the request metrics."""
    gate.complete([])
    if gate in gate.connection.completed:
        gate.connection.completed.remove(gate)

"""The node's view of an inbound connection: the identity of the peer, and the queue of pending responses.

Invariants
- Responses are sent in request order, even if they complete in another order, because each request reserves a slot when it arrives.
  Inter-broker requests (`is_peer`) are the exception: their responses are sent as they complete.
- A request without a response (Produce with acks=0) reserves no slot.
- `pending_request_bytes` is the total size of the requests without a response. The runtime pauses reading when it grows too large.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.broker.network.authentication_state import SaslState

UNLIMITED_BYTES = 1 << 62
ANONYMOUS = "User:ANONYMOUS"


class ResponseSlot:
    """The position of one response in its connection's queue. `buffers` is None until the response is ready.

    A *gate* belongs to no request: fault injection uses it to hold back the responses behind it. `api_key` and `arrived_ms` are kept for
    `metrics.request_counts`.
    """

    __slots__ = ("api_key", "arrived_ms", "buffers", "connection", "is_gate", "request_bytes")

    api_key: int
    arrived_ms: int
    is_gate: bool
    request_bytes: int

    def __init__(self, connection: Connection) -> None:
        """`Connection.reserve` sets the remaining attributes."""
        self.connection = connection
        self.buffers: Sequence[Buffer] | None = None

    def complete(self, buffers: Sequence[Buffer]) -> None:
        """Stores the response, and moves all responses that can be sent now to the connection's output."""
        assert self.buffers is None, "a response was completed twice"
        self.buffers = buffers
        connection = self.connection
        slots = connection.slots
        if connection.is_peer:  # Its responses need no order, so this one moves to the head of the queue.
            slots.remove(self)
            slots.appendleft(self)
        while slots and (ready := slots[0].buffers) is not None:
            slot = slots.popleft()
            connection.pending_request_bytes -= slot.request_bytes
            if not connection.closed:
                connection.out.extend(ready)
                connection.completed.append(slot)


@attrs.define(eq=False, repr=False, kw_only=True)
class Connection:
    """One inbound connection. The runtime sends and clears `out` when it gets a `Flush` effect. `handle` is for the runtime's own use."""

    listener: str
    peer: str
    number: int = 0
    """The position of this connection among those that its listener has accepted."""
    client_host: str = attrs.field(init=False)
    """The client's address as Kafka's tools show it, for example `/127.0.0.1`."""
    principal: str = ANONYMOUS
    """The authenticated principal."""
    node_id: NodeId = NO_NODE
    """The node at the other end, once the runtime has identified it (`peer_identity.py`)."""
    handle: object = None
    room: Callable[[], int] = lambda: UNLIMITED_BYTES
    """Returns how many record bytes a response may hold now. The runtime lowers this for a client that does not read its responses."""
    on_authenticated: Callable[[], None] = lambda: None
    """Tells the runtime that the client has authenticated and may now send larger requests."""
    sasl: SaslState | None = None
    """The SASL state, or None if the listener does not use SASL (`authentication.py`)."""
    out: list[Buffer] = attrs.field(factory=list)
    completed: list[ResponseSlot] = attrs.field(factory=list)
    """The slots whose responses are in `out` and have not been counted in the metrics yet."""
    pending_request_bytes: int = 0
    slots: deque[ResponseSlot] = attrs.field(factory=deque)
    closed: bool = False
    flush_scheduled: bool = False
    muted: bool = False
    """Whether the runtime must pause reading from this connection (`quota/muted_connections.py`)."""
    is_held: bool = False
    """Whether requests are waiting for the broker's session to be renewed (`requests/held_requests.py`). The runtime pauses reading
    then.
    """
    is_follower: bool = False
    """Whether a follower fetches on this connection. Client quotas do not apply to it."""
    is_peer: bool = False
    """Whether another broker sends requests on this connection. It accepts responses in any order (`inter_broker_client.py`)."""

    def __attrs_post_init__(self) -> None:
        self.client_host = f"/{self.peer.rpartition(':')[0]}"

    def reserve(self, *, api_key: int, now_ms: int, is_gate: bool = False, request_bytes: int = 0) -> ResponseSlot:
        """Appends a slot to the response queue. `request_bytes` is the memory that the request holds until its response is sent."""
        slot = ResponseSlot(self)
        slot.api_key = api_key
        slot.arrived_ms = now_ms
        slot.is_gate = is_gate
        slot.request_bytes = request_bytes
        self.pending_request_bytes += request_bytes
        self.slots.append(slot)
        return slot

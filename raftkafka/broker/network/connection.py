"""An inbound connection as the node sees it: who it is, and the responses that are owed to it in order.

Invariants
- Responses leave in the order of their requests, whichever completes first: a slot is reserved when the request arrives. Another broker's
  requests (`is_peer`) are answered as they complete.
- A request without a response (Produce with acks=0) reserves no slot.
- `owed_bytes` is the size of the requests that are kept until they are answered: who makes it too large is not read from for a while.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

from raftkafka.base.disk import Buffer
from raftkafka.base.ids import NO_NODE
from raftkafka.broker.network.authentication_state import Login

UNLIMITED_BYTES = 1 << 62
ANONYMOUS = "User:ANONYMOUS"


class ResponseSlot:
    """The place of one response in its connection's order; `buffers` is None until it is known. `changes`: the request may change something
    that the next ones ask for. Its API key and arrival are there to be counted (`metrics.request_counts`)."""

    __slots__ = ("api_key", "arrived_ms", "buffers", "changes", "connection", "request_bytes")

    api_key: int
    arrived_ms: int
    changes: bool
    request_bytes: int

    def __init__(self, connection: Connection) -> None:
        """What else there is to know of the request is set by `Connection.reserve`."""
        self.connection = connection
        self.buffers: Sequence[Buffer] | None = None

    def complete(self, buffers: Sequence[Buffer]) -> None:
        """Fills the slot and moves every response that is now in turn to the connection's output."""
        assert self.buffers is None, "a response was completed twice"
        self.buffers = buffers
        if self.connection.is_peer:
            self.connection.move_out(self)
        else:
            self.connection.move_ready()


class Connection:
    """One inbound connection. The shell reads `out` on `Flush` and clears it; `handle` belongs to the shell."""

    __slots__ = (
        "answered",
        "client_host",
        "closed",
        "handle",
        "is_follower",
        "is_held",
        "is_peer",
        "let_in",
        "listener",
        "login",
        "muted",
        "node_id",
        "out",
        "owed_bytes",
        "peer",
        "principal",
        "room",
        "slots",
        "touched",
        "uses_librdkafka",
    )

    def __init__(
        self,
        *,
        listener: str,
        peer: str,
        handle: object = None,
        room: Callable[[], int] = lambda: UNLIMITED_BYTES,
        let_in: Callable[[], None] = lambda: None,
    ) -> None:
        self.listener = listener
        self.peer = peer
        self.client_host = f"/{peer.rpartition(':')[0]}"
        """As Kafka's tools show it: `/127.0.0.1`."""
        self.principal = ANONYMOUS
        """Whose connection it is, as it has proved."""
        self.node_id = NO_NODE
        """The node at the other end, once the shell has identified it (`broker.peer_identity`)."""
        self.handle = handle
        self.room = room
        """How many bytes of records an answer may hold now, as the shell says: little to who does not take what it has asked for."""
        self.let_in = let_in
        """Tells the shell that whoever is there has logged in: from now on it may send more at a time."""
        self.login: Login | None = None
        """Where somebody has to log in (`broker.logins`)."""
        self.out: list[Buffer] = []
        self.answered: list[ResponseSlot] = []
        """Whose responses are in `out` and not counted yet."""
        self.owed_bytes = 0
        self.slots: deque[ResponseSlot] = deque()
        self.closed = False
        self.touched = False
        self.muted = False
        """Whether the shell is to read nothing more from it, for now (`broker.muted`)."""
        self.is_held = False
        """Whether its requests wait for the broker's session (`broker.held_requests`); the shell reads no more from it meanwhile."""
        self.is_follower = False
        """Whether another broker fetches on it: no quota holds for that."""
        self.is_peer = False
        """Whether another broker asks on it, which takes the answers in any order (`peer_requests`)."""
        self.uses_librdkafka = False
        """Whether the client has said so (KIP-511)."""

    def reserve(self, *, api_key: int, now_ms: int, changes: bool = True, request_bytes: int = 0) -> ResponseSlot:
        """A slot behind all that are waiting. `request_bytes`: how much is kept of the request until it is answered."""
        slot = ResponseSlot(self)
        slot.api_key = api_key
        slot.arrived_ms = now_ms
        slot.changes = changes
        slot.request_bytes = request_bytes
        self.owed_bytes += request_bytes
        self.slots.append(slot)
        return slot

    def move_out(self, slot: ResponseSlot) -> None:
        """Moves a response to `out` whose turn it need not be."""
        self.slots.remove(slot)
        self.owed_bytes -= slot.request_bytes
        if not self.closed and slot.buffers is not None:
            self.out.extend(slot.buffers)
            self.answered.append(slot)

    def move_ready(self) -> None:
        """Moves the completed head of the waiting responses to `out`."""
        slots = self.slots
        while slots and slots[0].buffers is not None:
            slot = slots.popleft()
            self.owed_bytes -= slot.request_bytes
            buffers = slot.buffers
            assert buffers is not None
            if not self.closed:
                self.out.extend(buffers)
                self.answered.append(slot)

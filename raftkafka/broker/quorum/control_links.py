"""The connections between nodes on the controller listener: dialing, identification and failure detection.

Every node dials every other voter, including voters that are added later. A node that knows no voter, or has known no leader for a while,
dials its *contacts* (`controller.quorum.bootstrap.servers`) to learn their node ids. A node sends a message on its own outbound link if
that is open. Otherwise, for example to an observer, it uses the connection that the other node opened last. (A node that knows this one by
two addresses may have opened two.) Both sides begin with `Hello`.

Invariants
- A message is processed only after its sender has sent `Hello` with this cluster's id.
- A refused connection is a hint that the process has crashed (`unreachable`). The hint is ignored while that node has an inbound connection
  to this one, because then it is alive and only its port is blocked. When a link closes, the node is dialed again at once to find out.
- Of two processes with one node id, the one whose connection was accepted later is the current one. The other can neither introduce itself
  nor register on its old connection. If it is alive after all, it dials again.
- A node that was just dialed is dialed again only after a backoff, so a peer that closes every connection cannot cause a busy loop.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import attrs

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import observed
from raftkafka.broker.effects import CloseLink, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.quorum.control_frames import NO_EPOCH, ControlMessage, Hello, decode_control_with_epoch, encode_control
from raftkafka.metadata.control_messages import RegisterBroker

REDIAL_BACKOFF_MS = 100
CONTACT_DELAY_MS = 3_000
"""How long a node waits for a leader among its known voters before it dials the contacts."""
LINK_PREFIX = "control/"
PROBE_PREFIX = "probe/"
CONTACT_PREFIX = "contact/"


def leads_to_controller_listener(link_id: LinkId) -> bool:
    """Returns whether a link connects to a controller listener. All other links connect to broker listeners."""
    return link_id.startswith((LINK_PREFIX, PROBE_PREFIX, CONTACT_PREFIX))


@attrs.define(eq=False)
class _Link:
    """The outbound link to one voter or contact."""

    link_id: LinkId
    host: str
    port: int
    open: bool = False
    dialing: bool = False
    opened_ms: int = 0
    redial_at_ms: int = NEVER_MS
    incarnation_id: bytes = b""
    """The process that last responded on this link."""
    refused: bool = False
    """Whether the last dial was refused."""
    wanted: bool = True
    """Whether to dial again when the link closes. It is false for a node that is no longer a voter."""

    @property
    def is_idle(self) -> bool:
        """Whether the link is closed, with no dial in progress or scheduled."""
        return not self.open and not self.dialing and self.redial_at_ms == NEVER_MS


@attrs.define(kw_only=True)  # not frozen: one is created per message, and a frozen class is twice as slow to construct
class Received:
    """A received message with its sender and correlation id."""

    source: NodeId
    message: ControlMessage
    correlation_id: int
    incarnation_id: bytes
    """The process that sent the message."""
    controller_epoch: int
    """The Raft epoch in which a request was sent, or `NO_EPOCH`."""


@attrs.define(eq=False, repr=False, kw_only=True)
class ControlLinks:
    """The node's connections to its peers. When a peer restarts, `restarted` is called with the incarnation id of its old process."""

    _hello: Hello
    _peers: Mapping[NodeId, tuple[str, int]]
    _contact_addresses: Sequence[tuple[str, int]] = attrs.field(default=(), alias="contacts")
    _learned: Callable[[NodeId], None] = lambda node_id: None
    _emit: Callable[[NodeEffect], None]
    _schedule_flush: Callable[[Connection], None]
    _restarted: Callable[[NodeId, bytes], None]
    _unreachable: Callable[[NodeId], None]
    _connected: Callable[[NodeId], None] = lambda node_id: None
    _redial_backoff_ms: int = REDIAL_BACKOFF_MS
    _admits: Callable[[Connection], bool] = lambda connection: True
    """Returns whether a connection's principal may act as a node. The cluster id proves nothing, because clients know it too."""
    _links: dict[NodeId, _Link] = attrs.field(factory=dict)
    _by_link_id: dict[LinkId, NodeId] = attrs.field(factory=dict)
    _contacts: dict[LinkId, _Link] = attrs.field(init=False, factory=dict)
    _inbound: dict[Connection, Hello] = attrs.field(factory=dict)
    _connection_of: dict[NodeId, Connection] = attrs.field(factory=dict)
    _incarnations: dict[NodeId, bytes] = attrs.field(factory=dict)
    _newest_connection_numbers: dict[NodeId, int] = attrs.field(factory=dict)
    _probing: dict[NodeId, None] = attrs.field(factory=dict)
    _redial_ms: int = NEVER_MS

    def __attrs_post_init__(self) -> None:
        for node_id, (host, port) in sorted(self._peers.items()):
            self._add(node_id, host, port)
        for number, (host, port) in enumerate(self._contact_addresses):
            link_id = LinkId(f"{CONTACT_PREFIX}{number}")
            self._contacts[link_id] = _Link(link_id, host, port)

    @property
    def incarnation_id(self) -> bytes:
        """The id of this process. The broker registration uses the same id."""
        return self._hello.incarnation_id

    owns = staticmethod(leads_to_controller_listener)

    def node_of(self, link_id: LinkId) -> NodeId | None:
        """Returns the node at the other end of a link, or None for a contact whose id is not known yet."""
        if link_id.startswith(CONTACT_PREFIX):
            return None
        return _node_named_by(link_id)

    def start(self, voters: Mapping[NodeId, tuple[str, int]], now_ms: int) -> None:
        """Dials all other voters, both those from the config and those stored on disk. Dials the contacts if there are none."""
        for node_id, (host, port) in sorted(voters.items()):
            self._add(node_id, host, port)
        for link in self._links.values():
            self._dial(link)
        if self._links:
            self.leader_changed(None, now_ms)
        else:
            for contact in self._contacts.values():
                self._dial(contact)

    def leader_changed(self, leader_id: NodeId | None, now_ms: int) -> None:
        """Schedules dialing the contacts when no leader is known, and cancels it when one is."""
        for contact in self._contacts.values():
            if not contact.open and not contact.dialing:
                contact.redial_at_ms = now_ms + CONTACT_DELAY_MS if leader_id is None else NEVER_MS
                self._redial_ms = min(self._redial_ms, contact.redial_at_ms)

    def voters_changed(self, peers: Mapping[NodeId, tuple[str, int]]) -> None:
        """Dials the new voters and those whose address has changed. The link to a removed voter stays until it closes."""
        for node_id, link in self._links.items():
            link.wanted = node_id in peers
        for node_id, (host, port) in sorted(peers.items()):
            known = self._links.get(node_id)
            if known is not None and (known.host, known.port) == (host, port):
                if known.is_idle:  # its link closed while it was not a voter
                    self._dial(known)
                continue
            if known is not None:
                self._emit(CloseLink(known.link_id))
            self._add(node_id, host, port)
            if node_id in self._links:
                self._dial(self._links[node_id])

    def _add(self, node_id: NodeId, host: str, port: int) -> None:
        if node_id != self._hello.node_id:
            self._links[node_id] = _Link(LinkId(f"{LINK_PREFIX}{node_id}"), host, port)
            self._by_link_id[self._links[node_id].link_id] = node_id

    def send(self, to: NodeId, message: ControlMessage, correlation_id: int = 0, *, controller_epoch: int = NO_EPOCH) -> bool:
        """Sends a message on the outbound link, or else on the inbound connection. Returns False if neither is open."""
        link = self._links.get(to)
        if link is not None and link.open:
            frame = encode_control(message, correlation_id=correlation_id, controller_epoch=controller_epoch)
            self._emit(SendOnLink(link.link_id, (frame,)))
            return True
        connection = self._connection_of.get(to)
        if connection is None:
            return False
        self._write(connection, encode_control(message, correlation_id=correlation_id, controller_epoch=controller_epoch))
        return True

    def link_opened(self, link_id: LinkId, now_ms: int) -> None:
        """Sends `Hello` on a new link. A probe is closed again instead, because connecting has shown that the process is alive."""
        node_id = self.node_of(link_id)
        if node_id is not None:
            self._connected(node_id)
        if link_id.startswith(PROBE_PREFIX):
            self._probing.pop(_node_named_by(link_id), None)
            self._emit(CloseLink(link_id))
            return
        link = self._link(link_id)
        link.open = True
        link.dialing = False
        link.refused = False
        link.opened_ms = now_ms
        self._emit(SendOnLink(link_id, (encode_control(self._hello),)))

    def link_closed(self, link_id: LinkId, *, refused: bool, now_ms: int) -> NodeId | None:
        """Handles a link that closed or failed to connect. Returns the node at its other end if the link had been open."""
        if link_id.startswith(PROBE_PREFIX):
            self._probing.pop(_node_named_by(link_id), None)
            if refused:
                self._refused(_node_named_by(link_id))
            return None
        node_id = self._by_link_id.get(link_id)
        link = self._link(link_id)
        was_open = link.open
        link.open = False
        link.dialing = False
        link.refused = refused
        if refused and node_id is not None:
            self._refused(node_id)
        if link.wanted and was_open and now_ms >= link.opened_ms + self._redial_backoff_ms:
            self._dial(link)
        elif link.wanted:
            link.redial_at_ms = now_ms + self._redial_backoff_ms
            self._redial_ms = min(self._redial_ms, link.redial_at_ms)
        return node_id if was_open else None

    def _refused(self, node_id: NodeId) -> None:
        if node_id not in self._connection_of:
            self._unreachable(node_id)

    def link_frame(self, link_id: LinkId, frame: memoryview) -> Received | None:
        """Handles a frame on an outbound link. Returns the message, unless it belongs to the handshake."""
        message, correlation_id, controller_epoch = decode_control_with_epoch(frame)
        node_id = self._by_link_id.get(link_id)
        if node_id is None:
            if link_id in self._contacts:  # otherwise the contact is already identified, and this frame arrived before its link closed
                self._on_contact_hello(link_id, message)
            return None
        if isinstance(message, Hello):
            self._check(message, node_id)
            self._links[node_id].incarnation_id = message.incarnation_id
            return None
        return Received(
            source=node_id,
            message=message,
            correlation_id=correlation_id,
            incarnation_id=self._links[node_id].incarnation_id,
            controller_epoch=controller_epoch,
        )

    def connection_frame(self, connection: Connection, frame: memoryview) -> Received | None:
        """Handles a frame on an inbound connection. Returns the message, unless it is `Hello`."""
        message, correlation_id, controller_epoch = decode_control_with_epoch(frame)
        if isinstance(message, Hello):
            self._on_hello(connection, message)
            return None
        hello = self._inbound.get(connection)
        if hello is None:
            raise PeerError("a node sent a message before its Hello")
        if isinstance(message, RegisterBroker):
            self._reject_replaced_process(connection, hello)
        # The connection of an exited process may have displaced this one, and closed since.
        self._connection_of.setdefault(hello.node_id, connection)
        return Received(
            source=hello.node_id,
            message=message,
            correlation_id=correlation_id,
            incarnation_id=hello.incarnation_id,
            controller_epoch=controller_epoch,
        )

    def connection_closed(self, connection: Connection) -> NodeId | None:
        """Handles a closed inbound connection. Returns the node that had opened it, unless that node has another one."""
        hello = self._inbound.pop(connection, None)
        if hello is None or self._connection_of.get(hello.node_id) is not connection:
            return None
        del self._connection_of[hello.node_id]
        for other, other_hello in self._inbound.items():
            if other_hello == hello and not other.closed:
                self._connection_of[hello.node_id] = other
        if hello.node_id in self._connection_of:
            return None
        link = self._links.get(hello.node_id)
        if link is not None and link.refused and link.wanted and not link.dialing:
            self._dial(link)  # the refused dial was ignored because this connection was open
        return hello.node_id

    def is_connected(self, node_id: NodeId) -> bool:
        """Whether the connections to and from a voter are both open."""
        link = self._links.get(node_id)
        return link is not None and link.open and node_id in self._connection_of

    def probe(self, node_id: NodeId, host: str, port: int) -> None:
        """Checks whether an observer still listens, and calls `unreachable` if it does not. Only one probe per node runs at a time."""
        if node_id in self._probing:
            return
        self._probing[node_id] = None
        self._emit(OpenLink(LinkId(f"{PROBE_PREFIX}{node_id}"), host, port))

    def dials(self, node_id: NodeId) -> bool:
        """Returns whether this node keeps a link to the given node, so that no probe is needed."""
        link = self._links.get(node_id)
        return link is not None and link.wanted

    def tick(self, now_ms: int) -> None:
        """Dials the links whose backoff has ended."""
        if now_ms < self._redial_ms:
            return
        links = (*self._links.values(), *self._contacts.values())
        for link in links:
            if now_ms >= link.redial_at_ms:
                self._dial(link)
        self._redial_ms = min((link.redial_at_ms for link in links), default=NEVER_MS)

    def next_deadline_ms(self) -> int:
        return self._redial_ms

    def _dial(self, link: _Link) -> None:
        link.dialing, link.redial_at_ms = True, NEVER_MS
        self._emit(OpenLink(link.link_id, link.host, link.port))

    def _link(self, link_id: LinkId) -> _Link:
        node_id = self._by_link_id.get(link_id)
        return self._contacts[link_id] if node_id is None else self._links[node_id]

    def _on_contact_hello(self, link_id: LinkId, message: ControlMessage) -> None:
        """Handles a contact's `Hello`, and replaces the contact link with a link to the node that it identifies."""
        if not isinstance(message, Hello):
            raise PeerError("a bootstrap server sent a message before its Hello")
        if message.node_id != self._hello.node_id:
            self._check(message, None)
        contact = self._contacts.pop(link_id)
        self._emit(CloseLink(link_id))
        if message.node_id == self._hello.node_id:
            return  # the bootstrap servers include this node's own address
        if message.node_id not in self._links:
            self._add(message.node_id, contact.host, contact.port)
            self._dial(self._links[message.node_id])
        self._learned(message.node_id)

    def _on_hello(self, connection: Connection, hello: Hello) -> None:
        """Identifies an inbound connection, and reports a restart if the node has a new process.

        Late or repeated copy: If a newer process of the node has connected since this connection was accepted, the connection is closed. So
        the `Hello` of an exited process does not get its successor fenced. Another `Hello` of the same process is not a restart.
        """
        if not self._admits(connection):
            raise PeerError(f"{connection.principal} is not authorized to act as node {hello.node_id}; add it to super.users")
        self._check(hello, None)
        self._reject_replaced_process(connection, hello)
        node_id = hello.node_id
        self._newest_connection_numbers[node_id] = max(connection.number, self._newest_connection_numbers.get(node_id, 0))
        self._inbound[connection] = hello
        self._connection_of[node_id] = connection
        before = self._incarnations.get(node_id)
        self._incarnations[node_id] = hello.incarnation_id
        if before is not None and before != hello.incarnation_id:
            self._emit(observed("peer-restarted", node=node_id))
            self._restarted(node_id, before)
        self._connected(node_id)
        self._write(connection, encode_control(self._hello))

    def _reject_replaced_process(self, connection: Connection, hello: Hello) -> None:
        """Raises `PeerError`, which closes the connection, if another process has connected with the same node id since it was accepted."""
        is_old_connection = connection.number < self._newest_connection_numbers.get(hello.node_id, 0)
        if is_old_connection and hello.incarnation_id != self._incarnations[hello.node_id]:
            raise PeerError(f"a newer process of node {hello.node_id} has connected")

    def _check(self, hello: Hello, expected: NodeId | None) -> None:
        if hello.cluster_id != self._hello.cluster_id:
            raise PeerError(
                f"node {hello.node_id} belongs to cluster {hello.cluster_id}, but this node belongs to {self._hello.cluster_id}"
            )
        if hello.node_id == self._hello.node_id:
            raise PeerError(f"another process also uses node id {hello.node_id}")
        if expected is not None and hello.node_id != expected:
            raise PeerError(f"node {hello.node_id} responded at the address of node {expected}")

    def _write(self, connection: Connection, frame: bytes) -> None:
        if not connection.closed:
            connection.out.append(frame)
            self._schedule_flush(connection)


def _node_named_by(link_id: LinkId) -> NodeId:
    return NodeId(int(link_id.rpartition("/")[2]))

"""Accepts inbound connections within the connection limits, and passes their frames to the node.

Invariants
- A connection counts towards the limits from the moment it is accepted until its stream ends.
- Connections and the node's own links together never exceed `max_connections + max_beyond_limits`.
- The node learns of a connection only after it is admitted, and learns of its end exactly once.
- Clients can never lock other nodes out. A connection above a limit is admitted provisionally, and stays open only if its first request
  identifies a node. When there is no more room, the oldest provisional connection is closed.
- A node is identified by its requests, not by its address. Its connections do not count towards the per-address limit.
- A length that a peer merely claims allocates nothing. Memory use follows the bytes received and the responses that are pending.
"""

from __future__ import annotations

import contextlib
import errno
import socket
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, Protocol

import attrs
import trio

from raftkafka.base.errors import DecodeError, PeerError
from raftkafka.base.ids import NodeId
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.peer_identity import NotAPeer
from raftkafka.broker.quota.connection_limits import ADMITTED, Admission
from raftkafka.operating_system import address_to_bind, port_owner_command
from raftkafka.server.driver import NodeDriver
from raftkafka.server.faults import CLIENTS, Faults
from raftkafka.server.log import ServerLog
from raftkafka.server.settings import ListenerAddress, ServerSettings
from raftkafka.server.stream import BufferPool, FrameStream, SlowStreamQueue, Unsent

if TYPE_CHECKING:  # imported at runtime only if configured
    from raftkafka.server.tls import ListenerTls, TlsSocket

SWEEP_SECONDS = 1.0
ACCEPTS_PER_TURN = 32
MAX_OUTPUT_PER_TURN = 64 * 1024
"""A connection yields to the others after generating this many response bytes, because large responses take long to build."""
MAX_CLOSING_LATER = 100
"""The maximum number of rejected connections whose closing is delayed. Above this, the oldest is closed immediately."""
OUT_OF_DESCRIPTORS_PAUSE_SECONDS = 0.1
RESPONSES_IN_FREE_MEMORY = 16
"""One response may use at most the free send memory divided by this number."""
SMALL_RESPONSE_BYTES = 64 * 1024
HANDSHAKE_SECONDS = 10

Identify = Callable[[Connection, memoryview], NodeId | NotAPeer]
"""Determines from a request whether another node sent it (`broker.network.peer_identity`)."""


class AdmissionControl(Protocol):
    """The node's decision on whether to admit a connection (`broker.quota.connection_limits`)."""

    def admit(self, address: str, *, listener: str, open_count: int, open_from_address: int, now_ms: int) -> Admission: ...


class ListenError(Exception):
    """A listener cannot be opened. The message names the listener, the reason and the remedy."""


class InboundConnection:
    """An accepted connection and its stream. It is the `FrameSink` that passes received frames to the node."""

    __slots__ = (
        "_counted",
        "_driver",
        "_is_serial",
        "_max_pending_bytes",
        "_max_pending_requests",
        "_pause_above_bytes",
        "_unsent_now",
        "connection",
        "is_client",
        "now_ms",
        "remote_host",
        "screen",
        "stream",
    )

    def __init__(
        self, *, driver: NodeDriver, connection: Connection, stream: FrameStream, settings: ServerSettings, remote_host: str
    ) -> None:
        self.connection = connection
        self.stream = stream
        self.remote_host = remote_host
        self.is_client = False
        self.screen: Callable[[InboundConnection, memoryview], bool] | None = None
        """Inspects each request before the node does, until the peer is identified. It returns False to drop the request."""
        self.now_ms = driver.now_ms
        self._driver = driver
        self._pause_above_bytes = settings.pause_above_bytes
        self._max_pending_requests = settings.max_pending_requests
        self._max_pending_bytes = settings.max_pending_bytes
        self._is_serial = settings.serves_one_request_at_a_time
        self._counted = 0
        self._unsent_now = 0

    def frame(self, frame: memoryview, now_ms: int) -> bool:
        if self.screen is not None and not self.screen(self, frame):
            return True
        connection = self.connection
        try:
            self._driver.node.frame_received(connection, frame, now_ms)
        except (DecodeError, PeerError):
            raise
        except BaseException:
            self._driver.failed = True
            raise
        if self._is_serial and self._awaits_response():
            return False
        out = connection.out
        if len(out) != self._counted:
            self._unsent_now += sum(map(len, out[self._counted :]))
            self._counted = len(out)
            return self._unsent_now < MAX_OUTPUT_PER_TURN and not connection.muted
        return (
            len(connection.slots) < self._max_pending_requests
            and connection.pending_request_bytes <= self._max_pending_bytes
            and not connection.muted
        )

    def turn_ended(self, now_ms: int) -> None:
        self._counted = self._unsent_now = 0
        self._driver.process_pending(now_ms)
        if self.connection.is_follower:
            self.stream.slow_queue = None  # never throttle a follower, because every acks=all producer waits for its fetches

    def must_pause(self) -> bool:
        connection = self.connection
        return (
            connection.muted
            or connection.is_held
            or self.stream.unsent_bytes > self._pause_above_bytes
            or len(connection.slots) >= self._max_pending_requests
            or connection.pending_request_bytes > self._max_pending_bytes
            or (self._is_serial and self._awaits_response())
        )

    def _awaits_response(self) -> bool:
        """Other brokers are exempt, because they send independent requests over one connection."""
        connection = self.connection
        return bool(connection.slots) and not (connection.is_peer or connection.is_follower)


@attrs.define(kw_only=True, eq=False)
class ProvisionalConnection:
    """A connection above a limit. It stays open only if it turns out to come from another node."""

    admission: Admission
    since_ms: int
    failed: bool = False
    """Whether the peer turned out to be a client. The connection is then closed after `admission.close_after_ms`."""


@attrs.define(eq=False, repr=False, kw_only=True)
class Listeners:
    """All listeners of a broker, and their accepted connections."""

    _driver: NodeDriver
    _settings: ServerSettings
    _pool: BufferPool
    _nursery: trio.Nursery
    _log: ServerLog
    _faults: Faults
    _identify: Identify
    _admission_control: AdmissionControl | None = None
    _tls: ListenerTls | None = None

    connections: dict[InboundConnection, None] = attrs.field(factory=dict)
    _link_count: int = 0
    _provisional: dict[InboundConnection, ProvisionalConnection] = attrs.field(factory=dict)
    """The connections above a limit that have not yet identified themselves as nodes, oldest first."""
    _per_host: dict[str, int] = attrs.field(factory=dict)
    _sockets: list[socket.socket] = attrs.field(factory=list)
    _slow_queue: SlowStreamQueue = attrs.field(factory=SlowStreamQueue)
    _unsent: Unsent = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._unsent = Unsent(limit_bytes=self._settings.max_unsent_bytes, exceeded=self._close_slowest_readers)

    def bind(self) -> tuple[ListenerAddress, ...]:
        """Opens all listeners without accepting yet, and returns their addresses with the actual ports. Raises `ListenError`."""
        bound = []
        for address in self._settings.listeners:
            sock = _listen(address, self._settings.config.socket_listen_backlog_size, self._settings.inherited)
            self._sockets.append(sock)
            bound.append(ListenerAddress(name=address.name, host=address.host, port=sock.getsockname()[1]))
        return tuple(bound)

    def start_accepting(self) -> None:
        for sock, address in zip(self._sockets, self._settings.listeners, strict=True):
            self._nursery.start_soon(self._accept, sock, address.name)
        self._driver.poller.every(int(SWEEP_SECONDS * 1_000), self._sweep)

    def close(self) -> None:
        for sock in self._sockets:
            sock.close()

    def streams(self) -> Iterator[tuple[FrameStream, int]]:
        """Yields each open stream with the id of the node at its other end, `CLIENTS` for a client, or -1 if no fault applies to it."""
        for inbound in self.connections:
            yield inbound.stream, CLIENTS if inbound.is_client else inbound.connection.node_id

    @contextlib.contextmanager
    def descriptor_for_link(self) -> Iterator[bool]:
        """Counts an outbound link like a connection from another node. Yields False if there is no room for it."""
        has_room = self._make_room()
        self._link_count += has_room
        try:
            yield has_room
        finally:
            self._link_count -= has_room

    async def flush(self) -> None:
        """Waits until every connection has sent its queued bytes."""
        for inbound in list(self.connections):
            await inbound.stream.written()

    async def _accept(self, listener: socket.socket, name: str) -> None:
        while listener.fileno() >= 0:  # A shutdown may close the listener after it has woken this task.
            await trio.lowlevel.wait_readable(listener)
            for _ in range(ACCEPTS_PER_TURN):
                try:
                    sock, remote = listener.accept()
                except BlockingIOError:
                    break
                except OSError as error:
                    if error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM):
                        self._log.peer_warning("accept-failed", listener=name, reason=error.strerror)
                        await trio.sleep(OUT_OF_DESCRIPTORS_PAUSE_SECONDS)
                    break
                if not remote:  # macOS accepts a connection that the client has already reset, and gives no address for it
                    sock.close()
                    continue
                pause_ms = self._admit(sock, name, str(remote[0]), int(remote[1]))
                if pause_ms:
                    await trio.sleep(pause_ms / 1_000)

    def _admit(self, sock: socket.socket, listener: str, host: str, port: int) -> int:
        """Admits or closes a new connection. Returns how many milliseconds to wait before accepting the next one."""
        admission = self._admission(listener, host)
        if admission.error and not (admission.allows_nodes and self._make_room(is_throttled=admission.close_after_ms > 0)):
            self._log.peer_warning("connection-rejected", listener=listener, peer=f"{host}:{port}", reason=admission.error)
            sock.close()
            return admission.pause_ms
        self._per_host[host] = self._per_host.get(host, 0) + 1
        _tune(sock, self._settings)
        secured = None if self._tls is None else self._tls.accepted(sock, listener)
        stream = FrameStream(
            secured or sock,
            poller=self._driver.poller,
            pool=self._pool,
            nursery=self._nursery,
            max_frame_bytes=self._settings.max_unauthenticated_frame_bytes.get(listener, self._settings.config.socket_request_max_bytes),
            active_ms=self._driver.now_ms(),
            unsent_of_all=self._unsent,
            slow_queue=self._slow_queue,
        )
        connection = Connection(
            listener=listener,
            peer=f"{host}:{port}",
            handle=stream,
            room=partial(self._room, stream),
            on_authenticated=partial(self._on_authenticated, stream),
        )
        inbound = InboundConnection(driver=self._driver, connection=connection, stream=stream, settings=self._settings, remote_host=host)
        self.connections[inbound] = None
        inbound.screen = self._screen
        if admission.error:
            self._provisional[inbound] = ProvisionalConnection(admission=admission, since_ms=self._driver.now_ms())
        self._nursery.start_soon(self._run, inbound, secured)
        return admission.pause_ms

    def _screen(self, inbound: InboundConnection, frame: memoryview) -> bool:
        """Identifies the sender of a request. Returns whether the node gets the request, or raises `PeerError` to close the connection."""
        provisional = self._provisional.get(inbound)
        if inbound.stream.closed or (provisional is not None and provisional.failed):
            return False
        identity = self._identify(inbound.connection, frame)
        if not isinstance(identity, NotAPeer):
            self._peer_identified(inbound, identity)
        elif provisional is not None and identity is not NotAPeer.AUTHENTICATING:
            if not provisional.admission.close_after_ms:
                raise PeerError(provisional.admission.error)
            provisional.failed = True
            self._nursery.start_soon(self._close_provisional_later, inbound, provisional)
            return False
        elif identity is NotAPeer.CLIENT:
            inbound.is_client = True
            self._faults.apply_to(inbound.stream, CLIENTS)
            if inbound.stream.drop_inbound:
                return False
            inbound.screen = None
        elif identity is NotAPeer.HELPER:
            inbound.screen = None
        return True

    def _peer_identified(self, inbound: InboundConnection, node_id: NodeId) -> None:
        if self._faults.injected.is_partitioned_from(node_id):
            raise PeerError(f"a network partition separates this node from node {node_id}")
        inbound.screen = None
        inbound.connection.node_id = node_id
        self._provisional.pop(inbound, None)
        self._uncount(inbound.remote_host)
        self._faults.delay(inbound.stream, node_id)

    def _on_authenticated(self, stream: FrameStream) -> None:
        stream.max_frame_bytes = self._settings.config.socket_request_max_bytes

    def _make_room(self, *, is_throttled: bool = False) -> bool:
        """Returns whether one more provisional connection or link may be opened, and closes the oldest provisional one if necessary.

        A real node identifies itself immediately, so the oldest provisional connection is the least likely to come from one.
        """
        is_flood = is_throttled and len(self._provisional) >= MAX_CLOSING_LATER
        if not is_flood and len(self.connections) + self._link_count < self._settings.max_connections + self._settings.max_beyond_limits:
            return True
        if not self._provisional:
            return False
        self._close_provisional(next(iter(self._provisional)))
        return True

    async def _close_provisional_later(self, inbound: InboundConnection, provisional: ProvisionalConnection) -> None:
        """Closes a client's connection when its address may connect again: a client that is rejected at once would retry at once."""
        await trio.sleep(max(0, provisional.since_ms + provisional.admission.close_after_ms - self._driver.now_ms()) / 1_000)
        if inbound in self._provisional:
            self._close_provisional(inbound)

    def _close_provisional(self, inbound: InboundConnection) -> None:
        reason = self._provisional.pop(inbound).admission.error
        self._log.peer_warning("connection-rejected", listener=inbound.connection.listener, peer=inbound.connection.peer, reason=reason)
        inbound.stream.close(reason)

    def _admission(self, listener: str, host: str) -> Admission:
        """Decides whether to admit a connection from this host. Checks the process's descriptor limit first, and then the node's limits."""
        if len(self.connections) + self._link_count >= self._settings.max_connections:
            reason = f"the open file limit allows only {self._settings.max_connections} connections"
            return Admission(reason, allows_nodes=self._admission_control is not None)
        if self._admission_control is None:
            return ADMITTED
        return self._admission_control.admit(
            host,
            listener=listener,
            open_count=len(self.connections),
            open_from_address=self._per_host.get(host, 0),
            now_ms=self._driver.now_ms(),
        )

    async def _run(self, inbound: InboundConnection, secured: TlsSocket | None) -> None:
        connection, stream = inbound.connection, inbound.stream
        if secured is not None and not await self._tls_handshake(inbound, secured):
            self._forget(inbound)
            return
        self._driver.deliver(lambda now_ms: self._driver.node.connection_opened(connection))
        await stream.run(inbound, partial(self._ended, inbound))

    def _ended(self, inbound: InboundConnection) -> None:
        connection, stream = inbound.connection, inbound.stream
        connection.closed = True
        self._forget(inbound)
        if stream.hostile:
            self._log.peer_warning("connection-closed", listener=connection.listener, peer=connection.peer, reason=stream.close_reason)
        self._driver.deliver(lambda now_ms: self._driver.node.connection_closed(connection, now_ms))

    async def _tls_handshake(self, inbound: InboundConnection, secured: TlsSocket) -> bool:
        """Performs the TLS handshake, sets the connection's principal, and returns whether it succeeded in time.

        The node never learns of a connection whose handshake fails.
        """
        from raftkafka.server.tls import HandshakeFailed

        assert self._tls is not None
        connection, reason = inbound.connection, f"the TLS handshake took more than {HANDSHAKE_SECONDS} s"
        try:
            with trio.move_on_after(HANDSHAKE_SECONDS):
                await self._tls.wait_until_ready(connection.listener)
                await secured.handshake()
                subject = secured.subject()
                if subject is None:
                    return True
                name = self._tls.principal_of(connection.listener, subject)
                if name is not None:
                    connection.principal = f"User:{name}"
                    return True
                reason = f"no rule in ssl.principal.mapping.rules matches {subject}"
        except HandshakeFailed as failure:
            reason = str(failure)
        except Exception as error:  # OpenSSL accepts certificates that other parsers do not
            reason = f"its certificate cannot be mapped to a principal: {error!r}"
        except BaseException:
            inbound.stream.close("the server is stopping")
            raise
        if not inbound.stream.closed:
            self._log.peer_warning("authentication-failed", listener=connection.listener, peer=connection.peer, reason=reason)
            inbound.stream.close(reason)
        return False

    def _forget(self, inbound: InboundConnection) -> None:
        del self.connections[inbound]
        self._provisional.pop(inbound, None)
        if inbound.connection.node_id < 0:
            self._uncount(inbound.remote_host)

    def _uncount(self, host: str) -> None:
        self._per_host[host] -= 1
        if not self._per_host[host]:
            del self._per_host[host]

    def _sweep(self) -> None:
        """Closes connections that have been idle or provisional for too long, or whose current frame is overdue."""
        now_ms = self._driver.now_ms()
        for inbound, provisional in list(self._provisional.items()):
            if now_ms - provisional.since_ms > self._settings.provisional_timeout_ms:
                self._close_provisional(inbound)
        for inbound in list(self.connections):
            stream = inbound.stream
            reason = self._overdue(stream, now_ms)
            if reason:
                self._log.peer_warning("connection-closed", peer=inbound.connection.peer, reason=reason)
                stream.close(reason)

    def _room(self, stream: FrameStream) -> int:
        """Returns how many bytes of records the next response on this stream may contain.

        The limit shrinks as unsent bytes accumulate. A client that has read all its responses always gets at least `SMALL_RESPONSE_BYTES`.
        """
        settings = self._settings
        free_bytes = settings.max_unsent_bytes - self._unsent.total_bytes
        room = min(settings.max_response_bytes - stream.unsent_bytes, free_bytes // RESPONSES_IN_FREE_MEMORY)
        return room if stream.unsent_bytes else max(room, SMALL_RESPONSE_BYTES)

    def _close_slowest_readers(self) -> None:
        """Closes the connections with the most unsent bytes until the total is within `max_unsent_bytes`."""
        while self._unsent.total_bytes > self._settings.max_unsent_bytes:
            worst = max(self.connections, key=lambda inbound: inbound.stream.unsent_bytes)
            if not worst.stream.unsent_bytes:
                return
            reason = f"the peer does not read its responses ({worst.stream.unsent_bytes} bytes are unsent)"
            self._log.peer_warning("connection-closed", peer=worst.connection.peer, reason=reason)
            worst.stream.close(reason)

    def _overdue(self, stream: FrameStream, now_ms: int) -> str:
        settings = self._settings
        if now_ms - stream.active_ms > settings.config.connections_max_idle_ms:
            return f"idle for connections.max.idle.ms ({settings.config.connections_max_idle_ms})"
        if stream.frame_since_ms and not stream.paused:
            allowed_ms = settings.frame_deadline_ms + 1000 * stream.waiting_bytes // settings.frame_bytes_per_second
            if now_ms - stream.frame_since_ms > allowed_ms:
                return f"a frame did not arrive completely within {allowed_ms} ms"
        return ""


def _tune(sock: socket.socket, settings: ServerSettings) -> None:
    """Sets the options that the system accepts. macOS rejects all of them after a reset, and buffer sizes above its maximum."""
    options = (
        (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
        (socket.SOL_SOCKET, socket.SO_RCVBUF, settings.receive_buffer_bytes),
        (socket.SOL_SOCKET, socket.SO_SNDBUF, settings.send_buffer_bytes),
    )
    for level, option, value in options:
        if value > 0:
            with contextlib.suppress(OSError):
                sock.setsockopt(level, option, value)


def _listen(address: ListenerAddress, backlog: int, inherited: Mapping[tuple[str, int], socket.socket]) -> socket.socket:
    where = f"listener {address.name} on {address.host or '0.0.0.0'}:{address.port}"
    try:
        family, target = address_to_bind(address.host, address.port)
    except socket.gaierror as error:
        raise ListenError(f"{where}: the host name is unknown ({error.strerror}); correct `listeners`") from error
    if target[:2] in inherited:
        return inherited[target[:2]]
    sock = socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(target)
        sock.listen(backlog)
        sock.setblocking(False)
    except OSError as error:
        sock.close()
        raise ListenError(f"{where}: {_bind_advice(error, address.port)}") from error
    return sock


def _bind_advice(error: OSError, port: int) -> str:
    match error.errno:
        case errno.EADDRINUSE:
            command = port_owner_command(port)
            return f"the port is in use; stop the process that uses it (`{command}` shows it) or choose another port in `listeners`"
        case errno.EADDRNOTAVAIL:
            return "this machine has no such address; correct the host in `listeners`"
        case errno.EACCES:
            return "the port needs privileges; choose one above 1023 in `listeners`"
        case _:
            return error.strerror or str(error)

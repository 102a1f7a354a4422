"""Outbound links: the named connections (`control/2`, `fetch/2`) that a node opens to other nodes.

Invariants
- Each `OpenLink` results in either `link_opened` followed later by `link_closed`, or `link_closed` alone. After a `CloseLink`, the node
  gets
  neither callback.
- A link is closed when more than `max_unsent_bytes_per_link` is queued because the peer does not read.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from collections.abc import Iterator
from typing import TYPE_CHECKING

import attrs
import trio

from raftkafka.base.errors import DecodeError, PeerError
from raftkafka.broker.effects import LinkId, OpenLink, SendOnLink
from raftkafka.operating_system import set_unacknowledged_timeout
from raftkafka.security.exchange import AuthenticationError
from raftkafka.server.driver import NodeDriver
from raftkafka.server.faults import Faults
from raftkafka.server.listeners import Listeners
from raftkafka.server.log import ServerLog
from raftkafka.server.settings import ServerSettings
from raftkafka.server.stream import BufferPool, FrameStream, StreamSocket

if TYPE_CHECKING:  # imported at runtime only if configured
    from raftkafka.server.link_authentication import ExchangeOf
    from raftkafka.server.tls import ListenerTls

UNACKNOWLEDGED_TIMEOUT_MS = 5_000
"""A link is closed and reopened if the peer's TCP stack acknowledges nothing for this long. Without this limit, TCP's retransmission
backoff could add up to a minute to a network outage of one minute.
"""


class Link:
    """One outbound link, created by `OpenLink`. It is the `FrameSink` that passes received frames to the node."""

    def __init__(self, *, driver: NodeDriver, link_id: LinkId) -> None:
        self.link_id = link_id
        self.now_ms = driver.now_ms
        self.turn_ended = driver.process_pending
        self.stream: FrameStream | None = None
        self.opening = trio.CancelScope()
        self.abandoned = False
        """Whether the node has emitted `CloseLink` for this link."""
        self._driver = driver

    @property
    def peer_id(self) -> int:
        """The id of the node at the other end, taken from the link's name, or -1 if the name contains none."""
        _, _, number = self.link_id.partition("/")
        return int(number) if number.isdecimal() else -1

    def frame(self, frame: memoryview, now_ms: int) -> bool:
        if not self.abandoned:
            try:
                self._driver.node.link_frame(self.link_id, frame, now_ms)
            except (DecodeError, PeerError):
                raise
            except BaseException:
                self._driver.failed = True
                raise
        return True

    def must_pause(self) -> bool:
        return False


@attrs.define(eq=False, repr=False, kw_only=True)
class Links:
    """All outbound links of a node."""

    _driver: NodeDriver
    _settings: ServerSettings
    _pool: BufferPool
    _nursery: trio.Nursery
    _log: ServerLog
    _faults: Faults
    _listeners: Listeners
    _tls: ListenerTls | None = None
    _exchange_of: ExchangeOf | None = None

    links: dict[LinkId, Link] = attrs.field(factory=dict)

    def open(self, effect: OpenLink) -> None:
        assert effect.link_id not in self.links, f"link {effect.link_id} is opened twice"
        link = Link(driver=self._driver, link_id=effect.link_id)
        self.links[effect.link_id] = link
        self._nursery.start_soon(self._run, link, effect.host, effect.port)

    def send(self, effect: SendOnLink) -> None:
        link = self.links.get(effect.link_id)
        if link is None or link.stream is None:
            return
        link.stream.send(effect.buffers)
        if link.stream.unsent_bytes > self._settings.max_unsent_bytes_per_link:
            link.stream.close("the node at the other end does not read")

    def close(self, link_id: LinkId) -> None:
        link = self.links.pop(link_id, None)
        if link is not None:
            link.abandoned = True
            link.opening.cancel()
            if link.stream is not None:
                link.stream.close("no longer needed")

    def streams(self) -> Iterator[tuple[FrameStream, int]]:
        """Yields each open stream with the id of the node at its other end."""
        for link in self.links.values():
            if link.stream is not None:
                yield link.stream, link.peer_id

    async def _run(self, link: Link, host: str, port: int) -> None:
        with self._listeners.descriptor_for_link() as has_room:
            if not has_room:
                self._log.peer_warning("link-closed", link=link.link_id, reason="the open file limit allows no more connections")
            refused = has_room and await self._connect(link, host, port)
            stream = link.stream
            if stream is None or link.abandoned:
                self._ended(link, refused=refused)
                return
            self._driver.deliver(lambda now_ms: self._driver.node.link_opened(link.link_id, now_ms))
            await stream.run(link, lambda: self._ended(link, refused=False))

    def _ended(self, link: Link, *, refused: bool) -> None:
        if link.stream is not None and link.stream.hostile:
            self._log.peer_warning("link-closed", link=link.link_id, reason=link.stream.close_reason)
        if not link.abandoned:
            del self.links[link.link_id]
            self._driver.deliver(lambda now_ms: self._driver.node.link_closed(link.link_id, refused=refused, now_ms=now_ms))

    async def _connect(self, link: Link, host: str, port: int) -> bool:
        """Connects and sets `link.stream`, which stays None on failure. Returns whether the connection was refused."""
        sock: StreamSocket | None = None
        try:
            with link.opening, trio.move_on_after(self._settings.config.controller_quorum_request_timeout_ms / 1000):
                await self._faults.reachable(link.peer_id)
                plain = await _connect(host, port)
                sock = plain if self._tls is None and self._exchange_of is None else await self._authenticate(plain, link, host)
        except OSError as error:
            return error.errno == errno.ECONNREFUSED
        except (
            Exception
        ) as error:  # the address comes from another node or an administrator, and the responses from anything listening there
            self._log.peer_warning("link-closed", link=link.link_id, reason=f"cannot connect to {host}:{port}: {error!r}")
            return False
        if sock is not None and link.abandoned:
            sock.close()
        elif sock is not None:
            link.stream = FrameStream(
                sock,
                poller=self._driver.poller,
                pool=self._pool,
                nursery=self._nursery,
                max_frame_bytes=self._settings.config.socket_request_max_bytes,
                active_ms=self._driver.now_ms(),
            )
            self._faults.delay(link.stream, link.peer_id)
        return False

    async def _authenticate(self, plain: socket.socket, link: Link, host: str) -> StreamSocket | None:
        """Performs the TLS handshake and SASL authentication that the remote listener requires. Returns None if either fails."""
        from raftkafka.server.link_authentication import authenticate_link

        secured = None if self._tls is None else self._tls.connected(plain, link.link_id, host)
        sock: StreamSocket = secured or plain
        try:
            if secured is not None:
                await secured.handshake()
            if self._exchange_of is not None:
                await authenticate_link(sock, link.link_id, self._exchange_of)
        except BaseException as error:
            sock.close()
            if not isinstance(error, AuthenticationError):
                raise
            if self._tls is not None:
                self._tls.refused(link.link_id)
            self._log.peer_warning("link-closed", link=link.link_id, reason=str(error))
            return None
        return sock


async def _connect(host: str, port: int) -> socket.socket:
    """Returns a socket connected to the first address of the host that accepts. If none does, raises the last `OSError`."""
    found = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    for family, kind, protocol, _, target in found[:-1]:
        with contextlib.suppress(OSError):
            return await _connect_address(socket.socket(family, kind, protocol), target)
    family, kind, protocol, _, target = found[-1]
    return await _connect_address(socket.socket(family, kind, protocol), target)


async def _connect_address(sock: socket.socket, target: tuple[object, ...]) -> socket.socket:
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        set_unacknowledged_timeout(sock, UNACKNOWLEDGED_TIMEOUT_MS)
        try:
            sock.connect(target)
        except BlockingIOError:
            await trio.lowlevel.wait_writable(sock)
        code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
    except BaseException:
        sock.close()
        raise
    return sock

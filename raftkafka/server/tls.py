"""TLS for a `FrameStream`: an encrypting socket, and the listeners' TLS contexts, which are reloaded when their files change.

Invariants
- `TlsSocket` behaves like a non-blocking socket. A receive fills its buffer or returns all data that is available, so after a receive that
  left room, no decrypted data stays in OpenSSL. The end of the connection, or an error, is reported after the data that preceded it.
- OpenSSL may have to write during a receive, or read during a send. If that would block, the call raises `WaitsForOtherDirection`.
- When a write is retried, it begins with the same bytes, as OpenSSL requires. The stream keeps the unsent bytes in order.
- A renewed certificate applies to new connections. If it cannot be read, the old one stays in use and an error is logged.
- A restarted broker completes no handshake on a client listener before it knows its dynamic configs, which may be stricter than its file.

Source: OpenSSL's SSL_write(3), on partial and repeated writes.
"""

from __future__ import annotations

import contextlib
import os
import socket
import ssl
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Protocol

import attrs
import trio

from raftkafka.base.disk import Buffer
from raftkafka.broker.effects import LinkId
from raftkafka.security.certificate_names import subject_of
from raftkafka.security.exchange import AuthenticationError
from raftkafka.security.listener_keys import prefix_of
from raftkafka.security.tls import TlsError, TlsSettings, check_trusts_itself, client_context, server_context
from raftkafka.server.log import ServerLog
from raftkafka.server.stream import WaitsForOtherDirection

RECORD_BYTES = 16 * 1024
"""The maximum payload of a TLS record. Smaller buffers are joined up to this size."""
RELOAD_CHECK_MS = 1_000
READY_POLL_SECONDS = 0.02
_HELLO = b"\x16"
"""The first byte of a TLS handshake. No frame begins with it, because such a frame would have at least 369 MB."""
_UNUSED_CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
_PLAINTEXT_PEER_REASONS = ("HTTP_REQUEST", "WRONG_VERSION_NUMBER", "HTTPS_PROXY_REQUEST", "UNKNOWN_PROTOCOL", "PACKET_LENGTH_TOO_LONG")


class HandshakeFailed(AuthenticationError):
    """The TLS handshake failed. The message gives the reason."""


class TlsSocket:
    """A `StreamSocket` that uses TLS."""

    __slots__ = ("_below", "_error", "_may_be_plain", "_socket", "_wrap")

    def __init__(self, sock: socket.socket, wrap: Callable[[socket.socket], ssl.SSLSocket], *, may_be_plain: bool = False) -> None:
        """With `may_be_plain`, a peer that does not begin a TLS handshake is served in plaintext."""
        self._below = sock
        self._wrap = wrap
        self._may_be_plain = may_be_plain
        self._socket: ssl.SSLSocket | socket.socket
        self._error: OSError | None = None
        """The error of an earlier receive that had data to return. OpenSSL reports an error only once."""

    async def handshake(self) -> None:
        """Performs the handshake. Call this before any read or write. On failure, sends the peer an alert and raises `HandshakeFailed`."""
        try:
            if self._may_be_plain:
                await trio.lowlevel.wait_readable(self._below)
                if self._below.recv(1, socket.MSG_PEEK) != _HELLO:
                    self._socket = self._below
                    return
            self._below = self._socket = secured = self._wrap(self._below)
            while True:
                try:
                    secured.do_handshake()
                    return
                except ssl.SSLWantReadError:
                    await trio.lowlevel.wait_readable(secured)
                except ssl.SSLWantWriteError:
                    await trio.lowlevel.wait_writable(secured)
        except ssl.SSLCertVerificationError as error:
            raise HandshakeFailed(f"its certificate is not accepted: {error.verify_message}") from None
        except ssl.SSLError as error:
            raise HandshakeFailed(_why(error)) from None
        except trio.ClosedResourceError:
            raise HandshakeFailed("the connection was closed during the TLS handshake") from None
        except OSError as error:
            raise HandshakeFailed(error.strerror or str(error)) from None

    def subject(self) -> str | None:
        """Returns the subject of the peer's certificate, or None if it presented none."""
        certificate = self._socket.getpeercert(binary_form=True) if isinstance(self._socket, ssl.SSLSocket) else None
        return None if certificate is None else subject_of(certificate)

    def fileno(self) -> int:
        return self._below.fileno()

    def setblocking(self, flag: bool) -> None:
        self._below.setblocking(flag)

    def recv_into(self, room: memoryview) -> int:
        if self._error is not None:
            raise self._error
        received, size_bytes = 0, len(room)
        try:
            while count := self._socket.recv_into(room[received:]):
                received += count
                if received == size_bytes:
                    return received
        except (ssl.SSLWantReadError, BlockingIOError):
            if not received:
                raise BlockingIOError from None
            return received
        except ssl.SSLWantWriteError:
            raise WaitsForOtherDirection(received) from None
        except OSError as error:
            if not received:
                raise
            self._error = error
            _clear_error_queue()
        # The connection has ended, but the peer may keep its socket open. This makes ours readable, so that the stream receives again.
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RD)
        return received

    def send(self, buffer: Buffer) -> int:
        return self.sendmsg((buffer,))

    def sendmsg(self, buffers: Sequence[Buffer]) -> int:
        if self._error is not None:
            raise self._error
        sent = 0
        for piece in _joined(buffers):
            rest = memoryview(piece)
            while len(rest):
                try:
                    count = self._socket.send(rest)
                except ssl.SSLWantReadError:
                    raise WaitsForOtherDirection(sent) from None
                except (ssl.SSLWantWriteError, BlockingIOError):
                    if not sent:
                        raise BlockingIOError from None
                    return sent
                sent += count
                rest = rest[count:]
        return sent

    def close(self) -> None:
        """Sends close_notify, so that the peer knows that no data was truncated, and closes the socket."""
        if isinstance(self._below, ssl.SSLSocket):
            with contextlib.suppress(OSError, ValueError):
                self._below.unwrap()
            _clear_error_queue()
        self._below.close()


def _clear_error_queue() -> None:
    """Since version 3.4, OpenSSL queues the error of a system call, and Python raises it again for the thread's next connection.

    Python has no function that empties the queue, but it does so when it rejects a list of ciphers.
    """
    with contextlib.suppress(ssl.SSLError):
        _UNUSED_CONTEXT.set_ciphers("")


def _joined(buffers: Sequence[Buffer]) -> Sequence[Buffer]:
    """Regroups the bytes so that small buffers share a TLS record. Large buffers are not copied."""
    if len(buffers) == 1:
        return buffers
    pieces: list[Buffer] = []
    small: list[Buffer] = []
    small_bytes = 0
    for buffer in buffers:
        small.append(buffer)
        small_bytes += len(buffer)
        if small_bytes >= RECORD_BYTES:
            large = small.pop()
            if small:
                # Fill the record that has the small buffers with the beginning of the large one.
                room = RECORD_BYTES - (small_bytes - len(large))
                pieces.append(b"".join((*small, memoryview(large)[:room])))
                large = memoryview(large)[room:]
            pieces.append(large)
            small, small_bytes = [], 0
    if small:
        pieces.append(small[0] if len(small) == 1 else b"".join(small))
    return pieces


def _why(error: ssl.SSLError) -> str:
    reason = error.reason or ""
    if reason in _PLAINTEXT_PEER_REASONS:
        return "the peer does not use TLS, but this listener requires it; a client needs security.protocol=SSL or SASL_SSL"
    if isinstance(error, ssl.SSLEOFError):
        return "the peer disconnected during the TLS handshake; it probably does not trust the certificate"
    if reason == "PEER_DID_NOT_RETURN_A_CERTIFICATE":
        return "the peer sent no certificate, but ssl.client.auth=required"
    return f"the TLS handshake failed: {reason.replace('_', ' ').lower() or error}"


@attrs.define(eq=False)
class _Contexts:
    """The TLS contexts of one listener, with the settings and file stamps that they were built from."""

    settings: TlsSettings
    stamps: tuple[object, ...]
    server: ssl.SSLContext | None
    client: ssl.SSLContext
    checked_ms: int = 0
    dynamic_keys: Mapping[str, str] = attrs.field(factory=dict, repr=False)


class SettingsOf(Protocol):
    """Returns a listener's TLS settings, using `dynamic` in place of the broker's dynamic configs if given. Raises `TlsError`."""

    def __call__(self, listener: str, dynamic: Mapping[str, str] | None = None, /) -> TlsSettings: ...


@attrs.define(eq=False, repr=False, kw_only=True)
class ListenerTls:
    """The TLS state of a node's listeners. Some of its settings can change at runtime."""

    _own: Collection[str]
    """This node's TLS listeners."""
    _others: Collection[str]
    """The TLS listeners that this node only connects to."""
    _settings_of: SettingsOf
    _listener_of: Callable[[LinkId], str]
    """Returns the listener that a link connects to."""
    _log: ServerLog
    _now_ms: Callable[[], int]
    _optional: Collection[str] = ()
    """The listeners on which either side may also use plaintext."""
    _between_nodes: Collection[str] = ()
    """The listeners that nodes use to connect to each other."""
    _dynamic_keys: Callable[[], Mapping[str, str]] = dict
    """Returns this broker's dynamic configs."""
    _is_ready: Callable[[str], bool] = lambda listener: True
    """Returns whether the dynamic configs are recent enough to serve a listener."""
    _plain_next: set[LinkId] = attrs.field(factory=set)
    """The links whose last handshake failed on an optional listener. Their next attempt uses plaintext."""
    _contexts: Mapping[str, _Contexts] = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        """Builds the TLS contexts. Raises `TlsError` if the settings of a listener are unusable."""
        self._contexts = {name: _contexts(self._settings_of(name), serves=name in self._own) for name in (*self._others, *self._own)}

    def check(self, dynamic: Mapping[str, str], changed: Collection[str]) -> None:
        """Raises `TlsError` if a listener could not use TLS with these dynamic configs. `changed` names the configs that are being set."""
        for name, contexts in self._contexts.items():
            settings = self._settings_of(name, dynamic)
            if settings != contexts.settings or any(key.startswith(prefix_of(name)) for key in changed):
                _contexts(settings, serves=contexts.server is not None)
                if name in self._between_nodes and contexts.server is not None:
                    check_trusts_itself(settings)

    def accepted(self, sock: socket.socket, listener: str) -> TlsSocket | None:
        """Wraps an accepted socket, without starting the handshake. Returns None if the listener does not use TLS."""
        if listener not in self._contexts or self._contexts[listener].server is None:
            return None
        return TlsSocket(sock, partial(self._wrap_accepted, listener), may_be_plain=listener in self._optional)

    async def wait_until_ready(self, listener: str) -> None:
        """Waits until a handshake on this listener would use the dynamic configs."""
        while not self._is_ready(listener):  # noqa: ASYNC110 (only at startup, and the node has no event for it)
            await trio.sleep(READY_POLL_SECONDS)

    def connected(self, sock: socket.socket, link_id: LinkId, host: str) -> TlsSocket | None:
        """Wraps the socket of an outbound link, without starting the handshake. Returns None if this attempt uses plaintext."""
        listener = self._listener_of(link_id)
        contexts = self._current(listener)
        if contexts is None or link_id in self._plain_next:
            self._plain_next.discard(link_id)
            return None
        return TlsSocket(sock, partial(contexts.client.wrap_socket, server_hostname=host, do_handshake_on_connect=False))

    def refused(self, link_id: LinkId) -> None:
        """Records that a link's handshake or authentication failed. If TLS is optional there, the next attempt uses plaintext."""
        if self._listener_of(link_id) in self._optional:
            self._plain_next.add(link_id)

    def principal_of(self, listener: str, subject: str) -> str | None:
        """Returns the principal name for a certificate's subject, or None if no mapping rule of the listener matches."""
        return self._contexts[listener].settings.rules.principal_of(subject)

    def _wrap_accepted(self, listener: str, sock: socket.socket) -> ssl.SSLSocket:
        contexts = self._current(listener)
        assert contexts is not None and contexts.server is not None
        return contexts.server.wrap_socket(sock, server_side=True, do_handshake_on_connect=False)

    def _current(self, listener: str) -> _Contexts | None:
        contexts, dynamic_keys = self._contexts.get(listener), self._dynamic_keys()
        if contexts is None or (self._now_ms() - contexts.checked_ms < RELOAD_CHECK_MS and dynamic_keys == contexts.dynamic_keys):
            return contexts
        contexts.checked_ms, contexts.dynamic_keys = self._now_ms(), dynamic_keys
        try:
            settings = self._settings_of(listener)
            stamps = _stamps(settings)
            if settings != contexts.settings or stamps != contexts.stamps:
                contexts.stamps = stamps  # set this first, so that an unreadable file is logged only once
                renewed = _contexts(settings, serves=contexts.server is not None)
                contexts.settings, contexts.server, contexts.client = settings, renewed.server, renewed.client
                self._log.info("certificate-renewed", listener=listener)
        except TlsError as error:
            self._log.error("certificate-not-renewed", listener=listener, reason=str(error))
        return contexts


def _contexts(settings: TlsSettings, *, serves: bool) -> _Contexts:
    return _Contexts(settings, _stamps(settings), server_context(settings) if serves else None, client_context(settings))


def _stamps(settings: TlsSettings) -> tuple[object, ...]:
    """Returns values that change whenever one of the files is modified or replaced."""
    stamps: list[object] = []
    for path in settings.files:
        try:
            status = os.stat(path)
            stamps.append((status.st_mtime_ns, status.st_size, status.st_ino))
        except OSError as error:
            stamps.append(error.errno)
    return tuple(stamps)

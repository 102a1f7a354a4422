"""TLS under a `FrameStream`: a socket that encrypts, and the contexts of the listeners, which follow the files that they were read from.

Invariants
- `TlsSocket` does what a non-blocking socket does: it gives all that can be had now, or `BlockingIOError`. Nothing decrypted stays inside
  while the stream waits for the socket to become readable.
- A write that OpenSSL could not finish begins with the same bytes when it is tried again: the stream keeps what was not taken, in order.
- A certificate that was renewed counts for the next connection. One that cannot be read changes nothing, and the log says so.
- A restarted broker completes no handshake on a client listener before it knows its dynamic settings, which may be stricter than its file.

Source: OpenSSL's SSL_write(3), about partial and repeated writes.
"""

from __future__ import annotations

import contextlib
import os
import socket
import ssl
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Protocol

import attrs
import trio

from raftkafka.base.disk import Buffer
from raftkafka.broker.effects import LinkId
from raftkafka.security.certificate_names import subject_of
from raftkafka.security.exchange import LoginRefused
from raftkafka.security.listener_keys import prefix_of
from raftkafka.security.tls import TlsError, TlsSettings, check_trusts_itself, client_context, server_context
from raftkafka.server.log import ServerLog

RECORD_BYTES = 16 * 1024
"""The most that one record of TLS carries: smaller buffers are joined up to this."""
RELOAD_CHECK_MS = 1_000
READY_POLL_SECONDS = 0.02
_HELLO = b"\x16"
"""How TLS begins. No frame does: it would have 369 MB."""
_PLAINTEXT_PEER_REASONS = ("HTTP_REQUEST", "WRONG_VERSION_NUMBER", "HTTPS_PROXY_REQUEST", "UNKNOWN_PROTOCOL", "PACKET_LENGTH_TOO_LONG")


class HandshakeFailed(LoginRefused):
    """The two sides did not come to terms; the text says why."""


class TlsSocket:
    """What a `FrameStream` asks of a socket, over TLS."""

    __slots__ = ("_below", "_ended", "_may_be_plain", "_socket", "_wrap")

    def __init__(self, sock: socket.socket, wrap: Callable[[socket.socket], ssl.SSLSocket], *, may_be_plain: bool = False) -> None:
        """`may_be_plain`: who comes without TLS is served without."""
        self._below = sock
        self._wrap = wrap
        self._may_be_plain = may_be_plain
        self._socket: ssl.SSLSocket | socket.socket
        self._ended = False

    async def handshake(self) -> None:
        """Greets the other side; raises `HandshakeFailed`. The other side is told why, too. Nothing else may be asked for before."""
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
            raise HandshakeFailed("it was closed meanwhile") from None
        except OSError as error:
            raise HandshakeFailed(error.strerror or str(error)) from None

    def subject(self) -> str | None:
        """The name in the other side's certificate; None when it showed none."""
        certificate = self._socket.getpeercert(binary_form=True) if isinstance(self._socket, ssl.SSLSocket) else None
        return None if certificate is None else subject_of(certificate)

    def fileno(self) -> int:
        return self._below.fileno()

    def setblocking(self, flag: bool) -> None:
        self._below.setblocking(flag)

    def recv_into(self, room: memoryview) -> int:
        received, size_bytes = 0, len(room)
        while received < size_bytes and not self._ended:
            try:
                count = self._socket.recv_into(room[received:])
            except (ssl.SSLWantReadError, BlockingIOError):
                break
            if not count:
                self._end()
            received += count
        if not received and not self._ended:
            raise BlockingIOError
        return received

    def send(self, buffer: Buffer) -> int:
        return self.sendmsg((buffer,))

    def sendmsg(self, buffers: Sequence[Buffer]) -> int:
        sent = 0
        for piece in _joined(buffers):
            rest = memoryview(piece)
            while len(rest):
                try:
                    count = self._socket.send(rest)
                except (ssl.SSLWantWriteError, ssl.SSLWantReadError, BlockingIOError):
                    if not sent:
                        raise BlockingIOError from None
                    return sent
                sent += count
                rest = rest[count:]
        return sent

    def close(self) -> None:
        """Says goodbye, so that the other side knows that nothing is missing."""
        if isinstance(self._below, ssl.SSLSocket):
            with contextlib.suppress(OSError, ValueError):
                self._below.unwrap()
        self._below.close()

    def _end(self) -> None:
        """The other side has said goodbye. It may keep its socket open: then nothing would make ours readable again."""
        self._ended = True
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RD)


def _joined(buffers: Sequence[Buffer]) -> Sequence[Buffer]:
    """The same bytes in pieces that are worth a record each, or as large as they came."""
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
                # What is small goes ahead with the beginning of what is large.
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
        return "it does not speak TLS, as this port does; a client needs security.protocol=SSL, or SASL_SSL"
    if isinstance(error, ssl.SSLEOFError):
        return "it hung up during the TLS handshake, as clients do that do not trust the certificate"
    if reason == "PEER_DID_NOT_RETURN_A_CERTIFICATE":
        return "it showed no certificate, and ssl.client.auth=required asks for one"
    return f"the TLS handshake failed: {reason.replace('_', ' ').lower() or error}"


@attrs.define(eq=False)
class _Contexts:
    """Those of one listener, and what they were made of."""

    settings: TlsSettings
    stamps: tuple[object, ...]
    server: ssl.SSLContext | None
    client: ssl.SSLContext
    checked_ms: int = 0
    dynamic_keys: Mapping[str, str] = attrs.field(factory=dict, repr=False)


class SettingsOf(Protocol):
    """What counts for a listener, now or with other dynamic settings of this broker. Raises `TlsError`."""

    def __call__(self, listener: str, dynamic: Mapping[str, str] | None = None, /) -> TlsSettings: ...


class ListenerTls:
    """The TLS of a node's listeners, some of which can be changed while the node runs."""

    def __init__(
        self,
        *,
        own: Iterable[str],
        others: Iterable[str],
        settings_of: SettingsOf,
        listener_of: Callable[[LinkId], str],
        log: ServerLog,
        now_ms: Callable[[], int],
        optional: Collection[str] = (),
        between_nodes: Collection[str] = (),
        dynamic_keys: Callable[[], Mapping[str, str]] = dict,
        is_ready: Callable[[str], bool] = lambda listener: True,
    ) -> None:
        """`own`: the listeners of this node that have TLS; `others`: those that it only connects to; `listener_of` says which of them a
        link leads to; at the `optional` ones both sides may be without; nodes meet at those `between_nodes`. Raises `TlsError` when one
        cannot have TLS as it is configured.

        `dynamic_keys` returns this broker's dynamic settings, and `is_ready` says whether they are recent enough to serve a listener.
        """
        self._dynamic_keys = dynamic_keys
        self._is_ready = is_ready
        self._settings_of = settings_of
        self._listener_of = listener_of
        self._log = log
        self._now_ms = now_ms
        self._optional = optional
        self._between_nodes = between_nodes
        self._plain_next: set[LinkId] = set()
        """Links whose other end was no match for TLS: the next attempt is without."""
        self._contexts: Mapping[str, _Contexts] = {
            **{name: _contexts(settings_of(name), serves=False) for name in others},
            **{name: _contexts(settings_of(name), serves=True) for name in own},
        }

    def check(self, dynamic: Mapping[str, str], changed: Collection[str]) -> None:
        """Whether each listener could have TLS with these dynamic settings, of which some are set now; raises `TlsError` when not."""
        for name, contexts in self._contexts.items():
            settings = self._settings_of(name, dynamic)
            if settings != contexts.settings or any(key.startswith(prefix_of(name)) for key in changed):
                _contexts(settings, serves=contexts.server is not None)
                if name in self._between_nodes and contexts.server is not None:
                    check_trusts_itself(settings)

    def accepted(self, sock: socket.socket, listener: str) -> TlsSocket | None:
        """A connection that came in, before its handshake; None when this listener has no TLS."""
        if listener not in self._contexts or self._contexts[listener].server is None:
            return None
        return TlsSocket(sock, partial(self._wrap_accepted, listener), may_be_plain=listener in self._optional)

    async def wait_until_ready(self, listener: str) -> None:
        """Returns when a handshake on this listener would use the dynamic settings."""
        while not self._is_ready(listener):  # noqa: ASYNC110 (only at startup, and the node has no event for it)
            await trio.sleep(READY_POLL_SECONDS)

    def connected(self, sock: socket.socket, link_id: LinkId, host: str) -> TlsSocket | None:
        """A link to another node, before its handshake; None when the listener that it leads to has no TLS."""
        listener = self._listener_of(link_id)
        contexts = self._current(listener)
        if contexts is None or link_id in self._plain_next:
            self._plain_next.discard(link_id)
            return None
        return TlsSocket(sock, partial(contexts.client.wrap_socket, server_hostname=host, do_handshake_on_connect=False))

    def refused(self, link_id: LinkId) -> None:
        """The handshake on a link has failed."""
        if self._listener_of(link_id) in self._optional:
            self._plain_next.add(link_id)

    def principal_of(self, listener: str, subject: str) -> str | None:
        """Who comes with a certificate of this name; None when the listener's rules take it for nobody's."""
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
                contexts.stamps = stamps  # what cannot be read is told once
                renewed = _contexts(settings, serves=contexts.server is not None)
                contexts.settings, contexts.server, contexts.client = settings, renewed.server, renewed.client
                self._log.info("certificate-renewed", listener=listener)
        except TlsError as error:
            self._log.error("certificate-not-renewed", listener=listener, reason=str(error))
        return contexts


def _contexts(settings: TlsSettings, *, serves: bool) -> _Contexts:
    return _Contexts(settings, _stamps(settings), server_context(settings) if serves else None, client_context(settings))


def _stamps(settings: TlsSettings) -> tuple[object, ...]:
    """What changes when a file does, at the same path too."""
    stamps: list[object] = []
    for path in settings.files:
        try:
            status = os.stat(path)
            stamps.append((status.st_mtime_ns, status.st_size, status.st_ino))
        except OSError as error:
            stamps.append(error.errno)
    return tuple(stamps)

"""The real listeners, streams, TLS and poller on socket pairs, run one round at a time so that a test chooses every interleaving."""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import socket
import ssl
import struct
from collections.abc import Iterator, Sequence

import attrs
import trio

from raftkafka.base.disk import Buffer
from raftkafka.broker.effects import Flush
from raftkafka.broker.network.connection import Connection, ResponseSlot
from raftkafka.operating_system import MAX_IO_BUFFERS, READ, WRITE, _SelectorPoll
from raftkafka.server.stream import SLOW_TURN_MS

from .fake_node import FakeNode
from .harness import framed

_HEADER = struct.Struct(">IIH??")


@attrs.frozen
class Request:
    """A request that describes its own response. `pieces` is the number of buffers of the response, and 0 means no response."""

    padding_bytes: int
    response_bytes: int
    pieces: int
    is_deferred: bool
    is_slow: bool

    def encode(self, number: int) -> bytes:
        return _HEADER.pack(number, self.response_bytes, self.pieces, self.is_deferred, self.is_slow) + _filling(number, self.padding_bytes)


def response_to(request: bytes) -> bytes:
    number, size_bytes, pieces, _, _ = _HEADER.unpack_from(request)
    return framed(number.to_bytes(4) + _filling(number, size_bytes)) if pieces else b""


def _filling(number: int, size_bytes: int) -> bytes:
    """The period is a prime, so that bytes that are repeated or skipped in whole buffers do not go unnoticed."""
    return (bytes(range(251)) * (size_bytes // 251 + 2))[number % 251 :][:size_bytes]


class SteppedClock:
    """Time passes only while the node handles a slow request."""

    def __init__(self) -> None:
        self.elapsed_ms = 1

    def now_ms(self) -> int:
        return self.elapsed_ms

    def thread_time(self) -> float:
        return self.elapsed_ms / 1_000

    def wall_offset_ms(self, now_ms: int) -> int:
        return 0


class ScriptedNode(FakeNode):
    """Responds as each `Request` says. Like a broker, it flushes a connection even if an earlier request still blocks the response."""

    def __init__(self, clock: SteppedClock) -> None:
        super().__init__()
        self.seen: dict[Connection, list[bytes]] = {}
        self.deferred: list[tuple[ResponseSlot, bytes]] = []
        self._clock = clock

    def frame_received(self, conn: Connection, frame: memoryview, now_ms: int) -> None:
        assert not conn.closed
        request = bytes(frame)
        self.seen.setdefault(conn, []).append(request)
        _, _, pieces, is_deferred, is_slow = _HEADER.unpack_from(request)
        self._clock.elapsed_ms += 2 * SLOW_TURN_MS * is_slow
        if pieces:
            self.deferred.append((conn.reserve(api_key=0, now_ms=now_ms, request_bytes=len(request)), request))
            if not is_deferred:
                self.complete(-1)

    def complete(self, index: int) -> None:
        slot, request = self.deferred.pop(index % len(self.deferred))
        response, pieces = response_to(request), _HEADER.unpack_from(request)[2]
        cuts = [len(response) * each // pieces for each in range(pieces + 1)]
        slot.complete([response[start:end] for start, end in itertools.pairwise(cuts)])
        self.effects.append(Flush(slot.connection))

    def mute(self, conn: Connection, *, muted: bool) -> None:
        conn.muted = muted
        self.effects.append(Flush(conn))


class UnreliableSocket(socket.socket):
    """A plaintext socket with the `sendmsg` limits of macOS. Each call takes the next of its `outcomes`: a byte limit, or an errno name."""

    outcomes: Iterator[int | str] = iter(())
    failure = ""
    """The message of the error that the socket has reported."""

    def recv_into(self, room: memoryview) -> int:
        return super().recv_into(room[: self._limit()])

    def send(self, data: Buffer) -> int:
        return super().send(data[: self._limit()])

    def sendmsg(self, buffers: Sequence[Buffer]) -> int:
        if not 0 < len(buffers) <= MAX_IO_BUFFERS:
            raise OSError(errno.EMSGSIZE, os.strerror(errno.EMSGSIZE))
        return self.send(b"".join(buffers))

    def _limit(self) -> int | None:
        outcome = next(self.outcomes, None)
        if not isinstance(outcome, str):
            return outcome
        error = OSError(getattr(errno, outcome), os.strerror(getattr(errno, outcome)))
        if not isinstance(error, BlockingIOError):
            self.failure = error.strerror
        raise error


class SplittingPoll(_SelectorPoll):
    """Reports reading and writing as separate events, as kqueue does, and in alternating order."""

    _order = 1

    def poll(self, timeout_s: float, max_events: int, /) -> list[tuple[int, int]]:
        self._order = -self._order
        ready = super().poll(timeout_s, max_events)
        return [(descriptor, event) for descriptor, events in ready for event in (READ, WRITE) if events & event][:: self._order]


class Peer:
    """The client's end of a connection. It encrypts in memory, so TLS records and TCP segments can end at unrelated positions."""

    def __init__(self, sock: socket.socket, context: ssl.SSLContext | None) -> None:
        sock.setblocking(False)
        self.socket = sock
        self.unsent = bytearray()
        self.received = bytearray()
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context and context.wrap_bio(self._incoming, self._outgoing, server_hostname="localhost")

    def shake_hands(self) -> bool:
        """Continues the handshake, and returns whether it is complete. The last message stays in `unsent`, in front of the requests."""
        if self._tls is None:
            return True
        self._incoming.write(self._receive(1 << 16))
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        finally:
            self.unsent += self._outgoing.read()
        return True

    def queue(self, data: bytes) -> None:
        """Adds bytes to `unsent`. With TLS, they begin a new record."""
        if self._tls is not None:
            self._tls.write(data)
            data = self._outgoing.read()
        self.unsent += data

    def queue_close_notify(self) -> None:
        with contextlib.suppress(ssl.SSLWantReadError):
            self._tls.unwrap()
        self.unsent += self._outgoing.read()

    def send(self, limit_bytes: int) -> int:
        try:
            sent = self.socket.send(self.unsent[:limit_bytes]) if self.unsent else 0
        except OSError:
            return 0
        del self.unsent[:sent]
        return sent

    def read(self, limit_bytes: int) -> int:
        data = self._receive(limit_bytes)
        if self._tls is None:
            self.received += data
        else:
            self._incoming.write(data)
            with contextlib.suppress(ssl.SSLError):
                while plain := self._tls.read(1 << 16):
                    self.received += plain
        return len(data)

    def _receive(self, limit_bytes: int) -> bytes:
        try:
            return self.socket.recv(limit_bytes)
        except OSError:
            return b""


async def run_tasks(seconds: float) -> None:
    """Lets Trio's tasks run for this long on a clock that jumps whenever all of them wait."""
    await trio.sleep(seconds)
    await trio.sleep(seconds / 1_000)

"""A TCP connection that carries frames in both directions. A frame is a 4-byte length followed by that many bytes.

Reading: all streams receive into one shared buffer, and frames are passed on without copying. A stream whose frames arrive complete
therefore owns no memory. A partial frame is moved to the stream's own buffer (`_Backlog`), which grows with the bytes received, not with
the length that the peer claims. That buffer returns to a pool when it is empty.

Writing: `send` tries one non-blocking `sendmsg`. Only the bytes that the socket does not accept are queued, and sent when it is writable.

A *turn* is one uninterrupted round of receiving and handling frames.

Invariants
- One callback of the poller receives bytes into the shared buffer, and handles or moves all of them.
- A stream waits for its socket to become readable only directly after a receive that left room. Otherwise it takes another turn, because
  a TLS socket may hold decrypted bytes that the poller cannot see.
- With a limit on bytes in flight (KIP-72), the rest of a partial frame is read only after the frame is admitted. An admitted frame is never
  blocked, so waiting streams cannot deadlock.
- A turn handles at most one receive and `MAX_FRAMES_PER_TURN` frames, so that no peer monopolizes the event loop. Streams whose turns are
  slow anyway run one at a time (`SlowStreamQueue`), and leave half of the time to the other streams.
- While a frame is incomplete, `frame_since_ms` is the time since which the stream has been ready for the rest, however little has arrived.
- Any task or callback may call `close`, at any time and repeatedly. The stream then reports its end in the same or the next round.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import time
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import islice
from typing import Protocol

import attrs
import trio

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import DecodeError, PeerError
from raftkafka.operating_system import MAX_IO_BUFFERS, READ, WRITE
from raftkafka.server.poller import Poller

SHARED_BYTES = 128 * 1024
MAX_FRAMES_PER_TURN = 64

_BACKLOG_BYTES = 64 * 1024
_SMALL_BACKLOG_BYTES = 1024
"""The buffer size for a short partial frame. Many connections may each send a few bytes and then stop."""
_POOLED_BUFFERS = 8
_POOLED_BYTES = 16 * 1024 * 1024
"""The size limit of a spare buffer. It fits the largest fetch response of a follower, because new memory is slow to map."""
_POOL_BYTES = 32 * 1024 * 1024
_LENGTH = struct.Struct(">i")
LENGTH_BYTES = 4
_TLS_HELLOS = (0x1603, 0x1503)
"""The first two bytes of a TLS handshake and of a TLS alert. Read as a frame length, they mean more than 350 MB."""
SLOW_TURN_MS = 20


class WaitsForOtherDirection(Exception):
    """A receive must be retried when the socket is writable, or a send when it is readable, because TLS exchanges messages of its own.

    `size_bytes` is what the call has received or sent before that.
    """

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes


class StreamSocket(Protocol):
    """The socket interface that a stream needs. Plain sockets and TLS sockets (`server.tls`) implement it."""

    def fileno(self) -> int: ...

    def setblocking(self, flag: bool, /) -> None: ...

    def recv_into(self, buffer: memoryview, /) -> int: ...

    def send(self, data: Buffer, /) -> int: ...

    def sendmsg(self, buffers: Sequence[Buffer], /) -> int: ...

    def close(self) -> None: ...


class FrameSink(Protocol):
    """The receiver of a stream's frames."""

    def now_ms(self) -> int:
        """Returns the time for the node's next input. It costs more than the poller's clock, because it also checks the wall clock."""

    def frame(self, frame: memoryview, now_ms: int) -> bool:
        """Handles one frame, which is valid only during the call. Returns False to end the turn. Raises `DecodeError` or `PeerError`."""

    def turn_ended(self, now_ms: int) -> None:
        """Called after the last frame of a turn, so that the node can process its pending work."""

    def must_pause(self) -> bool:
        """Returns whether the stream must stop reading until `FrameStream.resume` is called."""


class Unsent:
    """Counts the unsent bytes of several streams. Above `limit_bytes` it calls `exceeded`, which closes some of the streams."""

    __slots__ = ("_exceeded", "limit_bytes", "total_bytes")

    def __init__(self, *, limit_bytes: int, exceeded: Callable[[], None]) -> None:
        self.limit_bytes = limit_bytes
        self.total_bytes = 0
        self._exceeded = exceeded

    def add(self, size_bytes: int) -> None:
        """Counts additional unsent bytes."""
        self.total_bytes += size_bytes
        if self.total_bytes > self.limit_bytes:
            self._exceeded()


class SlowStreamQueue:
    """Throttles streams whose frames take long to handle, so that together they use at most about half of the event loop's time.

    These streams run one at a time. After each slow turn (one round of handling frames), the other streams get an equal amount of time.
    """

    def __init__(self) -> None:
        self._turn = trio.Lock()

    async def wait(self, took_ms: int) -> None:
        """Waits for the streams ahead in the queue, and then for as long as the last turn took."""
        async with self._turn:
            await trio.sleep(took_ms / 1000)


class BufferPool:
    """Holds the shared receive buffer, and a few spare buffers for partial frames.

    `limit_bytes` bounds the total size of the admitted partial frames, and None means no limit. The last admitted frame may exceed the
    limit.
    """

    def __init__(self, *, limit_bytes: int | None = None) -> None:
        self.shared = memoryview(bytearray(SHARED_BYTES))
        self.limit_bytes = limit_bytes
        self._spare: list[memoryview] = []
        self._claimed_bytes = 0
        self._freed = trio.Event()

    def claim(self, size_bytes: int) -> bool:
        """Admits a frame of this size and returns True, or returns False if it must wait for other frames."""
        if self.limit_bytes is not None and self._claimed_bytes >= self.limit_bytes:
            return False
        self._claimed_bytes += size_bytes
        return True

    def unclaim(self, size_bytes: int) -> None:
        """Releases the size of an admitted frame that is complete or whose connection has closed."""
        self._claimed_bytes -= size_bytes
        self.wake()

    def wake(self) -> None:
        """Wakes the waiting streams so that they try again."""
        if self.limit_bytes is not None:
            self._freed.set()
            self._freed = trio.Event()

    async def freed(self) -> None:
        """Waits until there may be room."""
        await self._freed.wait()

    def take(self, at_least: int) -> memoryview:
        if at_least <= _SMALL_BACKLOG_BYTES:
            return memoryview(bytearray(_SMALL_BACKLOG_BYTES))
        if self._spare and len(self._spare[-1]) >= at_least:
            return self._spare.pop()
        return memoryview(bytearray(max(_BACKLOG_BYTES, at_least)))

    def give_back(self, buffer: memoryview) -> None:
        if _BACKLOG_BYTES <= len(buffer) <= _POOLED_BYTES:
            self._spare.append(buffer)
            self._spare.sort(key=len)
            while len(self._spare) > _POOLED_BUFFERS or sum(map(len, self._spare)) > _POOL_BYTES:
                del self._spare[0]


class _Backlog:
    """The bytes `[start, end)` of `buffer`, which have been received but not yet handled."""

    __slots__ = ("buffer", "claimed_bytes", "end", "start")

    def __init__(self, buffer: memoryview, received: memoryview) -> None:
        self.buffer = buffer
        self.start = 0
        self.end = len(received)
        self.claimed_bytes = 0
        buffer[: self.end] = received

    def room(self, frame_bytes: int) -> memoryview:
        """Returns the space in which to receive the rest of a frame. `frame_bytes` includes the length prefix.

        For a small frame, the space extends past its end so that the following frames can arrive in the same receive.
        """
        if self.start:
            kept = self.end - self.start
            self.buffer[:kept] = self.buffer[self.start : self.end]
            self.start, self.end = 0, kept
        if self.end == len(self.buffer):
            # The size is rounded up, so that the buffer also fits the next frames, which are often slightly larger.
            wanted = frame_bytes if frame_bytes > _POOLED_BYTES else 1 << (frame_bytes - 1).bit_length()
            larger = memoryview(bytearray(min(4 * self.end, max(wanted, _BACKLOG_BYTES))))
            larger[: self.end] = self.buffer
            self.buffer = larger
        limit = len(self.buffer) if frame_bytes <= _BACKLOG_BYTES else frame_bytes
        return self.buffer[self.end : limit]


@attrs.define(eq=False, repr=False)
class FrameStream:
    """Reads and writes frames on one connected, non-blocking socket. `close_reason` says why it was closed, for the log."""

    _socket: StreamSocket
    _poller: Poller
    _pool: BufferPool
    _nursery: trio.Nursery
    max_frame_bytes: int
    active_ms: int
    """When bytes last arrived."""
    _unsent_of_all: Unsent | None = None
    slow_queue: SlowStreamQueue | None = None

    _descriptor: int = attrs.field(init=False)
    _events: int = 0
    """Whether the stream waits to receive (`READ`) and to send (`WRITE`)."""
    _reversed: int = 0
    """Those of these two operations that wait for the opposite event of the socket (`WaitsForOtherDirection`)."""
    _is_queued: bool = False
    """Whether the stream's next turn is already queued, so that it must not take another one when its socket is readable."""
    _sink: FrameSink = attrs.field(init=False)
    _ended: Callable[[], None] | None = None
    _backlog: _Backlog | None = None
    _unsent: deque[Buffer] = attrs.field(factory=deque)
    paused: bool = False
    """Whether the stream has stopped reading because its sink asked for it."""
    _writer_done: trio.Event = attrs.field(factory=trio.Event)
    _late: deque[tuple[float, tuple[Buffer, ...]]] = attrs.field(factory=deque)
    unsent_bytes: int = 0
    took_ms: int = 0
    """The CPU time of the last turn, if both it and the previous turn were slow. Time spent unscheduled is not the client's fault."""
    _was_slow: bool = False
    frame_since_ms: int = 0
    """The time since which the stream has waited for the rest of a frame, or 0 if it is not waiting."""
    frame_bytes: int = 0
    """The size that the peer claims for that frame, including the length prefix."""
    closed: bool = False
    close_reason: str = ""
    hostile: bool = False
    """Whether the peer violated the protocol."""
    drop_outbound: bool = False
    drop_inbound: bool = False
    """Injected network faults (`server.faults`) that drop all outbound or all inbound bytes."""
    delay_s: float = 0.0
    """An injected delay of all outbound bytes."""

    def __attrs_post_init__(self) -> None:
        self._socket.setblocking(False)
        self._descriptor = self._socket.fileno()

    def send(self, buffers: Sequence[Buffer], *, was_delayed: bool = False) -> None:
        """Sends as much as the socket accepts now, and queues the rest in order. The caller must not modify the buffers afterwards."""
        if self.closed or self.drop_outbound or not buffers:  # macOS rejects `sendmsg` without buffers
            return
        if (self.delay_s or self._late) and not was_delayed:
            self._send_late(buffers)
            return
        size_bytes = len(buffers[0]) if len(buffers) == 1 else sum(map(len, buffers))
        sent = 0 if self._unsent else self._write(buffers)
        if sent == size_bytes or self.closed:
            return
        if not self._unsent:
            self._writer_done = trio.Event()
            self._watch(self._events | WRITE)
        self._unsent.extend(buffers)
        self._forget_sent(sent)
        self._add_unsent(size_bytes - sent)

    def _send_late(self, buffers: Sequence[Buffer]) -> None:
        self._late.append((trio.current_time() + self.delay_s, tuple(buffers)))
        if len(self._late) == 1:
            self._nursery.start_soon(self._write_late)

    async def _write_late(self) -> None:
        """The task that sends delayed data. Data is lost if the stream is closed or drops outbound traffic when the data is due."""
        while self._late and not self.closed:
            due, buffers = self._late[0]
            await trio.sleep_until(due)
            self.send(buffers, was_delayed=True)
            self._late.popleft()
        self._late.clear()

    def _write(self, buffers: Sequence[Buffer]) -> int:
        """Returns the number of bytes that the socket accepted. It is 0 if the socket is full, or if the connection has ended.

        Even ENOBUFS ends the connection, because macOS may report it after it has accepted an unknown part of the bytes.
        """
        try:
            return self._socket.send(buffers[0]) if len(buffers) == 1 else self._socket.sendmsg(buffers[:MAX_IO_BUFFERS])
        except BlockingIOError:
            return 0
        except WaitsForOtherDirection as interrupted:
            self._reverse(self._reversed | WRITE)
            return interrupted.size_bytes
        except OSError as error:
            self.close(f"cannot send: {_reason(error)}")
            return 0

    def _add_unsent(self, size_bytes: int) -> None:
        """Counts unsent bytes. This may close the stream, if the total exceeds its limit."""
        self.unsent_bytes += size_bytes
        if self._unsent_of_all is not None:
            self._unsent_of_all.add(size_bytes)

    def _drop_unsent(self, size_bytes: int) -> None:
        self.unsent_bytes -= size_bytes
        if self._unsent_of_all is not None:
            self._unsent_of_all.total_bytes -= size_bytes

    def close(self, reason: str) -> None:
        """Closes the socket, which makes `run` return."""
        if self.closed:
            return
        self.closed = True
        self.close_reason = reason
        self._unsent.clear()
        self._drop_unsent(self.unsent_bytes)
        self._watch(0)
        trio.lowlevel.notify_closing(self._socket)  # a task may be waiting in the TLS handshake
        self._socket.close()
        self._pool.wake()
        self._writer_done.set()
        self._poller.call_soon(self._end)

    def reset(self, reason: str) -> None:
        """Closes the socket with a TCP reset."""
        if not self.closed:
            with contextlib.suppress(OSError), socket.fromfd(self._socket.fileno(), socket.AF_INET, socket.SOCK_STREAM) as duplicate:
                duplicate.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close(reason)

    def resume(self) -> None:
        """Lets a paused stream read again after output was sent or requests completed, unless `must_pause` is still true."""
        if self.paused and not self.closed and not self._sink.must_pause():
            self.paused = False
            if self.frame_since_ms:
                self.frame_since_ms = self._sink.now_ms()  # restart the frame deadline, because the stream was not reading
            self._continue(has_more=True)

    async def written(self) -> None:
        """Waits until all queued bytes have been sent."""
        if self._unsent:
            await self._writer_done.wait()

    @property
    def waiting_bytes(self) -> int:
        """The number of bytes received of the current partial frame."""
        return 0 if self._backlog is None else self._backlog.end - self._backlog.start

    async def run(self, sink: FrameSink, ended: Callable[[], None]) -> None:
        """Reads frames and passes them to the sink until either side closes the stream. Then calls `ended`, unless it is cancelled.

        The node must learn of a closed connection before it serves other requests, so `ended` does not wait for this task to be woken.
        """
        done = trio.Event()

        def end() -> None:
            done.set()
            ended()

        self._sink, self._ended = sink, end
        if self.closed:
            self._poller.call_soon(self._end)
        else:
            self._continue(has_more=True)
        try:
            await done.wait()
        finally:
            self._ended = None
            self.close("the server is stopping")

    def _end(self) -> None:
        self._release_backlog()
        ended, self._ended = self._ended, None
        if ended is not None:
            ended()
            del self._sink  # it refers to this stream, and a reference cycle would wait for the garbage collector

    def _watch(self, events: int) -> None:
        if events == self._events:
            return
        self._events = events
        if not self._reversed:
            self._poller.watch(self._descriptor, events, self._ready)
            return
        socket_events = events & ~self._reversed
        if events & self._reversed & READ:
            socket_events |= WRITE
        if events & self._reversed & WRITE:
            socket_events |= READ
        self._poller.watch(self._descriptor, socket_events, self._retry_reversed)

    def _reverse(self, operations: int) -> None:
        """Makes exactly these operations wait for the opposite event."""
        events = self._events
        self._watch(0)  # the poller takes a new callback only for a descriptor that it does not watch
        self._reversed = operations
        self._watch(events)

    def _retry_reversed(self, _socket_events: int) -> None:
        """Retries both operations. The receive comes first, because it may consume the TLS message for which the send waits."""
        self._reverse(0)
        self._ready(READ)
        self._ready(WRITE)

    def _queued_read(self) -> None:
        self._is_queued = False
        if not self.closed:
            if self._reversed:
                self._reverse(0)  # this receive may make progress for either operation
            self._watch(self._events | READ)
            self._ready(READ)

    def _ready(self, events: int) -> None:
        """Sends queued bytes if the socket is writable. If it is readable, takes one turn and arranges the next one.

        Any event other than `READ` and `WRITE` is a failure, which both reading and writing will report.
        """
        if events != READ and self._events & WRITE:
            self._write_rest()
        if events == WRITE or not self._events & READ or self._is_queued:
            return
        backlog, sink = self._backlog, self._sink
        if backlog is None:
            has_more = self._receive_shared(sink)
        elif self._pool.limit_bytes is None or self._try_to_admit(backlog):
            has_more = self._receive_backlog(backlog, sink)
        else:
            self._read_after(partial(self._wait_until_admitted, backlog))
            return
        if self.closed:
            return
        if sink.must_pause():
            self.paused = True
            self._watch(self._events & WRITE)
        elif has_more or self._backlog is not None or self.took_ms:
            self._continue(has_more=has_more)

    def _continue(self, *, has_more: bool) -> None:
        """Arranges the next turn. Without `has_more`, it begins when the socket is readable."""
        took_ms, self.took_ms = self.took_ms, 0
        if took_ms >= SLOW_TURN_MS and self.slow_queue is not None:
            self._read_after(partial(self.slow_queue.wait, took_ms))
        elif has_more:
            self._is_queued = True
            self._poller.call_soon(self._queued_read)
        elif self._backlog is not None and not self.frame_since_ms:
            self.frame_since_ms = self._sink.now_ms()

    def _read_after(self, wait: Callable[[], Awaitable[None]]) -> None:
        """Stops reading until `wait` has returned."""

        async def wait_and_read() -> None:
            await wait()
            self._poller.call_soon(self._queued_read)

        self._watch(self._events & WRITE)
        self._nursery.start_soon(wait_and_read)

    def _try_to_admit(self, backlog: _Backlog) -> bool:
        """Tries to admit the first frame of the backlog. Returns whether the stream may read."""
        if backlog.claimed_bytes or self._whole_frame_waits(backlog) or self.frame_bytes == LENGTH_BYTES:
            return True
        if self._pool.claim(self.frame_bytes):
            backlog.claimed_bytes = self.frame_bytes
        return backlog.claimed_bytes > 0

    async def _wait_until_admitted(self, backlog: _Backlog) -> None:
        """The wait does not count towards the peer's frame deadline."""
        while not self.closed and not self._try_to_admit(backlog):
            self.frame_since_ms = 0
            await self._pool.freed()

    def _unclaim(self, backlog: _Backlog) -> None:
        if backlog.claimed_bytes:
            self._pool.unclaim(backlog.claimed_bytes)
            backlog.claimed_bytes = 0

    def _receive_shared(self, sink: FrameSink) -> bool:
        """Receives once into the shared buffer and handles its frames. Returns whether more data may be available immediately."""
        shared = self._pool.shared
        end = self._receive(shared)
        start = self._turn(shared, 0, end, sink)
        if start == end or self.closed:
            return end == SHARED_BYTES
        rest = shared[start:end]
        self._backlog = _Backlog(self._pool.take(len(rest)), rest)
        return end == SHARED_BYTES or self._whole_frame_waits(self._backlog)

    def _receive_backlog(self, backlog: _Backlog, sink: FrameSink) -> bool:
        """Receives more of a partial frame if necessary, and handles the backlog's complete frames. Returns whether more data may be
        available.
        """
        has_more = True
        if not self._whole_frame_waits(backlog):
            if self.closed:
                return False
            room = backlog.room(self.frame_bytes)
            count = self._receive(room)
            backlog.end += count
            has_more = count == len(room)
            if backlog.end - backlog.start < self.frame_bytes:
                self.active_ms = sink.now_ms() if count else self.active_ms
                return has_more
        backlog.start = self._turn(backlog.buffer, backlog.start, backlog.end, sink)
        self._unclaim(backlog)
        if backlog.start == backlog.end:
            self._release_backlog()
            return has_more
        return has_more or self._whole_frame_waits(backlog)

    def _receive(self, room: memoryview) -> int:
        """Returns the number of bytes received. It is 0 if none are available, or if the connection has ended."""
        try:
            count = self._socket.recv_into(room)
        except BlockingIOError:
            return 0
        except WaitsForOtherDirection as interrupted:
            self._reverse(self._reversed | READ)
            return interrupted.size_bytes
        except OSError as error:
            self.close(_reason(error))
            return 0
        if count == 0:
            self.close("closed by the peer in the middle of a frame" if self._backlog else "closed by the peer")
        return count

    def _turn(self, view: memoryview, start: int, end: int, sink: FrameSink) -> int:
        """Passes the complete frames in `view[start:end]` to the sink, and returns the position at which it stopped."""
        if start == end:
            return end
        now_ms = sink.now_ms()
        begun = time.thread_time() if self._was_slow else 0.0  # this is a system call, so only slow streams pay for it
        self.active_ms = now_ms
        self.frame_since_ms = 0
        if self.drop_inbound:
            return end
        unpack, max_frame_bytes = _LENGTH.unpack_from, self.max_frame_bytes
        left = MAX_FRAMES_PER_TURN
        try:
            while left and end - start >= LENGTH_BYTES:
                (size_bytes,) = unpack(view, start)
                if not 0 <= size_bytes <= max_frame_bytes:
                    raise _bad_length(size_bytes, max_frame_bytes)
                frame_end = start + LENGTH_BYTES + size_bytes
                if frame_end > end:
                    break
                left = left - 1 if sink.frame(view[start + LENGTH_BYTES : frame_end], now_ms) else 0
                start = frame_end
        except (DecodeError, PeerError) as error:
            sink.turn_ended(now_ms)  # send the responses to the earlier frames
            self._close_hostile(error)
            return start
        sink.turn_ended(now_ms)
        was_slow, self._was_slow = self._was_slow, self._poller.now_ms() - now_ms >= SLOW_TURN_MS
        if was_slow and self._was_slow:
            self.took_ms = int(1_000 * (time.thread_time() - begun))
        return start

    def _whole_frame_waits(self, backlog: _Backlog) -> bool:
        """Returns whether the backlog begins with a complete frame. Sets `frame_bytes`, and closes the stream if the length is invalid."""
        received = backlog.end - backlog.start
        self.frame_bytes = LENGTH_BYTES
        if received >= LENGTH_BYTES:
            (size_bytes,) = _LENGTH.unpack_from(backlog.buffer, backlog.start)
            if not 0 <= size_bytes <= self.max_frame_bytes:
                self._close_hostile(_bad_length(size_bytes, self.max_frame_bytes))
                return False
            self.frame_bytes += size_bytes
        return received >= self.frame_bytes

    def _close_hostile(self, error: DecodeError | PeerError) -> None:
        self.hostile = True
        self.close(str(error))

    def _write_rest(self) -> None:
        """Sends as many of the queued bytes as the socket accepts."""
        sent = self._write(list(islice(self._unsent, MAX_IO_BUFFERS)))
        self._forget_sent(sent)
        self._drop_unsent(sent)
        if not self._unsent:
            self._watch(self._events & READ)
            self._writer_done.set()
        self.resume()

    def _forget_sent(self, sent: int) -> None:
        """Removes the first `sent` bytes from the queue."""
        unsent = self._unsent
        while sent:
            size_bytes = len(unsent[0])
            if sent < size_bytes:
                unsent[0] = memoryview(unsent[0])[sent:]
                return
            sent -= size_bytes
            unsent.popleft()
        while unsent and not len(unsent[0]):
            unsent.popleft()

    def _release_backlog(self) -> None:
        if self._backlog is not None:
            self._unclaim(self._backlog)
            self._pool.give_back(self._backlog.buffer)
            self._backlog = None


def _bad_length(size_bytes: int, max_frame_bytes: int) -> PeerError:
    if size_bytes < 0:
        return PeerError(f"a frame claims a length of {size_bytes} bytes")
    if size_bytes >> 16 in _TLS_HELLOS:
        return PeerError("the peer uses TLS, but this listener does not; a client needs security.protocol=PLAINTEXT here")
    keys = "socket.request.max.bytes (before authentication: sasl.server.max.receive.size)"
    return PeerError(f"a frame claims {size_bytes} bytes, more than the {max_frame_bytes} of {keys}")


def _reason(error: OSError) -> str:
    return error.strerror or str(error)

"""The event loop for a node's frequent events: its sockets, its timer and its finished fsyncs.

Waking a Trio task takes a pass of Trio's scheduler and a system call to watch the socket again, which is a large part of the cost of a
small request. The poller calls plain functions instead, so a wake-up is one poll, one read, the node's step and its writes. Everything
rare (accepting, connecting, handshakes, signals, HTTP) remains a Trio task.

Both run on one thread. A broker process calls `host`, which runs Trio in its guest mode inside the poller's loop. Under `trio.run`, the
task `run` drives the poller instead.

Invariants
- Callbacks and Trio tasks never run at the same time. A callback may call Trio's synchronous functions, such as `Event.set`.
- A round polls once. It then serves the ready sockets, the queued calls and the timer, in that order.
- An exception from a callback ends `run`, and no callback is called after `run` has ended.
"""

from __future__ import annotations

import contextlib
import socket
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any

import attrs
import trio

from raftkafka.base.never import NEVER_MS
from raftkafka.operating_system import READ, open_poll

Callback = Callable[[], object]
_LONGEST_POLL_MS = 60_000


class Poller:
    """Calls functions when sockets are ready or a time has come. All times are on the clock `now_ms`."""

    def __init__(self, now_ms: Callable[[], int]) -> None:
        self.timer_ms = NEVER_MS
        """When `on_timer` is called next. Change it with `set_timer`."""
        self.on_timer: Callback = lambda: None
        self.now_ms = now_ms
        self._poll = open_poll()
        self._ready: dict[int, Callable[[int], None]] = {}
        self._calls: deque[Callback] = deque()
        self._periodic: list[_Periodic] = []
        self._periodic_ms = self._latest_periodic_ms = NEVER_MS
        self._guest_calls: deque[Callback] = deque()
        self._is_host = False
        self._has_ended = False
        self._failure: BaseException | None = None
        self._failed = trio.Event()
        self._sleep: trio.CancelScope | None = None
        self._wake_reader, self._wake_writer = socket.socketpair()
        self._wake_reader.setblocking(False)
        self._wake_writer.setblocking(False)
        self.watch(self._wake_reader.fileno(), READ, self._woken)

    def watch(self, descriptor: int, events: int, ready: Callable[[int], None]) -> None:
        """Calls `ready` in each round in which one of `events` is possible or the socket has failed. With no events, stops watching, which
        must be done before the descriptor is closed.
        """
        if not events:
            self._poll.unregister(descriptor)
            del self._ready[descriptor]
        elif descriptor in self._ready:
            self._poll.modify(descriptor, events)
        else:
            self._poll.register(descriptor, events)
            self._ready[descriptor] = ready

    def set_timer(self, timer_ms: int) -> None:
        self.timer_ms = timer_ms
        if self._sleep is not None:
            self._sleep.cancel()

    def every(self, interval_ms: int, callback: Callback) -> None:
        """Calls a function periodically. A call may be half an interval late, so that it can share the wake-up of another event."""
        self._periodic.append(_Periodic(interval_ms, callback, due_ms=self.now_ms() + interval_ms))
        self._run_periodic(self.now_ms())
        self.set_timer(self.timer_ms)

    def call_soon(self, callback: Callback) -> None:
        """Calls a function after the current callback has returned. A call that queues another one lets the sockets go first."""
        self._calls.append(callback)
        if self._sleep is not None:
            self._sleep.cancel()

    def call_from_thread(self, callback: Callback) -> None:
        """Like `call_soon`, for another thread."""
        self._calls.append(callback)
        self._wake()

    async def run(self) -> None:
        """Lets the poller serve until this task is cancelled. Raises the exception of a callback."""
        try:
            if self._is_host:
                await self._failed.wait()
            while self._failure is None:
                with trio.move_on_after(self._timeout_s()) as self._sleep:
                    await trio.lowlevel.wait_readable(self._poll.fileno())
                self._sleep = None
                self._round(0)
            raise self._failure
        finally:
            self._has_ended = True

    def host(self, main: Callable[[], Awaitable[None]]) -> None:
        """Runs `main` like `trio.run`, with this poller as the event loop of the thread."""
        results: list[Any] = []
        calls = self._guest_calls

        def call_from_thread(callback: Callback) -> None:
            calls.append(callback)
            self._wake()

        self._is_host = True
        trio.lowlevel.start_guest_run(
            main, run_sync_soon_threadsafe=call_from_thread, run_sync_soon_not_threadsafe=calls.append, done_callback=results.append
        )
        while not results:
            self._round(0 if calls else self._timeout_s())
            if calls:
                calls.popleft()()
        results[0].unwrap()

    def close(self) -> None:
        self._poll.close()
        self._wake_reader.close()
        self._wake_writer.close()

    def _timeout_s(self) -> float:
        if self._calls:
            return 0
        due_ms = self.timer_ms if self.timer_ms < self._latest_periodic_ms else self._latest_periodic_ms
        left_ms = due_ms - self.now_ms()
        if left_ms > _LONGEST_POLL_MS:
            return _LONGEST_POLL_MS / 1_000
        return left_ms / 1_000 if left_ms > 0 else 0

    def _round(self, timeout_s: float) -> None:
        if self._has_ended:
            self._wait_for_guest()
            return
        try:
            ready = self._ready
            for descriptor, events in self._poll.poll(timeout_s, len(ready)):
                if descriptor in ready:  # an earlier callback of this round may have closed it
                    ready[descriptor](events)
            if self._calls:
                for _ in range(len(self._calls)):
                    self._calls.popleft()()
            now_ms = self.now_ms()
            if now_ms >= self.timer_ms:
                self.timer_ms = NEVER_MS
                self.on_timer()
            if now_ms >= self._periodic_ms:
                self._run_periodic(now_ms)
        except BaseException as error:
            self._failure, self._has_ended = error, True
            self._failed.set()

    def _wait_for_guest(self) -> None:
        """Waits while Trio ends its remaining tasks."""
        if not self._guest_calls:
            self._wake_reader.setblocking(True)
            self._woken(READ)

    def _run_periodic(self, now_ms: int) -> None:
        for each in self._periodic:
            if now_ms >= each.due_ms:
                each.due_ms = now_ms + each.interval_ms
                each.callback()
        self._periodic_ms = min(each.due_ms for each in self._periodic)
        self._latest_periodic_ms = min(each.due_ms + each.interval_ms // 2 for each in self._periodic)

    def _wake(self) -> None:
        with contextlib.suppress(OSError):  # The socket is full of earlier wake-ups, or the poller has been closed.
            self._wake_writer.send(b"\0")

    def _woken(self, _events: int) -> None:
        with contextlib.suppress(BlockingIOError):
            self._wake_reader.recv(4_096)


@attrs.define
class _Periodic:
    interval_ms: int
    callback: Callback
    due_ms: int

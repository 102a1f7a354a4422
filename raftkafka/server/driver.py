"""Runs a node: executes its effects, calls it at its deadlines, and runs its fsyncs in worker threads.

Invariants
- The node is called only from the Trio thread, and never reentrantly. A consequence of an effect, such as a closed link or a broken
  connection, reaches the node from another task.
- Effects are executed in order. None is executed after a `Halt` or after the node has raised an exception.
- The timer sleeps until `next_deadline_ms`. When `process_pending` finds an earlier deadline, it moves the timer without waking it.
"""

from __future__ import annotations

import resource
import time
from collections.abc import Callable
from typing import Protocol, assert_never

import trio

from raftkafka.base.disk import Disk, Persist
from raftkafka.base.errors import DiskError
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.broker.effects import CloseConnection, CloseLink, Flush, Halt, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.broker.node_port import NodePort
from raftkafka.server.clock import NodeClock
from raftkafka.server.stream import FrameStream

PERSIST_THREADS = 16
"""The number of `Persist` effects that run concurrently. Further ones wait for a thread."""

STALL_MS = 50
CATCH_UP_SECONDS = 0.01
LOGGED_STALL_MS = 500
"""A stall longer than this may make other nodes suspect this one, so it is logged with figures that hint at the cause."""

LONGEST_SLEEP_MS = 1_000
"""The timer reads the wall clock at least this often, even if the node has no deadline."""


class LinkPort(Protocol):
    """The interface of the outbound links that the driver uses (`server.links`)."""

    def open(self, effect: OpenLink) -> None: ...

    def send(self, effect: SendOnLink) -> None: ...

    def close(self, link_id: LinkId) -> None: ...


class NodeHalted(Exception):
    """The process must exit, because the node emitted `Halt` or its control socket was closed."""


class Usage:
    """Measures the CPU time and major page faults of the process since this object was created."""

    __slots__ = ("_cpu_s", "_page_faults")

    def __init__(self) -> None:
        self._cpu_s = time.process_time()
        self._page_faults = resource.getrusage(resource.RUSAGE_SELF).ru_majflt

    def stall_event(self, late_ms: int) -> ObservedEvent:
        """Returns the event that reports a stall.

        Low CPU time means that the process was paused, was not scheduled, or waited for the disk. Page faults mean that it waited for its
        own memory.
        """
        return observed(
            "event-loop-stalled",
            late_ms=late_ms,
            cpu_ms=int((time.process_time() - self._cpu_s) * 1000),
            page_faults=resource.getrusage(resource.RUSAGE_SELF).ru_majflt - self._page_faults,
        )


class NodeDriver:
    """Owns the node. Every input to the node goes through `deliver`, or is followed by a call of `process_pending`."""

    def __init__(
        self, *, node: NodePort, disk: Disk, clock: NodeClock, nursery: trio.Nursery, observe: Callable[[ObservedEvent], None]
    ) -> None:
        self.node = node
        self.clock = clock
        self.now_ms = clock.now_ms
        self.failed = False
        self.stopping = trio.Event()
        self.stopped = trio.Event()
        self.links: LinkPort | None = None
        self.persisted_count = 0
        """The number of completed `Persist` effects. A slow shutdown uses it as a sign of progress."""
        self._disk = disk
        self._nursery = nursery
        self._observe = observe
        self._persist_limiter = trio.CapacityLimiter(PERSIST_THREADS)
        self._sleep = trio.CancelScope()
        self._wakes_ms = 0

    def start(self) -> None:
        """Starts the node. Raises `DiskError` or `CorruptRecord` if the node does."""
        now_ms = self.now_ms()
        self.node.wall_offset_ms = self.clock.wall_offset_ms()
        self.node.start(now_ms, now_ms + self.node.wall_offset_ms)
        self.process_pending(now_ms)

    def begin_shutdown(self) -> None:
        """Starts a graceful shutdown. `stopped` is set when it is complete."""
        now_ms = self.now_ms()
        self.node.begin_shutdown(now_ms)
        self.stopping.set()
        self.process_pending(now_ms)

    def process_pending(self, now_ms: int) -> None:
        """Lets the node process its pending work and executes the resulting effects. Moves the timer if the node's next deadline is now
        earlier.
        """
        if self.failed:
            return
        node = self.node
        try:
            for effect in node.process_pending(now_ms):
                if type(effect) is Flush:
                    connection = effect.connection
                    stream = connection.handle
                    assert type(stream) is FrameStream
                    stream.send(connection.out)
                    stream.resume()
                    connection.out.clear()
                elif type(effect) is SendOnLink:
                    assert self.links is not None
                    self.links.send(effect)
                else:
                    self._execute(effect)
            deadline_ms = node.next_deadline_ms()
        except BaseException:
            self.failed = True
            raise
        if deadline_ms < self._wakes_ms:
            self._wakes_ms = max(deadline_ms, now_ms)
            self._sleep.deadline = trio.current_time() + (deadline_ms - now_ms) / 1000
        if node.stopped:
            self.stopped.set()

    async def run_timer(self) -> None:
        """Calls the node's `tick` at each of its deadlines."""
        while True:
            now_ms = self.now_ms()
            # Sleep for at least 1 ms, so that a deadline that stays in the past cannot starve the other tasks.
            self._wakes_ms = min(max(self.node.next_deadline_ms(), now_ms + 1), now_ms + LONGEST_SLEEP_MS)
            usage = Usage()
            with trio.CancelScope(deadline=trio.current_time() + (self._wakes_ms - now_ms) / 1000) as self._sleep:
                await trio.sleep_forever()
            self.node.wall_offset_ms = self.clock.wall_offset_ms()
            now_ms = self.now_ms()
            if now_ms - self._wakes_ms > STALL_MS:
                if now_ms - self._wakes_ms > LOGGED_STALL_MS:
                    self._observe(usage.stall_event(now_ms - self._wakes_ms))
                # The event loop was stalled. Read the messages that arrived in the meantime before the node checks its peers for timeouts.
                await trio.sleep(CATCH_UP_SECONDS)
                now_ms = self.now_ms()
            if self.node.next_deadline_ms() <= now_ms:
                self.deliver(self.node.tick)

    def deliver(self, event: Callable[[int], None]) -> None:
        """Calls `event` with the current time, and then `process_pending`. An exception from `event` is a bug, and stops the server."""
        if self.failed:
            return
        now_ms = self.now_ms()
        try:
            event(now_ms)
        except BaseException:
            self.failed = True
            raise
        self.process_pending(now_ms)

    def _execute(self, effect: NodeEffect) -> None:
        match effect:
            case Persist():
                self._nursery.start_soon(self._persist, effect)
            case ObservedEvent():
                self._observe(effect)
            case OpenLink():
                assert self.links is not None
                self.links.open(effect)
            case CloseLink():
                assert self.links is not None
                self.links.close(effect.link_id)
            case CloseConnection():
                stream = effect.connection.handle
                assert type(stream) is FrameStream
                stream.send(effect.connection.out)  # the responses to earlier requests
                effect.connection.out.clear()
                stream.close(effect.reason)
            case Halt():
                raise NodeHalted(effect.reason)
            case Flush() | SendOnLink():
                raise AssertionError("process_pending handles this effect")
            case _:
                assert_never(effect)

    async def _persist(self, persist: Persist) -> None:
        try:
            await trio.to_thread.run_sync(self._disk.persist, persist, limiter=self._persist_limiter)
        except DiskError as error:
            failure = error
            self.deliver(lambda now_ms: self.node.persist_failed(persist.token, failure, now_ms))
        else:
            self.persisted_count += 1
            self.deliver(lambda now_ms: self.node.persisted(persist.token, now_ms))

"""Runs a node: executes its effects, calls it at its deadlines, and runs its fsyncs in worker threads.

Invariants
- The node is called only from the poller's thread, and never reentrantly. A consequence of an effect, such as a closed link or a broken
  connection, reaches the node from another callback or task.
- Effects are executed in order. None is executed after a `Halt` or after the node has raised an exception.
- The node's wall clock is updated before every input, because the system clock can step at any time.
- The timer follows `next_deadline_ms`, so a deadline that an event postpones causes no wake-up. An overdue timer is not postponed.
"""

from __future__ import annotations

import resource
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Protocol, assert_never

import attrs
import trio

from raftkafka.base.disk import Disk, Persist
from raftkafka.base.errors import DiskError
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.broker.effects import CloseConnection, CloseLink, Flush, Halt, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.broker.node_port import NodePort
from raftkafka.server.clock import NodeClock
from raftkafka.server.poller import Poller
from raftkafka.server.stream import FrameStream

STALL_MS = 50
CATCH_UP_MS = 10
LOGGED_STALL_MS = 500
"""A stall longer than this may make other nodes suspect this one, so it is logged with figures that hint at the cause."""

LONGEST_SLEEP_MS = 1_000
"""The driver notices a stall within about this time, even if the node has no deadline."""
PERSIST_POLL_SECONDS = 0.005


class LinkPort(Protocol):
    """The interface of the outbound links that the driver uses (`server.links`)."""

    def open(self, effect: OpenLink) -> None: ...

    def send(self, effect: SendOnLink) -> None: ...

    def close(self, link_id: LinkId) -> None: ...


class NodeHalted(Exception):
    """The process must exit, because the node emitted `Halt` or its control socket was closed."""


class Usage:
    """Measures the CPU time and major page faults of the process since this object was created."""

    __slots__ = ("_before",)

    def __init__(self) -> None:
        self._before = resource.getrusage(resource.RUSAGE_SELF)

    def stall_event(self, late_ms: int) -> ObservedEvent:
        """Returns the event that reports a stall.

        Low CPU time means that the process was paused, was not scheduled, or waited for the disk. Page faults mean that it waited for its
        own memory.
        """
        before, now = self._before, resource.getrusage(resource.RUSAGE_SELF)
        return observed(
            "event-loop-stalled",
            late_ms=late_ms,
            cpu_ms=int((now.ru_utime + now.ru_stime - before.ru_utime - before.ru_stime) * 1000),
            page_faults=now.ru_majflt - before.ru_majflt,
        )


@attrs.define(eq=False, repr=False, kw_only=True)
class NodeDriver:
    """Owns the node. Every input to the node goes through `deliver`, or is followed by a call of `process_pending`."""

    node: NodePort
    clock: NodeClock
    poller: Poller
    _disk: Disk
    _observe: Callable[[ObservedEvent], None]
    _persist_threads: int = 1

    failed: bool = False
    stopping: trio.Event = attrs.field(factory=trio.Event)
    stopped: trio.Event = attrs.field(factory=trio.Event)
    links: LinkPort | None = None
    persisted_count: int = 0
    """The number of completed `Persist` effects. A slow shutdown uses it as a sign of progress."""
    _waiting_persists: deque[Persist] = attrs.field(factory=deque)
    _running_persists: set[int] = attrs.field(factory=set)
    """The tokens of the `Persist` effects that a thread is working on. That thread removes its token."""
    _due_ms: int = NEVER_MS
    _is_catching_up: bool = False
    _usage: Usage = attrs.field(factory=Usage)
    _wall_offset_ms: int = 0

    def now_ms(self) -> int:
        """Returns the time for the node's next input, and tells the node if the wall clock has stepped."""
        now_ms = self.clock.now_ms()
        wall_offset_ms = self.clock.wall_offset_ms(now_ms)
        if wall_offset_ms != self._wall_offset_ms:
            self.node.wall_offset_ms = self._wall_offset_ms = wall_offset_ms
        return now_ms

    def start(self) -> None:
        """Starts the node. Raises `DiskError` or `CorruptRecord` if the node does."""
        now_ms = self.now_ms()
        self._due_ms = now_ms + LONGEST_SLEEP_MS
        self.poller.on_timer = self._timer_expired
        self.poller.set_timer(self._due_ms)
        self.poller.every(LONGEST_SLEEP_MS, self._restart_usage)
        self.node.start(now_ms, now_ms + self._wall_offset_ms)
        self.process_pending(now_ms)

    def begin_shutdown(self) -> None:
        """Starts a graceful shutdown. `stopped` is set when it is complete."""
        now_ms = self.now_ms()
        self.node.begin_shutdown(now_ms)
        self.stopping.set()
        self.process_pending(now_ms)

    def process_pending(self, now_ms: int) -> None:
        """Lets the node process its pending work and executes the resulting effects. Moves the timer to the node's next deadline."""
        if self.failed:
            return
        node = self.node
        try:
            effects = node.process_pending(now_ms)
            if len(effects) > 1 and type(effects[0]) is SendOnLink:
                effects = _joined_sends(effects)
            for effect in effects:
                if type(effect) is Flush:
                    connection = effect.connection
                    stream = connection.handle
                    assert type(stream) is FrameStream
                    stream.send(connection.out)
                    connection.out.clear()
                    if stream.paused:
                        stream.resume()
                elif type(effect) is SendOnLink:
                    assert self.links is not None
                    self.links.send(effect)
                else:
                    self._execute(effect)
            deadline_ms = node.next_deadline_ms()
        except BaseException:
            self.failed = True
            raise
        if deadline_ms != self._due_ms and now_ms < self._due_ms:
            self._due_ms = min(deadline_ms, now_ms + LONGEST_SLEEP_MS) if deadline_ms > now_ms else now_ms
            self.poller.set_timer(self._due_ms)
        if node.stopped:
            self.stopped.set()

    def _timer_expired(self) -> None:
        """Calls the node's `tick`, or first lets the poller catch up after a stall."""
        if self.failed:
            return
        now_ms = self.now_ms()
        late_ms = now_ms - self._due_ms
        if late_ms > STALL_MS and not self._is_catching_up:
            if late_ms > LOGGED_STALL_MS:
                self._observe(self._usage.stall_event(late_ms))
            # Read the messages that arrived in the meantime before the node checks its peers for timeouts.
            self._is_catching_up = True
            self.poller.set_timer(now_ms + CATCH_UP_MS)
            return
        self._is_catching_up = False
        self._restart_usage()
        if self.node.next_deadline_ms() <= now_ms:
            self.deliver(self.node.tick)
        # Wait for at least 1 ms, so that a deadline that stays in the past cannot use all of the CPU.
        now_ms = self.now_ms()
        self._due_ms = min(max(self.node.next_deadline_ms(), now_ms + 1), now_ms + LONGEST_SLEEP_MS)
        self.poller.set_timer(self._due_ms)

    def _restart_usage(self) -> None:
        self._usage = Usage()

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
                self._waiting_persists.append(effect)
                self._start_persists()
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
                if effect.resets:
                    stream.reset(effect.reason)
                else:
                    stream.close(effect.reason)
            case Halt():
                raise NodeHalted(effect.reason)
            case Flush() | SendOnLink():
                raise AssertionError("process_pending handles this effect")
            case _:
                assert_never(effect)

    def _start_persists(self) -> None:
        while self._waiting_persists and len(self._running_persists) < self._persist_threads:
            persist = self._waiting_persists.popleft()
            self._running_persists.add(persist.token)
            trio.lowlevel.start_thread_soon(partial(self._disk.persist, persist), partial(self._thread_finished, persist.token))

    def _thread_finished(self, token: int, result: Any) -> None:
        """Runs in the worker thread. `result.unwrap` raises the exception of the `Persist`, if it had one."""
        self._running_persists.discard(token)
        self.poller.call_from_thread(partial(self._persist_finished, token, result.unwrap))

    def _persist_finished(self, token: int, unwrap: Callable[[], None]) -> None:
        self._start_persists()
        try:
            unwrap()
        except DiskError as error:
            failure = error
            self.deliver(lambda now_ms: self.node.persist_failed(token, failure, now_ms))
        else:
            self.persisted_count += 1
            self.deliver(lambda now_ms: self.node.persisted(token, now_ms))

    async def run(self) -> None:
        """Runs the poller. When the server stops, waits for the worker threads, which use the disk and must not outlive its lock."""
        try:
            await self.poller.run()
        finally:
            self.failed = True
            with trio.CancelScope(shield=True):
                while self._running_persists:  # noqa: ASYNC110
                    await trio.sleep(PERSIST_POLL_SECONDS)


def _joined_sends(effects: Sequence[NodeEffect]) -> list[NodeEffect]:
    """Joins consecutive frames for the same link, so that they need one system call and wake the peer once."""
    joined = [effects[0]]
    for effect in effects[1:]:
        last = joined[-1]
        if type(effect) is SendOnLink and type(last) is SendOnLink and effect.link_id == last.link_id:
            joined[-1] = SendOnLink(effect.link_id, (*last.buffers, *effect.buffers))
        else:
            joined.append(effect)
    return joined

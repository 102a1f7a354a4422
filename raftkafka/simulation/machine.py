"""A simulated machine, which has a disk, two clocks, a power supply and at most one node process.

`SimProcess` drives a node in virtual time as `server.driver` does in real time, through the same interface (`broker.node_port`).

Invariants
- A process drops all events that arrive after it has exited.
- Events for a process that is paused or busy (`simulation.cpu_time`) are delivered later, in the same order.
- A frame's buffer is overwritten after the call that delivers it, because the real server reuses its buffer.
"""

from __future__ import annotations

import random
import traceback
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Protocol

import attrs

from raftkafka.base.disk import Disk, Persist
from raftkafka.base.errors import CorruptRecord, DecodeError, DiskError, PeerError
from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import phrase
from raftkafka.broker.effects import CloseConnection, CloseLink, Flush, Halt, LinkId, NodeEffect, OpenLink, SendOnLink
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.node import BrokerNode
from raftkafka.broker.node_port import NodePort
from raftkafka.protocol.framing import frames_of
from raftkafka.simulation.client import GUEST
from raftkafka.simulation.clock import SimClock
from raftkafka.simulation.cpu_time import MAX_COOPERATIVE_US, CpuTime
from raftkafka.simulation.disk import FSYNCS_PER_REPLACE, KilledMidStep, SimDisk
from raftkafka.simulation.events import US_PER_MS, Event, EventHeap
from raftkafka.simulation.network import Network, Side
from raftkafka.simulation.trace import Trace
from raftkafka.storage.checkpoints import CLEAN_SHUTDOWN_FILE

SCRIBBLE = b"\xa5"
RESTART_AFTER_MS = 700
"""The delay before a process that exited because of its disk is restarted."""


@attrs.define(kw_only=True)
class DiskBehaviour:
    """The latency and failures of a disk, which faults modify. `fail_persist` returns the error of each `Persist`."""

    min_sync_us: int = 200
    mean_extra_sync_us: int = 1_500
    fail_persist: Callable[[Persist], DiskError] | None = None


@attrs.frozen(kw_only=True)
class MachineContext:
    """The objects that all machines of a world share. `report_violation` reports behaviour that a correct node never shows."""

    heap: EventHeap
    network: Network
    trace: Trace
    report_violation: Callable[[str], None]
    changed: Callable[[Machine], None] = lambda machine: None
    """Called when a node has processed an event, a process has exited or a disk has lost data, so that checkers can run."""


class Machine:
    """One simulated machine. `make_node` is called for each new process, and `listeners` maps ports to listener names."""

    def __init__(
        self,
        *,
        name: str,
        context: MachineContext,
        listeners: dict[int, str],
        make_node: Callable[[Disk, random.Random], NodePort],
        rng: random.Random,
        clock: SimClock,
    ) -> None:
        self.name = name
        self.clock = clock
        self.disk = SimDisk()
        self.disk_behaviour = DiskBehaviour()
        self.listeners = listeners
        self.process: SimProcess | None = None
        self.rng = rng
        self._context = context
        self._make_node = make_node
        self.ended_cleanly = True
        """Whether the last process shut down cleanly, or was killed after its clean shutdown marker became durable."""
        self.loss_count = 0
        """The number of times that the disk has lost data."""
        self.slowness = 1
        """The factor by which this machine multiplies the estimated CPU time of its node."""
        self.fsync_us = 0
        """How long every single fsync takes, in addition to the time that `disk_behaviour` gives a whole `Persist`."""
        self.failing_disk_faults = 0
        """The number of active faults that make disk operations fail."""
        self.in_service = True
        """Whether the machine belongs to the cluster. A machine that is out of service is never started."""
        self.stop_count = 0
        """How often the machine was told to stop, kill its process or lose power, even if it was down already."""
        self._powered = True
        self._start_again = False
        context.network.add_machine(name, self)

    # The `Acceptor` protocol, called by the network

    def powered(self) -> bool:
        return self._powered

    def accept(self, side: Side, port: int) -> bool:
        if self.process is None or port not in self.listeners:
            return False
        self.process.accepted(side, self.listeners[port])
        return True

    # Lifecycle and faults

    def start(self) -> None:
        """Powers on the machine and starts a process. If the current process is shutting down, the new one starts after it exits.

        Does nothing if a process is running or the machine is out of service.
        """
        if not self.in_service:
            return
        self._powered = True
        if self.process is not None:
            self._start_again = self.process.stopping
            return
        self._trace(phrase("events.starts"))
        self.disk.reveal_damage()
        process = SimProcess(self, self._context, self._make_node(self.disk, random.Random(self.rng.getrandbits(64))))
        self.process = process
        process.is_unclean_restart = not self.ended_cleanly
        self.ended_cleanly = False
        process.start()

    def start_unless_stopped_since(self, stop_count: int) -> None:
        """Starts a process, unless another fault has stopped the machine since it had this `stop_count`. That fault will start it."""
        if self.stop_count == stop_count:
            self.start()

    def kill(self) -> None:
        """Kills the process, like SIGKILL. No written data is lost."""
        self.stop_count += 1
        if self.process is not None:
            self._trace(phrase("events.killed"))
            self._end_process()

    def power_off(self) -> None:
        """Simulates a power failure. Unsynced data may be lost, and peers are not notified that their connections are dead."""
        self.stop_count += 1
        if self._powered:
            self._trace(phrase("events.loses-power"))
            self._context.network.power_lost(self.name)
            self._end_process()
            self.disk.crash(self.rng)
            self._powered = False
            self.record_data_loss()

    def record_data_loss(self) -> None:
        """Records that a fault removed data from the disk while no process was running."""
        self.loss_count += 1
        self._context.changed(self)

    def pause(self) -> None:
        """Pauses the process, like SIGSTOP. The machine still accepts TCP connections."""
        if self.process is not None:
            self._trace(phrase("events.paused"))
            self.process.pause()

    def resume(self) -> None:
        if self.process is not None and self.process.paused:
            self._trace(phrase("events.resumes"))
            self.process.resume()

    def stall(self, duration_us: int) -> None:
        """The process gets no CPU time for this long. Unlike a pause, a stall ends by itself."""
        if self.process is not None:
            self.process.stall(duration_us)

    def erase(self) -> None:
        """Replaces the disk with an empty one, so the next process gets a new directory id. No process may be running."""
        assert self.process is None, f"{self.name} runs"
        self._trace(phrase("events.empty-disk"))
        self.disk.erase()
        self.record_data_loss()

    @property
    def may_fail(self) -> bool:
        """Whether a disk fault is active, so that the process may exit without that being a violation."""
        return self.failing_disk_faults > 0

    def heal_disk(self) -> None:
        """Restores normal disk latency and ends fsync failures."""
        self.disk_behaviour = DiskBehaviour()

    def stop(self) -> None:
        """Starts a graceful shutdown, like SIGTERM. The node hands over its leaderships and then exits."""
        self.stop_count += 1
        if self.process is not None:
            self._trace(phrase("events.receives-sigterm"))
            self.process.stopping = True
            self.process.deliver(self.process.node.begin_shutdown)

    def process_stopped(self) -> None:
        """Handles the end of a graceful shutdown."""
        self._trace(phrase("events.stopped-cleanly"))
        self.ended_cleanly = True
        self._end_process()
        if self._start_again:
            self._start_again = False
            self._context.heap.after(0, self.start)

    def process_failed(self, reason: str) -> None:
        """Handles a fatal error in the node. This is a violation unless a disk fault is active, or files were damaged under it."""
        process = self.process
        self._trace(phrase("events.process-ends", reason=reason))
        self._end_process()
        if process is not None and process.has_damaged_files:
            if self._start_again or not process.stopping:
                self._context.heap.after(RESTART_AFTER_MS * US_PER_MS, partial(self.start_unless_stopped_since, self.stop_count))
            self._start_again = False
        elif not self.may_fail:
            self._context.report_violation(f"{self.name}: {reason}")

    def _end_process(self) -> None:
        if self.process is not None:
            self.process.ended = True
            self.process = None
            self._context.network.process_ended(self.name)
            self.disk.kill()
            self._context.changed(self)

    def _trace(self, text: str) -> None:
        self._context.trace.line(self.name, text)


class FrameListener(Protocol):
    """Observes the inbound connections of a process. It modifies nothing."""

    def received(self, connection: Connection, frame: bytes) -> None:
        """Called just before the node gets a request."""

    def sent(self, connection: Connection, data: bytes) -> None:
        """Called when the node sends responses, with their length prefixes."""


class SimProcess:
    """A process that runs a node. It is the `Receiver` of all its inbound and outbound connections."""

    def __init__(self, machine: Machine, context: MachineContext, node: NodePort) -> None:
        self.node = node
        self.ended = False
        self.paused = False
        self.stopping = False
        self.is_unclean_restart = False
        self.has_damaged_files = False
        """Whether a file was damaged while this process ran. It may then exit, as Apache Kafka does, and is restarted."""
        self.frame_listener: FrameListener | None = None
        self.now_ms = 0
        """The time on the machine's clock when the node last handled an event."""
        self._machine = machine
        self._context = context
        self._queued_events: deque[Callable[[int], None]] = deque()
        self._connections: dict[Side, Connection] = {}
        self._links: dict[LinkId, Side | None] = {}
        self._link_of: dict[Side, LinkId] = {}
        self._link_attempts: dict[LinkId, int] = {}
        self._timer: Event | None = None
        self._wall_offset_ms: int | None = None
        scheduler = node.components.scheduler if isinstance(node, BrokerNode) else None
        self._cpu_time = CpuTime(heap=context.heap, disk=machine.disk, scheduler=scheduler)
        self._busy = False
        self._busy_until_us = 0
        self._blocking_fsyncs = machine.disk.blocking_fsyncs

    def start(self) -> None:
        clock = self._machine.clock
        self.deliver(lambda now_ms: self.node.start(now_ms, now_ms + clock.wall_offset_ms))

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        """Resumes the process, and delivers the queued events in order."""
        self.paused = False
        self._queued_events.append(lambda now_ms: None)  # an empty event lets the node process pending work
        self._catch_up()

    @property
    def is_running(self) -> bool:
        """Whether the process can handle an event now."""
        return not (self.paused or self._busy or self.ended)

    def stall(self, duration_us: int) -> None:
        """Stops the process from handling events for this long."""
        heap = self._context.heap
        self._busy = True
        self._busy_until_us = max(self._busy_until_us, heap.now_us + duration_us)
        heap.schedule_after(duration_us, self._end_stall)

    def _end_stall(self) -> None:
        """Ends a stall, unless a later stall has extended it."""
        if self._context.heap.now_us >= self._busy_until_us:
            self._busy = False
            self._catch_up()

    def _catch_up(self) -> None:
        while self._queued_events and self.is_running:
            self.deliver(self._queued_events.popleft())

    def deliver(self, event: Callable[[int], None]) -> None:
        """Delivers one event to the node, and executes the resulting effects."""
        if self.ended:
            return
        if self.paused or self._busy:
            self._queued_events.append(event)
            return
        node, machine = self.node, self._machine
        now_ms = self.now_ms = machine.clock.now_ms()
        if self._wall_offset_ms != machine.clock.wall_offset_ms:
            node.wall_offset_ms = self._wall_offset_ms = machine.clock.wall_offset_ms
        try:
            event(now_ms)
            effects = node.process_pending(now_ms)
        except KilledMidStep as interrupted:
            self._context.trace.line(machine.name, f"is interrupted before it changes {interrupted}")
            machine.kill()
            return
        except (DiskError, CorruptRecord) as error:
            machine.process_failed(f"{type(error).__name__}: {error}")
            return
        except Exception as error:
            self._context.report_violation(f"{machine.name}: {type(error).__name__}: {error}\n{traceback.format_exc()}")
            machine.process_failed(f"{type(error).__name__}: {error}")
            return
        for effect in effects:
            self._execute(effect)
            if self.ended:
                return
        if self._context.trace.watcher is not None:
            self._context.trace.watcher.processed(machine.name, node)
        self._context.changed(machine)
        if node.stopped:
            machine.process_stopped()
            return
        self._set_timer(now_ms)
        busy_us = self._cpu_time.take(machine.slowness)
        if self._cpu_time.longest_cooperative_us > MAX_COOPERATIVE_US:
            self._context.report_violation(f"{machine.name}: one step did {self._cpu_time.longest_cooperative_us} µs of cooperative work")
        busy_us += (machine.disk.blocking_fsyncs - self._blocking_fsyncs) * machine.fsync_us
        self._blocking_fsyncs = machine.disk.blocking_fsyncs
        if busy_us:
            self.stall(busy_us)

    # Connections

    def accepted(self, side: Side, listener: str) -> None:
        """Handles a new inbound connection."""
        connection = Connection(listener=listener, peer=f"{side.peer_machine}:{side.number}", handle=side)
        if side.peer_machine == GUEST:
            connection.principal = f"User:{GUEST}"
        side.receiver = self
        self._connections[side] = connection
        self.deliver(lambda now_ms: self.node.connection_opened(connection))

    def received(self, side: Side, data: bytes) -> None:
        self.deliver(partial(self._take_frames, side, data))

    def closed(self, side: Side) -> None:
        self.deliver(partial(self._side_closed, side))

    def _take_frames(self, side: Side, data: bytes, now_ms: int) -> None:
        connection, link_id = self._connections.get(side), self._link_of.get(side)
        for frame in frames_of(data):
            buffer = bytearray(frame)
            try:
                if connection is not None:
                    if self.frame_listener is not None:
                        self.frame_listener.received(connection, frame)
                    self.node.frame_received(connection, memoryview(buffer), now_ms)
                elif link_id is not None:
                    self.node.link_frame(link_id, memoryview(buffer), now_ms)
            except (DecodeError, PeerError) as error:
                self._context.trace.line(self._machine.name, f"closes connection {side.number}: {error}")
                self._context.network.close(side)
                self._side_closed(side, now_ms)
                return
            buffer[:] = SCRIBBLE * len(buffer)

    def _side_closed(self, side: Side, now_ms: int) -> None:
        connection = self._connections.pop(side, None)
        if connection is not None:
            connection.closed = True
            self.node.connection_closed(connection, now_ms)
        link_id = self._link_of.pop(side, None)
        if link_id is not None:
            del self._links[link_id]
            self.node.link_closed(link_id, refused=False, now_ms=now_ms)

    # Effects

    def _execute(self, effect: NodeEffect) -> None:
        network = self._context.network
        match effect:
            case Flush():
                connection = effect.connection
                data = b"".join(connection.out)
                connection.out.clear()
                side = connection.handle
                assert type(side) is Side
                if data:
                    network.send(side, data)
                    if self.frame_listener is not None:
                        self.frame_listener.sent(connection, data)
            case SendOnLink():
                link = self._links.get(effect.link_id)
                if link is not None:
                    network.send(link, b"".join(effect.buffers))
            case Persist():
                self._begin_persist(effect)
            case ObservedEvent():
                self._context.trace.observed(self._machine.name, effect)
                if effect.kind == UNEXPECTED_FAILURE:  # the node contained the exception, but it is still a bug
                    self._context.report_violation(f"{self._machine.name}: {effect.fields['error']}\n{effect.fields['traceback']}")
            case OpenLink():
                self._open_link(effect)
            case CloseLink():
                self._close_link(effect.link_id)
            case CloseConnection():
                side = effect.connection.handle
                assert isinstance(side, Side)
                network.close(side)
                self._context.heap.after(0, lambda: self.closed(side))
            case Halt():
                self._machine.process_failed(phrase("events.halted", reason=effect.reason))

    def _open_link(self, effect: OpenLink) -> None:
        link_id = effect.link_id
        if link_id in self._links:
            self._context.report_violation(f"{self._machine.name}: link {link_id} is opened twice")
        self._links[link_id] = None
        attempt = self._link_attempts[link_id] = self._link_attempts.get(link_id, 0) + 1

        def is_current() -> bool:
            return not self.ended and self._link_attempts[link_id] == attempt and link_id in self._links

        def opened(side: Side) -> None:
            if not is_current():
                self._context.network.close(side)
                return
            side.receiver = self
            self._links[link_id] = side
            self._link_of[side] = link_id
            self.deliver(lambda now_ms: self.node.link_opened(link_id, now_ms) if self._links.get(link_id) is side else None)

        def failed(refused: bool) -> None:
            if is_current():
                self.deliver(lambda now_ms: self._link_failed(link_id, refused, now_ms))

        self._context.network.connect(self._machine.name, effect.host, effect.port, opened=opened, failed=failed)

    def _link_failed(self, link_id: LinkId, refused: bool, now_ms: int) -> None:
        if self._links.pop(link_id, self) is None:
            self.node.link_closed(link_id, refused=refused, now_ms=now_ms)

    def _close_link(self, link_id: LinkId) -> None:
        side = self._links.pop(link_id, None)
        if side is not None:
            del self._link_of[side]
            self._context.network.close(side)

    def _begin_persist(self, persist: Persist) -> None:
        """Starts an asynchronous fsync. The data becomes durable either at its start or at its end, chosen at random."""
        machine = self._machine
        behaviour = machine.disk_behaviour
        at_once = machine.rng.random() < 0.5
        error = self._persist(persist) if at_once else None
        delay_us = behaviour.min_sync_us + int(machine.rng.expovariate(1.0) * behaviour.mean_extra_sync_us)

        def wait(delay_us: int, fsyncs_left: int) -> None:
            """Waits for one slow fsync at a time, so that the remaining ones are fast again when a fault has ended."""
            if fsyncs_left and machine.fsync_us and not self.ended:
                self._context.heap.after(delay_us + machine.fsync_us, lambda: wait(0, fsyncs_left - 1))
            else:
                self._context.heap.after(delay_us, complete)

        def complete() -> None:
            if self.ended:
                return
            outcome = error if at_once else self._persist(persist)
            if outcome is None:
                self.deliver(lambda now_ms: self.node.persisted(persist.token, now_ms))
            else:
                self.deliver(lambda now_ms: self.node.persist_failed(persist.token, outcome, now_ms))

        wait(delay_us, FSYNCS_PER_REPLACE * len(persist.writes) + len(persist.syncs))

    def _persist(self, persist: Persist) -> DiskError | None:
        fail_persist = self._machine.disk_behaviour.fail_persist
        if fail_persist is not None:
            return fail_persist(persist)
        try:
            self._machine.disk.persist(persist)
        except DiskError as failure:
            return failure
        if any(write.path.endswith(CLEAN_SHUTDOWN_FILE) and write.data for write in persist.writes):  # an empty write clears the marker
            self._machine.ended_cleanly = True
        return None

    # Time

    def _set_timer(self, now_ms: int) -> None:
        deadline_ms = self.node.next_deadline_ms()
        at_us = self._machine.clock.when_us(deadline_ms if deadline_ms > now_ms else now_ms + 1)
        timer = self._timer
        if timer is not None and not timer.cancelled:
            if timer.at_us <= at_us:
                return
            timer.cancel()
        self._timer = self._context.heap.at(at_us, self._tick)

    def _tick(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        now_ms = self._machine.clock.now_ms()
        if self.ended or self.paused or self._busy or self.node.next_deadline_ms() <= now_ms:
            self.deliver(self._tick_if_due)
        else:  # the deadline was postponed after the timer was set
            self._set_timer(now_ms)

    def _tick_if_due(self, now_ms: int) -> None:
        if self.node.next_deadline_ms() <= now_ms:
            self._context.trace.detail(self._machine.name, "tick")
            self.node.tick(now_ms)

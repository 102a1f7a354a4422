"""The simulated network: TCP connections between machines, with latency, connection resets and network partitions.

It models these properties of TCP:
- In each direction of a connection, bytes arrive exactly once and in order, or the connection breaks.
- When a process exits, its connections are closed. When a machine loses power, its peers are not notified.
- A network partition (`cut`) holds bytes back. When it heals, they are delivered or the connection is reset. After a clog they are always
  delivered.
- A hold (`holds.py`) delays the rest of one direction of a connection, from a chosen message on.
- If a client stops reading (`stop_reading`), data builds up in the server's buffers. When these are full, the server stops reading from
  that client.

Invariants
- All randomness comes from the network's own `random.Random`. The code iterates over dicts and lists, never over sets.
- A path between two machines is open when every partition and clog on it has ended.
- A `Side` gets at most one `closed` call, and no data after it.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import permutations
from math import log
from typing import NamedTuple, Protocol

import attrs

from raftkafka.base.texts import phrase
from raftkafka.simulation.events import US_PER_MS, Event, EventHeap
from raftkafka.simulation.holds import Envelope, Holds
from raftkafka.simulation.trace import Trace


@attrs.frozen(kw_only=True)
class NetworkSettings:
    """Network parameters. Delays are one-way and in microseconds, unless the name says otherwise."""

    min_delay_us: int = 40
    mean_extra_delay_us: int = 80
    tail_share: float = 0.0
    """The fraction of messages with an extra, Pareto-distributed delay.

    That delay is at least `tail_us`, and is limited to `LONGEST_TAIL` times that value and to `LONGEST_DELAY_US`.
    """
    tail_us: int = 20_000
    node_round_trip_ms: int = 0
    """Added to the round trip between any two nodes, for the whole run. Clients are not affected."""
    connect_timeout_ms: int = 2_000
    reset_after_cut_share: float = 0.5
    """The probability that a connection with undelivered bytes is reset when a network partition heals."""


BUFFER_BYTES = 1 << 20
"""The number of unread bytes at which the sender stops reading from the connection."""
LONGEST_TAIL = 50
LONGEST_DELAY_US = 5_000_000
"""The maximum delay of a packet. In practice, TCP retransmits sooner or abandons the connection."""
FAULT_TAIL_SHARE = 0.02
TAIL_SHAPE = 1.1
"""The shape of the Pareto distribution. A value near 1 gives a few very long delays."""


class Route(NamedTuple):
    """The connections that one machine opens to one port of another."""

    source: str
    target: str
    port: int


class Receiver(Protocol):
    """The owner of one end of a connection."""

    def received(self, side: Side, data: bytes) -> None:
        """Receives the data of one send, which consists of complete, length-prefixed frames."""

    def closed(self, side: Side) -> None: ...


class Acceptor(Protocol):
    """A machine, seen as the target of incoming connections."""

    def powered(self) -> bool: ...

    def accept(self, side: Side, port: int) -> bool:
        """Accepts a new connection. Returns false to refuse it if no process is listening."""


@attrs.define(eq=False)
class Side:
    """One end of a connection, on one machine."""

    machine: str
    peer_machine: str
    number: int
    arrival: str
    """The trace text for data that was sent from this end and has arrived at the other."""
    receiver: Receiver | None = None
    open: bool = True
    route: Route | None = None
    """Set on the side that opened the connection."""
    _peer: Side | None = None
    _arrives_us: int = 0
    _held: list[bytes | None] = attrs.field(factory=list)

    @property
    def peer(self) -> Side:
        assert self._peer is not None
        return self._peer


class Network:
    """All machines and their connections. A machine's name, such as `n1` or `c1`, is also its address."""

    def __init__(self, heap: EventHeap, trace: Trace, rng: random.Random, settings: NetworkSettings) -> None:
        self.settings = settings
        self.holds = Holds()
        self.read_envelopes: Callable[[Side, bytes], Sequence[Envelope]] | None = None
        """Describes the messages of each write. Without it, no hold can take a message from a connection."""
        self._heap = heap
        self._trace = trace
        self._rng = rng
        self._acceptors: dict[str, Acceptor] = {}
        self._sides: dict[Side, None] = {}
        self._cuts: dict[tuple[str, str], int] = {}
        self._not_reading: dict[Side, None] = {}
        """The connection ends whose owners have stopped reading."""
        self._tail = (settings.tail_share, settings.tail_us)
        self._extra_delay_us: dict[tuple[str, str], int] = {}
        self._link_delay_us: dict[tuple[str, str], int] = {}
        self._refusals: dict[Route, int] = {}
        self._drops: list[Callable[[Side, bytes], bool]] = []
        self._datagram_arrivals_us: dict[tuple[str, str], int] = {}
        self._next_number = 1

    def add_machine(self, name: str, acceptor: Acceptor) -> None:
        self._acceptors[name] = acceptor

    # Connections

    def connect(self, machine: str, host: str, port: int, *, opened: Callable[[Side], None], failed: Callable[[bool], None]) -> Event:
        """Opens a connection, and later calls either `opened` or `failed`. The argument of `failed` is true if it was refused.

        Cancelling the returned event aborts the attempt only until the first packet arrives. After that, the caller must close the
        connection.
        """
        return self._heap.after(self._delay_us(machine, host), lambda: self._arrive(machine, host, port, opened, failed))

    def send(self, side: Side, data: bytes) -> None:
        """Sends frames. Does nothing if this end is closed."""
        if side.open:
            envelopes = () if self.read_envelopes is None else self.read_envelopes(side, data)
            if not (self.holds.active and self.holds.intercept(side, envelopes, partial(self._put, side, data))):
                self._put(side, data)

    def close(self, side: Side) -> None:
        """Closes this end. The peer is notified after it has received all earlier data."""
        if side in self._not_reading:
            self._forget(side)
            self.reset(side)  # closing with unread data resets the connection
        elif side.open:
            self._forget(side)
            if not self.holds.intercept_close(side, partial(self._put, side, None)):
                self._put(side, None)

    def stop_reading(self, side: Side) -> None:
        """Buffers all data that arrives at this end from now on."""
        if side.open:
            self._not_reading[side] = None

    def resume_reading(self, side: Side) -> None:
        """Resumes reading at this end, which first receives the data that was buffered for it.

        If that data exceeded `BUFFER_BYTES`, this end's own sends were blocked as well. The peer receives them after the network delay.
        """
        if side in self._not_reading:
            del self._not_reading[side]
            self._heap.after(0, lambda: self._deliver_held(side.peer))
            self._heap.after(self._delay_us(side.machine, side.peer_machine), lambda: self._deliver_held(side))

    def reset(self, side: Side) -> None:
        """Resets a connection. Data in flight is lost, and both ends are notified."""
        for end in (side, side.peer):
            end._held.clear()
            self._heap.after(self._delay_us(end.peer_machine, end.machine), lambda end=end: self._end(end))  # type: ignore[misc]

    def reset_one_end(self, side: Side) -> None:
        """Resets a connection only at this end, as a proxy can. The peer still gets what this end has sent, and then sees it close."""
        if side.open:
            self.close(side)
            if side.receiver is not None:
                side.receiver.closed(side)

    def process_ended(self, machine: str) -> None:
        """Closes the connections of a process that has exited, as the kernel does."""
        for side in self._sides_of(machine):
            self.close(side)

    def power_lost(self, machine: str) -> None:
        """Discards a machine's connections without notifying the peers."""
        for side in self._sides_of(machine):
            self._forget(side)

    def send_datagram(self, source: str, target: str, arrive: Callable[[], None], *, in_order: bool, message_type: str) -> None:
        """Sends one message without a connection, as the nodes of the course projects do. A network partition loses it."""
        transmit = partial(self._put_datagram, source, target, arrive, in_order=in_order)
        stream = (source, target) if in_order else transmit
        if not (self.holds.active and self.holds.intercept(stream, [Envelope(source, target, message_type)], transmit)):
            transmit()

    def _put_datagram(self, source: str, target: str, arrive: Callable[[], None], *, in_order: bool) -> None:
        arrives_us = self._heap.now_us + self._delay_us(source, target)
        if in_order:
            arrives_us = self._datagram_arrivals_us[source, target] = max(arrives_us, self._datagram_arrivals_us.get((source, target), 0))
        if not self._is_cut(source, target):
            self._heap.schedule_at(arrives_us, lambda: None if self._is_cut(source, target) else arrive())

    # Faults

    def cut(self, source: str, target: str) -> None:
        """Blocks traffic from source to target. Each call needs a matching call to `heal`."""
        self._cuts[source, target] = self._cuts.get((source, target), 0) + 1

    def heal(self, source: str, target: str, *, may_reset: bool = True) -> None:
        """Undoes one `cut`. After the last one, each connection with undelivered bytes either resumes or is reset."""
        count = self._cuts.get((source, target), 0)
        if count > 1:
            self._cuts[source, target] = count - 1
            return
        if count == 0:
            return
        del self._cuts[source, target]
        for side in self._sides_between(source, target):
            if not side._held:
                continue
            if may_reset and self._rng.random() < self.settings.reset_after_cut_share:
                self._trace.line(source, phrase("events.connection-reset", number=side.number, target=target))
                self.reset(side)
            else:
                self._heap.after(self._delay_us(source, target), lambda side=side: self._deliver_held(side))  # type: ignore[misc]

    def heal_all(self) -> None:
        for source, target in list(self._cuts):
            self._cuts[source, target] = 1
            self.heal(source, target)
        self._extra_delay_us.clear()
        self._refusals.clear()
        self._drops.clear()
        self.holds.release_all()
        self.lengthen_tail(0)

    def lengthen_tail(self, tail_us: int) -> None:
        """Delays a small fraction of all messages by at least `tail_us`. A value of 0 restores the configured behaviour."""
        settings = self.settings
        self._tail = (max(settings.tail_share, FAULT_TAIL_SHARE), tail_us) if tail_us else (settings.tail_share, settings.tail_us)

    def slow(self, source: str, target: str, extra_delay_us: int) -> None:
        """Sets an extra delay from source to target. A value of 0 removes it."""
        self._extra_delay_us[source, target] = extra_delay_us

    def add_round_trip(self, machines: Collection[str], round_trip_us: int) -> None:
        """Lengthens the round trip between any two of these machines; a negative value shortens it again."""
        for path in permutations(machines, 2):
            self._link_delay_us[path] = self._link_delay_us.get(path, 0) + int(round_trip_us / 2)

    def refuse(self, route: Route) -> None:
        """Resets the connections of a route and refuses new ones, although the process listens. Each call needs a matching `admit`."""
        self._refusals[route] = self._refusals.get(route, 0) + 1
        for side in [side for side in self._sides if side.route == route]:
            self.reset(side)

    def admit(self, route: Route) -> None:
        """Undoes one `refuse`."""
        count = self._refusals.pop(route, 0)
        if count > 1:
            self._refusals[route] = count - 1

    def drop_next(self, matches: Callable[[Side, bytes], bool]) -> None:
        """Loses the next write that matches, and keeps its connection open. TCP never does this, but the Raft paper's network does."""
        self._drops.append(matches)

    def drop_connections(self, machine: str, peer_machine: str) -> None:
        """Resets every connection between two machines."""
        for side in self._sides_between(machine, peer_machine):
            self.reset(side)

    # Implementation

    def _arrive(self, machine: str, host: str, port: int, opened: Callable[[Side], None], failed: Callable[[bool], None]) -> None:
        acceptor = self._acceptors.get(host)
        if acceptor is None or not acceptor.powered() or self._is_cut(machine, host) or self._is_cut(host, machine):
            self._heap.after(self.settings.connect_timeout_ms * US_PER_MS, lambda: failed(False))
            return
        near, far = self._make_connection(machine, host)
        near.route = Route(machine, host, port)
        if near.route not in self._refusals and acceptor.accept(far, port):
            self._sides[near] = self._sides[far] = None
            # The handshake completes first, so that data sent immediately by the server cannot arrive before the client's end is open.
            near_open_us = self._heap.now_us + self._delay_us(host, machine)
            far._arrives_us = near_open_us
            self._heap.at(near_open_us, lambda: opened(near) if near.open else failed(False))  # A fault may reset it meanwhile.
        else:
            self._heap.after(self._delay_us(host, machine), lambda: failed(True))

    def _make_connection(self, machine: str, host: str) -> tuple[Side, Side]:
        number = self._next_number
        near = Side(machine=machine, peer_machine=host, number=number, arrival=f"received on {number} from {machine}")
        far = Side(machine=host, peer_machine=machine, number=number, arrival=f"received on {number} from {host}")
        near._peer, far._peer = far, near
        self._next_number += 1
        return near, far

    def _put(self, side: Side, data: bytes | None) -> None:
        """Schedules the delivery of data to the peer. None closes the connection."""
        heap = self._heap
        arrives_us = heap.now_us + self._delay_us(side.machine, side.peer_machine)
        if arrives_us < side._arrives_us:
            arrives_us = side._arrives_us
        side._arrives_us = arrives_us
        if self._trace.watcher is not None:
            self._trace.watcher.sent(side.number, side.machine, side.peer_machine, data)
        if self._drops and data is not None and (drop := next((each for each in self._drops if each(side, data)), None)):
            self._drops.remove(drop)
            return
        heap.schedule_at(arrives_us, partial(self._deliver, side, data))

    def _deliver(self, side: Side, data: bytes | None) -> None:
        if side._held or (self._cuts and self._is_cut(side.machine, side.peer_machine)) or (self._not_reading and self._is_blocked(side)):
            side._held.append(data)
        else:
            self._receive(side, data)

    def _is_blocked(self, side: Side) -> bool:
        """Returns whether the peer is not reading, either by choice or because this end has left too much data unread."""
        peer = side.peer
        return peer in self._not_reading or (side in self._not_reading and sum(len(data or b"") for data in peer._held) > BUFFER_BYTES)

    def _deliver_held(self, side: Side) -> None:
        if side.peer not in self._not_reading and not self._is_cut(side.machine, side.peer_machine):
            held, side._held = side._held, []
            for data in held:
                self._receive(side, data)

    def _receive(self, side: Side, data: bytes | None) -> None:
        peer = side._peer
        assert peer is not None
        if data is None:
            self._end(peer)
        elif peer.open:
            self._trace.detail(peer.machine, side.arrival, data)
            if self._trace.watcher is not None:
                self._trace.watcher.arrived(side.number, side.machine, peer.machine, data)
            if peer.receiver is not None:
                peer.receiver.received(peer, data)
        elif side.open and self._acceptors[peer.machine].powered():
            # The peer's machine is up but does not know this connection, so it responds with a reset.
            self._heap.after(self._delay_us(peer.machine, side.machine), lambda: self._end(side))

    def _end(self, side: Side) -> None:
        if side.open:
            self._forget(side)
            if side.receiver is not None:
                side.receiver.closed(side)

    def _forget(self, side: Side) -> None:
        side.open = False
        self._not_reading.pop(side, None)
        self._sides.pop(side, None)

    def _sides_of(self, machine: str) -> list[Side]:
        return [side for side in self._sides if side.machine == machine]

    def _sides_between(self, source: str, target: str) -> list[Side]:
        return [side for side in self._sides if side.machine == source and side.peer_machine == target]

    def _is_cut(self, source: str, target: str) -> bool:
        return (source, target) in self._cuts

    def _delay_us(self, source: str, target: str) -> int:
        settings = self.settings
        delay_us = settings.min_delay_us + int(-log(1.0 - self._rng.random()) * settings.mean_extra_delay_us)  # exponentially distributed
        share, tail_us = self._tail
        if share and self._rng.random() < share:
            delay_us += min(int(min(self._rng.paretovariate(TAIL_SHAPE), LONGEST_TAIL) * tail_us), LONGEST_DELAY_US)
        if self._link_delay_us:
            delay_us += self._link_delay_us.get((source, target), 0)
        return delay_us + self._extra_delay_us.get((source, target), 0) if self._extra_delay_us else delay_us

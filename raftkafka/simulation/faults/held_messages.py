"""The faults that make a message late: `hold-inbound` and `hold-outbound`.

    1200 ms +4000 hold-inbound n2 20 ms message=WriteTxnMarkersRequest until=leader-return

A fault holds the next message of its type between its node and each other machine. A retry on a new connection therefore overtakes the
first copy. The fault releases the messages when its amount of time has passed after its event, or when it ends.
"""

from __future__ import annotations

from collections.abc import Hashable
from functools import partial

import attrs

from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.faults.kinds import KINDS
from raftkafka.faults.message_types import PROTOCOLS, is_response, protocol_of
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults.release_events import DISCONNECT, EVENT_TESTS, EventTest
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo, skipped
from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.simulation.network import Side
from raftkafka.simulation.world import World

HELD, RELEASED = "message-held", "messages-released"
"""The kinds of the events that these faults write to the trace."""
END_OF_FAULT = "end"
RECENT_MS = 2_000
"""A type that was not sent for this long is unlikely to be sent during a hold."""
REQUEST_WEIGHT = 3
"""How much more often a hold picks a request than a response. A held response mostly just makes its receiver wait."""


def with_message_type(world: World, fault: Fault) -> Fault:
    """Gives a hold that names no message type one of the types in its node's recent traffic. Returns any other fault unchanged.

    If the hold names a protocol that is in use, the type belongs to that protocol. Its chance does not depend on how many messages
    it has, because otherwise nearly all holds would take a fetch or a heartbeat.
    """
    if not KINDS[fault.kind].holds_messages or fault.hold.message not in (None, *PROTOCOLS):
        return fault
    since_us = world.now_us - RECENT_MS * US_PER_MS
    recent = [envelope for envelope, sent_us in world.traffic.last_sent_us.items() if sent_us >= since_us and _concerns(fault, envelope)]
    in_protocol = [envelope for envelope in recent if _protocol_of(world, envelope) == fault.hold.message]
    message_types = sorted({envelope.message_type for envelope in in_protocol or recent})
    if not message_types:
        return fault
    weights = [1 if is_response(message_type) else REQUEST_WEIGHT for message_type in message_types]
    (message_type,) = world.rng(str(fault)).choices(message_types, weights)
    return attrs.evolve(fault, hold=attrs.evolve(fault.hold, message=message_type))


@ACTIONS.register("hold-inbound", "hold-outbound")
def hold_messages(world: World, fault: Fault) -> Undo:
    if fault.hold.message in (None, *PROTOCOLS):
        return skipped
    return partial(_ActiveHold(world, fault).release, END_OF_FAULT)


def _protocol_of(world: World, envelope: Envelope) -> str:
    is_between_nodes = envelope.source in world.machines and envelope.target in world.machines
    return protocol_of(envelope.message_type, is_between_nodes=is_between_nodes)


def _concerns(fault: Fault, envelope: Envelope) -> bool:
    """Returns whether a message travels to the node of `hold-inbound`, or from the node of `hold-outbound`."""
    return fault.node == (envelope.target if fault.kind == "hold-inbound" else envelope.source)


class _ActiveHold:
    """One fault from its start to the release of its messages."""

    def __init__(self, world: World, fault: Fault) -> None:
        self._world = world
        self._fault = fault
        self._held: list[Envelope] = []
        self._is_awaited_event: EventTest | None = None
        self._hold = Hold(takes=self._takes, on_stream_closed=self._stream_closed)
        world.network.holds.add(self._hold)
        world.trace.listeners.append(self._on_event)

    def release(self, cause: str) -> None:
        """Releases the messages, unless that has already happened."""
        holds = self._world.network.holds
        if self._hold in holds.active and self._held:
            event = observed(RELEASED, message=self._fault.hold.message, count=len(self._held), after=cause)
            self._world.trace.observed(self._fault.node, event)
        holds.release(self._hold)

    def _takes(self, envelope: Envelope, stream: Hashable) -> bool:
        world, options = self._world, self._fault.hold
        if envelope.message_type != options.message or not _concerns(self._fault, envelope) or envelope in self._held:
            return False
        if not self._held and options.until is not None and options.until != DISCONNECT:
            self._is_awaited_event = EVENT_TESTS[options.until](world, self._fault.node)
        self._held.append(envelope)
        world.trace.observed(self._fault.node, observed(HELD, message=options.message, sender=envelope.source, receiver=envelope.target))
        if options.reset and isinstance(stream, Side):
            world.heap.schedule_after(0, partial(world.network.reset_one_end, stream))
        return True

    def _on_event(self, machine: str, event: ObservedEvent) -> None:
        if self._is_awaited_event is not None and self._is_awaited_event(machine, event):
            self._is_awaited_event = None
            self._release_after_delay()

    def _stream_closed(self) -> None:
        if self._fault.hold.until == DISCONNECT:
            self._release_after_delay()

    def _release_after_delay(self) -> None:
        assert self._fault.hold.until is not None
        self._world.heap.schedule_after(self._fault.amount * US_PER_MS, partial(self.release, self._fault.hold.until))

"""Holds back chosen messages in the simulated network, and releases them later.

A `Hold` chooses messages by their `Envelope`, and its owner decides when to release them. `faults/held_messages.py` uses this for the
faults of a plan. It works for connections and for datagrams alike.

Invariants
- Messages of one stream stay in order. When a message is held, everything that follows it on its stream waits behind it, including the
  end of a connection.
- A held message has left its sender. It still arrives if the sender has closed the connection or has exited in the meantime.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import NamedTuple

import attrs

Transmit = Callable[[], None]
"""Puts one message on its way."""


class Envelope(NamedTuple):
    """What the network knows about a message. `source` and `target` are machines."""

    source: str
    target: str
    message_type: str


@attrs.define(eq=False)
class Hold:
    """Holds each message for which `takes` returns true. `takes` also gets the message's stream, and is called when the message is sent."""

    takes: Callable[[Envelope, Hashable], bool]
    on_stream_closed: Callable[[], None] = lambda: None
    """Called when the sender closes a connection on which this hold has a message."""
    queues: dict[Hashable, list[Transmit]] = attrs.field(factory=dict)
    """The waiting messages of each stream, in the order in which they were sent."""


class Holds:
    """The holds of one network. `active` is empty while there are none, so that the network can skip this class."""

    def __init__(self) -> None:
        self.active: list[Hold] = []

    def add(self, hold: Hold) -> None:
        """Starts to hold the messages that `hold` takes."""
        self.active.append(hold)

    def release(self, hold: Hold) -> None:
        """Ends a hold and transmits its messages. Does nothing if it has already ended."""
        if hold not in self.active:
            return
        self.active.remove(hold)
        for queue in hold.queues.values():
            for transmit in queue:
                transmit()

    def release_all(self) -> None:
        """Ends every hold."""
        for hold in list(self.active):
            self.release(hold)

    def intercept(self, stream: Hashable, envelopes: Iterable[Envelope], transmit: Transmit) -> bool:
        """Keeps a write if its stream is held or a hold takes one of its messages. Returns false if the caller must transmit it."""
        hold = self._hold_of(stream) or self._taker_of(stream, envelopes)
        if hold is None:
            return False
        hold.queues.setdefault(stream, []).append(transmit)
        return True

    def intercept_close(self, stream: Hashable, transmit: Transmit) -> bool:
        """Keeps the end of a connection if its stream is held. Returns false if the caller must transmit it."""
        hold = self._hold_of(stream)
        if hold is None:
            return False
        hold.queues[stream].append(transmit)
        hold.on_stream_closed()
        return True

    def _hold_of(self, stream: Hashable) -> Hold | None:
        return next((hold for hold in self.active if stream in hold.queues), None)

    def _taker_of(self, stream: Hashable, envelopes: Iterable[Envelope]) -> Hold | None:
        for envelope in envelopes:
            for hold in self.active:
                if hold.takes(envelope, stream):
                    return hold
        return None

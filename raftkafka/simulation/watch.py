"""The interface through which trace recorders observe a run.

Invariant: a watcher modifies nothing and uses no random numbers, so it does not affect the digest of a run.
"""

from __future__ import annotations

from typing import Protocol

from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.node_port import NodePort


class Watcher(Protocol):
    """Receives each event when it happens (`EventHeap.now_us`). A run without a watcher has no overhead."""

    def line(self, who: str, text: str) -> None:
        """Receives a trace line about a machine, a client, a fault or the world."""

    def observed(self, who: str, what: ObservedEvent) -> None:
        """Receives an event that a node has logged."""

    def sent(self, connection: int, source: str, target: str, data: bytes | None) -> None:
        """Called when frames are sent. `data` is None when the connection is closed."""

    def arrived(self, connection: int, source: str, target: str, data: bytes) -> None:
        """Called when frames reach a process, with the same object that was sent. It is never called for lost frames."""

    def processed(self, who: str, node: NodePort) -> None:
        """Called after a node has processed an event, which may have changed its state."""

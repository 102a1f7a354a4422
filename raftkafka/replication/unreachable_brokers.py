"""Tracks brokers that are probably down because their controller port refuses connections.

This is only a hint, because a firewall or a stopped proxy refuses connections too. It can change which error a client gets, or make a
leader reject a produce request before the append, and nothing else. A broker that takes part in replication counts as alive regardless of
its port.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId


class UnreachableBrokers:
    """`down` holds the brokers that refuse connections and have shown no sign of life."""

    __slots__ = ("_silence_ms", "down", "refusing")

    def __init__(self, *, silence_ms: int) -> None:
        """`silence_ms`: a live broker sends a fetch request or response more often than this."""
        self._silence_ms = silence_ms
        self.down: dict[NodeId, None] = {}
        self.refusing: dict[NodeId, int] = {}
        """The brokers that refuse connections, with the time until which each still counts as alive."""

    def refused(self, node_id: NodeId, now_ms: int) -> None:
        """Records that the broker refused a connection."""
        if now_ms >= self.refusing.setdefault(node_id, now_ms):
            self.down[node_id] = None

    def heard(self, node_id: NodeId, now_ms: int) -> None:
        """Records that the broker sent a fetch request or response."""
        if node_id in self.refusing:
            self.refusing[node_id] = now_ms + self._silence_ms
            self.down.pop(node_id, None)

    def forget(self, node_id: NodeId) -> None:
        """Clears the broker's state, because a connection to it succeeded or its registration changed."""
        self.refusing.pop(node_id, None)
        self.down.pop(node_id, None)

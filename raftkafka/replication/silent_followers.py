"""Followers that say nothing while producers wait for them.

`replica.lag.time.max.ms` is patience with a follower that is slow. One that does not fetch at all, though it has been answered, hangs or is
cut off from this leader. The controller may hear it all the same, and then only the leader can tell: it proposes an ISR without it.

Invariant: whoever hears none of its followers is cut off itself, and proposes nothing.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.ids import NodeId
from raftkafka.replication.fetch_context import FetchSessions
from raftkafka.replication.leader import Leader
from raftkafka.replication.values import FAR_FUTURE_MS

LOOKS_PER_SILENCE = 8


class SilentFollowers:
    """Looks at the followers only while somebody waits. `next_look_ms`: when to call `look`."""

    def __init__(self, sessions: FetchSessions, *, silence_ms: int) -> None:
        self._sessions = sessions
        self._silence_ms = silence_ms
        self._missed_since_ms: dict[NodeId, int] = {}
        self.next_look_ms = FAR_FUTURE_MS

    def begin(self, now_ms: int) -> None:
        """Somebody waits for an acknowledgement."""
        if self.next_look_ms == FAR_FUTURE_MS:
            self._missed_since_ms.clear()
            self.next_look_ms = now_ms + self._silence_ms // LOOKS_PER_SILENCE

    def look(self, leaders: list[Leader], now_ms: int, grace_ms: Callable[[int, int], int]) -> frozenset[NodeId]:
        """The followers of these leaders that have been silent for too long. See `ReplicaManager.grace_ms`."""
        if not leaders:
            self.next_look_ms = FAR_FUTURE_MS
            return frozenset()
        self.next_look_ms = now_ms + self._silence_ms // LOOKS_PER_SILENCE
        followers = {node_id: None for leader in leaders for node_id in leader.followers}
        heard = {node_id: self._heard_ms(node_id, now_ms) for node_id in followers}
        return frozenset(
            node_id for node_id, heard_ms in heard.items() if now_ms - heard_ms >= self._silence_ms + grace_ms(heard_ms, now_ms)
        )

    def _heard_ms(self, node_id: NodeId, now_ms: int) -> int:
        sessions = self._sessions.of_follower(node_id)
        if any(session.done is not None for session in sessions):
            return now_ms  # its fetch waits here
        if sessions:
            return max(session.last_used_ms for session in sessions)
        return self._missed_since_ms.setdefault(node_id, now_ms)

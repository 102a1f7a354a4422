"""Detects followers that stop fetching while producers wait for them.

`replica.lag.time.max.ms` is meant for a slow follower. A follower that does not fetch at all after its last response is either hung or
partitioned from this leader. It may still reach the controller, so only the leader can detect the failure. The leader then proposes an ISR
without that follower.

Invariant: a leader that hears from none of its followers assumes that it is isolated itself, and proposes nothing.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.replication.fetch_context import FetchSessions
from raftkafka.replication.partition import Leader

CHECKS_PER_TIMEOUT = 8


class SilentFollowers:
    """Checks the followers only while a request is waiting. Call `check` at `next_check_ms`."""

    def __init__(self, sessions: FetchSessions, *, silence_ms: int) -> None:
        self._sessions = sessions
        self._silence_ms = silence_ms
        self._missed_since_ms: dict[NodeId, int] = {}
        self.next_check_ms = NEVER_MS

    def begin(self, now_ms: int) -> None:
        """Starts the periodic checks, because a request is waiting for an acknowledgement."""
        if self.next_check_ms == NEVER_MS:
            self._missed_since_ms.clear()
            self.next_check_ms = now_ms + self._silence_ms // CHECKS_PER_TIMEOUT

    def check(self, leaders: list[Leader], now_ms: int, grace_ms: Callable[[int, int], int]) -> frozenset[NodeId]:
        """Returns the followers of these leaders that have been silent for too long. See `ReplicaManager.grace_ms`."""
        if not leaders:
            self.next_check_ms = NEVER_MS
            return frozenset()
        self.next_check_ms = now_ms + self._silence_ms // CHECKS_PER_TIMEOUT
        followers = {node_id: None for leader in leaders for node_id in leader.followers}
        heard = {node_id: self._heard_ms(node_id, now_ms) for node_id in followers}
        return frozenset(
            node_id for node_id, heard_ms in heard.items() if now_ms - heard_ms >= self._silence_ms + grace_ms(heard_ms, now_ms)
        )

    def _heard_ms(self, node_id: NodeId, now_ms: int) -> int:
        sessions = self._sessions.of_follower(node_id)
        if any(session.done is not None for session in sessions):
            return now_ms  # The follower's fetch is waiting on this broker.
        if sessions:
            return max(session.last_used_ms for session in sessions)
        return self._missed_since_ms.setdefault(node_id, now_ms)

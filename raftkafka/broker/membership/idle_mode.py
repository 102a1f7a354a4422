"""Decides when this node is idle. An idle cluster wakes its nodes less often, because wake-ups are most of what it costs.

A node is *quiet* when it has had no records, no metadata change and no delay for a while. It says so in its Raft responses. When all nodes
are quiet, the Raft leader announces longer heartbeat rounds (`raft.replication.leader_tick`), and every node is *idle*:

- A broker sends one heartbeat per round, when the round has woken it anyway.
- A partition leader holds the empty fetches of its followers for longer (`replication.fetch_service`).

Invariants
- Leases do not change, so safety does not depend on this module.
- A heartbeat announces how much later than usual the next one follows, and the receiver waits that much longer. An idle node is therefore
  suspected after the same delay as a busy one.
- A node of an earlier release never says that it is quiet, so a cluster is not idle during a rolling upgrade.
"""

from __future__ import annotations

from raftkafka.broker.membership.adaptive_timeout import AdaptiveTimeout
from raftkafka.broker.membership.lifecycle import BrokerLifecycle
from raftkafka.raft.driver import RaftDriver
from raftkafka.replication.replica_manager import ReplicaManager

QUIET_AFTER_MS = 2_000
"""How long a node must be without records and metadata changes to be quiet."""
ROUNDS_PER_SESSION = 3
"""A cluster is never idle if a session is shorter than this many idle rounds."""
CONFIRMATION_MS = 20
"""How long a broker waits for the other voters to respond to a round. The age of their last responses is deducted from its lease."""


class IdleMode:
    """The node calls `raft_message_received` after each Raft message, and `process_pending` after every other change."""

    def __init__(
        self,
        *,
        raft: RaftDriver,
        lifecycle: BrokerLifecycle | None,
        replicas: ReplicaManager,
        timeout: AdaptiveTimeout,
        heartbeat_interval_ms: int,
    ) -> None:
        self.is_idle = False
        self._raft = raft
        self._state = raft.state
        self._lifecycle = lifecycle
        self._replicas = replicas
        self._traffic = replicas.traffic
        self._timeout = timeout
        round_ms = raft.state.config.idle_heartbeat_interval_ms
        self._is_enabled = heartbeat_interval_ms < round_ms <= timeout.minimum_ms // ROUNDS_PER_SESSION
        self._end_offset = -1
        self._changed_ms = 0

    def raft_message_received(self, now_ms: int) -> bool:
        """Lets an idle broker send its heartbeat now. Returns whether the other components have work to do."""
        has_changed = self.process_pending(now_ms)
        if not self.is_idle or self._lifecycle is None:
            return has_changed
        # With up to three voters, the leader and one follower are a majority, so one message confirms the controller.
        is_confirmed = self._state.majority <= 2 and self._state.is_voter and not self._state.is_rejoining
        return self._lifecycle.join_round(now_ms, delay_ms=0 if is_confirmed else CONFIRMATION_MS) or has_changed

    def process_pending(self, now_ms: int) -> bool:
        """Tells the components when the node becomes idle or stops being idle. Returns whether that happened."""
        if not self._is_enabled:
            return False
        end_offset = self._state.log.end_offset
        if end_offset != self._end_offset:
            self._end_offset, self._changed_ms = end_offset, now_ms
        is_quiet = self._is_quiet(now_ms)
        if is_quiet is not self._state.is_quiet:
            self._raft.set_quiet(is_quiet)
        is_idle = is_quiet and self._state.idle_delay_ms > 0
        if is_idle is self.is_idle:
            return False
        self.is_idle = is_idle
        self._replicas.set_idle(is_idle, now_ms)
        if self._lifecycle is not None:
            self._lifecycle.set_idle(is_idle, now_ms)
        return True

    def _is_quiet(self, now_ms: int) -> bool:
        return (
            not self._traffic.busy
            and now_ms - QUIET_AFTER_MS >= max(self._changed_ms, self._traffic.last_busy_ms)
            and self._timeout.is_calm(now_ms)
            and (self._lifecycle is None or self._lifecycle.is_in_service)
        )

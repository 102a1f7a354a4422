"""Raft's timeouts and size limits. The defaults give fast failover on a local network without needless elections on a busy host.

The paper (5.6) requires broadcast time << election timeout << mean time between failures. In terms of these configs:
- `heartbeat_interval_ms` is a small fraction of `election_timeout_min_ms`, so one lost or late heartbeat does not start an election.
- `check_quorum_timeout_ms` is at least `election_timeout_max_ms`, so the followers replace an isolated leader before it resigns.
"""

from __future__ import annotations

import attrs

from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions

HEARTBEAT_INTERVAL_MS = 100
IDLE_HEARTBEAT_INTERVAL_MS = 300


@attrs.frozen(kw_only=True)
class RaftConfig:
    """The configuration of a Raft node. Times are in milliseconds and sizes are in bytes.

    The three timeouts without a default come from the broker configs `controller.quorum.*` (`broker.components.raft_config`).
    """

    heartbeat_interval_ms: int = HEARTBEAT_INTERVAL_MS
    idle_heartbeat_interval_ms: int = IDLE_HEARTBEAT_INTERVAL_MS
    """The heartbeat interval while all nodes are quiet (`RaftState.is_quiet`). The timeouts then grow by the difference."""
    election_timeout_min_ms: int
    """A follower that has heard from its leader within this time rejects all vote requests (leader stickiness, thesis 4.2.3)."""
    election_timeout_max_ms: int
    """Each follower picks a random election timeout between the minimum and this value (paper 5.2)."""
    check_quorum_timeout_ms: int
    """A leader resigns if a majority has not responded within this time (thesis 6.2; KRaft uses 1.5 x the fetch timeout)."""

    first_election_min_ms: int = 30
    first_election_max_ms: int = 120
    """The election timeout of a node that has not heard from a leader since startup. It can be short because a pre-vote is harmless."""
    leader_lost_min_ms: int = 10
    leader_lost_max_ms: int = 60
    """The election timeout after a follower learns that the leader's process has exited or that the leader has resigned."""
    retry_min_ms: int = 150
    retry_max_ms: int = 400
    """How long a round of voting may stay undecided. The timeout doubles after each failed round, up to the election timeout. Failed
    elections double it beyond that limit (`RaftState.votes_without_leader`).
    """

    observe_interval_ms: int = 100
    """How often an observer without a leader sends `ObserveRequest` to the voters."""
    observer_timeout_ms: int = 10_000
    """The leader stops tracking an observer that has not responded within this time."""

    max_append_bytes: int = 1 << 20
    """The approximate size limit for the entries in one `AppendRequest`. A batch is never split."""
    max_in_flight: int = 32
    """The maximum number of unacknowledged `AppendRequest`s per follower."""
    snapshot_chunk_bytes: int = 1 << 19

    decisions: Decisions = STANDARD_DECISIONS
    disabled_rules: Rules = NO_RULES
    """Safety rules to turn off. Only lessons, and tests that prove that the simulator detects the violation, set this."""

    def unsafe_skips(self, rule: Rule) -> bool:
        """Returns whether the safety rule has been turned off. This is always False outside lessons and tests."""
        return rule in self.disabled_rules

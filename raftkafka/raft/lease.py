"""Computes the last time at which a leader was certainly still the leader, from its own point of view and from its successor's.

Raft itself does not need this. The controller does, because broker sessions are leases that must stay valid across a leader change.

- The leader knows that it was still the leader at the *start* of a heartbeat round that a majority responded to. The arrival time of the
  responses proves nothing: they may have waited in a socket buffer while the leader was paused and replaced. (Thesis 6.4.1)
- At least one voter of that majority also votes for the successor, and each vote says how long ago the voter last heard from a leader. The
  time that the successor computes is therefore never earlier than the time that the old leader relies on.

Nodes exchange only durations, so their clocks do not need to be synchronized. The monotonic clock stands still while a host
sleeps, so a leader that wakes up relies on no round that started before.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import LeaderContact
from raftkafka.raft.roles import Candidate, Follower, Leader
from raftkafka.raft.state import RaftState

MIN_SLEEP_MS = 20
"""A step of the wall clock by this much may mean that the host has slept. Leases have a wider margin than this."""


def host_woke(state: RaftState, now_ms: int) -> None:
    """Makes a leader discard its confirmations, and start a new heartbeat round at once."""
    if isinstance(state.role, Leader):
        state.role.woke_ms = state.role.heartbeat_ms = now_ms


def quorum_silence_ms(state: RaftState, now_ms: int, *, requester: NodeId | None = None) -> int:
    """Returns the time since a majority of the voters last confirmed this leader. Returns `now_ms` if there is no such confirmation.

    `requester` is a voter that was following this leader when it sent a request, and that measures the result from its own send time. It
    therefore counts as confirming now. With three voters, this avoids charging a slow network's delay to the lease twice.
    """
    role = state.role
    if not isinstance(role, Leader):
        return now_ms
    confirmed_ms = [now_ms if each.node_id == requester else each.confirmed_ms for each in role.replicas.values() if each.is_voter]
    if state.is_voter:
        confirmed_ms.append(now_ms)
    confirmed_ms = sorted((each for each in confirmed_ms if each >= role.woke_ms), reverse=True)
    return now_ms - confirmed_ms[state.majority - 1] if len(confirmed_ms) >= state.majority else now_ms


def followed_epoch(state: RaftState) -> int:
    """Returns the current epoch if this node is a voter that follows a leader, and -1 otherwise."""
    return state.epoch if isinstance(state.role, Follower) and state.is_voter and not state.is_rejoining else -1


def leader_silence_ms(state: RaftState, now_ms: int) -> int:
    """Returns a lower bound on the time since this node last confirmed any leader."""
    return 0 if state.last_leader is None else max(0, now_ms - state.last_leader.heard_ms)


def leader_is_unreachable(state: RaftState) -> bool:
    """Returns whether this node has lost its connections to its last leader. This is stronger evidence than missing heartbeats."""
    return state.last_leader is not None and state.last_leader.node_id in state.lost_peers


def predecessor(state: RaftState) -> LeaderContact | None:
    """Returns the previous leader and the latest time at which this candidate or one of its voters may have heard from it.

    Returns None if the previous leader is unknown or has taken part in this election.
    """
    role, last = state.role, state.last_leader
    if last is None or not isinstance(role, Candidate) or last.node_id in role.votes:
        return None
    return LeaderContact(last.node_id, max(last.heard_ms, role.leader_heard_ms))

"""Until when a leader certainly led, as it can tell itself and as its successor can. Raft needs neither; who grants sessions needs both.

- A leader led when it began a round of heartbeats that a majority has answered. When the answers *came* proves nothing: they may have lain
  in a socket while the leader was frozen, and replaced. (Thesis 6.4.1)
- A voter of that majority is also of the one that elects a successor, and says with its vote how long it has heard no leader. So the time
  that the successor works out is never before the one that the old leader believes in.

Only durations are compared between nodes, never clocks.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import HeardLeader
from raftkafka.raft.roles import Candidate, Follower, Leader
from raftkafka.raft.state import RaftState


def quorum_silence_ms(state: RaftState, now_ms: int, *, asker: NodeId | None = None) -> int:
    """How long ago a majority of the voters certainly followed this leader: all its life, for one that leads no more.

    `asker` is a voter that followed in this epoch when it asked, and will count back from then: it is its own witness. So of three voters
    none pays for a slow network twice.
    """
    role = state.role
    if not isinstance(role, Leader):
        return now_ms
    confirmed_ms = [now_ms if each.node_id == asker else each.confirmed_ms for each in role.replicas.values() if each.is_voter]
    if state.is_voter:
        confirmed_ms.append(now_ms)
    confirmed_ms.sort(reverse=True)
    return now_ms - confirmed_ms[state.majority - 1] if len(confirmed_ms) >= state.majority else now_ms


def followed_epoch(state: RaftState) -> int:
    """The epoch whose leader this node follows as a voter, or -1."""
    return state.epoch if isinstance(state.role, Follower) and state.is_voter else -1


def leader_silence_ms(state: RaftState, now_ms: int) -> int:
    """For how long this node has certainly been of no leader's majority."""
    return 0 if state.last_leader is None else now_ms - state.last_leader.heard_ms


def leader_is_unreachable(state: RaftState) -> bool:
    """Whether this node has lost its connections to the last leader that it followed, rather than merely not hearing it."""
    return state.last_leader is not None and state.last_leader.node_id in state.lost_peers


def predecessor(state: RaftState) -> HeardLeader | None:
    """The leader whose silence has got this candidate elected, and when that began at the latest. None: it has voted, or is unknown."""
    role, last = state.role, state.last_leader
    if last is None or not isinstance(role, Candidate) or last.node_id in role.votes:
        return None
    return HeardLeader(last.node_id, max(last.heard_ms, role.leader_heard_ms))

"""Membership changes: the leader adds, removes or updates one voter at a time. (Thesis 4; KIP-853)

Rules and sources
- The leader appends the new voter set as a log entry. The set takes effect on each node as soon as the entry is in its log (thesis 4.1).
- A change must wait until the previous change is committed and the leader has committed an entry in its own epoch. Otherwise two leaders
  could commit different changes with majorities that do not overlap (Ongaro's 2015 correction to the thesis, "bug in single-server
  membership changes").
- A node must catch up as an observer before it becomes a voter. Otherwise the new majority might be unable to commit for a long time
  (thesis 4.2.1).
- A removed voter may still run for election until its removal is committed, because it may have the only log that can win. Its own vote
  does not count (thesis 4.2.2, figure 4.6).
- A leader that removes itself stays leader until the removal is committed, but does not count toward the majority. It then transfers
  leadership to the most up-to-date voter (thesis 4.2.2).
- A node responds to candidates and leaders outside its voter set, and votes even if it is outside that set itself, because its log may be
  stale (thesis 4.1). The candidate or leader uses its own voter set to decide whether the response counts.
- Pre-vote and leader stickiness keep a removed node that is unaware of its removal from disrupting the cluster (thesis 4.2.3).
- The leader removes a voter only if a majority of the remaining voters is responding. This check is ours. KRaft lets an administrator make
  the quorum unavailable in this way.
- A voter is identified by its node id and its directory id (KIP-853). The same node with a new directory is an observer, so its votes and
  acknowledgements do not count. It can become a voter after the voter with the old directory has been removed.
"""

from __future__ import annotations

import enum

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.raft.messages import EntryKind
from raftkafka.raft.replication import append_batch, new_replica
from raftkafka.raft.roles import Leader
from raftkafka.raft.state import RaftState
from raftkafka.raft.voters import Voter, VoterSet, encode_voters


class VoterChangeError(enum.Enum):
    """The reason why the leader rejected a voter change. The first four are retriable."""

    CHANGE_IN_PROGRESS = "another voter change is not committed yet"
    EPOCH_NOT_COMMITTED = "the leader has not committed an entry of its own epoch yet"
    NOT_CAUGHT_UP = "the node is not an observer, or has not caught up with the leader"
    NO_MAJORITY_LEFT = "too few of the remaining voters are responding to form a majority"
    DUPLICATE_VOTER = "the node is already a voter"
    VOTER_NOT_FOUND = "there is no such voter"
    LAST_VOTER = "the last voter cannot be removed"

    @property
    def is_retriable(self) -> bool:
        """Whether the same request may succeed later."""
        return self in (
            VoterChangeError.CHANGE_IN_PROGRESS,
            VoterChangeError.EPOCH_NOT_COMMITTED,
            VoterChangeError.NOT_CAUGHT_UP,
            VoterChangeError.NO_MAJORITY_LEFT,
        )


class VoterChangeRejected(Exception):
    """The leader rejected a voter change. The change definitely did not happen."""

    def __init__(self, reason: VoterChangeError) -> None:
        super().__init__(reason.value)
        self.reason = reason


def add_voter(state: RaftState, role: Leader, node_id: NodeId, voter: Voter, now_ms: int) -> int:
    """Appends an entry that promotes an observer to a voter, and returns its offset. Raises `VoterChangeRejected`."""
    if node_id in state.history.current:
        raise VoterChangeRejected(VoterChangeError.DUPLICATE_VOTER)
    _require_no_pending_change(state, role)
    replica = role.replicas.get(node_id)
    if replica is None or not voter.matches_directory(replica.directory_id):
        raise VoterChangeRejected(VoterChangeError.NOT_CAUGHT_UP)
    if now_ms - replica.last_caught_up_ms > state.config.election_timeout_min_ms or replica.last_caught_up_ms < 0:
        raise VoterChangeRejected(VoterChangeError.NOT_CAUGHT_UP)
    return _change(state, role, {**state.history.current, node_id: attrs.evolve(voter, directory_id=replica.directory_id)}, now_ms)


def remove_voter(state: RaftState, role: Leader, node_id: NodeId, directory_id: bytes | None, now_ms: int) -> int:
    """Appends an entry that demotes a voter to an observer, and returns its offset. Raises `VoterChangeRejected`.

    A `directory_id` of None matches any directory.
    """
    voters = state.history.current
    if node_id not in voters or not voters[node_id].matches_directory(directory_id):
        raise VoterChangeRejected(VoterChangeError.VOTER_NOT_FOUND)
    if len(voters) == 1:
        raise VoterChangeRejected(VoterChangeError.LAST_VOTER)
    _require_no_pending_change(state, role)
    remaining = {each: voter for each, voter in voters.items() if each != node_id}
    _require_majority(state, role, remaining, now_ms)
    return _change(state, role, remaining, now_ms)


def update_voter(state: RaftState, role: Leader, node_id: NodeId, voter: Voter, now_ms: int) -> int:
    """Appends an entry that updates a voter's endpoints, and returns its offset. Raises `VoterChangeRejected`. (KIP-853, UpdateRaftVoter)

    The entry also records the voter's directory id if the voter set did not have one.
    """
    if not state.counts_as_voter(node_id, voter.directory_id):
        raise VoterChangeRejected(VoterChangeError.VOTER_NOT_FOUND)
    if state.voters[node_id] == voter:
        return state.history.last_change  # This is a retry. The first response may have been lost.
    _require_no_pending_change(state, role)
    directory_id = state.directory_id if node_id == state.node_id else role.replicas[node_id].directory_id
    if voter.directory_id != directory_id:
        raise VoterChangeRejected(VoterChangeError.NOT_CAUGHT_UP)
    return _change(state, role, {**state.voters, node_id: voter}, now_ms)


def _require_no_pending_change(state: RaftState, role: Leader) -> None:
    if state.history.last_change >= state.high_watermark:
        raise VoterChangeRejected(VoterChangeError.CHANGE_IN_PROGRESS)
    if state.high_watermark <= role.start_offset:
        raise VoterChangeRejected(VoterChangeError.EPOCH_NOT_COMMITTED)


def _require_majority(state: RaftState, role: Leader, voters: VoterSet, now_ms: int) -> None:
    """Rejects the change unless a majority of the new voters is responding.

    The new set takes effect immediately. Without a live majority the log could commit nothing, not even an entry that undoes the change.
    """
    since_ms = now_ms - state.config.election_timeout_min_ms
    responding = sum(
        1 for each, replica in role.replicas.items() if each in voters and replica.is_voter and replica.last_fetch_ms >= since_ms
    )
    if responding + (state.node_id in voters) <= len(voters) // 2:
        raise VoterChangeRejected(VoterChangeError.NO_MAJORITY_LEFT)


def _change(state: RaftState, role: Leader, voters: VoterSet, now_ms: int) -> int:
    offset = append_batch(state, [encode_voters(voters)], EntryKind.VOTERS)
    for node_id in state.other_voters:
        if node_id not in role.replicas:
            role.replicas[node_id] = new_replica(state, node_id, now_ms=now_ms)
    for node_id, replica in role.replicas.items():
        replica.is_voter = replica.rejoin is None and state.counts_as_voter(node_id, replica.directory_id)
    return offset

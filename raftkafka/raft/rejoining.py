"""How a node that may have lost its vote or a part of its log becomes a full member again. `inspection` finds the evidence.

Such a node has forgotten promises. It could vote twice in an epoch, elect a leader that lacks an entry which it had acknowledged, or
acknowledge the entries of a leader that it had helped to depose. So while it is rejoining it does not count towards any majority, and the
leader replicates to it as to an observer. It keeps its log, which the leader corrects like that of any follower.

1. The node puts a random `rejoin_id` in its responses. It is new in each process, so that no delayed message can end the rejoining.
2. The leader notes the time and its log end offset when it first sees that id. It then ignores a response without that id unless
   it is for a later heartbeat, because an earlier process may have sent it.
3. The leader sends the id back when the node has the log up to that offset, and *every* other voter has responded to a later heartbeat.
4. The node records a vote for that leader, which rules out any other vote in this epoch, and is a full member again.

A majority is not enough in step 3. The one voter that is silent could be a candidate in a later epoch that holds the forgotten vote.

If the other voters are too few to elect a leader, a *unanimous* election still can. A rejoining node votes and campaigns with the log that
it can read, but its vote counts only if every voter votes for the same candidate. No voter then has a better log than the winner, or has
voted for another node in that epoch. A node that knows how far its log reached rejects a shorter one, so the loss of entries needs the
operator's consent (`consent`).

Source: Michael, Ports, Sharma and Szekeres, "Recovering Shared Objects Without Stable Storage" (DISC 2017), on recovery after a node has
lost its state.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import EndRejoining
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import NOT_REJOINING, EntryKind
from raftkafka.raft.roles import Leader, Rejoin, Replica
from raftkafka.raft.state import RaftState

REJOIN_ID_BITS = 62
DOUBT = b"may lack entries"
"""The data of a leader's first entry if a majority of the voters may have forgotten a committed entry. `consent` also appends one."""
ADVICE = (
    "start all voters. If they elect no leader, stop them and run `raftkafka recover-quorum` on their metadata.log.dir directories, which "
    "first says what a recovery would lose"
)


def begin(state: RaftState, *, required_end_offset: int) -> None:
    """Starts rejoining."""
    state.required_end_offset = required_end_offset
    state.rejoin_id = 1 + state.rng.getrandbits(REJOIN_ID_BITS)
    state.observe("rejoining-quorum", epoch=state.epoch, end_offset=state.log.end_offset)
    if state.log.end_offset < required_end_offset:
        state.observe("metadata-log-incomplete", end_offset=state.log.end_offset, required_end_offset=required_end_offset, advice=ADVICE)


def end(state: RaftState, *, voted_for: NodeId) -> None:
    """Makes the node a full member again."""
    state.rejoin_id, state.required_end_offset = NOT_REJOINING, 0
    state.write_vote(state.epoch, voted_for)
    state.emit(EndRejoining())
    state.barrier()
    state.observe("rejoined-quorum", epoch=state.epoch, end_offset=state.log.end_offset)


# -- the leader's side


def ends_with_doubt(log: RaftLog) -> bool:
    """Returns whether an earlier leader may have lacked entries, and lost its leadership before the application could act on that."""
    for offset in reversed(range(log.start_offset, log.end_offset)):
        (entry,) = log.entries(offset, offset + 1)
        if entry.kind is not EntryKind.VOTERS:
            return entry.kind is EntryKind.LEADER_CHANGE and entry.data == DOUBT
    return False


def note_rejoin(state: RaftState, replica: Replica, rejoin_id: int, now_ms: int) -> None:
    """Records what a replica needs in order to rejoin, when the leader first sees this id."""
    replica.rejoin = Rejoin(rejoin_id=rejoin_id, since_ms=now_ms, end_offset=state.log.end_offset)
    state.observe("replica-rejoining", node=replica.node_id)


def awaits_rejoining_voters(state: RaftState, role: Leader) -> bool:
    """Returns whether the leader may be unable to commit its first entry until voters have rejoined."""
    return role.is_unanimous and state.high_watermark <= role.start_offset


def accepted_rejoin_id(state: RaftState, role: Leader, replica: Replica) -> int:
    """Returns the replica's rejoin id if it may be a full member again, and otherwise `NOT_REJOINING`."""
    rejoin = replica.rejoin
    if rejoin is None or replica.match_offset < rejoin.end_offset:
        return NOT_REJOINING
    if state.high_watermark <= max(role.start_offset, state.history.last_change) and not awaits_rejoining_voters(state, role):
        return NOT_REJOINING  # A member of an earlier voter set may still be able to win an election.
    others = [role.replicas[voter] for voter in state.other_voters if voter != replica.node_id]
    return rejoin.rejoin_id if all(other.confirmed_ms > rejoin.since_ms for other in others) else NOT_REJOINING

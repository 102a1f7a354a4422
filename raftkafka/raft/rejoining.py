"""How a node that has lost its vote or a part of its log becomes a full member again.

Such a node has forgotten promises. It could vote twice in an epoch, elect a leader that lacks an entry which it had acknowledged, or
acknowledge the entries of a leader that it had helped to depose. So while it is rejoining it neither votes nor campaigns, and the leader
replicates to it as to an observer.

1. The node puts a random `rejoin_id` in its responses. It is new in each process, so that no delayed message can end the rejoining.
2. The leader notes the time and its log end offset when it first sees that id.
3. The leader sends the id back when the node has the log up to that offset, and *every* other voter has responded to a later heartbeat.
4. The node records a vote for that leader, which rules out any other vote in this epoch, and is a full member again.

A majority is not enough in step 3. The one voter that is silent could be a candidate in a later epoch that holds the forgotten vote.

Source: Michael, Ports, Sharma and Szekeres, "Recovering Shared Objects Without Stable Storage" (DISC 2017), on recovery after a node has
lost its state.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import EndRejoining
from raftkafka.raft.messages import NOT_REJOINING
from raftkafka.raft.roles import Leader, Rejoin, Replica
from raftkafka.raft.state import RaftState

REJOIN_ID_BITS = 62


def begin(state: RaftState) -> None:
    """Starts rejoining. A sole voter ends it at once: the driver has checked its log, and no other node can be elected."""
    if state.is_voter and not state.other_voters:
        end(state, voted_for=state.node_id)
        return
    state.rejoin_id = 1 + state.rng.getrandbits(REJOIN_ID_BITS)
    state.observe("rejoining-quorum", epoch=state.epoch, end_offset=state.log.end_offset)


def end(state: RaftState, *, voted_for: NodeId) -> None:
    """Makes the node a full member again."""
    state.rejoin_id = NOT_REJOINING
    state.write_vote(state.epoch, voted_for)
    state.emit(EndRejoining())
    state.barrier()
    state.observe("rejoined-quorum", epoch=state.epoch, end_offset=state.log.end_offset)


# -- the leader's side


def note_rejoin(state: RaftState, replica: Replica, rejoin_id: int, now_ms: int) -> None:
    """Records what a replica needs in order to rejoin, when the leader first sees this id."""
    replica.rejoin = Rejoin(rejoin_id=rejoin_id, since_ms=now_ms, end_offset=state.log.end_offset)
    state.observe("replica-rejoining", node=replica.node_id)


def accepted_rejoin_id(state: RaftState, role: Leader, replica: Replica) -> int:
    """Returns the replica's rejoin id if it may be a full member again, and otherwise `NOT_REJOINING`."""
    rejoin = replica.rejoin
    if rejoin is None or replica.match_offset < rejoin.end_offset:
        return NOT_REJOINING
    if state.high_watermark <= max(role.start_offset, state.history.last_change):
        return NOT_REJOINING  # A member of an earlier voter set may still be able to win an election.
    others = [role.replicas[voter] for voter in state.other_voters if voter != replica.node_id]
    return rejoin.rejoin_id if all(other.confirmed_ms > rejoin.since_ms for other in others) else NOT_REJOINING

"""The entry point of the Raft state machine. Messages, proposals and time go in, and effects come out. It performs no I/O.

`RaftNode` dispatches each input to `election`, `replication` (the leader's side), `following` (the follower's side), `snapshots`,
`membership` or `transfer`. These modules consist of functions that operate on one shared `RaftState`.

Effects must be executed in order. An effect that follows a `Barrier` may start only after all earlier writes are durable.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from typing import assert_never

from raftkafka.base.ids import NodeId
from raftkafka.raft import election, following, membership, rejoining, replication, snapshots, transfer
from raftkafka.raft.config import RaftConfig
from raftkafka.raft.effects import NodeEffect, Snapshot, SnapshotLoaded, VotersChanged
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import (
    AppendRequest,
    AppendResponse,
    Entry,
    LeaderHint,
    ObserveRequest,
    RaftMessage,
    Resigned,
    SnapshotRequest,
    SnapshotResponse,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)
from raftkafka.raft.roles import Follower, Leader, Prospective, Unattached
from raftkafka.raft.state import RaftState
from raftkafka.raft.voters import Voter, VoterHistory, VoterSet, decode_voters


class NotLeader(Exception):
    """The node rejected a proposal because it is not the leader or is transferring leadership. The proposal was definitely not appended.

    `leader_id` is the current leader, if it is known.
    """

    def __init__(self, leader_id: NodeId | None, epoch: int) -> None:
        super().__init__(f"not the leader; the leader of epoch {epoch} is {'unknown' if leader_id is None else f'node {leader_id}'}")
        self.leader_id = leader_id
        self.epoch = epoch


class RaftNode:
    """The Raft state machine. After each input, the driver calls `send_pending` and then collects the output with `take_effects`."""

    def __init__(self, *, node_id: NodeId, directory_id: bytes, voters: VoterSet, config: RaftConfig, rng: random.Random) -> None:
        self.state = RaftState(node_id=node_id, directory_id=directory_id, history=VoterHistory(voters), config=config, rng=rng)

    def start(
        self,
        *,
        epoch: int,
        voted_for: NodeId | None,
        snapshot: Snapshot | None,
        entries: Sequence[Entry],
        now_ms: int,
        initial_voters: VoterSet | None = None,
        is_rejoining: bool = False,
        required_end_offset: int = 0,
    ) -> None:
        """Starts the node from the state that was loaded from disk. A sole voter elects itself immediately.

        `initial_voters` is the voter set from formatting, if there is one. It replaces the static voter set until the log defines another.
        """
        state = self.state
        if initial_voters is not None:
            state.reset_voters(initial_voters)
        start_offset, start_epoch = (snapshot.end_offset, snapshot.epoch) if snapshot is not None else (0, 0)
        state.log = RaftLog(start_offset=start_offset, start_epoch=start_epoch, entries=entries)
        state.epoch = epoch
        state.voted_for = voted_for
        state.snapshot = snapshot
        if snapshot is not None and snapshot.voters:
            state.reset_voters(decode_voters(snapshot.voters))
        state.apply_voter_entries(entries)
        state.high_watermark = state.persisted_end_offset = start_offset
        state.observe("started", epoch=epoch, start_offset=start_offset, end_offset=state.log.end_offset)
        state.barrier()
        if snapshot is not None:
            state.emit(SnapshotLoaded(snapshot.end_offset, snapshot.epoch, snapshot.data))
        if is_rejoining:
            rejoining.begin(state, required_end_offset=required_end_offset)
        if not state.may_campaign:
            election.announce_observer(state, now_ms)
        elif state.is_voter and not state.other_voters:
            election.start_pre_vote(state, now_ms)
        else:
            state.role = Unattached(deadline_ms=now_ms + state.short_timeout_ms())

    # -- inputs

    def receive(self, source: NodeId, message: RaftMessage, now_ms: int) -> None:
        """Handles a message from another node. Raises `PeerError` if the message violates the protocol."""
        state = self.state
        state.lost_peers.pop(source, None)
        match message:
            case VoteRequest(pre_vote=True):
                election.on_pre_vote_request(state, source, message, now_ms)
            case VoteRequest():
                election.on_vote_request(state, source, message, now_ms)
            case VoteResponse():
                election.on_vote_response(state, source, message, now_ms)
            case AppendRequest():
                following.on_append_request(state, source, message, now_ms)
            case AppendResponse():
                replication.on_append_response(state, source, message, now_ms)
            case ObserveRequest():
                self._on_observe_request(source, message, now_ms)
            case SnapshotRequest():
                following.on_snapshot_from_leader(state, source, message, now_ms)
            case SnapshotResponse():
                self._on_snapshot_response(source, message, now_ms)
            case TimeoutNow():
                self._on_timeout_now(source, message, now_ms)
            case LeaderHint():
                self._on_leader_hint(message)
            case Resigned():
                self._on_resigned(source, message, now_ms)
            case _:
                assert_never(message)

    def add_contact(self, node_id: NodeId) -> None:
        """Adds a reachable node that an observer can ask for the current leader."""
        self.state.contacts[node_id] = None

    def peer_lost(self, node_id: NodeId, now_ms: int) -> None:
        """Handles a hint that a peer's process has exited.

        If the peer was this node's leader, this node starts an election soon. If this node is the leader, it stops counting the peer for
        check quorum.
        """
        state = self.state
        state.lost_peers[node_id] = None
        self._on_leader_lost(node_id, now_ms)
        role = state.role
        if isinstance(role, Leader) and (replica := role.replicas.get(node_id)) is not None:
            if replica.is_voter:
                replica.contact_ms = now_ms - state.check_quorum_timeout_ms
                replica.probing, replica.probe_sent = True, False
                replica.in_flight.clear()
            else:
                replication.forget_observer(state, role, node_id, now_ms)

    def stalled(self, duration_ms: int, now_ms: int) -> None:
        """Extends the timeouts after this process was paused for the last `duration_ms`, because it could not receive messages in that
        time.
        """
        state = self.state
        role = state.role
        if isinstance(role, Leader):
            for replica in role.replicas.values():
                if replica.node_id not in state.lost_peers:
                    replica.contact_ms = _postponed(replica.contact_ms, by_ms=duration_ms, limit_ms=now_ms)
        elif not (isinstance(role, Follower) and role.leader_lost):
            limit_ms = now_ms + state.election_timeout_ms()
            role.deadline_ms = _postponed(role.deadline_ms, by_ms=duration_ms, limit_ms=limit_ms)

    def set_quiet(self, is_quiet: bool) -> None:
        """Records whether the application agrees to longer heartbeat rounds. The leader uses them while all nodes agree."""
        self.state.is_quiet = is_quiet
        if not is_quiet:
            replication.end_idle_round(self.state)

    def tick(self, now_ms: int) -> None:
        """Handles expired timeouts: a leader sends heartbeats, and any other node starts looking for a new leader."""
        role = self.state.role
        if isinstance(role, Leader):
            replication.leader_tick(self.state, role, now_ms)
        elif now_ms >= role.deadline_ms:
            election.on_election_timeout(self.state, now_ms)

    def log_persisted(self, end_offset: int) -> None:
        """Records that the local log is durable below `end_offset`.

        An offset below the log start offset is ignored, because it refers to a log that a snapshot has since replaced.
        """
        state = self.state
        if end_offset >= state.log.start_offset:
            state.persisted_end_offset = max(state.persisted_end_offset, min(end_offset, state.log.end_offset))
        if isinstance(state.role, Leader):
            replication.maybe_commit(state)

    def propose(self, records: Sequence[bytes], now_ms: int) -> int:
        """Appends the records as one atomic batch and returns the offset of its last entry. Raises `NotLeader`."""
        self._require_leadership()
        return replication.append_batch(self.state, records)

    def add_voter(self, node_id: NodeId, voter: Voter, now_ms: int) -> int:
        """Starts promoting an observer to a voter and returns the offset of the change. Raises `NotLeader` or `VoterChangeRejected`."""
        role = self._require_leadership()
        return membership.add_voter(self.state, role, node_id, voter, now_ms)

    def remove_voter(self, node_id: NodeId, directory_id: bytes | None, now_ms: int) -> int:
        """Starts demoting a voter to an observer and returns the offset of the change. Raises `NotLeader` or `VoterChangeRejected`."""
        role = self._require_leadership()
        return membership.remove_voter(self.state, role, node_id, directory_id, now_ms)

    def update_voter(self, node_id: NodeId, voter: Voter, now_ms: int) -> int:
        """Starts updating a voter's endpoints and returns the offset of the change. Raises `NotLeader` or `VoterChangeRejected`."""
        role = self._require_leadership()
        return membership.update_voter(self.state, role, node_id, voter, now_ms)

    def _require_leadership(self) -> Leader:
        role = self.state.role
        if not isinstance(role, Leader):
            raise NotLeader(self.state.leader_id, self.state.epoch)
        if role.transfer is not None:
            raise NotLeader(None, self.state.epoch)
        return role

    def send_pending(self) -> None:
        """Emits the entries and heartbeats that the leader needs to send as a result of the inputs since the last call."""
        replication.send_to_replicas(self.state)

    def next_deadline_ms(self) -> int:
        """Returns the time at which `tick` must be called next."""
        role = self.state.role
        return role.heartbeat_ms if isinstance(role, Leader) else role.deadline_ms

    # -- handlers that are too short for a module of their own

    def _on_observe_request(self, source: NodeId, request: ObserveRequest, now_ms: int) -> None:
        """Starts replicating the log to an observer, or tells it which node is the leader.

        Late or repeated copy: The leader forgets the observer's progress and probes its log again. A sender with a voter's node id only
        gets a heartbeat, and the voter's progress still counts, because the request may be from a disk that the node has lost since. The
        response to the heartbeat shows which directory the node has now.
        """
        state = self.state
        role = state.role
        if isinstance(role, Leader) and source not in state.other_voters:
            role.replicas[source] = replication.new_replica(state, source, directory_id=request.directory_id, now_ms=now_ms)
            state.observe("observer-joined", node=source, end_offset=request.end_offset)
        elif isinstance(role, Leader):  # The sender is rejoining or has a new disk, for example. A hint would only make it ask again.
            role.replicas[source].heartbeat_due = True
        else:
            election.send_leader_hint(state, source)

    def _on_leader_hint(self, hint: LeaderHint) -> None:
        """Asks the hinted leader for the log. This node may not know that leader, or the leader may no longer count this
        node as a voter.

        A hint from an older epoch can be current, because a removed voter may have reached an epoch that no other node has heard of.

        Late or repeated copy: A hint is ignored while this node follows a leader, and so is one from an older epoch if this node asks that
        leader anyway. Otherwise it costs one `ObserveRequest`, because a hint never changes the epoch or the leader.
        """
        state = self.state
        leader_id = NodeId(hint.leader_id)
        is_useful = hint.epoch >= state.epoch or state.may_campaign or leader_id not in state.voters
        if isinstance(state.role, Unattached | Prospective) and is_useful and leader_id != state.node_id:
            voters = decode_voters(hint.voters)
            if leader_id not in state.voters and leader_id in voters and state.hinted_voters != voters:
                state.hinted_voters = voters
                state.emit(VotersChanged({**voters, **state.voters}))
            election.announce_to(state, leader_id)

    def _on_snapshot_response(self, source: NodeId, response: SnapshotResponse, now_ms: int) -> None:
        """Records how much of the snapshot a replica has.

        Late or repeated copy: A response from an older epoch or about another snapshot is ignored. Otherwise the leader resends a chunk at
        most, and the next response corrects the position.
        """
        state = self.state
        replica = replication.record_response(state, source, response, now_ms)
        if replica is not None and snapshots.on_snapshot_response(state, replica, response):
            replication.maybe_commit(state)

    def _on_timeout_now(self, source: NodeId, message: TimeoutNow, now_ms: int) -> None:
        """Starts an election at once, because the leader is transferring its leadership to this node.

        Late or repeated copy: It is ignored in any other epoch, even if its sender is the leader again. If the leader has given up the
        transfer in the same epoch, it costs one election, which follows the usual voting rules.
        """
        state = self.state
        if message.epoch == state.epoch and state.leader_id == source and state.may_campaign and not state.is_rejoining:
            state.observe("timeout-now-received", by=source, epoch=state.epoch)
            election.start_election(state, now_ms, transfer=True)

    def _on_resigned(self, source: NodeId, message: Resigned, now_ms: int) -> None:
        """Shortens the election timeout, because the leader has resigned.

        Late or repeated copy: It is ignored in any other epoch. A leader that has resigned never leads the same epoch again, so within that
        epoch it stays true.
        """
        if message.epoch == self.state.epoch:
            self._on_leader_lost(source, now_ms)

    def _on_leader_lost(self, node_id: NodeId, now_ms: int) -> None:
        """If `node_id` is this node's leader, turns off leader stickiness and shortens the election timeout."""
        state = self.state
        role = state.role
        if isinstance(role, Follower) and role.leader_id == node_id and not role.leader_lost:
            role.leader_lost = True
            timeout_ms = state.rng.randint(state.config.leader_lost_min_ms, state.config.leader_lost_max_ms)
            role.deadline_ms = min(role.deadline_ms, now_ms + timeout_ms)
            state.observe("leader-down", leader=node_id, epoch=state.epoch)

    def transfer_leadership(self, to: NodeId | None, now_ms: int) -> bool:
        """Starts a leadership transfer. See the `transfer` module."""
        return transfer.begin_transfer(self.state, to, now_ms)

    def save_snapshot(self, *, end_offset: int, epoch: int, data: bytes) -> None:
        """Saves a snapshot of the application's state. All entries below `end_offset` must be committed."""
        snapshots.save(self.state, end_offset=end_offset, epoch=epoch, data=data)

    def take_effects(self) -> list[NodeEffect]:
        return self.state.take_effects()


def _postponed(time_ms: int, *, by_ms: int, limit_ms: int) -> int:
    """Returns `time_ms` postponed by `by_ms`, but not past `limit_ms`.

    The limit applies when a message that was read after the pause has already advanced the time.
    """
    return max(time_ms, min(time_ms + by_ms, limit_ms))

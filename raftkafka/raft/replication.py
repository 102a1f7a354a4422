"""The leader's side of log replication: sending entries to the replicas and advancing the high watermark.

Rules and sources
- Paper 5.3: each request carries the epoch of the preceding entry. If the follower rejects it, the leader retries from an earlier offset.
  We go back one epoch at a time instead of one entry at a time (KIP-595, KIP-101).
- Paper 5.4.2, figure 8: the leader commits an entry by counting replicas only if the entry is from its own epoch. Earlier entries are
  committed along with it.
- Thesis 10.2.1: the leader sends entries in parallel with its own write, and counts itself only after that write is durable.
- Thesis 10.2.2 (pipelining): once a follower has accepted a request, the leader sends further requests without waiting for responses.
- Thesis 6.2 (check quorum), KIP-595: the leader resigns if a majority stops responding.

Only `send_to_replicas` sends entries, high watermark updates and heartbeats. The driver calls it once after a group of proposals and
responses, so they can share messages.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import NodeId
from raftkafka.base.rules import Rule
from raftkafka.base.texts import phrase
from raftkafka.raft.effects import WriteEntries
from raftkafka.raft.log import Terms
from raftkafka.raft.messages import ABSENT, NOT_REJOINING, AppendRequest, AppendResponse, Entry, EntryKind, SnapshotResponse, TimeoutNow
from raftkafka.raft.rejoining import accepted_rejoin_id, awaits_rejoining_voters, note_rejoin
from raftkafka.raft.roles import Leader, Replica
from raftkafka.raft.snapshots import begin_snapshot, send_chunk
from raftkafka.raft.state import RaftState
from raftkafka.raft.transfer import maybe_send_timeout_now


def new_leader(state: RaftState, now_ms: int, *, election_ms: int) -> Leader:
    """Returns the role of a newly elected leader, which knows nothing about the other logs yet.

    The first responses may take as long as the votes did, so the check-quorum timeout starts `election_ms` from now.
    """
    replicas = {voter: new_replica(state, voter, now_ms=now_ms + election_ms) for voter in state.other_voters}
    return Leader(
        start_offset=state.log.end_offset, heartbeat_ms=now_ms + state.config.heartbeat_interval_ms, replicas=replicas, round_ms=now_ms
    )


def new_replica(state: RaftState, node_id: NodeId, *, directory_id: bytes | None = None, now_ms: int) -> Replica:
    """Returns the initial replication state of a node that has not responded yet. A `directory_id` of None means unknown."""
    return Replica(
        node_id=node_id,
        directory_id=directory_id,
        is_voter=state.counts_as_voter(node_id, directory_id),
        next_offset=state.log.end_offset,
        contact_ms=now_ms,
    )


def append_batch(state: RaftState, records: Sequence[bytes], kind: EntryKind = EntryKind.DATA) -> int:
    """Appends one atomic batch to the leader's log and returns the offset of its last entry."""
    assert isinstance(state.role, Leader)
    assert records, "a batch has at least one record"
    base_offset = state.log.end_offset
    last = len(records) - 1
    entries = tuple(Entry(base_offset + i, state.epoch, kind, data, i == last) for i, data in enumerate(records))
    state.log.append(entries)
    state.apply_voter_entries(entries)
    state.emit(WriteEntries(base_offset, entries))
    if state.config.unsafe_skips(Rule.LEADER_COUNTS_ITSELF):
        state.persisted_end_offset = state.log.end_offset
    return base_offset + last


# -- sending requests


def send_to_replicas(state: RaftState) -> None:
    """Sends each replica the entries, snapshot chunk or heartbeat that it needs, within the flow control limits."""
    role = state.role
    if isinstance(role, Leader):
        for replica in role.replicas.values():
            _send_to(state, role, replica)
        maybe_send_timeout_now(state, role)


def _send_to(state: RaftState, role: Leader, replica: Replica) -> None:
    if replica.snapshot is None and replica.next_offset < state.log.start_offset:
        begin_snapshot(state, replica)
    if replica.snapshot is not None:
        if not replica.chunk_sent or replica.heartbeat_due:
            send_chunk(state, replica, role.round_ms)
    elif replica.probing:
        if not replica.probe_sent or replica.heartbeat_due:
            _send_append(state, role, replica, without_entries=replica.probe_sent)
            replica.probe_sent = True
    else:
        _send_pipelined(state, role, replica)
    replica.heartbeat_due = False


def _send_pipelined(state: RaftState, role: Leader, replica: Replica) -> None:
    sent_nothing = True
    while replica.next_offset < state.log.end_offset and len(replica.in_flight) < state.config.max_in_flight:
        _send_append(state, role, replica)
        sent_nothing = False
    if sent_nothing and (replica.heartbeat_due or replica.sent_high_watermark < state.high_watermark):
        _send_append(state, role, replica, without_entries=True)


def _send_append(state: RaftState, role: Leader, replica: Replica, *, without_entries: bool = False) -> None:
    base_offset = replica.next_offset
    entries = () if without_entries else state.log.whole_batches(base_offset, state.config.max_append_bytes)
    request = AppendRequest(
        epoch=state.epoch,
        base_offset=base_offset,
        previous_epoch=state.log.epoch_at(base_offset - 1),
        entries=entries,
        high_watermark=state.high_watermark,
        round_ms=role.round_ms,
        idle_delay_ms=role.idle_delay_ms,
        accepted_rejoin_id=accepted_rejoin_id(state, role, replica),
    )
    state.send(replica.node_id, request)
    replica.sent_high_watermark = state.high_watermark
    if entries and not replica.probing:
        replica.next_offset += len(entries)
        replica.in_flight.append(replica.next_offset)


# -- handling responses


def on_append_response(state: RaftState, source: NodeId, response: AppendResponse, now_ms: int) -> None:
    """Advances the replica's progress if it accepted the request, or backs up `next_offset` if it rejected it.

    Late or repeated copy: A response from an older epoch is ignored, even if this node is the leader again. In the current epoch an
    acknowledgement is still true and never lowers the replica's progress. A rejection makes the leader resend entries at most. A
    response from before the replica lost its disk or a part of its state is ignored once the leader knows of that loss.
    """
    replica = record_response(state, source, response, now_ms)
    if replica is None:
        return
    replica.is_quiet = response.is_quiet
    if not response.is_quiet:
        end_idle_round(state)
    if response.accepted:
        _on_accepted(state, replica, response.end_offset, now_ms)
    elif replica.snapshot is None and (response.base_offset > replica.match_offset or response.end_offset < replica.match_offset):
        _back_up_next_offset(state, replica, response)


def record_response(state: RaftState, source: NodeId, response: AppendResponse | SnapshotResponse, now_ms: int) -> Replica | None:
    """Records a response from a replica and returns the replica's state.

    Returns None if the response is not for the current leader, if it may be outdated, or if its higher epoch has just made this node step
    down.

    A different directory id means a different log, so the replica's progress is reset. A delayed response from a lost disk counts until
    the new disk has responded. That is safe, because it was true when it was sent and that voter can never vote again.
    """
    epoch, directory_id = response.epoch, response.directory_id
    if epoch > state.epoch:
        state.become_unattached(epoch, deadline_ms=now_ms + state.round_timeout_ms(), reason=phrase("reasons.higher-epoch", source=source))
        return None
    if epoch < state.epoch or not isinstance(state.role, Leader):
        return None
    replica = state.role.replicas.get(source)
    if replica is None or _may_be_outdated(replica, response):
        return None
    if replica.directory_id != directory_id:
        if replica.directory_id is not None:
            replica = state.role.replicas[source] = new_replica(state, source, now_ms=now_ms)
        replica.directory_id, replica.is_voter = directory_id, state.counts_as_voter(source, directory_id)
        if source in state.voters and not replica.is_voter:
            state.observe("voter-directory-mismatch", node=source)
    if replica.rejoin is not None or response.rejoin_id != NOT_REJOINING:
        replica = _track_rejoining(state, state.role, replica, response.rejoin_id, now_ms)
    replica.contact_ms = now_ms
    replica.confirmed_ms = now_ms if response.round_ms == ABSENT else max(replica.confirmed_ms, response.round_ms)
    return replica


def _may_be_outdated(replica: Replica, response: AppendResponse | SnapshotResponse) -> bool:
    """Returns whether the response would change the replica's directory id or rejoin id, but may be older than the ids that it replaces.

    These ids are random, so only the heartbeat round shows which is newer. If the change is real, the next round's response repeats it.
    """
    rejoin = replica.rejoin
    rejoin_id, known_ms = (NOT_REJOINING, replica.confirmed_ms) if rejoin is None else (rejoin.rejoin_id, rejoin.since_ms)
    is_change = replica.directory_id is not None and (response.directory_id, response.rejoin_id) != (replica.directory_id, rejoin_id)
    return is_change and response.round_ms != ABSENT and response.round_ms <= known_ms


def _track_rejoining(state: RaftState, role: Leader, replica: Replica, rejoin_id: int, now_ms: int) -> Replica:
    """Returns the state of a replica that is or was rejoining. A new id resets its progress, because it may have lost entries."""
    if rejoin_id == NOT_REJOINING:
        replica.rejoin = None
    elif replica.rejoin is None or replica.rejoin.rejoin_id != rejoin_id:
        replica = role.replicas[replica.node_id] = new_replica(state, replica.node_id, directory_id=replica.directory_id, now_ms=now_ms)
        note_rejoin(state, replica, rejoin_id, now_ms)
    replica.is_voter = replica.rejoin is None and state.counts_as_voter(replica.node_id, replica.directory_id)
    return replica


def _on_accepted(state: RaftState, replica: Replica, end_offset: int, now_ms: int) -> None:
    if end_offset > state.log.end_offset:
        raise PeerError(f"node {replica.node_id} acknowledged end offset {end_offset}, but the leader's log ends at {state.log.end_offset}")
    replica.match_offset = max(replica.match_offset, end_offset)
    replica.next_offset = max(replica.next_offset, replica.match_offset)
    replica.probing = False
    if replica.snapshot is not None and replica.match_offset >= replica.snapshot.snapshot.end_offset:
        replica.snapshot = None
    while replica.in_flight and replica.in_flight[0] <= end_offset:
        replica.in_flight.popleft()
    _update_caught_up_time(state, replica, now_ms)
    maybe_commit(state)


def _update_caught_up_time(state: RaftState, replica: Replica, now_ms: int) -> None:
    """Updates the last time at which the replica had all of the leader's entries (Kafka's lastCaughtUpTimestamp)."""
    if replica.match_offset >= state.log.end_offset:
        replica.last_caught_up_ms = now_ms
    elif replica.match_offset >= replica.last_fetch_end_offset >= 0:
        replica.last_caught_up_ms = max(replica.last_caught_up_ms, replica.last_fetch_ms)
    replica.last_fetch_ms = now_ms
    replica.last_fetch_end_offset = state.log.end_offset


def _back_up_next_offset(state: RaftState, replica: Replica, response: AppendResponse) -> None:
    """Backs up `next_offset` to the last point where the two logs can still match. (Paper 5.3, by epoch as in KIP-101 and KIP-595)

    The follower's entries after (diverging_epoch, diverging_end_offset) have epochs that the leader's log does not have at those offsets.
    """
    epoch, end_offset = state.log.end_offset_for(response.diverging_epoch)
    next_offset = min(end_offset, response.diverging_end_offset) if epoch == response.diverging_epoch else end_offset
    next_offset = min(next_offset, max(response.base_offset - 1, 0))  # A request from an older epoch is rejected even at offset 0.
    if response.diverging_epoch < state.log.start_epoch:
        next_offset = min(next_offset, state.log.start_offset - 1)
    if state.log.start_offset <= next_offset < state.log.end_offset:
        next_offset = state.log.batch_start(next_offset)  # A request that starts inside a batch could commit only a part of it.
    state.observe("next-offset-lowered", replica=replica.node_id, start_offset=response.base_offset, to=next_offset)
    replica.next_offset = next_offset
    replica.match_offset = min(replica.match_offset, next_offset)
    replica.probing = True
    replica.probe_sent = False
    replica.in_flight.clear()


# -- committing


def maybe_commit(state: RaftState) -> None:
    """Advances the high watermark to the offset that is durable on a majority of the voters. Observers do not count. (Paper 5.3, 5.4.2)"""
    role = state.role
    assert isinstance(role, Leader)
    offsets = [replica.match_offset for replica in role.replicas.values() if replica.is_voter]
    if state.is_voter:
        offsets.append(state.persisted_end_offset)
    offsets += [0] * (len(state.voters) - len(offsets))  # A voter whose disk was replaced has nothing that counts.
    commit_index = state.config.decisions.advance_commit_index(
        commit_index=state.high_watermark, match_indexes=offsets, current_term=state.epoch, log=Terms(state.log)
    )
    state.advance_high_watermark(commit_index)


# -- timeouts


def leader_tick(state: RaftState, role: Leader, now_ms: int) -> None:
    """Handles the leader's timeouts: the transfer deadline, heartbeats, observer expiry and check quorum."""
    if role.transfer is not None and now_ms >= role.transfer.deadline_ms:
        state.observe("leadership-transfer-aborted", target=role.transfer.target)
        role.transfer = None
    if now_ms < role.heartbeat_ms:
        return
    _start_round(state, role, now_ms)
    for replica in list(role.replicas.values()):
        if not replica.is_voter and now_ms - replica.contact_ms > state.config.observer_timeout_ms:
            forget_observer(state, role, replica.node_id, now_ms)
    if not state.is_voter and state.history.last_change < state.high_watermark:
        _resign_after_removal(state, role, now_ms)
    else:
        check_quorum(state, role, now_ms)


def _start_round(state: RaftState, role: Leader, now_ms: int) -> None:
    """Starts a heartbeat round. It is a long one if this node is quiet and every replica said so in the previous round."""
    config, is_idle = state.config, state.is_quiet
    for replica in role.replicas.values():
        is_idle = is_idle and replica.is_quiet
        if role.idle_delay_ms and replica.node_id not in state.lost_peers:  # The leader's own delay is not silence of the replica.
            replica.contact_ms = min(replica.contact_ms + role.idle_delay_ms, now_ms)
        replica.heartbeat_due, replica.is_quiet = True, False
    role.idle_delay_ms = config.idle_heartbeat_interval_ms - config.heartbeat_interval_ms if is_idle else 0
    role.round_ms, role.heartbeat_ms = now_ms, now_ms + config.heartbeat_interval_ms + role.idle_delay_ms


def end_idle_round(state: RaftState) -> None:
    """Shortens a long heartbeat round to the usual interval, because a node is no longer quiet."""
    role = state.role
    if isinstance(role, Leader) and role.idle_delay_ms:
        role.heartbeat_ms = role.round_ms + state.config.heartbeat_interval_ms


def _resign_after_removal(state: RaftState, role: Leader, now_ms: int) -> None:
    """Resigns after the leader's own removal is committed, and tells the most up-to-date voter to start an election. (Thesis 4.2.2)"""
    successors = [replica for replica in role.replicas.values() if replica.is_voter]
    if successors:
        best = max(successors, key=lambda replica: (replica.match_offset, replica.contact_ms, -replica.node_id))
        state.send(best.node_id, TimeoutNow(epoch=state.epoch))
    state.become_unattached(state.epoch, deadline_ms=now_ms + state.config.observe_interval_ms, reason=phrase("reasons.not-a-voter"))


def check_quorum(state: RaftState, role: Leader, now_ms: int) -> None:
    """Resigns if a majority has not responded recently. Such a leader cannot commit, and may already have been replaced. (Thesis 6.2)"""
    if state.config.unsafe_skips(Rule.CHECK_QUORUM):
        return
    oldest_ms = now_ms - state.check_quorum_timeout_ms
    awaited = state.voters if awaits_rejoining_voters(state, role) else ()
    counted = [replica for replica in role.replicas.values() if replica.is_voter or replica.node_id in awaited]
    responding = [replica.node_id for replica in counted if replica.contact_ms > oldest_ms]
    if state.is_voter:
        responding.append(state.node_id)
    if len(responding) < state.majority:
        state.become_unattached(state.epoch, deadline_ms=now_ms + state.election_timeout_ms(), reason=phrase("reasons.no-majority"))


def forget_observer(state: RaftState, role: Leader, node_id: NodeId, now_ms: int) -> None:
    """Stops tracking an observer. If a voter has the same node id, the leader goes back to probing for that voter."""
    del role.replicas[node_id]
    if node_id in state.voters:
        role.replicas[node_id] = new_replica(state, node_id, now_ms=now_ms - state.check_quorum_timeout_ms)
    state.observe("observer-removed", node=node_id)

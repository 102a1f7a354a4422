"""The follower's side of log replication.

Rules and sources
- Paper 5.1: the follower rejects a request from an older epoch. The response carries the current epoch, so the stale leader steps down.
- Paper 5.3 (consistency check): the follower accepts entries only if it has the preceding entry with the same epoch.
- Paper 5.3: the follower truncates its log only at an entry that conflicts with the leader's. A delayed request may end before the log
  does, and must not remove the entries that follow.
- Paper, figure 2: the follower acknowledges entries only after they are durable. It responds to a heartbeat immediately.
- Paper, figure 2: the follower adopts the leader's high watermark, but only as far as its log is known to match the leader's.
- Committed entries are never truncated. `RaftState.truncate` asserts this.
"""

from __future__ import annotations

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import NodeId
from raftkafka.raft import rejoining
from raftkafka.raft.effects import LeaderContact, WriteEntries
from raftkafka.raft.log import Terms
from raftkafka.raft.messages import AppendRequest, AppendResponse, SnapshotRequest, SnapshotResponse
from raftkafka.raft.roles import Follower, Leader
from raftkafka.raft.snapshots import on_snapshot_request
from raftkafka.raft.state import RaftState


def accept_leader(state: RaftState, source: NodeId, epoch: int, now_ms: int) -> Follower | None:
    """Follows the sender of a leader's message and resets the election timeout. Returns the Follower role, or None if `epoch` is stale."""
    if epoch < state.epoch:
        return None
    role = state.role
    if epoch == state.epoch and isinstance(role, Leader):
        raise PeerError(f"node {source} claims to be the leader of epoch {epoch}, but this node is")
    state.last_leader = LeaderContact(source, now_ms)
    if epoch > state.epoch or not isinstance(role, Follower):
        return state.become_follower(epoch, source, now_ms)
    if role.leader_id != source:
        raise PeerError(f"nodes {role.leader_id} and {source} both claim to be the leader of epoch {epoch}")
    role.contact_ms = now_ms
    role.deadline_ms = now_ms + state.election_timeout_ms()
    role.leader_lost = False
    role.idle_delay_ms = 0
    return role


def on_append_request(state: RaftState, source: NodeId, request: AppendRequest, now_ms: int) -> None:
    """Handles entries or a heartbeat from a leader (the paper's AppendEntries receiver).

    Late or repeated copy: A request from an older epoch is rejected, even if its sender is the leader again. In the current epoch its
    entries match the log, so nothing is truncated, and the high watermark never moves back.
    """
    log = state.log
    role = accept_leader(state, source, request.epoch, now_ms)
    if role is None:
        _reject(state, source, request)
        return
    if request.idle_delay_ms:
        _expect_later_heartbeat(state, role, request.idle_delay_ms)
    role.leader_high_watermark = max(role.leader_high_watermark, request.high_watermark)
    kept_end_offset = _check_append(state, request)
    if kept_end_offset is None:
        _reject(state, source, request)
        return
    _append_entries(state, request, kept_end_offset)
    if state.is_rejoining and request.accepted_rejoin_id == state.rejoin_id:
        rejoining.end(state, voted_for=source)
    match_offset = max(request.base_offset + len(request.entries), log.start_offset)
    # The response to a heartbeat does not wait for the disk, so it acknowledges only the entries that are already durable.
    is_heartbeat = not request.entries
    response = AppendResponse(
        epoch=state.epoch,
        accepted=True,
        base_offset=request.base_offset,
        end_offset=min(match_offset, state.persisted_end_offset) if is_heartbeat else match_offset,
        diverging_epoch=-1,
        diverging_end_offset=-1,
        directory_id=state.directory_id,
        round_ms=request.round_ms,
        is_quiet=state.is_quiet,
        rejoin_id=state.rejoin_id,
    )
    if is_heartbeat:
        state.send_at_once(source, response)
    else:
        state.send(source, response)
    state.advance_high_watermark(min(request.high_watermark, match_offset))


def _expect_later_heartbeat(state: RaftState, role: Follower, delay_ms: int) -> None:
    """Does not count an announced delay as silence of the leader. A later contact time is always safe for leases (see `lease`)."""
    role.idle_delay_ms = delay_ms
    role.deadline_ms += delay_ms
    state.last_leader = LeaderContact(role.leader_id, role.contact_ms + delay_ms)


def on_snapshot_from_leader(state: RaftState, source: NodeId, request: SnapshotRequest, now_ms: int) -> None:
    """Handles a snapshot chunk, or tells a stale leader the current epoch so that it steps down.

    Late or repeated copy: A chunk from an older epoch is rejected, and a snapshot that ends at or below the high watermark is ignored. Any
    other chunk is kept only if it starts where the received bytes end.
    """
    role = accept_leader(state, source, request.epoch, now_ms)
    if role is not None:
        on_snapshot_request(state, role, source, request)
        return
    # The response names no snapshot and no heartbeat round, because its receiver may be the leader again by now.
    response = SnapshotResponse(
        epoch=state.epoch, end_offset=0, next_position=0, directory_id=state.directory_id, round_ms=0, rejoin_id=state.rejoin_id
    )
    state.send(source, response)


def _check_append(state: RaftState, request: AppendRequest) -> int | None:
    """Runs the consistency check. Returns the end offset of the entries to keep, or None if the logs do not match. (Paper 5.3)

    The entries in the snapshot are committed, so they match the leader's, and the check starts after them.
    """
    log = state.log
    in_snapshot = max(0, log.start_offset - request.base_offset)
    return state.config.decisions.check_append(
        log=Terms(log),
        last_log_index=log.end_offset,
        prev_log_index=request.base_offset + in_snapshot,
        prev_log_term=request.previous_epoch if request.base_offset > log.start_offset else log.start_epoch,
        entry_terms=[entry.epoch for entry in request.entries[in_snapshot:]],
    )


def _append_entries(state: RaftState, request: AppendRequest, kept_end_offset: int) -> None:
    """Truncates the log at `kept_end_offset`, and appends the request's entries from that offset on."""
    entries = request.entries[kept_end_offset - request.base_offset :]
    if kept_end_offset < state.log.end_offset:
        state.truncate(kept_end_offset)
    elif not entries:
        return
    state.log.append(entries)
    state.apply_voter_entries(entries)
    state.emit(WriteEntries(kept_end_offset, entries))
    if entries:
        state.barrier()


def _reject(state: RaftState, source: NodeId, request: AppendRequest) -> None:
    epoch, end_offset = state.log.end_offset_for(request.previous_epoch)
    response = AppendResponse(
        epoch=state.epoch,
        accepted=False,
        base_offset=request.base_offset,
        end_offset=state.log.end_offset,
        diverging_epoch=epoch,
        diverging_end_offset=end_offset,
        directory_id=state.directory_id,
        # Do not echo the time of a stale request: its sender may be the leader again by now, with a different clock.
        round_ms=request.round_ms if request.epoch == state.epoch else 0,
        rejoin_id=state.rejoin_id,
    )
    state.send(source, response)

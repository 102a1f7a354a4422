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
from raftkafka.base.rules import Rule
from raftkafka.raft.effects import LeaderContact, WriteEntries
from raftkafka.raft.messages import AppendRequest, AppendResponse, SnapshotRequest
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
    return role


def on_append_request(state: RaftState, source: NodeId, request: AppendRequest, now_ms: int) -> None:
    """Handles entries or a heartbeat from a leader (the paper's AppendEntries receiver)."""
    log = state.log
    role = accept_leader(state, source, request.epoch, now_ms)
    if role is None:
        _reject(state, source, request)
        return
    role.leader_high_watermark = max(role.leader_high_watermark, request.high_watermark)
    if request.base_offset > log.start_offset and not _has_previous(state, request):
        _reject(state, source, request)
        return
    _append_entries(state, request)
    match_offset = max(request.base_offset + len(request.entries), log.start_offset)
    send, acknowledged_offset = state.send, match_offset
    if not request.entries:  # A heartbeat: respond immediately, and acknowledge only the entries that are already durable.
        send, acknowledged_offset = state.send_at_once, min(match_offset, state.persisted_end_offset)
    response = AppendResponse(
        epoch=state.epoch,
        accepted=True,
        base_offset=request.base_offset,
        end_offset=acknowledged_offset,
        diverging_epoch=-1,
        diverging_end_offset=-1,
        directory_id=state.directory_id,
        round_ms=request.round_ms,
    )
    send(source, response)
    state.advance_high_watermark(min(request.high_watermark, match_offset))


def on_snapshot_from_leader(state: RaftState, source: NodeId, request: SnapshotRequest, now_ms: int) -> None:
    """Handles a snapshot chunk, unless it comes from a stale leader."""
    role = accept_leader(state, source, request.epoch, now_ms)
    if role is not None:
        on_snapshot_request(state, role, source, request)


def _has_previous(state: RaftState, request: AppendRequest) -> bool:
    """The consistency check: returns whether this log has the entry before `base_offset` with the expected epoch. (Paper 5.3)"""
    if request.base_offset > state.log.end_offset:
        return False
    if state.config.unsafe_skips(Rule.CHECK_PREVIOUS_ENTRY):
        return True
    return state.log.epoch_at(request.base_offset - 1) == request.previous_epoch


def _append_entries(state: RaftState, request: AppendRequest) -> None:
    """Skips the entries that the log or the snapshot already has, truncates the log at the first conflict, and appends the rest."""
    log = state.log
    skipped = 0
    for entry in request.entries:
        if entry.offset >= log.end_offset or (entry.offset >= log.start_offset and log.epoch_at(entry.offset) != entry.epoch):
            break
        skipped += 1
    entries = request.entries[skipped:]
    start_offset = request.base_offset + skipped
    if not entries:
        if state.config.unsafe_skips(Rule.TRUNCATE_ON_CONFLICT):
            _unsafe_truncate_without_conflict(state, start_offset)
        return
    if start_offset < log.end_offset:
        state.truncate(start_offset)
    log.append(entries)
    state.apply_voter_entries(entries)
    state.emit(WriteEntries(start_offset, entries))
    state.barrier()


def _unsafe_truncate_without_conflict(state: RaftState, end_offset: int) -> None:
    """Truncates the log at the end of a request, which can discard acknowledged entries if the request was delayed."""
    if end_offset < state.log.end_offset:
        state.truncate(end_offset)
        state.emit(WriteEntries(end_offset, ()))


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
    )
    state.send(source, response)

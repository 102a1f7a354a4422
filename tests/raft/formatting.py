"""Formats Raft messages and effects for the golden scripts."""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.disk import Persist
from raftkafka.raft.effects import Committed, DriverEffect, LeaderChanged, LeadershipGained, LeadershipLost, SnapshotLoaded, VotersChanged
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import (
    NOT_REJOINING,
    AppendRequest,
    AppendResponse,
    Entry,
    EntryKind,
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
from raftkafka.raft.voters import VoterSet, decode_voters


def format_message(message: RaftMessage) -> str:
    match message:
        case VoteRequest():
            kind = "pre-vote" if message.pre_vote else "vote"
            transfer = " (leadership transfer)" if message.transfer else ""
            return f"{kind} request{transfer}, epoch {message.epoch}; log ends at {message.end_offset} in epoch {message.last_epoch}"
        case VoteResponse(granted_while_rejoining=True):
            return format_message(attrs.evolve(message, granted=True, granted_while_rejoining=False)) + "; rejoining"
        case VoteResponse(granted=True):
            return f"pre-vote granted, epoch {message.request_epoch}" if message.pre_vote else f"vote granted, epoch {message.epoch}"
        case VoteResponse():
            return f"{'pre-vote' if message.pre_vote else 'vote'} rejected; voter is in epoch {message.epoch}"
        case AppendRequest() if message.accepted_rejoin_id:
            return format_message(attrs.evolve(message, accepted_rejoin_id=NOT_REJOINING)) + "; may vote again"
        case AppendResponse() if message.rejoin_id:
            return format_message(attrs.evolve(message, rejoin_id=NOT_REJOINING)) + "; rejoining"
        case AppendRequest(entries=()):
            return f"heartbeat at {message.base_offset} (previous epoch {message.previous_epoch}), {_leader_state(message)}"
        case AppendRequest():
            return f"append {format_entries(message.entries)} (previous epoch {message.previous_epoch}), {_leader_state(message)}"
        case AppendResponse(accepted=True):
            return f"accepted, end offset {message.end_offset}"
        case AppendResponse():
            diverging = f"epoch {message.diverging_epoch} ends at {message.diverging_end_offset}"
            return f"rejected at {message.base_offset}: {diverging}; follower is in epoch {message.epoch}, log ends at {message.end_offset}"
        case ObserveRequest():
            return f"observe request; log ends at {message.end_offset}"
        case SnapshotRequest():
            part = f"bytes {message.position} to {message.position + len(message.data)} of {message.size_bytes}"
            return f"snapshot at {message.end_offset} (epoch {message.snapshot_epoch}), {part}"
        case SnapshotResponse():
            return f"received {message.next_position} bytes of the snapshot at {message.end_offset}"
        case TimeoutNow():
            return f"TimeoutNow, epoch {message.epoch}"
        case LeaderHint():
            return f"leader hint: node {message.leader_id} leads epoch {message.epoch}"
        case Resigned():
            return f"resigned as leader of epoch {message.epoch}"


def _leader_state(message: AppendRequest) -> str:
    return f"epoch {message.epoch}, high watermark {message.high_watermark}"


def format_entries(entries: Sequence[Entry]) -> str:
    """Formats entries. `3:x@2` is record x at offset 3 in epoch 2, and `3:*@2` is a leader change. `+` joins the entries of one batch."""
    text = ""
    for entry in entries:
        name = _name(entry)
        text += f"{entry.offset}:{name}@{entry.epoch}" + (" " if entry.ends_batch else "+")
    return f"[{text.strip()}]"


def _name(entry: Entry) -> str:
    match entry.kind:
        case EntryKind.LEADER_CHANGE:
            return "*"
        case EntryKind.VOTERS:
            return "voters-" + "-".join(_voters(decode_voters(entry.data)))
        case EntryKind.DATA:
            return entry.data.decode()


def format_log(log: RaftLog) -> str:
    snapshot = f"snapshot at {log.start_offset} (epoch {log.start_epoch}) " if log.start_offset else ""
    return snapshot + format_entries(log.entries(log.start_offset, log.end_offset))


def format_effect(effect: DriverEffect) -> str:
    match effect:
        case Persist(writes=writes, syncs=syncs):
            names = [write.path for write in writes] + list(syncs)
            return "persists " + ", ".join(dict.fromkeys(name.split("/")[-1].split("-")[0] for name in names))
        case Committed(entries=entries):
            return f"committed {format_entries(entries)}"
        case SnapshotLoaded(end_offset=end_offset, data=data):
            return f"state replaced by the snapshot at {end_offset}: {data.decode()}"
        case LeadershipGained(epoch=epoch, start_offset=start_offset):
            return f"leads epoch {epoch} from offset {start_offset}"
        case LeadershipLost(epoch=epoch):
            return f"no longer leads epoch {epoch}"
        case LeaderChanged(epoch=epoch, leader=leader):
            return f"the leader of epoch {epoch} is {'unknown' if leader is None else f'node {leader}'}"
        case VotersChanged(voters=voters):
            return f"the voters are {', '.join(_voters(voters)) or 'not known'}"
        case _:
            return f"({effect})"


def _voters(voters: VoterSet) -> list[str]:
    """Returns the voter ids, with one apostrophe for each disk that the node had lost before it became this voter."""
    return [str(node_id) + "'" * ((voter.directory_id or bytes([node_id]))[-1] - node_id) for node_id, voter in voters.items()]

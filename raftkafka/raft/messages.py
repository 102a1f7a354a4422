"""The messages that Raft nodes exchange, and the entries of their log.

We use KRaft's terms. They map to the paper's terms as follows:

| here | the Raft paper |
| --- | --- |
| epoch | term |
| offset; `base_offset` is the offset of a message's first entry | index; `prevLogIndex` is `base_offset - 1` |
| `end_offset` (exclusive) | `lastLogIndex + 1` |
| `high_watermark` (exclusive) | `commitIndex + 1` |
| `VoteRequest`, with `pre_vote` | RequestVote; PreVote in the thesis (9.6) and KIP-996 |
| `AppendRequest` | AppendEntries |
| `SnapshotRequest` | InstallSnapshot |
| `TimeoutNow` | TimeoutNow (thesis 3.10) |
| `Resigned` | not in the paper; EndQuorumEpoch in KIP-595 |
| `LeaderHint` | not in the paper; the current leader in KRaft's Fetch response (KIP-595) |
| voter, observer | member, learner |

Every message carries the sender's epoch. Any message may be lost, duplicated or reordered.
"""

from __future__ import annotations

import enum
from typing import NamedTuple

import attrs

NOT_REJOINING = 0
"""The rejoin id of a node that has all its state."""
ABSENT = -1
"""The value of a field that the sender omitted because it runs an older release."""


class EntryKind(enum.IntEnum):
    """The type of an entry. Only `DATA` entries are for the application. A `VOTERS` entry holds a voter set (`voters.encode_voters`)."""

    DATA = 0
    LEADER_CHANGE = 1
    VOTERS = 2


class Entry(NamedTuple):
    """A log entry. Entries that are proposed together form a batch, which is written, sent, truncated and committed atomically."""

    offset: int
    epoch: int
    kind: EntryKind
    data: bytes
    ends_batch: bool


@attrs.frozen(kw_only=True)
class VoteRequest:
    """Requests a vote or, with `pre_vote`, asks whether the voter would grant one.

    `last_epoch` and `end_offset` describe the sender's log. In a pre-vote, `epoch` is the sender's current epoch. In a real vote, it is the
    new epoch that the sender wants to lead. `transfer` means that the leader requested this election, which overrides leader stickiness.
    """

    epoch: int
    last_epoch: int
    end_offset: int
    pre_vote: bool
    transfer: bool
    directory_id: bytes
    is_rejoining: bool = False
    """Whether the sender needs the votes of all voters. See `rejoining`."""


@attrs.frozen(kw_only=True)
class VoteResponse:
    """Grants or rejects a vote. `epoch` is the voter's epoch, and `request_epoch` echoes the epoch of the request."""

    epoch: int
    request_epoch: int
    pre_vote: bool
    granted: bool
    directory_id: bytes
    leader_silence_ms: int = 0
    """A lower bound on the time since the voter last heard from a leader or was the leader itself."""
    leader_is_unreachable: bool = False
    """Whether the voter has lost its connections to the last leader that it followed."""
    granted_while_rejoining: bool = False
    """A vote that counts only if all voters vote for the candidate. `granted` is false, so that older releases do not count it."""


@attrs.frozen(kw_only=True)
class AppendRequest:
    """Replicates the leader's entries, starting at `base_offset`. A request without entries is a heartbeat.

    `previous_epoch` is the epoch of the entry at `base_offset - 1`, which the follower uses for the consistency check.
    """

    epoch: int
    base_offset: int
    previous_epoch: int
    entries: tuple[Entry, ...]
    high_watermark: int
    round_ms: int = ABSENT
    """The start of the current heartbeat round, on the leader's clock. The response echoes it. See `lease`."""
    idle_delay_ms: int = 0
    """How much later than usual the next heartbeat round may start, because all nodes are quiet."""
    accepted_rejoin_id: int = NOT_REJOINING
    """The follower's `rejoin_id`, once it may vote again. See `rejoining`."""


@attrs.frozen(kw_only=True)
class AppendResponse:
    """Accepts or rejects an `AppendRequest`.

    If `accepted` is true, the follower's log is durable and matches the leader's log below `end_offset`.

    Otherwise `end_offset` is the follower's log end offset. `diverging_epoch` is the largest epoch in the follower's log that is at most
    the request's `previous_epoch`, and `diverging_end_offset` is the end offset of that epoch.
    """

    epoch: int
    accepted: bool
    base_offset: int
    end_offset: int
    diverging_epoch: int
    diverging_end_offset: int
    directory_id: bytes
    round_ms: int = ABSENT
    is_quiet: bool = False
    """Whether the follower agrees to longer heartbeat rounds."""
    rejoin_id: int = NOT_REJOINING
    """Set while the follower has lost a part of its state, and must not count as a voter. See `rejoining`."""


@attrs.frozen(kw_only=True)
class ObserveRequest:
    """An observer asks the leader to replicate the log to it."""

    epoch: int
    end_offset: int
    directory_id: bytes


@attrs.frozen(kw_only=True)
class LeaderHint:
    """Tells an observer which node is the leader. `voters` is the sender's current voter set (`voters.encode_voters`)."""

    epoch: int
    leader_id: int
    voters: bytes


@attrs.frozen(kw_only=True)
class SnapshotRequest:
    """One chunk of a snapshot, starting at byte `position`. `end_offset` and `snapshot_epoch` identify the snapshot."""

    epoch: int
    end_offset: int
    snapshot_epoch: int
    position: int
    size_bytes: int
    checksum: int
    data: bytes
    voters: bytes = b""
    """The encoded voter set at the end of the snapshot. Empty if the static voter set applies."""
    round_ms: int = ABSENT


@attrs.frozen(kw_only=True)
class SnapshotResponse:
    """The follower has the first `next_position` bytes of the snapshot. If that is all of it, the snapshot is installed and durable."""

    epoch: int
    end_offset: int
    next_position: int
    directory_id: bytes
    round_ms: int = ABSENT
    rejoin_id: int = NOT_REJOINING


@attrs.frozen(kw_only=True)
class TimeoutNow:
    """The leader tells a caught-up voter to start an election immediately."""

    epoch: int


@attrs.frozen(kw_only=True)
class Resigned:
    """The leader of this epoch has resigned, so its followers do not need to wait for the election timeout."""

    epoch: int


RaftMessage = (
    VoteRequest
    | VoteResponse
    | AppendRequest
    | AppendResponse
    | ObserveRequest
    | SnapshotRequest
    | SnapshotResponse
    | TimeoutNow
    | Resigned
    | LeaderHint
)
"""The index in this union is the message's type number on the wire. Add new messages at the end."""

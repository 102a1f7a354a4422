"""The output of a Raft node. Effects are plain values, and they must be executed in the order in which they are emitted.

`RaftNode` emits writes and `Barrier`s (`NodeEffect`). An effect that follows a `Barrier` may start only after all earlier writes are
durable. The driver turns the writes into disk operations and `Persist` effects, and passes the rest on (`DriverEffect`).
"""

from __future__ import annotations

from typing import NamedTuple

import attrs

from raftkafka.base.disk import Persist
from raftkafka.base.ids import NodeId
from raftkafka.base.observed import ObservedEvent
from raftkafka.raft.messages import Entry, RaftMessage
from raftkafka.raft.voters import VoterSet


@attrs.frozen(kw_only=True)
class Snapshot:
    """The application's state after applying all entries below `end_offset`. `epoch` is the epoch of the last of these entries."""

    end_offset: int
    epoch: int
    data: bytes = attrs.field(repr=False)
    voters: bytes = b""
    """The encoded voter set at the end of the snapshot. Empty if the static voter set applies."""


@attrs.frozen
class SendMessage:
    """Send the message at most once. It may be lost."""

    to: NodeId
    message: RaftMessage


@attrs.frozen
class SendAtOnce:
    """Send the message without waiting for pending entries to become durable, because it only acknowledges entries that already are.

    The message still waits for the vote file: a node must not send anything in an epoch that it could forget in a crash.
    """

    to: NodeId
    message: RaftMessage


@attrs.frozen
class Committed:
    """These entries are committed. Each entry is reported once and in order, counting from startup or the last `SnapshotLoaded`."""

    entries: tuple[Entry, ...]


@attrs.frozen
class SnapshotLoaded:
    """The application must replace its whole state with this snapshot. The next committed entry will be at `end_offset`."""

    end_offset: int
    epoch: int
    data: bytes = attrs.field(repr=False)


class LeaderContact(NamedTuple):
    """A leader and the time of the last contact with it."""

    node_id: NodeId
    heard_ms: int


@attrs.frozen
class LeadershipGained:
    """This node is the leader of the epoch. Its state is up to date once its first entry, at `start_offset`, is committed."""

    epoch: int
    start_offset: int
    predecessor: LeaderContact | None = None
    """The previous leader, if it is known. See `lease.predecessor`."""
    predecessor_is_unreachable: bool = False
    """Whether every voter that elected this leader has lost its connections to the predecessor."""
    may_lack_entries: bool = False
    """Whether a majority of the voters was rejoining. They may all have forgotten a committed entry, for example as restored backups.

    Each later leader gets this too, until the application has appended an entry.
    """


@attrs.frozen
class LeadershipLost:
    """This node is no longer the leader. Its uncommitted proposals may or may not be committed later."""

    epoch: int


@attrs.frozen
class LeaderChanged:
    """The known leader has changed. `leader` is None if this node knows no leader of the epoch."""

    epoch: int
    leader: NodeId | None


@attrs.frozen
class VotersChanged:
    """This voter set is now in effect. It may be uncommitted, so a later truncation can revert it.

    A node also emits this effect at startup if its files define a voter set. An observer emits it when a `LeaderHint` names voters that are
    not in its log yet, so that it can connect to them.
    """

    voters: VoterSet


@attrs.frozen
class EndRejoining:
    """Record on disk that the node is a full member again, after the vote that precedes this effect."""


@attrs.frozen
class WriteVote:
    """Write the epoch and the vote (the paper's currentTerm and votedFor) to the vote file."""

    epoch: int
    voted_for: NodeId | None


@attrs.frozen
class WriteEntries:
    """Truncate the log on disk to `start_offset`, then append these entries."""

    start_offset: int
    entries: tuple[Entry, ...]


@attrs.frozen
class WriteSnapshot:
    """Write the snapshot and discard the entries that it covers. With `reset`, discard the whole log."""

    snapshot: Snapshot
    reset: bool


@attrs.frozen
class Barrier:
    """Wait until all earlier writes are durable before executing the effects that follow."""


ApplicationEffect = (
    SendMessage | Committed | SnapshotLoaded | LeadershipGained | LeadershipLost | LeaderChanged | VotersChanged | ObservedEvent
)
NodeEffect = ApplicationEffect | SendAtOnce | WriteVote | WriteEntries | WriteSnapshot | EndRejoining | Barrier
DriverEffect = ApplicationEffect | Persist

"""The roles of a Raft node and the state that belongs to each role. The names are KRaft's (KIP-595, KIP-996).

```
             election timeout              wins the pre-vote                wins the vote
 Unattached ───────────────▶ Prospective ─────────────────────▶ Candidate ──────────────────▶ Leader
                              ▲       ▲                             │
 Follower ────────────────────┘       └─────────────────────────────┘
             election timeout               the round times out
```
- Any node becomes a Follower when it receives a request from the leader of its epoch or of a higher one.
- A node becomes Unattached when it adopts a higher epoch without knowing the leader, loses a round of voting, or resigns as leader.
- An observer is always Unattached or a Follower.
"""

from __future__ import annotations

from collections import deque

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.raft.effects import Snapshot


@attrs.define(eq=False, kw_only=True)
class Unattached:
    """The node knows no leader in its epoch, and is waiting for its election timeout."""

    deadline_ms: int


@attrs.define(eq=False, kw_only=True)
class Follower:
    """The node follows a leader. `contact_ms` is the time of the last message from it. `leader_lost` means that it exited or resigned."""

    leader_id: NodeId
    contact_ms: int
    deadline_ms: int
    leader_lost: bool = False
    leader_high_watermark: int = 0
    """The highest high watermark that the leader has reported."""
    idle_delay_ms: int = 0
    """The delay of the next heartbeat that the leader announced in its last message."""
    receiving: ReceivedSnapshot | None = None


@attrs.define(eq=False, kw_only=True)
class ReceivedSnapshot:
    """A snapshot of which the first `len(data)` bytes have arrived."""

    end_offset: int
    epoch: int
    data: bytearray = attrs.Factory(bytearray)


@attrs.define(eq=False, kw_only=True)
class Prospective:
    """The node is running a pre-vote and has not incremented its epoch yet (thesis 9.6, KIP-996)."""

    deadline_ms: int
    votes: dict[NodeId, bool]
    rejoining_votes: dict[NodeId, None] = attrs.Factory(dict)


@attrs.define(eq=False, kw_only=True)
class Candidate:
    """The node has incremented its epoch and is requesting votes."""

    deadline_ms: int
    votes: dict[NodeId, bool]
    rejoining_votes: dict[NodeId, None] = attrs.Factory(dict)
    started_ms: int = 0
    leader_heard_ms: int = 0
    """The latest time at which any node that voted for this candidate may have heard from a leader."""
    leader_is_unreachable: bool = True
    """Whether all other nodes that voted for this candidate have lost their connections to the previous leader."""


@attrs.define(eq=False, kw_only=True)
class SentSnapshot:
    """A snapshot that the leader is sending to a follower, one chunk at a time. `position` is the start of the chunk in flight."""

    snapshot: Snapshot
    checksum: int
    position: int = 0


@attrs.frozen(kw_only=True)
class Rejoin:
    """A replica has lost state. The leader learned of that at `since_ms`, when its own log ended at `end_offset`."""

    rejoin_id: int
    since_ms: int
    end_offset: int


@attrs.define(eq=False, kw_only=True)
class Replica:
    """The leader's view of one follower or observer (etcd calls this Progress).

    The replica's log is known to match the leader's below `match_offset`. The next request starts at `next_offset`.

    While `probing`, the leader is searching for the offset where the logs match, and sends one request at a time. After the replica accepts
    a request, the leader pipelines requests and keeps their end offsets in `in_flight`.
    """

    node_id: NodeId
    is_voter: bool
    next_offset: int
    contact_ms: int
    confirmed_ms: int = 0
    """The replica still followed this leader at this time or later. `contact_ms` does not prove that, because a response can be delayed."""
    match_offset: int = 0
    probing: bool = True
    probe_sent: bool = False
    in_flight: deque[int] = attrs.Factory(deque)
    sent_high_watermark: int = 0
    heartbeat_due: bool = False
    is_quiet: bool = False
    """Whether the replica has said during the current heartbeat round that it is quiet."""
    snapshot: SentSnapshot | None = None
    chunk_sent: bool = False
    directory_id: bytes | None = None
    rejoin: Rejoin | None = None
    """Set while the replica is rejoining. `is_voter` is false meanwhile."""
    last_fetch_ms: int = -1
    last_fetch_end_offset: int = -1
    last_caught_up_ms: int = -1


@attrs.define(eq=False, kw_only=True)
class Transfer:
    """A leadership transfer to `target` is in progress. The leader rejects proposals until it completes or `deadline_ms` passes."""

    target: NodeId
    deadline_ms: int
    timeout_now_sent: bool = False


@attrs.define(eq=False, kw_only=True)
class Leader:
    """The node is the leader. `start_offset` is the offset of the first entry in its epoch."""

    start_offset: int
    heartbeat_ms: int
    replicas: dict[NodeId, Replica]
    round_ms: int = 0
    """The time at which the latest heartbeat round started."""
    idle_delay_ms: int = 0
    """How much longer than usual that round may last."""
    woke_ms: int = 0
    """When the host last woke up from sleep. A round that started earlier is of unknown age (`lease.py`)."""
    transfer: Transfer | None = None
    is_unanimous: bool = False
    """Whether the election needed the votes of rejoining voters, so that every voter took part."""


Role = Unattached | Follower | Prospective | Candidate | Leader

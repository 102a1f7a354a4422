"""The ways in which a replica can change, the requests that can wait on it, and the pairs of the two that are impossible."""

from __future__ import annotations

import enum


class Change(enum.Enum):
    """A change of a replica's log or high watermark, or of the metadata that decides how they may change."""

    LEADER_APPEND = enum.auto()
    FOLLOWER_APPEND = enum.auto()
    FLUSH = enum.auto()
    LEADER_HIGH_WATERMARK = enum.auto()
    FOLLOWER_HIGH_WATERMARK = enum.auto()
    TRUNCATION = enum.auto()
    HIGH_WATERMARK_DECREASE = enum.auto()
    """A truncation removes committed records after an unclean election."""
    LOG_RESTART = enum.auto()
    """A follower empties its log, and continues at its leader's log start offset."""
    DELETE_RECORDS = enum.auto()
    FOLLOWER_LOG_START = enum.auto()
    """A follower deletes the records that its leader has deleted."""
    RETENTION = enum.auto()
    COMPACTION = enum.auto()
    DIRECTORY_MOVE = enum.auto()
    OFFLINE_DIRECTORY = enum.auto()
    RECOVERY = enum.auto()
    """A new process opens the log, and finds that a power failure has changed it."""
    ISR_CHANGE = enum.auto()
    CLEAN_ELECTION = enum.auto()
    UNCLEAN_ELECTION = enum.auto()
    REASSIGNMENT = enum.auto()
    """Another replica is added or removed."""
    REPLICA_REMOVAL = enum.auto()
    """A reassignment removes this replica."""
    TOPIC_RECREATION = enum.auto()


class Waiter(enum.Enum):
    """A kind of request that waits on a replica."""

    ACKS_ALL = enum.auto()
    IDEMPOTENT_RETRY = enum.auto()
    """A duplicate batch, which appends nothing and waits for the commit of the original."""
    ACKS_ONE_FLUSH = enum.auto()
    VERIFICATION = enum.auto()
    """The first batch of a transaction, until the transaction coordinator has verified it."""
    MARKER = enum.auto()
    COORDINATOR_WRITE = enum.auto()
    DELETE_RECORDS = enum.auto()
    CONSUMER_FETCH = enum.auto()
    FOLLOWER_FETCH = enum.auto()
    SHARE_FETCH = enum.auto()
    SHARE_ACKNOWLEDGEMENT = enum.auto()


Pair = tuple[Change, Waiter]

_FOLLOWER_CHANGES = (
    Change.FOLLOWER_APPEND,
    Change.FOLLOWER_HIGH_WATERMARK,
    Change.TRUNCATION,
    Change.HIGH_WATERMARK_DECREASE,
    Change.LOG_RESTART,
    Change.FOLLOWER_LOG_START,
)
_LEADER_WAITERS = (
    Waiter.COORDINATOR_WRITE,
    Waiter.DELETE_RECORDS,
    Waiter.FOLLOWER_FETCH,
    Waiter.SHARE_FETCH,
    Waiter.SHARE_ACKNOWLEDGEMENT,
)

IMPOSSIBLE: dict[Pair, str] = {
    **{(Change.RECOVERY, waiter): "a request ends with its process, and the next process serves after the recovery" for waiter in Waiter},
    **{
        (change, waiter): "only a follower changes in this way, and the request fails when its broker loses the leadership"
        for change in _FOLLOWER_CHANGES
        for waiter in _LEADER_WAITERS
    },
    **{
        (change, Waiter.ACKS_ONE_FLUSH): "a follower fetches only after it has flushed its log, and that flush completes the request"
        for change in _FOLLOWER_CHANGES
    },
}
"""The pairs that must never occur, each with its reason."""

POSSIBLE: list[Pair] = [(change, waiter) for change in Change for waiter in Waiter if (change, waiter) not in IMPOSSIBLE]

"""The central decisions of Kafka's partition replication. End offsets and the high watermark are exclusive.

Sources: KIP-98 (sequence numbers), KIP-101 and KIP-279 (truncation), KIP-497 (the maximal ISR), KIP-966 (the ELR and the minimum ISR).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Literal, Protocol

from raftkafka.base.ids import NodeId

MAX_SEQUENCE = 2**31 - 1

SequenceVerdict = Literal["append", "duplicate", "reject"]


class SequenceRange(Protocol):
    """The sequence numbers of the first and the last record of a batch."""

    @property
    def base_sequence(self) -> int: ...

    @property
    def last_sequence(self) -> int: ...


def advance_high_watermark(
    *, high_watermark: int, log_end_offsets: Mapping[int, int], isr: Sequence[int], maximal_isr: Collection[int], min_isr: int
) -> int:
    """Returns the leader's new high watermark, which is the lowest log end offset in the ISR and in any proposed ISR (`maximal_isr`).

    `log_end_offsets` has every replica, with -1 for a follower that has not fetched from this leader yet. While the ISR is below `min_isr`
    the high watermark stands still, so that the replicas in the ELR keep all committed records.
    """
    if len(isr) < min_isr:
        return high_watermark
    return max(high_watermark, min([log_end_offsets[replica] for replica in maximal_isr]))


def maximal_isr(*, isr: Collection[NodeId], proposed_isr: Collection[NodeId]) -> frozenset[NodeId]:
    """Returns the replicas that may be in the controller's ISR while a change is in flight. The high watermark waits for them all."""
    return frozenset((*isr, *proposed_isr))


def is_lagging(*, follower_end_offset: int, leader_end_offset: int, ms_since_caught_up: int, max_lag_ms: int) -> bool:
    """Returns whether a follower must leave the ISR, because it lacks records and has not caught up within `max_lag_ms`."""
    return follower_end_offset != leader_end_offset and ms_since_caught_up > max_lag_ms


def may_join_isr(*, follower_end_offset: int, high_watermark: int, epoch_start_offset: int) -> bool:
    """Returns whether a follower has every committed record.

    A new leader's high watermark may be stale, so any record that the leader had at its election may already be committed.
    """
    return follower_end_offset >= max(high_watermark, epoch_start_offset)


def elect_leader(*, live_replicas: Sequence[NodeId], isr: Sequence[NodeId], elr: Sequence[NodeId]) -> NodeId | None:
    """Returns the first live replica that has every committed record, or None. `live_replicas` is in order of preference."""
    eligible = isr or elr
    for replica in live_replicas:
        if replica in eligible:
            return replica
    return None


def truncation_offset(
    *, epoch_start_offsets: Mapping[int, int], log_end_offset: int, high_watermark: int, leader_epoch: int, leader_end_offset: int
) -> int:
    """Returns the offset from which a follower deletes its records, after the leader has reported that their logs diverge.

    `leader_epoch` is the leader's largest epoch that is not above the follower's last one, and it ends at `leader_end_offset` in the
    leader's log. The follower's `high_watermark` is passed because truncating to it is the classic mistake: it lags behind the
    leader's, so committed records may lie above it.
    """
    later_starts = [start for epoch, start in epoch_start_offsets.items() if epoch > leader_epoch]
    own_end_offset = min(later_starts, default=log_end_offset)
    has_earlier_epoch = any(epoch < leader_epoch for epoch in epoch_start_offsets)
    if leader_epoch not in epoch_start_offsets and has_earlier_epoch and later_starts:
        return own_end_offset  # This log skipped that epoch. Remove the later epochs, and compare again on the next fetch.
    return min(own_end_offset, leader_end_offset)


def offset_to_follow_from(*, log_end_offset: int, high_watermark: int, has_epochs: bool) -> int:
    """Returns the offset from which a replica fetches when it starts to follow a new leader. It deletes any records from there on.

    Normally it deletes nothing, because its first fetch finds any divergence. A log without epochs cannot be compared with the leader's, so
    it keeps only its committed records.
    """
    return log_end_offset if has_epochs else high_watermark


def check_sequence(*, base_sequence: int, last_sequence: int, recent_batches: Sequence[SequenceRange]) -> SequenceVerdict:
    """Returns what the leader does with an idempotent batch. `recent_batches` are the producer's last batches in the log, oldest first."""
    expected = (recent_batches[-1].last_sequence + 1) & MAX_SEQUENCE if recent_batches else 0
    if base_sequence == expected:
        return "append"
    for batch in recent_batches:
        if batch.base_sequence == base_sequence and batch.last_sequence == last_sequence:
            return "duplicate"
    return "reject"

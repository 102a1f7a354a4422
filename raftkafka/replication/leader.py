"""The leader of one partition. It tracks follower progress, maintains the ISR and advances the high watermark.

The leader cannot change the ISR by itself. It proposes a change, and the controller commits it. Until the leader learns the outcome, the
controller may elect a new leader from either the old or the proposed ISR. So the high watermark waits for the union of the two, which is
called the *maximal ISR*.

Invariants (the ids refer to docs/internals/invariants.md)
- The high watermark never decreases, and never exceeds the log end offset of any member of the maximal ISR (D3, KIP-497).
- The high watermark does not advance while the committed ISR is smaller than min.insync.replicas (KIP-966).
- At most one ISR proposal is in flight. If its outcome is unknown, it stays pending until metadata with a newer partition epoch arrives.
- A new leader epoch resets all follower progress. Only fetches made in the current epoch count (KIP-320).

The leader proposes to add a follower to the ISR only if all of these conditions hold:
1. The follower has fetched in this leader epoch.
2. Its log end offset has reached both the high watermark and the start offset of this leader epoch.
3. Its broker is unfenced, is not shutting down, and fetched with its current broker epoch (KIP-841, KIP-903).
4. No other proposal is in flight.
5. The high watermark has reached the start offset of this leader epoch. This condition is waived while the ISR is below
   min.insync.replicas, because the high watermark is then frozen and could never reach that offset.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Generic

import attrs

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.base.rules import Rule
from raftkafka.coordinator.verification import VerificationGuards
from raftkafka.metadata.control_messages import AlterPartitionItem, IsrMember
from raftkafka.metadata.topics import RECOVERED, PartitionRegistration
from raftkafka.replication.ports import LeaderContext, P

UNKNOWN_OFFSET = -1


class FollowerProgress:
    """The leader's view of one follower in the current leader epoch."""

    __slots__ = (
        "broker_epoch",
        "last_caught_up_ms",
        "last_fetch_leader_end",
        "last_fetch_ms",
        "log_end_offset",
        "log_start_offset",
        "node_id",
    )

    def __init__(self, node_id: NodeId, *, in_sync: bool, now_ms: int) -> None:
        self.node_id = node_id
        self.log_end_offset = UNKNOWN_OFFSET
        self.log_start_offset = UNKNOWN_OFFSET
        self.broker_epoch = -1
        self.last_caught_up_ms = now_ms if in_sync else 0
        self.last_fetch_ms = 0
        self.last_fetch_leader_end = UNKNOWN_OFFSET

    def record_fetch(self, fetch_offset: int, *, leader_end_offset: int, now_ms: int) -> None:
        """Records a fetch. The follower has all records below `fetch_offset`.

        Under steady load a follower may never reach the log end offset. So if it has reached the offset at which the log ended at its
        previous fetch, it counts as having been caught up at the time of that fetch.
        """
        if fetch_offset >= leader_end_offset:
            self.last_caught_up_ms = max(self.last_caught_up_ms, now_ms)
        elif fetch_offset >= self.last_fetch_leader_end:
            self.last_caught_up_ms = max(self.last_caught_up_ms, self.last_fetch_ms)
        self.log_end_offset = fetch_offset
        self.last_fetch_leader_end = leader_end_offset
        self.last_fetch_ms = now_ms


@attrs.frozen(eq=False)
class IsrProposal:
    """An ISR change proposed to the controller. Proposals compare by identity, because a later one may propose the same ISR."""

    item: AlterPartitionItem
    isr: tuple[NodeId, ...]


class Leader(Generic[P]):
    """The state of a partition's leader during one leader epoch.

    `P` is always `Partition`. It is a type parameter only because `partition.py` imports this module.
    """

    __slots__ = (
        "_lag_max_ms",
        "_replicas",
        "_unsafe_concurrent_proposals",
        "epoch",
        "expansion_blocked",
        "followers",
        "guards",
        "isr",
        "maximal_isr",
        "min_isr",
        "partition",
        "pending",
        "start_offset",
    )

    def __init__(self, partition: P, registration: PartitionRegistration, replicas: LeaderContext, *, lag_max_ms: int, now_ms: int) -> None:
        self.partition = partition
        self.epoch = registration.leader_epoch
        self.start_offset = partition.log.log_end_offset
        self.followers: dict[NodeId, FollowerProgress] = {}
        self.isr: tuple[NodeId, ...] = ()
        self.maximal_isr: frozenset[NodeId] = frozenset()
        self.min_isr = 1
        self.pending: IsrProposal | None = None
        self.expansion_blocked = False
        self.guards: VerificationGuards = {}
        """The verification guards of producers whose first batch of a transaction is waiting for the transaction coordinator."""
        self._replicas = replicas
        self._lag_max_ms = lag_max_ms
        self._unsafe_concurrent_proposals = replicas.is_disabled(Rule.ONE_PROPOSAL)
        self.update(registration, now_ms)

    def update(self, registration: PartitionRegistration, now_ms: int) -> None:
        """Applies the replicas and ISR from newer metadata of the same leader epoch. This resolves any pending proposal."""
        assert registration.leader_epoch == self.epoch
        known = self.followers
        self.followers = {}
        for node_id in registration.replicas:
            if node_id != self._replicas.node_id:
                progress = known.get(node_id)
                if progress is None:
                    progress = FollowerProgress(node_id, in_sync=node_id in registration.isr, now_ms=now_ms)
                self.followers[node_id] = progress
        self.commit_isr(registration.isr)
        self.update_min_isr()

    def update_min_isr(self) -> None:
        """Recomputes the effective minimum ISR size, which is min.insync.replicas capped at the number of replicas."""
        self.min_isr = min(self.partition.min_insync_replicas, len(self.followers) + 1)

    def commit_isr(self, isr: tuple[NodeId, ...]) -> None:
        """Adopts the ISR that the controller has committed, and clears the pending proposal.

        A follower that left the ISR must catch up before the high watermark waits for it again.
        """
        for node_id in self.isr:
            if node_id not in isr and node_id in self.followers:
                self.followers[node_id].last_caught_up_ms = 0
        self.isr = isr
        self.maximal_isr = frozenset(isr)
        self.pending = None

    @property
    def under_min_isr(self) -> bool:
        return len(self.isr) < self.min_isr

    @property
    def short_of_replicas(self) -> bool:
        """Whether acks=all is currently impossible, because the ISR is below the minimum or too many of its members seem to be down.

        The controllers may be down too, and then the ISR cannot shrink. Rejecting a request before the append is always safe.
        """
        down = self._replicas.unreachable.down
        if not down:
            return self.under_min_isr
        return sum(node_id not in down for node_id in self.isr) < self.min_isr

    def appended(self, previous_end_offset: int, now_ms: int) -> None:
        """Handles an append. ISR members that had the whole log were caught up until now, although an idle fetch session does not report
        it.
        """
        for progress in self.followers.values():
            if progress.log_end_offset == previous_end_offset and progress.node_id in self.maximal_isr:
                progress.last_caught_up_ms = now_ms

    def low_watermark(self) -> int:
        """Returns the lowest log start offset among the replicas on live brokers. The records below it are deleted on every
        such replica.
        """
        lowest = self.partition.log.log_start_offset
        for progress in self.followers.values():
            if progress.log_start_offset < lowest and self._replicas.is_alive(progress.node_id):
                lowest = progress.log_start_offset
        return lowest

    def advance_high_watermark(self, now_ms: int) -> bool:
        """Advances the high watermark to the lowest log end offset in the maximal ISR. Returns whether it advanced."""
        partition = self.partition
        if partition.log.log_end_offset <= partition.high_watermark:
            return False
        end_offsets: dict[int, int] = {self._replicas.node_id: partition.ack_end_offset}
        maximal_isr = self.maximal_isr
        for node_id, progress in self.followers.items():
            end_offsets[node_id] = progress.log_end_offset
            if node_id not in maximal_isr and self._is_joining_isr(progress, now_ms):
                maximal_isr |= {node_id}
        new = self._replicas.decisions.advance_high_watermark(
            high_watermark=partition.high_watermark,
            log_end_offsets=end_offsets,
            isr=self.isr,
            maximal_isr=maximal_isr,
            min_isr=self.min_isr,
        )
        if new <= partition.high_watermark:
            return False
        partition.high_watermark = new
        return True

    def _is_lagging(self, progress: FollowerProgress, now_ms: int) -> bool:
        return self._replicas.decisions.is_lagging(
            follower_end_offset=progress.log_end_offset,
            leader_end_offset=self.partition.log.log_end_offset,
            ms_since_caught_up=now_ms - progress.last_caught_up_ms,
            max_lag_ms=self._lag_max_ms,
        )

    def _is_joining_isr(self, progress: FollowerProgress, now_ms: int) -> bool:
        """Returns whether a replica outside the ISR is caught up and eligible to join.

        The high watermark waits for such a replica. Otherwise it could stay ahead of the replica forever, and the replica could never join.
        """
        return not self._is_lagging(progress, now_ms) and self._replicas.may_join_isr(
            progress.node_id, progress.broker_epoch, self.partition.key
        )

    def propose_expansion(self, fetching: NodeId = NO_NODE) -> IsrProposal | None:
        """Returns a new pending proposal that adds every eligible follower to the ISR, or None if no follower is eligible.

        `fetching` is the follower that has just fetched, so it is known to be alive. Any other follower must have the whole log. Its last
        reported position is then still current even if its session is idle, whereas a stopped follower that lags would be added and removed
        forever.
        """
        if self._must_wait_to_propose or self.expansion_blocked or len(self.isr) > len(self.followers):
            return None
        high_watermark = self.partition.high_watermark
        if high_watermark < self.start_offset and not self.under_min_isr:
            return None
        end_offset = self.partition.log.log_end_offset
        joining = [
            progress.node_id
            for progress in self.followers.values()
            if progress.node_id not in self.isr
            and (progress.node_id == fetching or progress.log_end_offset >= end_offset)
            and self._replicas.decisions.may_join_isr(
                follower_end_offset=progress.log_end_offset, high_watermark=high_watermark, epoch_start_offset=self.start_offset
            )
            and self._replicas.may_join_isr(progress.node_id, progress.broker_epoch, self.partition.key)
        ]
        return self._propose((*self.isr, *joining)) if joining else None

    def propose_shrink(self, now_ms: int) -> IsrProposal | None:
        """Returns a new pending proposal that removes the followers not caught up within replica.lag.time.max.ms, or None if there are
        none.
        """
        if self._must_wait_to_propose:
            return None
        lagging = {node_id for node_id, progress in self.followers.items() if node_id in self.isr and self._is_lagging(progress, now_ms)}
        remaining = tuple(node_id for node_id in self.isr if node_id not in lagging)
        return self._propose(remaining) if len(remaining) < len(self.isr) else None

    def propose_without(self, silent: Collection[NodeId]) -> IsrProposal | None:
        """Returns a new pending proposal that removes the `silent` followers that lack records, or None.

        The remaining ISR must contain at least one follower and satisfy min.insync.replicas.
        """
        if self._must_wait_to_propose:
            return None
        end_offset = self.partition.log.log_end_offset
        remaining = tuple(node_id for node_id in self.isr if node_id not in silent or self.followers[node_id].log_end_offset >= end_offset)
        if len(remaining) == len(self.isr) or len(remaining) < max(2, self.min_isr):
            return None
        return self._propose(remaining)

    @property
    def _must_wait_to_propose(self) -> bool:
        """Whether the leader must not propose an ISR change now, because a proposal is pending or its log is offline.

        Followers cannot fetch from an offline log, so its leader would otherwise shrink the ISR to itself alone.
        """
        if self.partition.log.offline_reason is not None:
            return True
        return self.pending is not None and not self._unsafe_concurrent_proposals

    def _propose(self, isr: tuple[NodeId, ...]) -> IsrProposal:
        key = self.partition.key
        item = AlterPartitionItem(
            topic_id=key.topic_id,
            partition=key.partition,
            leader_epoch=self.epoch,
            partition_epoch=self.partition.partition_epoch,
            new_isr=tuple(IsrMember(node_id=node_id, broker_epoch=self._fetched_broker_epoch(node_id)) for node_id in isr),
            leader_recovery_state=RECOVERED,
        )
        self.pending = IsrProposal(item=item, isr=isr)
        self.maximal_isr = self._replicas.decisions.maximal_isr(isr=self.isr, proposed_isr=isr)
        return self.pending

    def _fetched_broker_epoch(self, node_id: NodeId) -> int:
        if node_id == self._replicas.node_id:
            return self._replicas.broker_epoch
        progress = self.followers.get(node_id)
        return -1 if progress is None else progress.broker_epoch

    def revert(self, proposal: IsrProposal) -> None:
        """Reverts to the committed ISR, because the controller definitely did not apply the proposal."""
        if self.pending is proposal:
            self.commit_isr(self.isr)

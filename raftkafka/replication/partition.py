"""One replica hosted on this broker. `Partition` has its log and its high watermark, and `Leader` has its state while it leads.

Invariants of a replica (the ids refer to docs/internals/invariants.md)
- `log_start_offset <= high_watermark <= log_end_offset`. The high watermark decreases only when the log is truncated below it.
- `leader` is set while this broker leads the partition. While it follows, `leader` is None and `leader_id` names another broker.
- `leader_epoch` and `partition_epoch` never decrease (D10).

The leader cannot change the ISR by itself. It proposes a change, and the controller commits it. Until the leader learns the outcome, the
controller may elect a new leader from either the old or the proposed ISR. So the high watermark waits for the union of the two, which is
called the *maximal ISR*.

Invariants of a leader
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

import contextlib
from collections import deque
from collections.abc import Collection, Iterator
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.rules import Rule
from raftkafka.config.definition import LONG_MAX
from raftkafka.coordinator.verification import VerificationGuards
from raftkafka.metadata.control_messages import AlterPartitionItem, IsrMember
from raftkafka.metadata.topics import RECOVERED, PartitionRegistration
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.ports import LeaderContext
from raftkafka.replication.refetch import Refetch
from raftkafka.replication.values import ProduceDone
from raftkafka.storage.log_manager import STOPPING
from raftkafka.storage.partition_log import PartitionLog

UNKNOWN_OFFSET = -1
NO_REPLICA = -2
"""The log start offset in a fetch that does not count as a follower's progress. (-1 means that the request has no log start offset.)

A former leader whose replica was removed sends it, to learn the outcome of its appends. So does a damaged follower (`refetch.py`).
"""


class Partition:
    """A hosted replica of a partition."""

    __slots__ = (
        "acks",
        "bytes_in",
        "bytes_out",
        "disk_acks",
        "epoch_began_ms",
        "fetches",
        "high_watermark",
        "is_leaving",
        "key",
        "leader",
        "leader_deleted_end_offset",
        "leader_epoch",
        "leader_high_watermark",
        "leader_id",
        "led_since_ms",
        "log",
        "min_insync_replicas",
        "partition_epoch",
        "peer_start_offset",
        "reads",
        "refetch",
        "requests",
        "seen_end_offset",
        "seen_high_watermark",
        "seen_log_start_offset",
        "state_changed",
        "topic",
    )

    def __init__(self, key: PartitionKey, topic: str, log: PartitionLog, *, high_watermark: int, min_insync_replicas: int) -> None:
        self.key = key
        self.topic = topic
        self.log = log
        self.min_insync_replicas = min_insync_replicas
        self.high_watermark = max(log.log_start_offset, min(high_watermark, log.log_end_offset))
        self.leader_id: NodeId = NO_NODE
        self.leader_epoch = -1
        self.epoch_began_ms = 0
        """When this process learned of the leader epoch."""
        self.partition_epoch = -1
        self.leader: Leader | None = None
        self.state_changed = False
        self.is_leaving = False
        """Whether the replica was removed from the assignment. It keeps following until its waiting produce requests are complete."""
        self.acks: deque[AckWaiter] = deque()
        """The produce requests that wait for the high watermark, in offset order. They keep waiting after the leadership moves."""
        self.disk_acks: deque[AckWaiter] = deque()
        """The acks=1 requests that wait only for the local flush, because the topic sets `flush.messages`."""
        self.fetches: dict[Any, None] = {}
        """The `FetchedPartition` entries of the fetches that watch this replica. The partition only stores them, for `FetchService`."""
        self.seen_end_offset = log.log_end_offset
        self.seen_high_watermark = max(self.high_watermark, high_watermark)  # The checkpoint may be past a log that has lost its end.
        self.seen_log_start_offset = log.log_start_offset
        self.led_since_ms = 0
        self.bytes_in = self.bytes_out = self.requests = self.reads = 0
        """The leader's counters since `TrafficMeter` last collected them. `reads` counts the requests that returned records
        to consumers.
        """
        self.leader_high_watermark = 0
        """On a follower: the last high watermark that the leader reported. It may be beyond the end of this log."""
        self.leader_deleted_end_offset = UNKNOWN_OFFSET
        """On a follower: the last log start offset that the present leader has reported."""
        self.peer_start_offset = 0
        """The highest log start offset that another replica has reported. This one may have the only copy of the records before it."""
        self.refetch: Refetch | None = None
        """On a damaged follower: its repair, until it truncates its log."""

    def __str__(self) -> str:
        return f"{self.topic}-{self.key.partition}"

    def note_peer_start(self, log_start_offset: int) -> None:
        self.peer_start_offset = max(self.peer_start_offset, log_start_offset)

    def check_leader_epoch(self, current_leader_epoch: int) -> None:
        """Fences a client or follower whose leader epoch differs from this replica's (KIP-320). An epoch of -1 skips the check."""
        if current_leader_epoch < 0 or current_leader_epoch == self.leader_epoch:
            return
        if current_leader_epoch < self.leader_epoch:
            raise ApiError(
                ErrorCode.FENCED_LEADER_EPOCH, f"leader epoch {current_leader_epoch} is older than epoch {self.leader_epoch} of {self}"
            )
        raise ApiError(
            ErrorCode.UNKNOWN_LEADER_EPOCH, f"leader epoch {current_leader_epoch} is newer than epoch {self.leader_epoch} of {self}"
        )

    def require_online(self) -> None:
        """Raises KAFKA_STORAGE_ERROR if the log is offline because of a disk failure or corruption.

        A log that was closed for a graceful shutdown has not failed. It raises NOT_LEADER_OR_FOLLOWER, which sends clients to the new
        leader.
        """
        if self.log.offline_reason is None:
            return
        if self.log.offline_reason == STOPPING and self.leader is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker is shutting down and is not the leader of {self}")
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log of {self} is offline: {self.log.offline_reason}")

    def require_leader(self) -> Leader:
        """Returns the leader state. Raises NOT_LEADER_OR_FOLLOWER if this broker is not the leader, or KAFKA_STORAGE_ERROR if the log is
        offline.
        """
        self.require_online()
        leader = self.leader
        if leader is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker is not the leader of {self}")
        return leader

    @property
    def has_pending_acks(self) -> bool:
        """Whether any produce request is waiting for the outcome of an append."""
        return bool(self.acks or self.disk_acks)

    @property
    def ack_end_offset(self) -> int:
        """The offset (exclusive) up to which this replica may acknowledge records. Normally it is the log end offset.

        With `flush.messages`, at most `flush.messages` - 1 unflushed records may be acknowledged. This matches Apache Kafka, where the
        append that reaches the limit returns only after the flush. The offset is never inside a batch, which commits as a whole.
        """
        log = self.log
        flush_messages = log.config.flush_messages
        if flush_messages == LONG_MAX or log.log_end_offset - log.recovery_point < flush_messages:
            return log.log_end_offset
        return log.recovery_point

    @property
    def can_ack_whole_log(self) -> bool:
        """Whether this replica may acknowledge its whole log without waiting for a flush."""
        return self.log.config.flush_messages == LONG_MAX or self.ack_end_offset == self.log.log_end_offset

    def request_flush_if_needed(self) -> None:
        """Requests a flush if `flush.messages` requires one. This is needed after a restart or a config change, when no
        append triggers it.
        """
        if not self.can_ack_whole_log and self.log.on_flush_wanted is not None:
            self.log.on_flush_wanted(self.log)

    @contextlib.contextmanager
    def moving_log_bounds(self) -> Iterator[None]:
        """Keeps the high watermark within the log during a truncation or a log restart, which moves the offsets even if the disk fails."""
        try:
            yield
        finally:
            self.high_watermark = max(self.log.log_start_offset, min(self.high_watermark, self.log.log_end_offset))


class FollowerProgress:
    """The leader's view of one follower in the current leader epoch."""

    __slots__ = (
        "broker_epoch",
        "compared_broker_epoch",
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
        self.compared_broker_epoch: int | None = None
        """The process whose log has matched the leader's in a fetch that does not count as progress, such as the first of a repair."""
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


class Leader:
    """The leader's role during one leader epoch. It tracks follower progress, maintains the ISR and advances the high watermark."""

    __slots__ = (
        "_lag_max_ms",
        "_replicas",
        "_unsafe_concurrent_proposals",
        "epoch",
        "expansion_blocked",
        "followers",
        "guards",
        "is_under_replicated",
        "isr",
        "maximal_isr",
        "min_isr",
        "partition",
        "pending",
        "start_offset",
    )

    def __init__(
        self, partition: Partition, registration: PartitionRegistration, replicas: LeaderContext, *, lag_max_ms: int, now_ms: int
    ) -> None:
        self.partition = partition
        self.epoch = registration.leader_epoch
        self.start_offset = partition.log.log_end_offset
        self.followers: dict[NodeId, FollowerProgress] = {}
        self.isr: tuple[NodeId, ...] = ()
        self.maximal_isr: frozenset[NodeId] = frozenset()
        self.is_under_replicated = False
        """Whether a replica is outside the committed ISR."""
        self.min_isr = 1
        self.pending: IsrProposal | None = None
        self.expansion_blocked = False
        self.guards: VerificationGuards = {}
        """The verification guards of producers whose first batch of a transaction is waiting for the transaction coordinator."""
        self._replicas = replicas
        self._lag_max_ms = lag_max_ms
        self._unsafe_concurrent_proposals = replicas.unsafe_skips(Rule.ONE_PROPOSAL)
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
        self.is_under_replicated = len(isr) < len(self.followers) + 1
        self.pending = None

    @property
    def under_min_isr(self) -> bool:
        return len(self.isr) < self.min_isr

    @property
    def all_isr_fetched(self) -> bool:
        """Whether every ISR member has fetched in this epoch. Until then, one may have records of a former leader that this log lacks."""
        return all(progress.log_end_offset != UNKNOWN_OFFSET for progress in self.followers.values() if progress.node_id in self.isr)

    @property
    def live_isr(self) -> Collection[NodeId]:
        """The ISR without the members that seem to be down."""
        down = self._replicas.unreachable.down
        return [node_id for node_id in self.isr if node_id not in down] if down else self.isr

    @property
    def short_of_replicas(self) -> bool:
        """Whether acks=all is currently impossible, because the ISR is below the minimum or too many of its members seem to be down.

        The controllers may be down too, and then the ISR cannot shrink. Rejecting a request before the append is always safe.
        """
        return len(self.live_isr) < self.min_isr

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
                maximal_isr = maximal_isr | {node_id}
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
        return not self._is_lagging(progress, now_ms) and self._replicas.is_eligible_for_isr(
            progress.node_id, progress.broker_epoch, self.partition.key
        )

    def propose_expansion(self, fetching: NodeId = NO_NODE) -> IsrProposal | None:
        """Returns a new pending proposal that adds every eligible follower to the ISR, or None if no follower is eligible.

        `fetching` is the follower that has just fetched, so it is known to be alive. Any other follower must have the whole log. Its last
        reported position is then still current even if its session is idle, whereas a stopped follower that lags would be added and removed
        forever.
        """
        if self._must_wait_to_propose or self.expansion_blocked or not self.is_under_replicated:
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
            and self._replicas.is_eligible_for_isr(progress.node_id, progress.broker_epoch, self.partition.key)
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

    def stop_waiting_for(self, silent: Collection[NodeId]) -> None:
        """Makes the `silent` followers outside the ISR catch up again, before the high watermark waits for them."""
        for node_id, progress in self.followers.items():
            if node_id in silent and node_id not in self.maximal_isr:
                progress.last_caught_up_ms = 0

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


class PendingProduce:
    """A waiting produce request. `remaining` is the number of its partitions that are not yet complete."""

    __slots__ = ("done", "remaining", "results", "waiters")

    def __init__(self, results: list[ProducePartitionResult], done: ProduceDone) -> None:
        self.results = results
        self.done = done
        self.waiters: list[AckWaiter] = []
        self.remaining = 0


class AckWaiter:
    """One partition of a waiting produce request.

    The waiter succeeds when all records below `required_offset` are committed. `request` is None once it is complete. `is_idempotent` says
    whether a retry is safe, because the broker would recognize it as a duplicate.
    """

    __slots__ = ("header", "is_idempotent", "partition", "request", "required_offset", "result")

    def __init__(
        self, partition: Partition, required_offset: int, result: ProducePartitionResult, request: PendingProduce, *, is_idempotent: bool
    ) -> None:
        self.partition = partition
        self.is_idempotent = is_idempotent
        self.header = b""
        """The header of an idempotent producer's batch. If the batch is truncated, it leaves a gap in the producer's sequence."""
        self.required_offset = required_offset
        self.result = result
        self.request: PendingProduce | None = request

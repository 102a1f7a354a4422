"""The replica manager: the entry point to this package. It serves produce and fetch requests, and runs leaders and followers.

Each call updates the state immediately. The waiting requests that a call unblocks (produce requests and long-polling fetches) complete in
`process_pending`, which the node calls once per batch of network input. It returns the messages to send.

An acks=all produce involves no timers:
1. The leader appends the batch, and `process_pending` completes the followers' waiting fetches.
2. Each follower appends the batch and sends its next fetch in the same step.
3. That fetch acknowledges the batch. The high watermark advances, and the next `process_pending` responds to the producer.

Sources: KIP-101, KIP-279, KIP-320, KIP-595 (truncation and fencing), KIP-497, KIP-841, KIP-903, KIP-966 (ISR), KIP-227 (sessions), KIP-107
(DeleteRecords), KIP-392 (fetch from follower), KIP-951 (leader hints), KIP-1166 (high watermark).
"""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Generator, Iterable, Mapping, Sequence

from raftkafka.base.failures import Failures
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.config.broker import BrokerSettings
from raftkafka.coordinator.timers import Instant
from raftkafka.metadata.control_messages import AlterPartitionReply
from raftkafka.metadata.image import MetadataDelta, MetadataImage
from raftkafka.protocol.fetch_codec import FetchRequestData, FetchResponseData
from raftkafka.replication.acknowledgements import Acknowledgements
from raftkafka.replication.damaged_reads import read_for_consumer, read_for_coordinator, require_no_wait, serves_holes
from raftkafka.replication.delete_records import DeleteDone, DeleteRecordsService
from raftkafka.replication.fetch_context import FetchSessions
from raftkafka.replication.fetch_service import FetchService
from raftkafka.replication.fetcher import FetcherPool, LeaderFetcher
from raftkafka.replication.isr_proposals import IsrProposals
from raftkafka.replication.markers import MarkerEntry, MarkerService
from raftkafka.replication.offset_queries import MAX_TIMESTAMP, list_offset, offset_for_leader_epoch
from raftkafka.replication.partition import IsrProposal, Leader, Partition
from raftkafka.replication.ports import Logs
from raftkafka.replication.produce import ProduceService
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.silent_followers import SilentFollowers
from raftkafka.replication.traffic import TrafficMeter
from raftkafka.replication.transactional_produce import TransactionalProduce
from raftkafka.replication.transitions import TopicConfig, Transitions
from raftkafka.replication.values import (
    FetchDone,
    HighWatermarkAdvanced,
    ListedOffset,
    ProduceDone,
    ProduceEntry,
    ProducerDescription,
    ProducerTransaction,
    ReplicaOutput,
)
from raftkafka.storage.partition_log import AppendResult, LogRead, PartitionLog
from raftkafka.storage.producers import AppendOrigin

CHECK_US = 5
"""The estimated time to check one partition for an ISR change."""
URGENT_CHECKPOINT_MS = 100
"""The delay of a checkpoint that `Replicas.needs_checkpoint` requests. It is short, so that a crash rarely comes first."""


class ReplicaManager:
    """Manages all replicas on one broker. Methods that serve a client either raise `ApiError` or put its code in the response."""

    def __init__(
        self,
        *,
        node_id: NodeId,
        logs: Logs,
        settings: BrokerSettings,
        topic_config: TopicConfig,
        rng: random.Random,
        scheduler: CooperativeScheduler,
        failures: Failures | None = None,
        voters: Callable[[], Collection[NodeId]] = tuple,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        grace_ms: Callable[[int, int], int] = lambda since_ms, now_ms: 0,
    ) -> None:
        """`voters` returns the voters of the metadata quorum."""
        self._logs = logs
        self._scheduler = scheduler
        self._settings = settings
        self._replicas = Replicas(
            node_id,
            follower_silence_ms=settings.follower_silence_ms,
            rack_aware=settings.rack_aware_selector,
            decisions=settings.decisions,
            tracks_sequence_gaps=not settings.like_kafka,
            disabled_rules=settings.disabled_rules,
            failures=failures,
        )
        self._replicas.voters = voters
        self._acknowledgements = Acknowledgements(self._replicas)
        self._replicas.reject_acks_from = self._acknowledgements.reject_from
        self._produce = ProduceService(self._replicas, self._acknowledgements)
        self._markers = MarkerService(self._replicas, self._produce, self._acknowledgements)
        self.transactional = TransactionalProduce(self._replicas, self._produce, self._markers)
        """The produce path for transactional batches. The node gives it a function that contacts the transaction coordinator."""
        self._deletions = DeleteRecordsService(self._replicas)
        self._fetches = FetchService(self._replicas, settings, rng, acknowledged=self._acknowledged)
        self._fetchers = FetcherPool(self._replicas, settings)
        self._proposals = IsrProposals(self._replicas)
        self._transitions = Transitions(
            replicas=self._replicas,
            logs=logs,
            topic_config=topic_config,
            acknowledgements=self._acknowledgements,
            deletions=self._deletions,
            fetchers=self._fetchers,
            scheduler=scheduler,
            lag_max_ms=settings.replica_lag_time_max_ms,
        )
        self._silent = SilentFollowers(self._fetches.sessions, silence_ms=settings.follower_silence_ms)
        self._next_isr_check_ms = NEVER_MS
        self._next_checkpoint_ms = NEVER_MS
        self._moved_since_checkpoint = False
        self.unreachable = self._replicas.unreachable
        self.sequence_gaps = self._replicas.gaps
        self.session_expired = session_expired
        """Returns whether the broker's session has expired. The replicas never see a shorter lapse, because the node holds requests back
        meanwhile.
        """
        self.grace_ms = grace_ms
        """Returns how much of a follower's silence since a given time is excused because this broker was stalled or its host is slow."""
        self.on_processed: Callable[[Iterable[Partition]], None] | None = None
        """A hook for invariant checkers. It is called with the partitions that changed."""
        logs.on_replaced = self._log_replaced

    # Metadata and the controller.

    def apply_metadata(self, image: MetadataImage, delta: MetadataDelta, now_ms: int) -> None:
        """Applies the newest metadata image. The first image must contain this process's registration, which supplies its broker epoch."""
        self._transitions.apply(image, delta, now_ms)
        for node_id in delta.changed_brokers:
            self.unreachable.forget(node_id)
        if delta.changed_brokers:
            self._scheduler.begin(self._expand_all_isrs())
            self._deletions.brokers_changed()
        if self._next_isr_check_ms == NEVER_MS:
            self._next_isr_check_ms = now_ms + self._settings.replica_lag_time_max_ms // 2
            self._next_checkpoint_ms = now_ms + self._settings.replica_high_watermark_checkpoint_interval_ms

    def _log_replaced(self, log: PartitionLog) -> None:
        """Switches a replica to its new log object after a move to another log directory."""
        partition = self._replicas.by_key.get(log.key)
        if partition is not None:
            partition.log = log
            log.on_flushed = self._replicas.log_flushed
            self._replicas.mark_dirty(partition)

    def alter_partition_reply(self, reply: AlterPartitionReply | None, now_ms: int) -> None:
        """Handles the controller's response to the last `SendAlterPartition`. `reply` is None if no response arrived."""
        for leader in self._proposals.reply(reply, now_ms):
            leader.partition.state_changed = True
            self._replicas.mark_dirty(leader.partition)

    def _expand(self, leader: Leader, fetching: NodeId = NO_NODE) -> None:
        proposal = leader.propose_expansion(fetching)
        if proposal is not None:
            self._submit(leader, proposal)

    def _submit(self, leader: Leader, proposal: IsrProposal) -> None:
        self._proposals.submit(leader, proposal)
        if self.on_processed is not None:
            self.on_processed((leader.partition,))

    def _expand_all_isrs(self) -> Generator[int, None, None]:
        for partition in list(self._replicas.by_key.values()):
            if partition.leader is not None:
                self._expand(partition.leader)
                self._recheck_high_watermark(partition.leader)
            yield CHECK_US

    def _recheck_high_watermark(self, leader: Leader) -> None:
        """Schedules a high watermark check if a replica is outside the ISR.

        A replica that is about to join holds the high watermark back. If it becomes ineligible, no other event would trigger the check.
        """
        if leader.is_under_replicated:
            self._replicas.mark_dirty(leader.partition)

    # Producers.

    def produce(
        self,
        entries: Sequence[ProduceEntry],
        *,
        acks: int,
        timeout_ms: int,
        wall_ms: int,
        now_ms: int,
        done: ProduceDone,
        transaction: ProducerTransaction | None = None,
    ) -> None:
        """Appends each entry on its leader. Calls `done` with one result per entry, now or in a later `process_pending` or `tick`."""
        if self._replicas.has_lost_session:
            self.check_session(now_ms)
        if transaction is None:
            self._produce.produce(entries, acks=acks, timeout_ms=timeout_ms, wall_ms=wall_ms, now_ms=now_ms, done=done)
        else:
            self.transactional.produce(entries, transaction, acks=acks, timeout_ms=timeout_ms, wall_ms=wall_ms, now_ms=now_ms, done=done)
        if self._silent.next_check_ms == NEVER_MS and self.has_pending_acks:
            self._silent.begin(now_ms)

    def append_local(self, key: PartitionKey, batch: bytes, *, wall_ms: int, now_ms: int, has_own_epoch: bool = False) -> AppendResult:
        """Appends a coordinator's batch with the guarantees of acks=all. The batch is committed when the high watermark passes it.

        `has_own_epoch` applies only to transaction markers. See `PartitionLog.append_as_leader`.
        """
        leader = self._replicas.find(key).require_leader()
        self._silent.begin(now_ms)
        return self._produce.append(
            leader,
            bytearray(batch),
            origin=AppendOrigin.COORDINATOR,
            needs_min_isr=True,
            wall_ms=wall_ms,
            now_ms=now_ms,
            has_own_epoch=has_own_epoch,
        )

    def write_markers(self, entries: Sequence[MarkerEntry], *, timeout_ms: int, wall_ms: int, now_ms: int, done: ProduceDone) -> None:
        """Appends transaction markers on the leader. Calls `done` with one result per entry once they are replicated or have failed."""
        self._silent.begin(now_ms)
        self._markers.write(entries, timeout_ms=timeout_ms, instant=Instant(now_ms, wall_ms), done=done)

    def has_open_transaction(self, key: PartitionKey, producer_id: int, producer_epoch: int) -> bool:
        """Returns whether a producer has an open transaction in the partition with this producer epoch."""
        partition = self._replicas.by_key.get(key)
        return partition is not None and partition.log.producers.has_open_transaction(producer_id, producer_epoch)

    def delete_records(self, entries: Sequence[tuple[PartitionKey, int]], *, timeout_ms: int, now_ms: int, done: DeleteDone) -> None:
        """Deletes the records below each offset. Calls `done` with one result per entry once the live replicas have deleted them too."""
        self._deletions.delete(entries, timeout_ms=timeout_ms, now_ms=now_ms, done=done)

    # Fetch requests from consumers and followers.

    def fetch(
        self,
        request: FetchRequestData,
        *,
        version: int,
        now_ms: int,
        done: FetchDone,
        room: Callable[[], int] | None = None,
        may_read: Callable[[str], bool] | None = None,
    ) -> None:
        """Serves a fetch request. Calls `done` now, or in a later `process_pending`, `tick` or `fetch` of the same session.

        `room` returns how many bytes of records the response may hold, and is called when the response is built. `may_read` returns whether
        the client is authorized to read a topic, and also applies to the topics already in its session. None authorizes all topics.
        """
        if request.replica_id >= 0:
            if self.unreachable.refusing:
                self.unreachable.heard(NodeId(request.replica_id), now_ms)
            self._replicas.throttle.now_ms = now_ms
        self._fetches.fetch(request, version=version, now_ms=now_ms, done=done, room=room, may_read=may_read)

    def _acknowledged(self, leader: Leader, follower: NodeId, now_ms: int) -> None:
        """Handles a follower's progress: advances the high watermark, and proposes an ISR expansion if the follower has caught up."""
        if self._deletions.waiting:
            self._deletions.low_watermark_moved(leader)
        if leader.advance_high_watermark(now_ms):
            self._replicas.mark_dirty(leader.partition)
        if leader.is_under_replicated:
            self._expand(leader, follower)

    # Queries.

    def list_offsets(
        self, key: PartitionKey, timestamp: int, *, isolation_level: int, current_leader_epoch: int, replica_id: int
    ) -> ListedOffset:
        """Serves ListOffsets. A client (`replica_id` below 0) sees only committed offsets."""
        partition = self._replicas.find(key)
        partition.check_leader_epoch(current_leader_epoch)
        if (timestamp >= 0 or timestamp == MAX_TIMESTAMP) and partition.leader is not None:
            require_no_wait(self._replicas, partition, partition.log.log_start_offset)
        unsafe_ignore_lag = self._replicas.unsafe_skips(Rule.LATEST_AFTER_CATCH_UP)
        return list_offset(
            partition, timestamp, isolation_level=isolation_level, from_client=replica_id < 0, unsafe_ignore_lag=unsafe_ignore_lag
        )

    def offset_for_leader_epoch(self, key: PartitionKey, *, current_leader_epoch: int, epoch: int) -> tuple[int, int]:
        """Returns the largest known epoch not above `epoch` and its end offset, or (-1, -1) if `epoch` is above all (KIP-279, KIP-320)."""
        partition = self._replicas.find(key)
        partition.check_leader_epoch(current_leader_epoch)
        return offset_for_leader_epoch(partition, epoch)

    def describe_producers(self, key: PartitionKey) -> list[ProducerDescription]:
        """Returns the producers in the partition's producer state. Followers serve this request too (KIP-664)."""
        partition = self._replicas.find(key)
        partition.require_online()
        return [
            ProducerDescription(
                producer_id=entry.producer_id,
                producer_epoch=entry.producer_epoch,
                last_sequence=entry.last_sequence,
                last_timestamp_ms=entry.last_timestamp,
                coordinator_epoch=entry.coordinator_epoch,
                current_txn_first_offset=entry.transaction_first_offset if entry.transaction_first_offset >= 0 else None,
            )
            for entry in partition.log.producers.entries
        ]

    def high_watermark(self, key: PartitionKey) -> int:
        """Returns the high watermark of the local replica."""
        return self._replicas.find(key).high_watermark

    def hosted_high_watermark(self, key: PartitionKey) -> int:
        """Like `high_watermark`, but returns 0 if the partition is not hosted here."""
        partition = self._replicas.by_key.get(key)
        return 0 if partition is None else partition.high_watermark

    def log_start_offset(self, key: PartitionKey) -> int:
        return self._replicas.find(key).log.log_start_offset

    def read_local(self, key: PartitionKey, start_offset: int, max_bytes: int) -> bytes:
        """Reads batches up to the log end offset, for a coordinator that loads its partition. Returns no bytes at the end of the log."""
        return b"".join(read_for_coordinator(self._replicas, self.led_partition(key), start_offset, max_bytes=max_bytes).records)

    def read_led(self, partition: Partition, start_offset: int, *, end_offset: int, max_bytes: int) -> LogRead:
        """Reads batches as a consumer gets them, for a share group."""
        return read_for_consumer(self._replicas, partition, start_offset, end_offset=end_offset, max_bytes=max_bytes)

    def serves_holes(self, partition: Partition) -> bool:
        """Returns whether consumers no longer wait at the holes of a replica, because no intact replica is available."""
        return serves_holes(self._replicas, partition)

    def watch_high_watermark(self, key: PartitionKey) -> None:
        """Starts emitting `HighWatermarkAdvanced` for this partition, for as long as it is hosted here."""
        self._replicas.watched[key] = None

    def unwatch_high_watermark(self, key: PartitionKey) -> None:
        """Stops emitting `HighWatermarkAdvanced` for this partition."""
        self._replicas.watched.pop(key, None)

    def led_partition(self, key: PartitionKey) -> Partition:
        """Returns the leader replica, for components that read its log directly. Raises `ApiError` if this broker is not the leader."""
        return self._replicas.find(key).require_leader().partition

    def partition(self, key: PartitionKey) -> Partition | None:
        """Returns the hosted replica, for status reports and tests."""
        return self._replicas.by_key.get(key)

    @property
    def hosted(self) -> Mapping[PartitionKey, Partition]:
        """All hosted replicas. Callers must not modify them."""
        return self._replicas.by_key

    @property
    def traffic(self) -> TrafficMeter:
        """The traffic counters of the leader replicas."""
        return self._replicas.traffic

    @property
    def fetch_sessions(self) -> FetchSessions:
        """The fetch session cache."""
        return self._fetches.sessions

    def fetchers(self) -> list[LeaderFetcher]:
        """Returns the active fetchers, one per leader broker."""
        return self._fetchers.active()

    def waiting_requests(self) -> Mapping[str, tuple[int, int]]:
        """Returns the number of waiting requests and the number of their partitions, by API name."""
        produce = self._acknowledgements.deadlines
        fetch = self._fetches.deadlines
        delete = self._deletions
        return {
            "Produce": (len(produce), sum(len(request.waiters) for request in produce)),
            "Fetch": (len(fetch), sum(len(context.partitions) for context in fetch)),
            "DeleteRecords": (len(delete.deadlines), sum(map(len, delete.waiting.values()))),
        }

    def fetched_from(self, key: PartitionKey) -> list[NodeId]:
        """Returns the brokers that the partition is fetched from: its leader, or none."""
        return self._fetchers.fetched_from(key)

    # Links to leaders.

    def leader_link_opened(self, leader_id: NodeId, now_ms: int) -> None:
        """Handles a newly opened link. Fetching starts with a new session."""
        self._fetchers.link_opened(leader_id, now_ms)

    def fetch_failed(self, leader_id: NodeId, now_ms: int) -> None:
        """Handles a link that closed or failed to open. Its outstanding requests will get no response."""
        self._fetchers.failed(leader_id, now_ms)

    def fetch_response(self, leader_id: NodeId, response: FetchResponseData, now_ms: int) -> None:
        """Handles the response to the oldest outstanding `SendFetch`. The caller may reuse the record buffers afterwards."""
        if self.unreachable.refusing:
            self.unreachable.heard(leader_id, now_ms)
        self._fetchers.response(leader_id, response, now_ms)

    # Pending work, timers and outputs.

    def process_pending(self, now_ms: int) -> list[ReplicaOutput]:
        """Completes all requests that are now ready, and returns the new outputs in order. It visits only the dirty partitions."""
        replicas = self._replicas
        replicas.throttle.now_ms = now_ms
        if replicas.flushed:
            self._resume_after_flush(now_ms)
        while replicas.dirty:
            dirty, replicas.dirty = replicas.dirty, {}
            for partition in dirty:
                self._process_partition(partition, now_ms)
            if self._fetches.ready:
                self._fetches.process_pending()
            if self.on_processed is not None:
                self.on_processed(dirty)
        if self._proposals.queued:
            self._proposals.send(now_ms)
        if replicas.needs_checkpoint:
            replicas.needs_checkpoint = False
            self._next_checkpoint_ms = min(self._next_checkpoint_ms, now_ms + URGENT_CHECKPOINT_MS)
        outputs, replicas.outputs = replicas.outputs, []
        return outputs

    def _resume_after_flush(self, now_ms: int) -> None:
        flushed, self._replicas.flushed = self._replicas.flushed, {}
        for key in flushed:
            partition = self._replicas.by_key.get(key)
            if partition is not None:
                self._replicas.mark_dirty(partition)
                self._fetchers.flushed(key)
        self._fetchers.send_all(now_ms)

    def _process_partition(self, partition: Partition, now_ms: int) -> None:
        leader = partition.leader
        if leader is not None:
            leader.advance_high_watermark(now_ms)
        if partition.acks or partition.disk_acks:
            self._acknowledgements.process_pending(partition)
        if partition.is_leaving and not partition.has_pending_acks:
            self._transitions.finish_leaving(partition, now_ms)
        end_moved = partition.log.log_end_offset != partition.seen_end_offset
        high_watermark_moved = partition.high_watermark != partition.seen_high_watermark
        if partition.high_watermark < partition.seen_high_watermark:
            self._replicas.needs_checkpoint = True
        state_changed = partition.state_changed
        partition.seen_end_offset = partition.log.log_end_offset
        partition.seen_high_watermark = partition.high_watermark
        partition.state_changed = False
        if high_watermark_moved:
            self._moved_since_checkpoint = True
        if partition.fetches:
            self._fetches.partition_changed(
                partition, end_moved=end_moved, high_watermark_moved=high_watermark_moved, state_changed=state_changed, now_ms=now_ms
            )
        if high_watermark_moved and partition.key in self._replicas.watched:
            self._replicas.outputs.append(HighWatermarkAdvanced(partition.key, partition.high_watermark))
        if leader is not None and (high_watermark_moved or state_changed) and leader.is_under_replicated:
            self._expand(leader)

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs the timers: timeouts, lingering fetches, ISR shrinking, checkpoints and retries. Call `process_pending` afterwards."""
        self._replicas.throttle.now_ms = now_ms
        self._transitions.wall_clock_offset_ms = wall_ms - now_ms
        self.check_session(now_ms)
        self._acknowledgements.tick(now_ms)
        self._deletions.tick(now_ms)
        self._fetches.tick(now_ms)
        self._fetchers.tick(now_ms)
        for leader in self._proposals.tick(now_ms):
            self._expand(leader)
        if now_ms >= self._next_isr_check_ms:
            self._next_isr_check_ms = now_ms + self._settings.replica_lag_time_max_ms // 2
            self._scheduler.begin(self._shrink_all_isrs(now_ms))
        if now_ms >= self._silent.next_check_ms:
            self._remove_silent_followers(now_ms)
        if now_ms >= self._next_checkpoint_ms:
            self._next_checkpoint_ms = now_ms + self._settings.replica_high_watermark_checkpoint_interval_ms
            self.checkpoint_high_watermarks()
            self._fetches.sessions.expire(now_ms)

    def set_idle(self, is_idle: bool, now_ms: int) -> None:
        """Records whether the cluster is idle, in which case the empty fetches of followers wait for longer."""
        self._fetches.set_idle(is_idle, now_ms)

    def check_session(self, now_ms: int) -> None:
        """Detects that the broker's session has expired or has become valid again."""
        is_lost = self.session_expired(now_ms)
        if is_lost != self._replicas.has_lost_session:
            self._replicas.has_lost_session = is_lost
            if is_lost:
                self._acknowledgements.session_expired()
                self._deletions.session_expired()

    @property
    def has_lost_session(self) -> bool:
        """Whether this broker's session with the controller has expired."""
        return self._replicas.has_lost_session

    @property
    def quorum_seems_down(self) -> bool:
        """Whether too few other voters seem to be running to elect a controller. This is only a hint."""
        return self._replicas.quorum_seems_down

    def may_be_replaced(self, key: PartitionKey) -> bool:
        """Returns whether the broker's session has expired and another replica could have taken over the partition's leadership."""
        partition = self._replicas.by_key.get(key)
        return partition is not None and self._replicas.may_be_replaced(partition)

    def is_probably_replaced(self, key: PartitionKey) -> bool:
        """Returns whether this broker has probably been replaced as the partition's leader, although its own metadata still names it.

        `Replicas.is_probably_replaced` gives the conditions.
        """
        partition = self._replicas.by_key.get(key)
        return partition is not None and self._replicas.is_probably_replaced(partition)

    def _shrink_all_isrs(self, now_ms: int) -> Generator[int, None, None]:
        excused_at_ms = excused_ms = 0
        for partition in list(self._replicas.by_key.values()):
            if partition.leader is not None:
                now_ms = max(now_ms, self._scheduler.now_ms)
                if now_ms != excused_at_ms:
                    excused_at_ms = now_ms
                    excused_ms = self.grace_ms(now_ms - self._settings.replica_lag_time_max_ms, now_ms)
                proposal = partition.leader.propose_shrink(now_ms - excused_ms)
                if proposal is not None:
                    self._submit(partition.leader, proposal)
                self._recheck_high_watermark(partition.leader)
            yield CHECK_US

    def _remove_silent_followers(self, now_ms: int) -> None:
        """Proposes to remove silent followers from the ISR of partitions on which a producer or a coordinator is waiting."""
        own = [self._replicas.by_key[key] for key in self._replicas.watched if key in self._replicas.by_key]
        waiting = [
            *self._acknowledgements.waiting(),
            *(partition for partition in own if partition.high_watermark < partition.log.log_end_offset),
        ]
        leaders = [partition.leader for partition in waiting if partition.leader is not None]
        silent = self._silent.check(leaders, now_ms, self.grace_ms)
        if not silent or self._settings.like_kafka:
            return
        for leader in leaders:
            leader.stop_waiting_for(silent)
            if leader.advance_high_watermark(now_ms):
                self._replicas.mark_dirty(leader.partition)
            proposal = leader.propose_without(silent)
            if proposal is not None:
                self._submit(leader, proposal)

    def damage_changed(self, key: PartitionKey, now_ms: int) -> None:
        """Handles a change to the holes of a log."""
        partition = self._replicas.by_key.get(key)
        if partition is None:
            return
        # A follower may copy a hole, and so let the high watermark pass it. That must not acknowledge its records.
        uncommitted = [hole for hole in partition.log.damage.holes if hole.end_offset > partition.high_watermark]
        if uncommitted:
            self._acknowledgements.reject_from(partition, uncommitted[0].start_offset)
        self._transitions.damage_changed(partition, now_ms)
        self._replicas.mark_dirty(partition)

    def log_start_moved(self, key: PartitionKey) -> None:
        """Handles a log start offset that retention advanced. Followers learn it from their next fetch response."""
        partition = self._replicas.by_key.get(key)
        if partition is not None:
            partition.state_changed = True
            self._replicas.mark_dirty(partition)

    def checkpoint_high_watermarks(self) -> None:
        """Writes the checkpoints. Also detects log start offsets that retention advanced, and wakes idle consumers and followers."""
        for partition in self._replicas.by_key.values():
            if partition.log.log_start_offset != partition.seen_log_start_offset:
                partition.seen_log_start_offset = partition.log.log_start_offset
                self._moved_since_checkpoint = True
                partition.state_changed = True
                self._replicas.mark_dirty(partition)
        if self._moved_since_checkpoint:
            self._moved_since_checkpoint = False
            self._logs.checkpoint({key: partition.high_watermark for key, partition in self._replicas.by_key.items()})

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next."""
        return min(
            self._acknowledgements.deadlines.earliest_ms,
            self._deletions.deadlines.earliest_ms,
            self._fetches.deadlines.earliest_ms,
            self._fetchers.next_deadline_ms(),
            self._proposals.deadline_ms,
            self._next_isr_check_ms,
            self._next_checkpoint_ms,
            self._silent.next_check_ms,
        )

    @property
    def has_pending_acks(self) -> bool:
        """Whether any produce request is waiting for an acknowledgement."""
        return len(self._acknowledgements.deadlines) > 0

    @property
    def has_applied_all(self) -> bool:
        """Whether all replicas reflect the last metadata image."""
        return not self._transitions.unfinished

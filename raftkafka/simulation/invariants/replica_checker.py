"""Checks the invariants in `replicas` whenever the state of a partition replica changes."""

from __future__ import annotations

from collections.abc import Iterable

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.broker.components import Components
from raftkafka.config.topic import LogConfig
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.replication.partition import Partition
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.invariants import compaction, directories, metadata, raft, replicas
from raftkafka.simulation.invariants.compaction_checker import CompactionChecker
from raftkafka.simulation.invariants.group_checker import GroupChecker
from raftkafka.simulation.invariants.memory import ClusterMemory, PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import LogMirror, Producer
from raftkafka.simulation.invariants.producer_checker import ProducerChecker
from raftkafka.simulation.invariants.share_checker import ShareStateChecker
from raftkafka.simulation.invariants.transaction_checker import TransactionChecker
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

Quorum = tuple[object, ...]
"""The replicas that a leader waits for, together with the metadata that determines which ones it must wait for."""


@attrs.define(eq=False)
class _Replica:
    """The state of a hosted replica at the last check."""

    name: str
    memory: PartitionMemory
    directory: str
    view: ReplicaView | None = None
    quorum: Quorum | None = None
    clean_end_offset: int = -1


@attrs.frozen(kw_only=True)
class ContentCheckers:
    """The checkers that read the records of the replicas. All processes of a cluster share them."""

    transactions: TransactionChecker
    producers: ProducerChecker
    groups: GroupChecker = attrs.field(factory=GroupChecker)
    shares: ShareStateChecker = attrs.field(factory=ShareStateChecker)
    compaction: CompactionChecker = attrs.field(factory=CompactionChecker)


class ReplicaChecker:
    """Checks the replicas of one process. All checkers share `memory`."""

    def __init__(
        self, memory: ClusterMemory, components: Components, disk: SimDisk, contents: ContentCheckers, *, is_damaged: bool
    ) -> None:
        self._memory = memory
        self._components = components
        self._node_id: NodeId = components.services.node_id
        self._process = memory.processes[self._node_id]
        self._disk = disk
        self._contents = contents
        self._is_damaged = is_damaged
        self._compacts = components.services.config.log_cleaner_enable
        self._hosted = components.replicas.hosted
        self.dirty: dict[Partition, None] = {}
        """The partitions that have changed since the last check."""
        self._seen: dict[Partition, _Replica] = {}
        components.replicas.on_processed = self._mark_dirty

    def check(self) -> None:
        """Checks the changed replicas after the node has processed an event."""
        dirty, self.dirty = self.dirty, {}
        for partition in dirty:  # Removals come first, because one event can remove a replica and create it again.
            if self._hosted.get(partition.key) is not partition:
                self._removed(partition)
        for partition in dirty:
            if self._hosted.get(partition.key) is not partition:
                continue
            replica = self._seen.get(partition)
            if replica is None:
                replica = self._seen[partition] = _Replica(str(partition), self._memory.partition(partition.key), partition.log.directory)
            elif partition.log.directory != replica.directory:
                self._moved(partition, replica)
            view = self._view(partition, replica.name)
            mirror = replica.memory.mirrors.get(self._node_id)
            if mirror is not None and partition.log.damage.holes and replica.view is not None and view.is_online:  # It moves neither end.
                self._read_log(partition, view, replica.memory, is_first=False)
            if view != replica.view:
                replica.view = view
                self._changed(partition, replica, view)
            if replica.memory.is_compacted and view.is_online and partition.log.clean_end_offset != replica.clean_end_offset:
                self._cleaned(partition, replica, view)
        self._contents.transactions.check_appends()

    def _cleaned(self, partition: Partition, replica: _Replica, view: ReplicaView) -> None:
        """Checks a compacted log after a cleaner round, or after this process has opened it."""
        replica.clean_end_offset = partition.log.clean_end_offset
        self._read_log(partition, view, replica.memory, is_first=False)
        self._contents.compaction.check(view, replica.memory, replica.memory.mirrors[self._node_id], partition.log)

    def _mark_dirty(self, partitions: Iterable[Partition]) -> None:
        self.dirty.update(dict.fromkeys(partitions))

    def _moved(self, partition: Partition, replica: _Replica) -> None:
        """Checks a log that has moved to another directory."""
        replica.directory = partition.log.directory
        mirror = replica.memory.mirrors.get(self._node_id)
        if mirror is None or replica.view is None or replica.view.log_end_offset != partition.log.log_end_offset:
            return  # there is no earlier state to compare with
        if replica.memory.is_compacted:
            return  # the cleaner may have removed batches since the mirror read them; the compaction invariants check the contents
        start_offset, before = partition.log.log_start_offset, mirror.batches
        mirror.update(partition.log)
        directories.moved_logs_are_complete(
            replica.name,
            self._node_id,
            [batch for batch in before if batch.next_offset > start_offset],
            [batch for batch in mirror.batches if batch.next_offset > start_offset],
        )

    def ended(self) -> None:
        """Discards the replicas' views after the process has exited. Their logs remain on disk."""
        for replica in self._seen.values():
            self._process.final_views[replica.memory.key] = replica.memory.views.pop(self._node_id, None)

    def lost_bytes(self) -> None:
        """Rereads and checks the logs of an exited process after its disk has lost data."""
        for partition, replica in self._seen.items():
            mirror = replica.memory.mirrors.get(self._node_id)
            if mirror is not None:
                mirror.reread_after_loss(partition.log, is_dense=not replica.memory.is_compacted)
                replicas.no_global_loss(replica.name, replica.memory)

    def _removed(self, partition: Partition) -> None:
        """Forgets a replica that this broker no longer hosts."""
        if self._seen.pop(partition, None) is None:
            return
        memory = self._memory.partition(partition.key)
        memory.views.pop(self._node_id, None)
        memory.mirrors.pop(self._node_id, None)

    def _changed(self, partition: Partition, replica: _Replica, view: ReplicaView) -> None:
        memory = replica.memory
        before = memory.views.get(self._node_id)
        memory.views[self._node_id] = view
        truncated = before is None or view.log_end_offset < before.log_end_offset
        had_holes = self._node_id in memory.mirrors and memory.mirrors[self._node_id].has_holes
        if self._compacts and partition.log.config.compact:
            memory.is_compacted = True
        ends = (view.log_start_offset, view.log_end_offset)
        # The cleaner moves batches in the files without changing the ends of the log.
        if view.is_online and (before is None or memory.is_compacted or ends != (before.log_start_offset, before.log_end_offset)):
            self._read_log(partition, view, memory, is_first=before is None)
        replicas.offsets_in_order(view)
        if view.log_start_offset > (before.log_start_offset if before is not None else 0):
            self._log_start_moved(partition, view, memory)
        if memory.is_compacted:
            compaction.clean_below_high_watermark(view, partition.log.clean_end_offset, memory)
        if before is None or before.partition_epoch != view.partition_epoch or before.leads != view.leads:
            self._check_epochs(before, view, memory)
        moved = view.high_watermark != (before.high_watermark if before is not None else -1)
        if moved:  # A damaged replica may truncate committed records. Other invariants check that it has left the ISR and the ELR.
            self._high_watermark_moved(None if truncated and had_holes else before, view, memory)
        if view.leads:
            self._leads(replica, view, log_or_commit_changed=truncated or moved)
            mirror = memory.mirrors.get(self._node_id)
            if mirror is not None and mirror.has_holes:
                pass  # the coordinator's state has records that its log cannot read
            elif partition.topic == OFFSETS_TOPIC and mirror is not None:
                self._contents.groups.check(view, memory, mirror, self._components.groups)
            elif partition.topic == TRANSACTIONS_TOPIC and mirror is not None:
                self._contents.transactions.check(view, memory, mirror, self._components.transactions)
            elif partition.topic == SHARE_STATE_TOPIC and mirror is not None:
                self._contents.shares.check(view, memory, mirror, self._components.services.share.coordinator)
        if truncated and self._memory.is_registered(self._node_id):
            replicas.leader_candidate_completeness(view, memory)
        if truncated and before is not None:
            replicas.no_global_loss(view.name, memory)
        if self._process.incomplete_partitions:
            self._note_caught_up(view, memory)
        if view.leads and (before is None or not before.leads):
            self._note_complete_followers(memory)

    def _log_start_moved(self, partition: Partition, view: ReplicaView, memory: PartitionMemory) -> None:
        config = partition.log.config
        has_retention = config.retention_bytes >= 0 or config.retention_ms != LogConfig().retention_ms
        has_lost_start = self._is_damaged and partition.log.deleted_end_offset < view.log_start_offset
        if config.delete and (has_retention or has_lost_start):
            memory.deletable_end = max(memory.deletable_end, view.log_start_offset)
            if self._memory.expired is not None and partition.topic != OFFSETS_TOPIC:
                self._memory.expired(view.name, view.log_start_offset)
        else:
            replicas.deletion_was_requested(view, memory)

    def _leads(self, replica: _Replica, view: ReplicaView, *, log_or_commit_changed: bool) -> None:
        """Checks the leader invariants. Appends alone cannot violate them, so they are checked only when other state changes."""
        memory = replica.memory
        quorum = (view.isr, view.maximal_isr, view.min_isr, view.is_pending, view.leader_epoch, memory.registration, memory.unclean)
        is_other = quorum != replica.quorum
        if is_other or log_or_commit_changed:
            replicas.leader_completeness(view, memory)
        if is_other:
            replica.quorum = quorum
            replicas.replication_quorum_superset(view, memory)

    def _view(self, partition: Partition, name: str) -> ReplicaView:
        leader, log = partition.leader, partition.log
        base = (
            self._node_id,
            name,
            leader is not None,
            partition.leader_epoch,
            partition.partition_epoch,
            log.log_start_offset,
            log.log_end_offset,
            partition.high_watermark,
            log.offline_reason is None,
            partition.leader_id,
        )
        if leader is None:
            return ReplicaView(*base)
        return ReplicaView(*base, leader.start_offset, leader.isr, leader.maximal_isr, leader.min_isr, leader.pending is not None)

    def _read_log(self, partition: Partition, view: ReplicaView, memory: PartitionMemory, *, is_first: bool) -> None:
        mirror = memory.mirrors.get(self._node_id)
        if mirror is None or is_first:
            mirror = memory.mirrors[self._node_id] = LogMirror(self._disk)
        start = mirror.update(partition.log)
        new = mirror.batches[start:] if start else mirror.batches
        previous = mirror.batches[start - 1] if start else None
        damaged = None if is_first and self._is_damaged else mirror.damaged
        replicas.sound_log(view, new, previous, damaged, is_dense=not (memory.is_compacted or mirror.has_holes))
        if memory.is_compacted:
            compaction.cleaning_keeps_batch_offsets(view, new, memory)
        else:
            replicas.log_matching(view, new, previous, memory, has_holes=mirror.has_holes)
        if view.leads:
            self._contents.transactions.appended(view, memory, mirror, new)

    def _check_epochs(self, before: ReplicaView | None, view: ReplicaView, memory: PartitionMemory) -> None:
        if before is not None:
            metadata.replica_epochs_monotonic(before, view)
        if view.leads:
            replicas.one_leader_per_epoch(view, memory)
            if before is None or not before.leads or before.leader_epoch != view.leader_epoch:
                self._elected(view, memory)
        replicas.fetcher_sanity(view, self._components.replicas.fetched_from(memory.key))
        registration = memory.registration
        if registration is not None:
            raft.broker_state_is_committed(view.name, view.node_id, view.partition_epoch, registration.partition_epoch)

    def _elected(self, view: ReplicaView, memory: PartitionMemory) -> None:
        mirror, log = memory.mirrors.get(self._node_id), self._hosted[memory.key].log
        if memory.unclean and view.leader_epoch >= memory.unclean_epoch:
            memory.elected_uncleanly(view, mirror)
        if mirror is None or not view.is_online or log.damage.holes or log.damage.needs_examination:
            return
        known = {
            entry.producer_id: Producer(entry.producer_epoch, entry.last_sequence, entry.batches[-1].last_offset)
            for entry in log.producers.entries
            if entry.batches
        }
        replicas.producers_follow_from_the_log(view, mirror.producers(log), known)

    def _high_watermark_moved(self, before: ReplicaView | None, view: ReplicaView, memory: PartitionMemory) -> None:
        if before is not None:
            replicas.high_watermark_monotonic(before, view, memory)
            if view.leads:
                replicas.high_watermark_needs_the_isr(before, view, memory)
        mirror = memory.mirrors.get(self._node_id)
        if memory.is_compacted:
            pass  # compacted batches differ from the batches that were committed
        elif mirror is not None and not memory.unclean:
            start_offset = max(before.high_watermark if before is not None else 0, view.log_start_offset)
            replicas.committed_prefix(view, mirror.between(start_offset, view.high_watermark), memory)
        has_led = view.leads or (before is not None and before.leads)  # a leader may commit records and resign in one step
        if not has_led or view.high_watermark <= memory.true_high_watermark:
            return
        if mirror is not None:
            for batch in mirror.between(memory.true_high_watermark, view.high_watermark):
                memory.committed[batch.base_offset] = batch
                memory.last_committed = batch
                memory.history.add(batch.base_offset, mirror.bytes_between(batch.base_offset, batch.next_offset))
            self._contents.producers.committed(view, memory, mirror)
            if memory.is_compacted:
                self._contents.compaction.committed(view, memory, mirror)
        memory.true_high_watermark = memory.losses_at[memory.losses] = view.high_watermark
        for other in memory.views.values():
            if other.log_end_offset < view.high_watermark and self._memory.is_registered(other.node_id):
                replicas.leader_candidate_completeness(other, memory)

    def _note_caught_up(self, view: ReplicaView, memory: PartitionMemory) -> None:
        """Records that a replica has caught up after an unclean restart."""
        if memory.key in self._process.incomplete_partitions and memory.has_caught_up(view):
            del self._process.incomplete_partitions[memory.key]

    def _note_complete_followers(self, memory: PartitionMemory) -> None:
        """Records which followers of a new leader have already caught up. If the log is empty, their fetches change nothing observable."""
        for node_id, process in self._memory.processes.items():
            other = memory.views.get(node_id) or process.final_views.get(memory.key)
            if memory.key in process.incomplete_partitions and other is not None and memory.has_caught_up(other):
                del process.incomplete_partitions[memory.key]

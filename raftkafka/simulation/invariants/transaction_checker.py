"""Replays the committed records of `__transaction_state`, and checks coordinators, leader appends and client responses against them."""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import PartitionKey, TopicPartition
from raftkafka.coordinator.records import LogRecord, decode_batches
from raftkafka.simulation.invariants import coordinators, responses, transactions
from raftkafka.simulation.invariants.memory import ClusterMemory, PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import Batch, LogMirror
from raftkafka.simulation.invariants.transactions import Marker
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.transactions.intended import IntendedTransaction, IntendedTransactions
from raftkafka.storage.record_batch import BatchHeader, ControlType, batches, read_end_transaction_marker
from raftkafka.transaction.coordinator import TransactionCoordinator
from raftkafka.transaction.records import read_key
from raftkafka.transaction.state import TransactionStates
from raftkafka.transaction.values import TRANSACTION_VERSION_2, Transaction, TransactionStatus


class _Replay:
    """The state of one partition of `__transaction_state`, replayed up to `end_offset`."""

    def __init__(self, memory: PartitionMemory) -> None:
        self.memory = memory
        self.state = TransactionStates()
        self.end_offset = 0


@attrs.define(eq=False)
class _Appended:
    """The offset up to which a leader's appends in its epoch have been examined."""

    leader_epoch: int
    end_offset: int = 0


@attrs.define(eq=False)
class _Tracked:
    """One transaction, with its latest committed state. Producer id and epoch cannot identify it, because a producer may keep both."""

    state: Transaction


@attrs.frozen
class _PendingAppend:
    """A transactional batch or marker that a leader has appended and that has yet to be checked."""

    where: str
    key: PartitionKey
    header: BatchHeader
    marker: Marker | None = None
    ends_transaction: bool = False


class TransactionChecker:
    """Checks all transactions in the cluster."""

    def __init__(self) -> None:
        self._replays: dict[PartitionKey, _Replay] = {}
        self._newest: dict[int, Transaction] = {}
        """The latest committed transaction state for each producer id."""
        self._decisions: dict[int, Marker] = {}
        """The expected marker for each producer's last decided transaction. Each transaction has a distinct object."""
        self._has_marker: dict[tuple[PartitionKey, int], tuple[Marker, int]] = {}
        """The decision whose marker was written last and the offset of that marker, by (partition, producer id)."""
        self._appended: dict[PartitionKey, _Appended] = {}
        self._open: dict[tuple[PartitionKey, int], None] = {}
        """The (partition, producer id) pairs that have an open transaction."""
        self._unfinished: dict[int, _Tracked] = {}
        """The ongoing or decided transaction of each producer id."""
        self._owners: dict[tuple[PartitionKey, int], _Tracked] = {}
        """The transaction of the last batch that has no marker yet, by (partition, producer id)."""
        self._pending: list[_PendingAppend] = []
        """The appends that have yet to be checked."""
        self.completed: list[Transaction] = []
        """The decided state of each transaction whose completion has yet to be checked."""
        self._marker_ends: dict[tuple[PartitionKey, int], int] = {}
        """The offset after the marker of the last completed transaction, by (partition, producer id)."""
        self._intended = IntendedTransactions()
        self._lost = False

    def listen(self, intended: IntendedTransactions) -> None:
        """Starts tracking the transactions that clients intend, and checking the responses that they receive."""
        self._intended = intended
        intended.on_commit_response = self._check_commit_response
        intended.on_offset_fetched = self._check_fetched_offset

    # --- the transaction log

    def check(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror, coordinator: TransactionCoordinator) -> None:
        """Checks the leader of a `__transaction_state` partition after its state, such as its high watermark, has changed."""
        self._lost |= memory.unclean_epoch >= 0
        if self._lost:
            return
        coordinators.check_loaded(view, memory, coordinator.read_end_offset(memory.key.partition))
        replay = self._replays.get(memory.key)
        if replay is None:
            replay = self._replays[memory.key] = _Replay(memory)
        self._replay_committed(replay, mirror)
        if view.high_watermark == view.log_end_offset == replay.end_offset and view.log_start_offset == 0:
            shard = coordinator.active_shard(memory.key.partition, view.leader_epoch)
            if shard is not None:
                transactions.transaction_state_matches_log(memory.key.partition, view.node_id, shard.state, replay.state)

    def _replay_committed(self, replay: _Replay, mirror: LogMirror) -> None:
        end_offset = replay.memory.true_high_watermark
        if mirror.has_holes or not replay.end_offset < end_offset <= mirror.end_offset:
            return
        entries, _ = decode_batches(mirror.bytes_between(replay.end_offset, end_offset))
        replay.end_offset = end_offset
        for entry in entries:
            if isinstance(entry, LogRecord):
                self._replay(replay.state, entry)

    def _catch_up(self) -> None:
        """Replays records that were just committed, which may be in a log that has not been examined since."""
        for replay in self._replays.values():
            for mirror in replay.memory.mirrors.values():
                self._replay_committed(replay, mirror)

    def _replay(self, state: TransactionStates, record: LogRecord) -> None:
        try:
            transactional_id = read_key(record.key) or ""
        except DecodeError:
            return
        before = state.transactions.get(transactional_id)
        state.replay(record)
        after = state.transactions.get(transactional_id)
        if after is None or after is before:
            return
        self._newest[after.producer_id] = self._newest[after.previous_producer_id] = after
        self._track(after)
        if after.status.is_prepared and _is_repeated(before, after):
            return  # a new coordinator has repeated the decision
        if after.status.is_prepared:
            self._decisions[after.producer_id] = Marker(after.producer_id, after.producer_epoch, after.status.commits)
            if after.status.commits and before is not None:
                self._committed(transactional_id, before)
        elif before is not None and before.status.is_prepared:
            self.completed.append(before)

    def _track(self, transaction: Transaction) -> None:
        if transaction.status is TransactionStatus.ONGOING or transaction.status.is_prepared:
            self._unfinished.setdefault(transaction.producer_id, _Tracked(transaction)).state = transaction
        else:
            self._unfinished.pop(transaction.producer_id, None)
            self._unfinished.pop(transaction.previous_producer_id, None)

    def _committed(self, transactional_id: str, transaction: Transaction) -> None:
        intended = self._intended.newest(transaction.producer_id, transaction.producer_epoch)
        if intended is not None:
            transactions.commit_was_requested(transactional_id, intended)
            intended.is_committed = True

    def bumps_epoch_per_transaction(self, producer_id: int) -> bool:
        """Returns whether the producer is known to bump its epoch for each transaction (KIP-890)."""
        self._catch_up()
        transaction = self._newest.get(producer_id)
        return transaction is not None and transaction.client_version >= TRANSACTION_VERSION_2

    # --- appends by partition leaders

    def appended(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror, new: Sequence[Batch]) -> None:
        """Queues a leader's new batches for checking. Appends by a deposed leader are ignored, because they are never committed."""
        registration = memory.registration
        if self._lost or not self._replays or registration is None:
            return
        if (registration.leader, registration.leader_epoch) != (view.node_id, view.leader_epoch):
            return
        seen = self._appended.get(memory.key)
        if seen is None or seen.leader_epoch != view.leader_epoch:
            seen = self._appended[memory.key] = _Appended(view.leader_epoch)
        own = [batch for batch in new if batch.epoch == view.leader_epoch and batch.base_offset >= seen.end_offset]
        if own:
            if seen.end_offset == 0:
                self._forget_markers_from(memory.key, own[0].base_offset)
            seen.end_offset = own[-1].next_offset
            self._queue_appends(view.name, memory.key, mirror.bytes_between(own[0].base_offset, own[-1].next_offset))

    def _forget_markers_from(self, key: PartitionKey, offset: int) -> None:
        """Forgets the uncommitted markers whose offsets a new leader reuses. Their transactions are open again until the retry."""
        for (marked_key, producer_id), (_, marker_offset) in list(self._has_marker.items()):
            if marked_key == key and marker_offset >= offset:
                del self._has_marker[marked_key, producer_id]

    def _queue_appends(self, where: str, key: PartitionKey, data: bytes) -> None:
        for position, header in batches(data):
            producer = (key, header.producer_id)
            if header.is_control:
                marker = read_end_transaction_marker(data, position)
                if marker is not None:  # the coordinator may already have completed the transaction, so skip its batches
                    self._pending = [each for each in self._pending if each.marker or (each.key, each.header.producer_id) != producer]
                    ending = Marker(header.producer_id, header.producer_epoch, marker.control_type is ControlType.COMMIT)
                    self._pending.append(_PendingAppend(where, key, header, ending, producer in self._open))
                    self._open.pop(producer, None)
            elif header.is_transactional and header.producer_id not in self._intended.unverified_producers:
                self._open[producer] = None
                self._pending.append(_PendingAppend(where, key, header))

    def check_appends(self) -> None:
        """Checks the queued appends after all replicas of the node were examined, since one step may commit a decision and write its
        markers.
        """
        if not self._pending:
            return
        noted, self._pending = self._pending, []
        self._catch_up()
        for each in noted:
            producer_id, marker = each.header.producer_id, each.marker
            decision, newest = self._decisions.get(producer_id), self._newest.get(producer_id)
            if marker is None:
                place = TopicPartition(each.where.rpartition("-")[0], each.key.partition)
                marked_decision, _ = self._has_marker.get((each.key, producer_id), (None, -1))
                has_marker = decision is not None and marked_decision is decision
                transactions.known_to_its_coordinator(place, each.header, newest, has_marker=has_marker)
                if producer_id in self._unfinished:
                    self._owners[each.key, producer_id] = self._unfinished[producer_id]
                continue
            if each.ends_transaction:
                transactions.decided_before_markers(each.where, each.header.last_offset, marker, decision)
                transactions.one_outcome(each.where, each.header.last_offset, marker, decision)
            owner = self._owners.pop((each.key, producer_id), None)
            # The step that appended the marker may also have completed its transaction. `check_completed` covers that case.
            if owner is not None and owner is self._unfinished.get(producer_id):
                transactions.marker_ends_its_own_transaction(each.where, each.header.last_offset, marker, owner.state)
            if decision is not None:
                self._has_marker[each.key, producer_id] = decision, each.header.base_offset

    def check_completed(self, cluster: ClusterMemory) -> None:
        """Checks that each completed transaction has a committed marker of its own in all its partitions."""
        completed, self.completed = self.completed, []
        for transaction in completed:
            marker = Marker(transaction.producer_id, transaction.producer_epoch, transaction.status.commits)
            for topic, index in transaction.partitions:
                image = cluster.image.topics.by_name.get(topic)
                memory = None if image is None else cluster.partition(PartitionKey(image.topic_id, index))
                if memory is None or memory.unclean_epoch >= 0:
                    continue
                since = self._marker_ends.get((memory.key, marker.producer_id), 0)
                offset = responses.offset_of_marker(marker, memory.history, since=since)
                if offset is None:
                    responses.written_marker_is_committed(f"{topic}-{index}", marker, memory.history, since=since)
                else:
                    self._marker_ends[memory.key, marker.producer_id] = offset + 1

    # --- responses to clients

    def _check_commit_response(self, intended: IntendedTransaction) -> None:
        self._catch_up()
        if not self._lost:
            transactions.acknowledged_commit_is_decided(intended)

    def _check_fetched_offset(self, topic_partition: TopicAndPartition, position: int, made_by: Sequence[IntendedTransaction]) -> None:
        self._catch_up()
        if not self._lost and position > 0:
            transactions.offsets_count_with_their_transaction(partition_name(topic_partition), position, made_by)


def _is_repeated(before: Transaction | None, after: Transaction) -> bool:
    """Returns whether a record repeats the one before. It lacks the previous producer id if `transaction.version` was lowered to 0."""
    return before is not None and before == attrs.evolve(after, previous_producer_id=before.previous_producer_id)

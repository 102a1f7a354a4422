"""The model of a partition log: a plain list of every batch, from which producers, transactions and leader epochs are derived by a scan.

The model never deletes or compacts a batch. It only records what the real log is allowed to forget.

Sources: KIP-98 (sequences and transactions), KIP-360 (expired producers), KIP-101 (leader epochs).
"""

from __future__ import annotations

from typing import NamedTuple

import attrs

from raftkafka.storage.record_batch import MAX_SEQUENCE, NO_PRODUCER_ID, ControlType

RECENT_BATCHES = 5
"""The number of batches that a producer may have in flight, and may therefore retry."""


class ModelRecord(NamedTuple):
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None


@attrs.frozen(kw_only=True, eq=False)
class ModelBatch:
    """A batch that was appended. `previous` is the batch before it at that time, so a batch identifies a whole history."""

    base_offset: int
    next_offset: int
    leader_epoch: int
    max_timestamp: int
    appended_ms: int
    records: tuple[ModelRecord, ...] = ()
    producer_id: int = NO_PRODUCER_ID
    producer_epoch: int = -1
    base_sequence: int = -1
    is_transactional: bool = False
    marker: ControlType | None = None
    coordinator_epoch: int = -1
    data: bytes = attrs.field(repr=False)
    """The batch as its producer sent it."""
    previous: ModelBatch | None = attrs.field(repr=False)

    @property
    def last_sequence(self) -> int:
        return (self.base_sequence + self.next_offset - self.base_offset - 1) & MAX_SEQUENCE


@attrs.define(eq=False, kw_only=True)
class ModelTransaction:
    producer_id: int
    first_offset: int
    marker_offset: int | None = None
    is_aborted: bool = False
    batch_offsets: list[int] = attrs.field(factory=list)

    def first_offset_from(self, offset: int) -> int | None:
        """Returns where the transaction starts for a log that knows only the batches from this offset on, or None if it knows none."""
        return next((each for each in self.batch_offsets if each >= offset), None)


@attrs.define(eq=False, kw_only=True)
class ModelProducer:
    """A producer according to the whole history. `recent` holds the last batches of its current epoch."""

    epoch: int
    epoch_offset: int
    """The offset of the first batch or marker of the current epoch."""
    last_timestamp: int = -1
    recent: list[ModelBatch] = attrs.field(factory=list)
    coordinator_epoch: int = -1
    marker_offset: int = -1
    transaction: ModelTransaction | None = None

    @property
    def next_sequence(self) -> int:
        return (self.recent[-1].last_sequence + 1) & MAX_SEQUENCE if self.recent else 0

    @property
    def proof_offset(self) -> int:
        """The offset of the batch from which a log knows the producer's epoch and next sequence number."""
        return self.recent[-1].base_offset if self.recent else self.epoch_offset


class LogModel:
    """The history of one log, and the state that follows from it."""

    def __init__(self) -> None:
        self.batches: list[ModelBatch] = []
        self.producers: dict[int, ModelProducer] = {}
        self.transactions: list[ModelTransaction] = []
        self.transaction_of: dict[ModelBatch, ModelTransaction] = {}
        self.written: dict[tuple[int, int], ModelBatch] = {}
        """Every batch so far by base offset and leader epoch, including the truncated ones, which a power failure may restore."""
        self.start_offset = self.end_offset = self.high_watermark = 0
        self.cleanable_end = 0
        """The offset below which the cleaner was allowed to remove records."""
        self.trusted_end = 0
        """The highest high watermark that the cleaner has seen. It may have acted on every marker below it."""
        self.deleted_end = 0
        """The highest log start offset so far. A crash may restore a lower one."""
        self.forgettable_end = 0
        """The log may have forgotten what the batches below this offset say about their producers. They were deleted before the log last
        rebuilt its producer state.
        """
        self.expired_ends: dict[int, int] = {}
        """The same offset for each producer that has expired."""
        self.superseded: set[ModelBatch] = set()
        """The batches that left their producer's `recent` ones. It retries none of them, even if a truncation makes one recent again."""
        self.replicated_end = 0
        """The highest high watermark so far. The log has forgotten the transactions that ended below it."""

    @property
    def last_batch(self) -> ModelBatch | None:
        return self.batches[-1] if self.batches else None

    def append(self, batch: ModelBatch) -> None:
        self.batches.append(batch)
        self.written[batch.base_offset, batch.leader_epoch] = batch
        self.end_offset = batch.next_offset
        if batch.producer_id != NO_PRODUCER_ID:
            self._note_producer(batch)

    def return_to(self, last_batch: ModelBatch | None, *, end_offset: int) -> None:
        """Makes this batch the last one, after a truncation or a crash."""
        self.rebuilds_producers()
        history = []
        while last_batch is not None:
            history.append(last_batch)
            last_batch = last_batch.previous
        self.batches = []
        self.producers = {}
        self.transactions = []
        self.transaction_of = {}
        for batch in reversed(history):
            self.append(batch)
        self.end_offset = end_offset
        self.high_watermark = min(self.high_watermark, end_offset)
        self.replicated_end = min(self.replicated_end, end_offset)

    def restart_at(self, offset: int) -> None:
        """Forgets everything, and continues with an empty log at this offset."""
        self.return_to(None, end_offset=offset)
        self.start_offset = self.high_watermark = self.replicated_end = offset
        self.cleanable_end = self.trusted_end = self.deleted_end = self.forgettable_end = 0
        self.expired_ends.clear()

    def advance_start(self, offset: int) -> None:
        self.start_offset = offset
        self.deleted_end = max(self.deleted_end, offset)

    def rebuilds_producers(self) -> None:
        """Records that the log derives its producer state from its files again."""
        self.forgettable_end = self.deleted_end

    def must_remember(self, producer_id: int, offset: int) -> bool:
        """Returns whether the log must still know what the producer's batch at this offset says about the producer."""
        return offset >= max(self.forgettable_end, self.expired_ends.get(producer_id, 0))

    def last_stable_offset(self) -> int:
        """Returns the first offset of the oldest transaction without a marker below the high watermark."""
        unstable = [each for each in self.transactions if each.marker_offset is None or each.marker_offset >= self.high_watermark]
        return self._stable_offset([each.first_offset for each in unstable])

    def highest_stable_offset(self, snapshot_end_offset: int) -> int:
        """Returns the last stable offset of a log that has forgotten all that it may. A producer snapshot omits ended transactions."""
        first_known_marker = max(self.high_watermark, self.replicated_end, snapshot_end_offset)
        unstable = [
            each
            for each in self.transactions
            if each.marker_offset is None or each.marker_offset >= max(first_known_marker, self.expired_ends.get(each.producer_id, 0))
        ]
        return self._stable_offset([offset for each in unstable if (offset := each.first_offset_from(self.forgettable_end)) is not None])

    def _stable_offset(self, offsets: list[int]) -> int:
        return min(max(min(offsets, default=self.high_watermark), self.start_offset), self.high_watermark)

    def is_aborted(self, batch: ModelBatch) -> bool:
        return batch in self.transaction_of and self.transaction_of[batch].is_aborted

    def _note_producer(self, batch: ModelBatch) -> None:
        producer = self.producers.setdefault(batch.producer_id, ModelProducer(epoch=batch.producer_epoch, epoch_offset=batch.base_offset))
        if producer.epoch != batch.producer_epoch:
            producer.epoch = batch.producer_epoch
            producer.epoch_offset = batch.base_offset
            self.superseded.update(producer.recent)
            producer.recent = []
        producer.last_timestamp = batch.max_timestamp
        if batch.marker is not None:
            producer.coordinator_epoch, producer.marker_offset = batch.coordinator_epoch, batch.base_offset
            if producer.transaction is not None:
                producer.transaction.marker_offset = batch.base_offset
                producer.transaction.is_aborted = batch.marker is ControlType.ABORT
                producer.transaction = None
            return
        producer.recent.append(batch)
        if len(producer.recent) > RECENT_BATCHES:
            self.superseded.add(producer.recent.pop(0))
        if batch.is_transactional:
            if producer.transaction is None:
                producer.transaction = ModelTransaction(producer_id=batch.producer_id, first_offset=batch.base_offset)
                self.transactions.append(producer.transaction)
            producer.transaction.batch_offsets.append(batch.base_offset)
            self.transaction_of[batch] = producer.transaction

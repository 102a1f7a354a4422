"""A log's producer state: each producer's last batches (for deduplication) and its transactions (for the last stable offset).

Invariants
- The state depends only on the log. Replaying the batches gives the same state (D16), so deduplication survives a failover.
- A snapshot file holds only the last batch of each producer, as in Apache Kafka. `recall` restores the earlier ones from the log.
- `_ongoing` holds the first offset of every transaction without a marker, in ascending order. `_unreplicated` holds the completed
  transactions whose marker is not yet known to be below the high watermark.

Sources: KIP-98 (idempotence and transactions), KIP-360 (a producer id whose state has expired), KIP-890 (an epoch for each transaction);
docs/internals/invariants.md T1, T2, D17; Apache Kafka's file formats (the snapshot file).
"""

from __future__ import annotations

import copy
import enum
import struct
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from crc32c import crc32c

from raftkafka.base.errors import ApiError, CorruptRecord, ErrorCode
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.record_batch import (
    MAX_SEQUENCE,
    NO_PRODUCER_EPOCH,
    NO_SEQUENCE,
    TRANSACTIONAL_FLAG,
    BatchHeader,
    ControlType,
    EndTransactionMarker,
)

KEPT_BATCHES = 5
"""A producer may have this many batches in flight, so the log must recognize this many as duplicates."""

NO_OFFSET = -1
MARKER_EPOCH = 32_767
"""The highest producer epoch. No producer gets it, so that a marker can still fence a producer that has the last usable epoch."""
_SNAPSHOT_VERSION = 1
_SNAPSHOT_HEADER = struct.Struct(">hIi")
_SNAPSHOT_ENTRY = struct.Struct(">qhiqiqiq")


class AppendOrigin(enum.Enum):
    """The source of a batch. Only batches from clients are checked for sequence numbers."""

    CLIENT = "client"
    COORDINATOR = "coordinator"


class AppendedBatch(NamedTuple):
    """The metadata kept for one of a producer's recent batches. The sequence and offset are those of its last record."""

    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp: int

    @property
    def base_sequence(self) -> int:
        return (self.last_sequence - self.offset_delta) & MAX_SEQUENCE

    @property
    def base_offset(self) -> int:
        return self.last_offset - self.offset_delta


class ProducerEntry:
    """The state of one producer id: its current epoch, its last batches (newest last) and its open transaction."""

    __slots__ = ("batches", "coordinator_epoch", "last_timestamp", "producer_epoch", "producer_id", "transaction_first_offset")

    def __init__(self, producer_id: int, producer_epoch: int) -> None:
        self.producer_id = producer_id
        self.producer_epoch = producer_epoch
        self.batches: list[AppendedBatch] = []
        self.coordinator_epoch = -1
        self.last_timestamp = -1
        self.transaction_first_offset = NO_OFFSET

    @property
    def has_open_transaction(self) -> bool:
        return self.transaction_first_offset != NO_OFFSET

    @property
    def last_sequence(self) -> int:
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE


class ProducerStates:
    """The state of all producers of one log."""

    __slots__ = ("_entries", "_ongoing", "_unreplicated", "deleted_hole_end_offset", "last_change_offset", "snapshot_end_offset")

    def __init__(self) -> None:
        self._entries: dict[int, ProducerEntry] = {}
        self._ongoing: dict[int, int] = {}  # first offset -> producer id
        self._unreplicated: dict[int, int] = {}  # first offset -> offset of the marker
        self.last_change_offset = NO_OFFSET
        self.deleted_hole_end_offset = 0
        """The end of the last hole below the log start offset. A producer without a later batch may have had batches in it."""
        self.snapshot_end_offset = 0
        """The end of the loaded snapshot. `first_unstable_offset` does not know the transactions whose markers are below it."""

    @property
    def entries(self) -> list[ProducerEntry]:
        """All producers, in the order of their first batches."""
        return list(self._entries.values())

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def oldest_transaction_ms(self) -> int | None:
        """The last record timestamp of the open transaction that has been idle longest, or None if no transaction is open."""
        return min((self._entries[producer_id].last_timestamp for producer_id in self._ongoing.values()), default=None)

    def get(self, producer_id: int) -> ProducerEntry | None:
        return self._entries.get(producer_id)

    def check(self, header: BatchHeader, decisions: Decisions = STANDARD_DECISIONS) -> AppendedBatch | None:
        """Validates a client's batch. Returns None if it may be appended, or the original batch if it is a duplicate.

        Raises `ApiError` for a stale epoch, an out-of-order sequence, or a non-transactional batch inside a transaction. An unknown
        producer may start at any sequence, because its state may have expired (KIP-360). So may a producer without an epoch.
        """
        entry = self._entries.get(header.producer_id)
        if entry is None:
            return None
        is_same_epoch = header.producer_epoch == entry.producer_epoch
        if not is_same_epoch:
            self._check_epoch(entry, header.producer_epoch)
        sequence, last_sequence = header.base_sequence, header.last_sequence
        recent = entry.batches if is_same_epoch else []  # A new epoch starts again at sequence 0.
        verdict = decisions.check_sequence(base_sequence=sequence, last_sequence=last_sequence, recent_batches=recent)
        if verdict == "duplicate" and recent:
            return next((batch for batch in recent if (batch.base_sequence, batch.last_sequence) == (sequence, last_sequence)), recent[-1])
        if verdict == "append" or entry.producer_epoch == NO_PRODUCER_EPOCH or self._may_skip_deleted_hole(recent, sequence):
            if entry.transaction_first_offset != NO_OFFSET and not header.attributes & TRANSACTIONAL_FLAG:
                raise ApiError(
                    ErrorCode.INVALID_TXN_STATE,
                    f"Expected transactional write from producer {header.producer_id}, which has a transaction open here",
                )
            return None
        if is_same_epoch:
            raise ApiError(
                ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
                f"Out of order sequence number for producer {header.producer_id}: {sequence} (incoming seq. number), "
                f"{entry.last_sequence} (current end sequence number)",
            )
        raise ApiError(
            ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
            f"Invalid sequence number for new epoch of producer {header.producer_id}: {header.producer_epoch} (request epoch), "
            f"{sequence} (seq. number), {entry.producer_epoch} (current producer epoch)",
        )

    def _may_skip_deleted_hole(self, recent: Sequence[AppendedBatch], sequence: int) -> bool:
        """Returns whether the batches between a producer's last known one and this sequence number may have been in a deleted hole."""
        return bool(recent) and recent[-1].last_offset < self.deleted_hole_end_offset and sequence > recent[-1].last_sequence

    def check_epoch(self, header: BatchHeader) -> None:
        """Rejects a batch from a producer that a newer epoch has fenced."""
        entry = self._entries.get(header.producer_id)
        if entry is not None:
            self._check_epoch(entry, header.producer_epoch)

    def has_open_transaction(self, producer_id: int, producer_epoch: int) -> bool:
        """Returns whether the producer has an open transaction here with this epoch."""
        entry = self._entries.get(producer_id)
        return entry is not None and entry.transaction_first_offset != NO_OFFSET and entry.producer_epoch == producer_epoch

    def open_transactions(self) -> list[tuple[int, int]]:
        """Returns the (producer id, first offset) of each open transaction, oldest first."""
        return [(producer_id, first_offset) for first_offset, producer_id in self._ongoing.items()] if self._ongoing else []

    def check_marker(self, header: BatchHeader, marker: EndTransactionMarker, *, has_own_epoch: bool = False) -> None:
        """Validates a transaction marker. Raises `ApiError` for a stale producer epoch or coordinator epoch.

        With `has_own_epoch`, each transaction has its own epoch and its marker carries the next one (KIP-890). A marker with the current
        epoch is then a duplicate, and must not end a transaction that has begun since.
        """
        entry = self._entries.get(header.producer_id)
        if entry is None:
            return
        self._check_epoch(entry, header.producer_epoch)
        is_repeated = has_own_epoch and header.producer_epoch == entry.producer_epoch != MARKER_EPOCH
        if is_repeated and entry.transaction_first_offset != NO_OFFSET:
            raise ApiError(
                ErrorCode.INVALID_PRODUCER_EPOCH,
                f"Epoch {header.producer_epoch} of producer {header.producer_id} has an open transaction; its marker needs the next epoch",
            )
        if entry.coordinator_epoch > marker.coordinator_epoch:
            raise ApiError(
                ErrorCode.TRANSACTION_COORDINATOR_FENCED,
                f"Invalid coordinator epoch for producer {header.producer_id}: {marker.coordinator_epoch} (zombie), "
                f"{entry.coordinator_epoch} (current)",
            )

    def appended(self, header: BatchHeader, base_offset: int, last_offset: int) -> None:
        """Updates the state for a data batch that was appended."""
        producer_id = header.producer_id
        entry = self._entries.get(producer_id)
        if entry is None:
            entry = self._entries[producer_id] = ProducerEntry(producer_id, header.producer_epoch)
        elif entry.producer_epoch != header.producer_epoch:
            entry.producer_epoch = header.producer_epoch
            entry.batches.clear()
        delta = header.last_offset_delta
        batches = entry.batches
        batches.append(AppendedBatch((header.base_sequence + delta) & MAX_SEQUENCE, last_offset, delta, header.max_timestamp))
        if len(batches) > KEPT_BATCHES:
            del batches[0]
        entry.last_timestamp = header.max_timestamp
        self.last_change_offset = last_offset
        if header.attributes & TRANSACTIONAL_FLAG:
            if entry.transaction_first_offset == NO_OFFSET:
                entry.transaction_first_offset = base_offset
                self._ongoing[base_offset] = producer_id
        elif entry.transaction_first_offset != NO_OFFSET:  # No leader accepts such a batch, so a corrupt header has opened the transaction.
            self.end_transaction(producer_id, base_offset)

    def marker_appended(self, header: BatchHeader, offset: int, marker: EndTransactionMarker) -> AbortedTransaction | None:
        """Updates the state for a marker that was appended at `offset`. Returns the transaction if the marker aborted one."""
        entry = self._entries.get(header.producer_id)
        if entry is None:
            entry = self._entries[header.producer_id] = ProducerEntry(header.producer_id, header.producer_epoch)
        elif entry.producer_epoch != header.producer_epoch:
            entry.producer_epoch = header.producer_epoch
            entry.batches.clear()
        entry.coordinator_epoch = marker.coordinator_epoch
        entry.last_timestamp = header.max_timestamp
        first_offset = entry.transaction_first_offset
        self.end_transaction(header.producer_id, offset)
        if first_offset == NO_OFFSET or marker.control_type is not ControlType.ABORT:
            return None
        return AbortedTransaction(header.producer_id, first_offset, offset, next(iter(self._ongoing), offset + 1))

    def begin_transaction(self, producer_id: int, first_offset: int) -> None:
        """Opens a transaction whose first batch is in a hole, unless the producer has an open one."""
        self.last_change_offset = max(self.last_change_offset, first_offset)
        entry = self._entries.setdefault(producer_id, ProducerEntry(producer_id, 0))
        if entry.transaction_first_offset == NO_OFFSET:
            entry.transaction_first_offset = first_offset
            self._ongoing[first_offset] = producer_id

    def end_transaction(self, producer_id: int, marker_offset: int) -> None:
        """Ends the open transaction of a producer, if it has one."""
        self.last_change_offset = max(self.last_change_offset, marker_offset)
        entry = self._entries.get(producer_id)
        if entry is not None and entry.transaction_first_offset != NO_OFFSET:
            self._ongoing.pop(entry.transaction_first_offset, None)
            self._unreplicated[entry.transaction_first_offset] = marker_offset
            entry.transaction_first_offset = NO_OFFSET

    def set_open_transactions(self, transactions: Iterable[tuple[int, int]]) -> None:
        """Leaves only the transactions with these (producer id, first offset) open. Any other begins again with its next batch."""
        for producer_id in self._ongoing.values():
            self._entries[producer_id].transaction_first_offset = NO_OFFSET
        self._ongoing = {}
        for producer_id, first_offset in sorted(transactions, key=lambda each: each[1]):
            self.begin_transaction(producer_id, first_offset)

    def first_unstable_offset(self, high_watermark: int) -> int | None:
        """Returns the first offset of the oldest transaction that has no marker below the high watermark, or None."""
        if self._unreplicated:
            self.forget_replicated(high_watermark)
        oldest = next(iter(self._ongoing), None)
        if self._unreplicated:
            undecided = min(self._unreplicated)
            return undecided if oldest is None else min(oldest, undecided)
        return oldest

    def forget_replicated(self, high_watermark: int) -> None:
        """Forgets the completed transactions whose markers are below the high watermark."""
        if self._unreplicated:
            # Build a new dictionary. Iterating over one with deleted keys stays as slow as it was at its largest.
            self._unreplicated = {first: marker for first, marker in self._unreplicated.items() if marker >= high_watermark}

    def expire(self, wall_ms: int, expiration_ms: int) -> int:
        """Removes the producers that have no open transaction and were idle for `expiration_ms`. Returns how many were removed."""
        stale = [
            entry.producer_id
            for entry in self._entries.values()
            if entry.transaction_first_offset == NO_OFFSET and wall_ms - entry.last_timestamp >= expiration_ms
        ]
        for producer_id in stale:
            del self._entries[producer_id]
        return len(stale)

    def recall(self, headers: Sequence[BatchHeader]) -> None:
        """Adds the batches that a snapshot omits. `headers` are the log's batches before the snapshot's offset, in order.

        A batch is added only if it directly precedes the producer's known batches in sequence, up to `KEPT_BATCHES` per producer.
        """
        for header in reversed(headers):
            entry = self._entries.get(header.producer_id)
            if entry is None or not entry.batches or len(entry.batches) >= KEPT_BATCHES or header.producer_epoch != entry.producer_epoch:
                continue
            first = entry.batches[0]
            last_sequence = (header.base_sequence + header.last_offset_delta) & MAX_SEQUENCE
            if header.last_offset < first.base_offset and (last_sequence + 1) & MAX_SEQUENCE == first.base_sequence:
                entry.batches.insert(0, AppendedBatch(last_sequence, header.last_offset, header.last_offset_delta, header.max_timestamp))

    def clear(self) -> None:
        self._entries.clear()
        self._ongoing.clear()
        self._unreplicated.clear()
        self.last_change_offset = NO_OFFSET
        self.deleted_hole_end_offset = self.snapshot_end_offset = 0

    def encode(self) -> bytes:
        """Returns the content of a snapshot file. Like Apache Kafka's, it holds only the last batch of each producer."""
        return _encode(self._entries.values())

    def encode_before(self, offset: int, uncommitted: Iterable[tuple[int, int]]) -> bytes:
        """Returns a snapshot of what is known of the state at `offset`. A truncation can make an earlier batch a producer's last one.

        `uncommitted` has the (producer id, first offset) of each transaction that is open, or was aborted from that offset on.
        """
        entries: dict[int, ProducerEntry] = {}
        for producer_id, entry in self._entries.items():
            if batches := [batch for batch in entry.batches if batch.last_offset < offset]:
                earlier = entries[producer_id] = copy.copy(entry)
                earlier.batches = batches
                earlier.transaction_first_offset = NO_OFFSET
        for producer_id, first_offset in uncommitted:
            if first_offset < offset:  # If its batches are unknown, the producer gets no epoch, and so may continue at any sequence.
                earlier = entries.setdefault(producer_id, ProducerEntry(producer_id, NO_PRODUCER_EPOCH))
                earlier.transaction_first_offset = first_offset
        return _encode(entries.values())

    def load(self, data: bytes, end_offset: int) -> None:
        """Loads the state of the log below `end_offset` from a snapshot file. Raises `CorruptRecord` if the file is corrupt."""
        self.clear()
        if len(data) < _SNAPSHOT_HEADER.size:
            raise CorruptRecord("the producer snapshot is too short")
        version, crc, count = _SNAPSHOT_HEADER.unpack_from(data)
        if version != _SNAPSHOT_VERSION or crc32c(data[6:]) != crc or len(data) != _SNAPSHOT_HEADER.size + count * _SNAPSHOT_ENTRY.size:
            raise CorruptRecord(f"the producer snapshot (version {version}, {count} entries) is damaged")
        for numbers in _SNAPSHOT_ENTRY.iter_unpack(data[_SNAPSHOT_HEADER.size :]):
            producer_id, epoch, last_sequence, last_offset, delta, timestamp, coordinator_epoch, first_offset = numbers
            entry = ProducerEntry(producer_id, epoch)
            if last_offset != NO_OFFSET:
                entry.batches.append(AppendedBatch(last_sequence, last_offset, delta, timestamp))
            entry.last_timestamp = timestamp
            entry.coordinator_epoch = coordinator_epoch
            entry.transaction_first_offset = first_offset
            self._entries[producer_id] = entry
        self.snapshot_end_offset = end_offset if self._entries else 0
        self.last_change_offset = end_offset - 1  # The snapshot does not show whether that offset held a marker.
        for entry in sorted(self._entries.values(), key=lambda entry: entry.transaction_first_offset):
            if entry.transaction_first_offset != NO_OFFSET:
                self._ongoing[entry.transaction_first_offset] = entry.producer_id

    @staticmethod
    def _check_epoch(entry: ProducerEntry, producer_epoch: int) -> None:
        if producer_epoch < entry.producer_epoch:
            raise ApiError(
                ErrorCode.INVALID_PRODUCER_EPOCH,
                f"Epoch of producer {entry.producer_id} is {producer_epoch}, "
                f"which is smaller than the last seen epoch {entry.producer_epoch}",
            )


def _encode(entries: Collection[ProducerEntry]) -> bytes:
    body = bytearray()
    for entry in entries:
        last = entry.batches[-1] if entry.batches else AppendedBatch(NO_SEQUENCE, NO_OFFSET, 0, 0)
        body += _SNAPSHOT_ENTRY.pack(
            entry.producer_id,
            entry.producer_epoch,
            last.last_sequence,
            last.last_offset,
            last.offset_delta,
            entry.last_timestamp,
            entry.coordinator_epoch,
            entry.transaction_first_offset,
        )
    covered = struct.pack(">i", len(entries)) + body
    return struct.pack(">hI", _SNAPSHOT_VERSION, crc32c(covered)) + covered

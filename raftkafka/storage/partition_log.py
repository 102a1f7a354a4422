"""The log of one partition: segments of record batches, plus the leader epochs and producer state derived from them.

Invariants
- Offsets are contiguous except after compaction, and leader epochs never decrease (D12). Batches that violate this are not appended.
- `log_start_offset <= log_end_offset`. Only the last (active) segment is appended to.
- All records below `recovery_point` are durable, so recovery need not scan them.
- After a failed disk operation the state of the files is unknown. The log goes offline and rejects all later operations.
- A read that finds corrupt data fails alone. The log stays online, and `damage/` finds the offsets that it cannot read.
- Records leave the files only through `removal.py`.
- `bounds_row` covers an append before the append returns, and is lowered before a file loses records (see `bounds_file.py`).

Sources: Apache Kafka's file formats; KIP-101 (leader epochs), KIP-98 (producer state), KIP-107 (log start offset).
"""

from __future__ import annotations

import contextlib
import weakref
import zlib
from collections.abc import Callable, Collection, Generator, Sequence

import attrs

from raftkafka.base.disk import Buffer, Disk, FileWrite, write_new_file
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.topic import LogConfig
from raftkafka.decisions.table import STANDARD_DECISIONS
from raftkafka.storage import producer_snapshots
from raftkafka.storage.batches.replicated import Portion, portions
from raftkafka.storage.batches.validation import checked_batch, read_produced_batch
from raftkafka.storage.bounds_file import UNKNOWN_OFFSET, BoundsRow, LogBounds
from raftkafka.storage.checkpoints import COMPACTED_KEYS_FILE, GENERATION_FILE, LEADER_EPOCH_FILE, OFFSET_GAPS_FILE, PARTITION_METADATA_FILE
from raftkafka.storage.cleaner import swap as cleaner_swap
from raftkafka.storage.damage.holes import PLACEHOLDER_SEQUENCE, Hole, shows_hole
from raftkafka.storage.damage.lost_commits import finding_lost_commits
from raftkafka.storage.damage.markers import covering_batches, known_markers, marker_of, pass_deleted_holes, uncommitted_transactions
from raftkafka.storage.damage.snapshots import HoleSnapshots
from raftkafka.storage.damage.state import LogDamage
from raftkafka.storage.flushing import FlushPlan, FlushState
from raftkafka.storage.index import MAX_RELATIVE_OFFSET, OFFSET_ENTRY_BYTES, AbortedTransaction
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.producers import AppendedBatch, AppendOrigin, ProducerStates
from raftkafka.storage.record_batch import (
    CONTROL_FLAG,
    NO_EPOCH,
    NO_TIMESTAMP,
    BatchHeader,
    ControlType,
    EndTransactionMarker,
    batches,
    patch_log_append_time,
    patch_offset_and_epoch,
    read_end_transaction_marker,
    read_header,
)
from raftkafka.storage.recovery import checkpoint as recovery_checkpoint
from raftkafka.storage.recovery.checkpoint import RecoveryCheckpoint
from raftkafka.storage.recovery.producer_replay import end_compacted_transactions, recalled_batches, replaying_producers
from raftkafka.storage.removal import Disposal, Reason, StrayLog, remove_segment, removing_all_segments, rename_for_deletion
from raftkafka.storage.segment import DELETED_SUFFIX, Extent, LogSegment
from raftkafka.storage.segments import SegmentList

NO_TIME = -1


@attrs.define
class AppendResult:
    """The result of an append. `log_append_time_ms` is -1 unless the topic uses LogAppendTime."""

    base_offset: int
    last_offset: int
    log_append_time_ms: int
    duplicate: bool
    size_bytes: int
    log_start_offset: int
    has_producer_id: bool = False
    """Whether the batch that a leader appended has a producer id, so that a retry is recognized as a duplicate."""


@attrs.define
class LogRead:
    """The complete batches of a read. The first may start before the requested offset. The next read continues at `next_offset`."""

    records: Sequence[Buffer]
    size_bytes: int
    next_offset: int


class PartitionLog:
    """A partition's log in one directory. Create or open it with `LogManager` or `log_recovery.opening_log`."""

    def __init__(
        self,
        *,
        disk: Disk,
        directory: str,
        topic: str,
        partition: int,
        topic_id: TopicId,
        config: LogConfig,
        segments: Sequence[LogSegment] = (),
        log_start_offset: int = 0,
        recovery_point: int = 0,
        disabled_rules: Rules = NO_RULES,
    ) -> None:
        self.directory = directory
        self.topic = topic
        self.partition = partition
        self.topic_id = topic_id
        self.key = PartitionKey(topic_id, partition)
        self.config = config
        self.is_configured = False
        """Whether `config` is the topic's own. Until the metadata is known it is the broker default, which may retain less."""
        self.producers = ProducerStates()
        # A strong reference would form a cycle, and a deleted log would then wait for the garbage collector.
        this_log = weakref.proxy(self)
        self.epochs = LeaderEpochCache(lambda: this_log.log_end_offset)
        self.offline_reason: str | None = None
        self.is_corrupt = False
        """Whether the log is offline because a change found invalid data, rather than because of a disk error or a shutdown."""
        self.knows_files = True
        """False for the offline placeholder of a log that failed to open."""
        self.bounds_row = BoundsRow()
        self.has_gaps = disk.exists(f"{directory}/{OFFSET_GAPS_FILE}")
        """Whether the log may have offset gaps, because it or a leader's log was compacted."""
        self.on_flush_wanted: Callable[[PartitionLog], None] | None = None
        """Called when the log needs a flush soon: after a segment roll, or because of `flush.messages` or `flush.ms`."""
        self.on_flushed: Callable[[PartitionLog], None] | None = None
        """Called when a flush completes. `recovery_point` may have advanced."""
        self.on_offset_lowered: Callable[[PartitionLog, bool], None] | None = None
        """Called when a truncation may lower a checkpointed offset, so that the checkpoint is durable before new records reuse the offsets.

        The flag says whether the cleaner's offset or the log start offset is lower, and not only the recovery point or the log end offset.
        """
        self._retired: list[LogSegment] = []
        self.on_disk_failure: Callable[[PartitionLog], None] | None = None
        """Called when a failed disk operation has taken the log offline."""
        self.on_corruption: Callable[[PartitionLog], None] | None = None
        """Called when any other failure has taken the log offline."""
        self.decisions = STANDARD_DECISIONS
        self._unsafe_hide_damage = Rule.REPORT_OFFLINE_REPLICAS in disabled_rules
        self._unsafe_keep_max_timestamp = Rule.SET_MAX_TIMESTAMP in disabled_rules
        self._unsafe_skip_producer_state = Rule.REPLICATE_PRODUCER_STATE in disabled_rules
        self._disk = disk
        self._writes: tuple[FileWrite, ...] = ()
        self._is_closed = False
        self._has_changed = True
        """Whether the active segment's files may lack data that a startup after a clean shutdown needs."""
        self._recall_before: int | None = None
        """The end offset of the loaded producer snapshot, until the batches that it omits have been looked up. Otherwise None."""
        self._segments = SegmentList(segments or [LogSegment(disk, directory, log_start_offset)])
        self.damage = LogDamage(disk, directory, self._segments)
        self.log_start_offset = log_start_offset
        """The first readable offset. Only this class may change it."""
        self.deleted_end_offset = log_start_offset
        """The offset below which retention or DeleteRecords has deleted the records, so that followers may delete them too.

        It is below the log start offset if an operator has removed the oldest segments, on this broker or on the leader.
        """
        self.log_end_offset = max(self._segments.active.next_offset, log_start_offset)
        """The offset of the next record. Only this class may change it."""
        self.restart_count = 0
        """How often this object has removed all its records and started anew."""
        self.clean_end_offset = 0
        """The offset below which the log has been compacted, or 0 if it has not been or this is unknown."""
        self._flush = FlushState(min(recovery_point, self.log_end_offset))
        self._cached_checkpoint_offset: int | None = None
        """The cached value of `_checkpoint_offset`, or None before its first use."""
        self._bytes_since_checkpoint = 0
        """The bytes appended since the last recovery checkpoint, plus a fixed scan cost per batch."""

    def configure(self, config: LogConfig) -> None:
        """Applies the topic's config."""
        is_cleanable = config.compact and not (self.is_configured and self.config.compact)
        self.config = config
        self.is_configured = True
        if is_cleanable and len(self._segments) > 1:
            self._want_flush()

    def mark_clean(self) -> None:
        """Marks the whole log as durable and unchanged, because the previous process shut down cleanly."""
        self._has_changed = False
        self._flush = FlushState(self.log_end_offset)

    def set_durable_before(self, offset: int) -> None:
        """Resets the recovery point to `offset`. Later records may exist only under file names that a power failure could revert."""
        self._has_changed = True
        self._flush = FlushState(min(offset, self.log_end_offset))
        self._flush.appended(self.config)

    def inherit_producers(self, source: PartitionLog) -> None:
        """Gives an empty copy the batches and the transactions that began before it, because a replay would not find them."""
        offset = self.log_end_offset
        uncommitted = uncommitted_transactions(source.aborted_transactions(offset, offset + 1), source.producers)
        snapshot = source.producers.encode_before(offset, uncommitted)
        with _OfflineOnFailure(self):
            producer_snapshots.restore(self._disk, self.directory, snapshot, offset)
        self.producers.load(snapshot, offset)

    def take_over(self, other: PartitionLog) -> None:
        """Takes over from a log with the same records, and copies the state that cannot be derived from the records alone."""
        self.config, self.is_configured = other.config, other.is_configured
        self.epochs.clear()
        self.epochs.extend(other.epochs.entries)
        self.producers = other.producers
        self.deleted_end_offset = other.deleted_end_offset
        self.damage.set_restored(other.damage.is_restored)
        self.damage.is_unconfirmed = other.damage.is_unconfirmed
        self._recall_before = other._recall_before
        self.note_compacted_keys(other.compacted_keys_end_offset())

    def failed(self, error: Exception) -> None:
        """Takes the log offline, because the content of its files is now unknown."""
        self.offline_reason = str(error)
        if isinstance(error, DiskError):
            if self.on_disk_failure is not None:
                self.on_disk_failure(self)
        elif not self.is_corrupt:
            self.is_corrupt = True
            if self.on_corruption is not None:
                self.on_corruption(self)

    def found_damage(self, reason: str) -> None:
        """Requests an examination of the whole log, because a read has found corrupt data."""
        if self._unsafe_hide_damage:
            self.failed(CorruptRecord(reason))
        else:
            self.damage.suspect(reason)

    def indexes_rebuilt(self) -> None:
        """Makes the next flush cover every segment, because a scan has replaced their indexes."""
        self._remove_checkpoint()
        self._has_changed = True
        self._flush.rolled(0)
        self._want_flush()

    # State.

    @property
    def recovery_point(self) -> int:
        """The offset below which all records are durable."""
        return self._flush.recovery_point

    @property
    def size_bytes(self) -> int:
        return self._segments.size_bytes

    @property
    def segments(self) -> SegmentList:
        """The segments, oldest first. The last is the active segment."""
        return self._segments

    @property
    def bounds(self) -> LogBounds:
        """The offsets and sizes that the next process must find."""
        sealed_end_offset = self._segments.active.base_offset
        sealed_bytes = self._segments.bytes_between(start_offset=self.log_start_offset, end_offset=sealed_end_offset)
        oldest = self._retired[0] if self._retired else self._segments[0]
        # If all files are missing, the one that contains the log start offset may return, and must not seem to be a restored one.
        has_lost_all_files = self.damage.expected_end_offset > self.log_end_offset == self.deleted_end_offset
        knows_files = self.knows_files and not has_lost_all_files
        return LogBounds(
            min_start_offset=self.deleted_end_offset if knows_files else self.log_start_offset,
            end_offset=self.damage.expected_end_offset or self.log_end_offset,
            sealed_end_offset=sealed_end_offset,
            sealed_bytes=sealed_bytes,
            index_checksum=self._segments.index_checksum(self.log_start_offset),
            first_file_offset=oldest.base_offset if knows_files else UNKNOWN_OFFSET,
            last_epoch=self.damage.expected_last_epoch if self.damage.expected_end_offset else max(self.last_record_epoch, 0),
        )

    @property
    def last_record_epoch(self) -> int:
        """The leader epoch of the last record. It is -1 if the log is empty or knows no epochs."""
        return self.epochs.epoch_at(self.log_end_offset - 1) if self.log_start_offset < self.log_end_offset else NO_EPOCH

    @property
    def must_be_recovered(self) -> bool:
        """Whether the log has failed to open or is corrupt. The next process scans it, and does not count it as complete."""
        return self.is_corrupt or not self.knows_files

    @property
    def needs_close(self) -> bool:
        """Whether a clean shutdown has anything to write or flush. An empty or unchanged log needs no work."""
        return self.log_end_offset > 0 and (self._has_changed or self.epochs.file_is_stale)

    def first_batch_offset(self) -> int:
        """Returns the base offset of the batch that contains the log start offset."""
        segment = self._segments.at(self.log_start_offset)
        if segment.next_offset <= self.log_start_offset:
            return self.log_start_offset
        with _DamagedOnFailure(self):
            return min(segment.find(self.log_start_offset)[1], self.log_start_offset)

    def last_deleted_epoch(self) -> int:
        """Returns the leader epoch of the batch before the log start offset, or -1 if no segment has that batch any more."""
        offset = self.log_start_offset - 1
        if offset < self._segments[0].base_offset:
            return NO_EPOCH
        with _DamagedOnFailure(self):
            header = self._segments.at(offset).header_of(offset)
        return NO_EPOCH if header is None else header.partition_leader_epoch

    @property
    def may_be_compacted(self) -> bool:
        """Whether compaction may have removed records from this log, or from another replica of its partition."""
        return self.config.compact or self.has_gaps

    def latest_epoch(self) -> int:
        """Returns the last assigned leader epoch, or -1."""
        return self.epochs.latest_epoch

    # Appending.

    def append_as_leader(
        self,
        records: Buffer,
        *,
        leader_epoch: int,
        wall_ms: int,
        origin: AppendOrigin = AppendOrigin.CLIENT,
        has_own_epoch: bool = False,
    ) -> AppendResult:
        """Appends the single batch in `records` and assigns its offsets. The batch is patched in place if `records` is writable.

        `has_own_epoch` applies only to transaction markers. See `ProducerStates.check_marker`.

        Raises `ApiError` if the batch is corrupt, too large, out of sequence or has an invalid timestamp. A duplicate is not appended
        again: the result has the offsets of the original, with `duplicate` set.
        """
        self._check_online()
        config = self.config
        header = read_produced_batch(records, config, origin)
        name = f"{self.topic}-{self.partition}"
        checked = checked_batch(
            records, header, config, origin, wall_ms=wall_ms, partition_name=name, unsafe_keep_max_timestamp=self._unsafe_keep_max_timestamp
        )
        if checked is not records:
            records = checked
            header = read_header(records)
        marker: EndTransactionMarker | None = None
        if header.producer_id >= 0:
            if origin is AppendOrigin.CLIENT:
                if self.damage.holes and (offset := self.damage.offset_of_corrupt_copy(header)) is not None:
                    raise _unreadable_first_copy(offset)
                known = self._checked(header)
                if known is not None:
                    return self._duplicate(known, len(records))
            elif header.attributes & CONTROL_FLAG:
                marker = read_end_transaction_marker(records)
                if marker is not None:
                    self.producers.check_marker(header, marker, has_own_epoch=has_own_epoch)
            else:
                self.producers.check_epoch(header)
        if isinstance(records, bytes) or (isinstance(records, memoryview) and records.readonly):
            records = bytearray(records)
        log_append_time = config.uses_append_time
        if log_append_time:
            patch_log_append_time(records, 0, wall_ms=wall_ms)
            header = read_header(records)
        base_offset = self.log_end_offset
        last_offset = base_offset + header.last_offset_delta
        patch_offset_and_epoch(records, 0, base_offset=base_offset, leader_epoch=leader_epoch)
        extent = Extent(base_offset, last_offset, len(records), header.max_timestamp)
        try:
            self._write(records, (extent,))
            self.bounds_row.words[self.bounds_row.last_epoch_index] = leader_epoch
            if leader_epoch != self.epochs.latest_epoch:
                self.epochs.assign(leader_epoch, base_offset)
            if header.producer_id >= 0:
                self._note_producer(header, base_offset, marker)
        except ApiError:
            raise
        except Exception as error:
            self.failed(error)  # The batch may be half written, or the epochs and producer state may not match the log.
            raise
        append_ms = wall_ms if log_append_time else NO_TIME
        return AppendResult(base_offset, last_offset, append_ms, False, extent.size_bytes, self.log_start_offset, header.producer_id >= 0)

    def append_as_follower(self, records: Buffer) -> AppendResult:
        """Appends batches with the offsets and leader epochs that the leader assigned. A partial last batch is ignored.

        Raises `CorruptRecord` if a batch is corrupt, overlaps the log or has an older epoch. The batches before it are still appended.
        """
        self._check_online()
        first_offset = self.log_end_offset
        segment_bytes = self.config.segment_bytes
        size_bytes = 0
        for portion in portions(
            memoryview(records),
            next_offset=first_offset,
            epoch=self.epochs.latest_epoch,
            room_bytes=segment_bytes - self._segments.active.size_bytes,
            segment_bytes=segment_bytes,
        ):
            try:
                self._write_replicated(portion)
            except ApiError:
                raise
            except Exception as error:
                self.failed(error)
                raise
            size_bytes += len(portion.data)
        if first_offset == self.log_start_offset:  # The row of an empty log has no leader epoch.
            self.bounds_row.write(self.bounds)
        return AppendResult(first_offset, self.log_end_offset - 1, NO_TIME, False, size_bytes, self.log_start_offset)

    def append_hole(self, records: Buffer, uncommitted: Collection[tuple[int, int]]) -> None:
        """Continues the log after a hole of the leader, which is then a hole here too. `records` come from the leader's `read_empty`.

        They cover the leader's whole hole, of which this log may have the beginning. With the leader's `uncommitted_transactions`, this
        log knows all that the leader knows of the hole, and can describe it to another follower.
        """
        self._check_online()
        self.roll()
        missing = self._segments.active
        with _OfflineOnFailure(self):
            missing.create_file()  # If this is the first segment, the log would otherwise seem to start later.
            found = self._skip_known_part(records)
            for position, header in found:
                self._note_replicated(records, [(position, header)])
                if (header.producer_id, header.base_offset) in uncommitted:
                    self.producers.begin_transaction(header.producer_id, header.base_offset)
            end_offset = found[-1][1].next_offset
            hole = Hole(start_offset=self.log_end_offset, end_offset=end_offset)
            missing.reindex([], [hole], end_offset=end_offset)
            self.log_end_offset = end_offset
        self._roll_after_hole()
        self._update_holes()
        if any(header.is_control for _, header in batches(records)):  # Otherwise the hole ends no transaction, which saves a walk.
            with _DamagedOnFailure(self):
                run_to_completion(self.deriving_lost_commits())

    def _skip_known_part(self, records: Buffer) -> list[tuple[int, BatchHeader]]:
        """Returns the batches of a hole that are beyond this log. The markers among the others still end transactions from before it."""
        found = list(batches(records))
        hole_start_offset = found[0][1].base_offset
        older = {producer_id for producer_id, first_offset in self.producers.open_transactions() if first_offset < hole_start_offset}
        for _, header in found:
            if header.is_control and header.base_offset < self.log_end_offset and header.producer_id in older:
                self.producers.end_transaction(header.producer_id, self.log_end_offset)
        return [(position, header) for position, header in found if header.next_offset > self.log_end_offset]

    def roll(self) -> None:
        """Starts a new segment, unless the active segment is empty."""
        if self._segments.active.size_bytes:
            self._roll_at(self.log_end_offset)

    def _roll_after_hole(self) -> None:
        """Starts a new segment at the end of a hole. The name of its file tells the next startup where that hole ends."""
        self._roll_at(self.log_end_offset)
        with _OfflineOnFailure(self):
            self._segments.active.create_file()

    def _roll_at(self, base_offset: int) -> None:
        sealed = self._segments.active
        self._has_changed = True
        with _OfflineOnFailure(self):
            sealed.write_indexes(closing=True)
            self._write_snapshot(self.log_end_offset)
            self._segments.add(LogSegment(self._disk, self.directory, base_offset))
        self.bounds_row.write(self.bounds)
        self._flush.rolled(sealed.base_offset)
        self._want_flush()

    # Reading.

    def read(
        self, start_offset: int, *, max_bytes: int, end_offset: int | None = None, at_least_one_batch: bool = True, verify_all: bool = False
    ) -> LogRead:
        """Reads complete batches, from the one that contains `start_offset` up to but excluding the one that contains `end_offset`.

        Returns at most `max_bytes`, or one larger batch if `at_least_one_batch` is set. All batches come from one segment, and the caller
        continues at `next_offset`. Raises OFFSET_OUT_OF_RANGE if `start_offset` is outside the log.

        A read ends before a hole. In a hole it raises KAFKA_STORAGE_ERROR, unless an operator has accepted the loss of those records.
        `verify_all` also verifies the batches that this process has written. That costs CPU time, so a reader at the log's end omits it.
        """
        if not self.log_start_offset <= start_offset <= self.log_end_offset:
            raise ApiError(
                ErrorCode.OFFSET_OUT_OF_RANGE,
                f"Offset {start_offset} of {self.topic}-{self.partition} is not in [{self.log_start_offset}, {self.log_end_offset}]",
            )
        end = self.log_end_offset if end_offset is None or end_offset > self.log_end_offset else end_offset
        if start_offset >= end:
            return LogRead((), 0, start_offset)
        self._check_online()
        segment = self._segments.active
        if start_offset < segment.base_offset:
            segment = self._segments.at(start_offset)
        for hole in self.damage.holes:
            if start_offset < hole.start_offset:
                end = min(end, hole.start_offset)
            elif start_offset < hole.end_offset:
                if not self.damage.is_accepted(hole):
                    raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"{self.topic}-{self.partition} cannot read the offsets {hole}")
                return self.read_empty(hole, start_offset, end_offset=end)
        try:
            data, next_offset = segment.read(
                start_offset, self.epochs, end_offset=end, max_bytes=max_bytes, at_least_one_batch=at_least_one_batch, verify_all=verify_all
            )
        except (DiskError, CorruptRecord):  # Entering the context only here saves three calls per fetch.
            with _DamagedOnFailure(self):
                raise
        if not data:
            return LogRead((), 0, start_offset)
        return LogRead((data,), len(data), next_offset)

    def read_empty(self, hole: Hole, start_offset: int, *, end_offset: int) -> LogRead:
        """Returns batches without records, with which a reader passes a hole."""
        end_offset = min(end_offset, hole.end_offset)
        kinds = {offset: (producer_id, ControlType.COMMIT) for offset, producer_id in self.damage.lost_commits.items()}
        kinds |= known_markers(self.aborted_transactions(hole.start_offset, hole.end_offset), self.producers)
        markers = {offset: marker_of(*kind, self.producers) for offset, kind in kinds.items() if start_offset <= offset < end_offset}
        data = covering_batches(markers, self.epochs, start_offset=start_offset, end_offset=end_offset)
        return LogRead((data,), len(data), end_offset)

    def read_unchecked(self, header: BatchHeader, position: int) -> LogRead:
        """Returns a batch of a hole as it is stored."""
        with _OfflineOnFailure(self):
            data = self._segments.at(header.base_offset).read_batch(position, header)
        return LogRead((data,), len(data), header.next_offset)

    def verify_batch(self, offset: int) -> None:
        """Requests an examination and raises KAFKA_STORAGE_ERROR if the batch at `offset` is corrupt. `read` may not notice that."""
        if not self.log_start_offset <= offset < self.log_end_offset or self.damage.hole_at(offset) is not None:
            return
        with _DamagedOnFailure(self):
            self._segments.at(offset).verify_batch(offset, self.epochs, may_have_gaps=self.has_gaps)

    def offset_for_timestamp(self, timestamp: int) -> tuple[int, int] | None:
        """Returns the (timestamp, offset) of the first record whose timestamp is at least `timestamp`, or None."""
        self._check_online()
        with _DamagedOnFailure(self):
            return self._segments.offset_for_timestamp(timestamp, self.log_start_offset)

    def offset_of_max_timestamp(self) -> tuple[int, int] | None:
        """Returns the (timestamp, offset) of the first record with the max timestamp, or None if the log is empty."""
        self._check_online()
        with _DamagedOnFailure(self):
            return self._segments.offset_of_max_timestamp(self.log_start_offset)

    def last_stable_offset(self, high_watermark: int) -> int:
        """Returns the offset (exclusive) up to which a `read_committed` consumer may read (D17)."""
        unstable = self.producers.first_unstable_offset(high_watermark)
        return high_watermark if unstable is None else min(max(unstable, self.log_start_offset), high_watermark)

    def aborted_transactions(self, start_offset: int, end_offset: int) -> list[AbortedTransaction]:
        """Returns the aborted transactions that have records in [start_offset, end_offset)."""
        found: list[AbortedTransaction] = []
        for segment in self._segments.from_offset(start_offset):
            index = segment.transaction_index
            if index.entries:
                found += index.overlapping(start_offset, end_offset)
                if index.is_stable_to(end_offset):
                    break
        return found

    # Truncation and deletion.

    def new_stray_log(self, why: str, observe: Callable[[ObservedEvent], None]) -> StrayLog:
        """Returns a place for records that must leave this log, although there is no reason to delete them."""
        return StrayLog(self._disk, self.directory, why=why, observe=observe)

    def truncate_to(self, offset: int, disposal: Disposal) -> bool:
        """Removes all records at or above `offset`, including the whole batch that contains it. Returns whether anything was removed."""
        self._check_online()
        self._has_changed = True
        if offset >= self.log_end_offset:
            self.epochs.truncate_from_end(offset)  # Also drops an epoch without records, which the next leader's log does not have.
            return False
        # After an ordinary divergence, the deleted batches still count for the producer state, because a producer may retry one.
        keeps_deleted_batches = disposal is Reason.DIVERGENCE and self.log_start_offset > 0
        lowest_end_offset = self.log_start_offset if keeps_deleted_batches else self.log_start_offset + 1
        if offset < lowest_end_offset:
            self.truncate_fully_and_start_at(offset, disposal)
            return True
        with _OfflineOnFailure(self):
            run_to_completion(self._hole_snapshots().writing_before_truncation(offset))
        if offset < self._checkpoint_offset:
            self._remove_checkpoint()
        self._lower_recovery_point(max(segment.base_offset for segment in self._segments if segment.base_offset <= offset))
        self.bounds_row.write(LogBounds(min_start_offset=self.log_start_offset))
        with _OfflineOnFailure(self):
            end_offset = self._segments.truncate_to(self._disk, offset, disposal)
            if end_offset < lowest_end_offset:  # The removed batch contained the log start offset.
                self.truncate_fully_and_start_at(self.log_start_offset, disposal)
                return True
            self.log_end_offset = end_offset
            self.bounds_row.write(self.bounds)
            self.epochs.truncate_from_end(self.log_end_offset)
            producer_snapshots.delete_after(self._disk, self.directory, self.log_end_offset)
            if self.producers.last_change_offset >= self.log_end_offset:
                self.reload_producers()
        self._lower_checkpoints(False)
        self._update_holes()
        self._flush.truncated(self._segments.active.base_offset)
        if any(hole.end_offset == end_offset for hole in self._segments.active.holes):
            self._roll_after_hole()
        self._want_flush()
        with _DamagedOnFailure(self):  # A removed marker or hole may have stood in for a commit marker that an earlier hole has lost.
            run_to_completion(self.deriving_lost_commits())
        return True

    def truncate_fully_and_start_at(self, offset: int, disposal: Disposal) -> None:
        """Removes all records, and restarts the empty log at `offset`."""
        self._check_online()
        self._has_changed = True
        self.restart_count += 1
        self._remove_checkpoint()
        self._lower_recovery_point(0)
        self.bounds_row.write(LogBounds(min_start_offset=max(offset, self.log_start_offset)))
        # A crash may leave expired records behind, because the next fetch removes them again. That saves three fsyncs.
        may_leave_rest = disposal is Reason.RETENTION or not self.size_bytes
        with _OfflineOnFailure(self):
            self.remove_retired(below_offset=self.log_start_offset, overlapping=disposal)  # The new segment may have one of their names.
            self.log_start_offset = self.log_end_offset = offset
            reuses_deleted_offsets = offset < self.deleted_end_offset
            self.deleted_end_offset = min(self.deleted_end_offset, offset)
            with contextlib.nullcontext() if may_leave_rest else removing_all_segments(self._disk, self.directory):
                self.damage.set_restored(False)
                self._segments.replace_all(self._disk, LogSegment(self._disk, self.directory, offset), disposal)
            self._segments.active.create_file()  # The file name tells the next startup where the log begins.
            self.bounds_row.write(self.bounds)
            self.epochs.clear()
            self.producers.clear()
            producer_snapshots.delete_all(self._disk, self.directory)
            self._forget_compacted_keys()
        self._lower_checkpoints(reuses_deleted_offsets)  # After a power failure, the former start offset would delete the new records.
        self._update_holes()
        self._flush.truncated(offset)
        self._want_flush()

    def advance_log_start(self, offset: int) -> bool:
        """Deletes the records below `offset`, for retention, for DeleteRecords or to follow the leader. Returns whether that is news.

        Raises OFFSET_OUT_OF_RANGE if `offset` is past the log end.
        """
        if offset > self.log_end_offset:
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, f"Cannot start the log at {offset}: it ends at {self.log_end_offset}")
        if offset <= self.deleted_end_offset:
            return False
        self.deleted_end_offset = offset
        self.log_start_offset = max(self.log_start_offset, offset)
        with _OfflineOnFailure(self):
            self.damage.set_restored(False)
        self.bounds_row.write(self.bounds)
        self.epochs.truncate_from_start(offset)
        self._update_holes()
        return True

    def retention(self, wall_ms: int, high_watermark: int) -> int:
        """Removes the oldest segments that have expired by age, by size or by the log start offset. Returns how many were removed.

        Only segments below the high watermark are removed. Their files stay until `remove_retired` renames them for deletion. Call it only
        after the new log start offset is durably checkpointed: a power failure may undo any of those renames, and the next startup needs
        the checkpoint to tell which segments are valid.

        Does nothing until the topic's config is known, because the topic may have a longer retention or be compacted.
        """
        self._check_online()
        if not self.is_configured:
            return 0
        count = self._segments.expired(
            self.config,
            wall_ms=wall_ms,
            high_watermark=high_watermark,
            log_start_offset=self.log_start_offset,
            holes=self.damage.unaccepted_holes,
        )
        if count == 0:
            return 0
        self.recall_batches()  # Look the batches up before their segments are removed.
        with _OfflineOnFailure(self):
            if count == len(self._segments):
                self.roll()
            if not self._segments[count].size_bytes:  # Only its file tells the next startup where the log or a hole begins.
                self._segments[count].create_file()
            self.advance_log_start(self._segments[count].base_offset)
            for index in range(count):
                producer_snapshots.delete(self._disk, self.directory, self._segments[index].base_offset)
            self._retired += self._segments.take_first(count)
        return count

    def remove_retired(self, *, below_offset: int, overlapping: Disposal = Reason.RETENTION) -> list[str]:
        """Renames the files of the segments below an offset that retention removed. Returns their paths, for later deletion.

        `overlapping` says what happens to a segment that also has records from the log start offset on.
        """
        retired = [segment for segment in self._retired if segment.next_offset <= below_offset]
        del self._retired[: len(retired)]
        if not retired:
            return []
        self._has_changed = True  # A graceful shutdown must make the renames durable. Otherwise the files would seem to be restored.
        with _OfflineOnFailure(self):
            for segment in retired:
                if segment.holes and segment.reaches_past(self.log_start_offset):
                    remove_segment(self._disk, segment, overlapping)
                segment.close()
            # Each `.log` file is renamed first, because startup treats index files without one as leftovers of a deletion.
            paths = [path for segment in retired for path in segment.paths if self._disk.exists(path)]
            for path in paths:
                rename_for_deletion(self._disk, path, path + DELETED_SUFFIX, Reason.RETENTION)
        self.bounds_row.write(self.bounds)
        return [path + DELETED_SUFFIX for path in paths]

    def _update_holes(self) -> None:
        with _OfflineOnFailure(self):
            self.damage.update(start_offset=self.log_start_offset, end_offset=self.log_end_offset)
        pass_deleted_holes(self._segments, self.producers, self.log_start_offset)

    def _lower_recovery_point(self, offset: int) -> None:
        """Lowers the recovery point before a truncation. Otherwise recovery would trust rewritten data that is not durable.

        The checkpoints are durably replaced before the segment files change. That includes the cleaner's, because the records that
        replace the removed ones may not be compacted.
        """
        was_compacted = self.clean_end_offset > offset
        self.clean_end_offset = min(self.clean_end_offset, offset)
        if self.recovery_point > offset or was_compacted:
            self._flush.truncated(offset)
            self._lower_checkpoints(was_compacted)

    def _lower_checkpoints(self, has_other_lower_offset: bool) -> None:
        """Calls `on_offset_lowered`."""
        if self.on_offset_lowered is not None:
            with _OfflineOnFailure(self):
                self.on_offset_lowered(self, has_other_lower_offset)

    def note_gaps(self) -> None:
        """Records that the log may have offset gaps, so that recovery does not treat a gap as corruption."""
        if not self.has_gaps:
            with _OfflineOnFailure(self):
                write_new_file(self._disk, f"{self.directory}/{OFFSET_GAPS_FILE}", b"")
            self.has_gaps = True

    def note_compacted_keys(self, end_offset: int) -> None:
        """Records that the cleaner is about to remove records because of later ones below this offset."""
        if end_offset > self.compacted_keys_end_offset():
            with _OfflineOnFailure(self):
                write_new_file(self._disk, f"{self.directory}/{COMPACTED_KEYS_FILE}", b"%d" % end_offset)

    def compacted_keys_end_offset(self) -> int:
        """Returns the highest offset that `note_compacted_keys` has recorded, or 0 if this log cannot have had that offset."""
        path = f"{self.directory}/{COMPACTED_KEYS_FILE}"
        with _OfflineOnFailure(self):
            text = self._disk.read_file(path) if self._disk.exists(path) else b""
        is_valid = text.isdigit() and len(text) <= len(str(self.log_end_offset)) and int(text) <= self.log_end_offset
        return int(text) if is_valid else 0

    def _forget_compacted_keys(self) -> None:
        self._disk.delete(f"{self.directory}/{COMPACTED_KEYS_FILE}")

    def swap_in(self, old: Sequence[LogSegment]) -> LogSegment:
        """Replaces these adjacent segments with their cleaned segment. Its files must be complete and durable."""
        self._check_online()
        if self._checkpoint_offset <= old[-1].next_offset:
            self._remove_checkpoint()
        self.note_gaps()
        self.bounds_row.write(self.bounds.without_files())
        with _OfflineOnFailure(self):
            cleaned = cleaner_swap.swap_in(self._disk, self.directory, old)
            self._segments.replace(old, cleaned)
            self.bounds_row.write(self.bounds)
            for segment in old[1:]:
                producer_snapshots.delete(self._disk, self.directory, segment.base_offset)
        self._update_holes()
        return cleaned

    # Durability.

    def take_due_flush(self, now_ms: int) -> FlushPlan | None:
        """Returns the flush that is due now, or None. Report its completion with `flushed`."""
        if self.offline_reason is not None:
            return None
        if self._flush.limit_reached(self.config, now_ms, self.log_end_offset):
            return self.plan_flush(self.log_end_offset)
        if self._flush.boundary_moved:
            return self.plan_flush(self._segments.active.base_offset)
        if self._flush.identity_needs_flush:
            self._flush.identity_needs_flush = False
            return FlushPlan(end_offset=self.recovery_point, syncs=self._identity_paths)
        return None

    def plan_flush(self, end_offset: int) -> FlushPlan:
        """Returns the files to fsync so that all records below `end_offset` are durable. The flush must also include `take_writes`."""
        syncs = [] if self._flush.is_identity_durable else list(self._identity_paths)
        if self.has_gaps:
            syncs.append(f"{self.directory}/{OFFSET_GAPS_FILE}")
        changed_from = min(self.recovery_point, self._flush.changed_from)
        # A retired segment is part of the log again if the power fails before the new log start offset is durable.
        retired = [segment for segment in self._retired if segment.next_offset > changed_from]
        with _OfflineOnFailure(self):
            for segment in (*retired, *self._segments.from_offset(changed_from)):
                if segment is self._segments.active and not self._is_closed:  # Its indexes are needed only after a clean shutdown.
                    syncs.append(segment.log_path)
                    if segment.transaction_index.entries:  # after a roll at the recovery point, recovery does not rebuild this index
                        syncs.append(segment.transaction_index.path)
                elif segment.base_offset < end_offset or segment is self._segments.active:
                    segment.write_indexes(closing=False)
                    syncs += [path for path in segment.paths if self._disk.exists(path)]
            # `close` rewrites the snapshot at the log end offset, which may be the recovery point.
            last_durable_snapshot = changed_from - 1 if self._is_closed else changed_from
            syncs += producer_snapshots.paths_after(self._disk, self.directory, last_durable_snapshot)
        if self.epochs.file_is_stale:
            self._writes = (FileWrite(f"{self.directory}/{LEADER_EPOCH_FILE}", self.epochs.encode(), skip_if_directory_missing=True),)
        self._flush.planned(end_offset)
        return FlushPlan(end_offset=end_offset, syncs=tuple(syncs))

    def take_writes(self) -> tuple[FileWrite, ...]:
        """Returns and clears the small file writes that belong to the last planned flush."""
        writes, self._writes = self._writes, ()
        return writes

    def flushed(self, end_offset: int) -> None:
        """Records that the records below `end_offset` are durable, unless they were truncated during the flush."""
        self._flush.flushed(end_offset)
        if self.on_flushed is not None:
            self.on_flushed(self)

    def flush_deadline_ms(self) -> int:
        """Returns when `take_due_flush` must be called next, or the far future if nothing is pending."""
        return self._flush.deadline_ms(self.config, self.log_end_offset) if self.offline_reason is None else NEVER_MS

    def close(self) -> None:
        """Writes the indexes and a producer snapshot, so that the next startup need not scan, and closes the files."""
        if self.offline_reason is None:
            with _OfflineOnFailure(self):
                for segment in self._segments:
                    if segment.size_bytes:
                        segment.write_indexes(closing=True)
                if self.log_end_offset > 0:
                    self._write_snapshot(self.log_end_offset)
                    kept_offsets = {segment.base_offset for segment in self._segments} | {hole.end_offset for hole in self.damage.holes}
                    producer_snapshots.delete_stray(self._disk, self.directory, kept_offsets)
        self.close_files()
        self._is_closed = True

    def close_files(self) -> None:
        """Closes the segment files without writing anything."""
        for segment in self._segments:
            segment.close()

    def reload_producers(self) -> None:
        """Runs `reloading_producers` synchronously."""
        run_to_completion(self.reloading_producers())

    def reloading_producers(self, *, rebuild_index_from: int | None = None, end_offset: int | None = None) -> Generator[int, None, None]:
        """Rebuilds the producer state in steps, from the newest snapshot and the batches after it.

        Batches below the log start offset count if they are still on disk, because their producers may retry them (KIP-360). See
        `replaying_producers` for the parameters.
        """
        self.producers.clear()
        if self._unsafe_skip_producer_state:
            return
        first_offset = min(self._segments[0].base_offset, self.log_start_offset)
        start_offset = producer_snapshots.load_newest(self._disk, self.directory, self.producers, first_offset, self.log_end_offset)
        self._recall_before = start_offset if len(self.producers) else None
        yield from replaying_producers(
            self._segments,
            self.producers,
            start_offset,
            end_offset=end_offset,
            rebuild_index_from=rebuild_index_from,
            write_snapshot=self._write_snapshot,
        )
        pass_deleted_holes(self._segments, self.producers, self.log_start_offset)
        if self.has_gaps:
            end_compacted_transactions(self._segments, self.producers)

    def deriving_lost_commits(self) -> Generator[int, None, None]:
        """Finds the commit markers that were in the holes, and writes the snapshots that prove them. Call it when the holes change."""
        snapshots = self._hole_snapshots()
        self.damage.lost_commits = yield from finding_lost_commits(self._segments, self.producers, snapshots)
        yield from snapshots.writing_at_hole_ends()

    def _hole_snapshots(self) -> HoleSnapshots:
        """Returns the producer snapshots at the present holes."""
        return HoleSnapshots(
            disk=self._disk, directory=self.directory, segments=self._segments, producers=self.producers, holes=self.damage.holes
        )

    def _write_snapshot(self, end_offset: int) -> None:
        producer_snapshots.write(self._disk, self.directory, self.producers, end_offset)

    def _checked(self, header: BatchHeader) -> AppendedBatch | None:
        """Calls `ProducerStates.check`. Before rejecting a sequence number, it looks up the batches that the snapshot omitted and checks
        again.
        """
        try:
            return self.producers.check(header, self.decisions)
        except ApiError as error:
            if self._recall_before is None or error.code is not ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
                raise
        self.recall_batches()
        return self.producers.check(header, self.decisions)

    def recall_batches(self) -> None:
        """Restores the recent batches that the snapshot omits, because a producer may retry any batch that it has in flight."""
        if self._recall_before is not None:
            with _DamagedOnFailure(self):
                self.producers.recall(recalled_batches(self._segments, self._recall_before))
            self._recall_before = None

    # Internals.

    @property
    def _identity_paths(self) -> tuple[str, ...]:
        """The paths of the files that identify this log."""
        return f"{self.directory}/{PARTITION_METADATA_FILE}", f"{self.directory}/{GENERATION_FILE}"

    def _check_online(self) -> None:
        if self.offline_reason is not None:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"{self.topic}-{self.partition} is offline: {self.offline_reason}")

    def _write(self, buffer: Buffer, extents: Sequence[Extent]) -> None:
        """Writes batches to the active segment. Rolls a new segment first if they do not fit or the active segment is too old."""
        config = self.config
        if self._bytes_since_checkpoint > config.index_interval_bytes * recovery_checkpoint.INDEX_INTERVALS:
            self._write_checkpoint()
        active = self._segments.active
        if extents[-1].last_offset - active.base_offset > MAX_RELATIVE_OFFSET:
            active.create_file()  # Keeps the log's start on disk, even if the log begins with such a large gap.
            self._roll_at(extents[0].base_offset)
            active = self._segments.active
        elif active.size_bytes and (
            active.size_bytes + len(buffer) > config.segment_bytes
            or (
                (age_ms := extents[-1].max_timestamp - active.first_timestamp) > config.roll_ms - config.segment_jitter_ms
                and age_ms > config.roll_ms - self._roll_jitter_ms(config)
                and active.first_timestamp != NO_TIMESTAMP
            )
            or len(active.offset_index) >= config.segment_index_bytes // OFFSET_ENTRY_BYTES
        ):
            self.roll()
            active = self._segments.active
        try:
            active.append(buffer, extents, config.index_interval_bytes)
        except DiskError as error:
            self.failed(error)
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
        row = self.bounds_row
        self.log_end_offset = row.words[row.end_offset_index] = active.next_offset
        self._bytes_since_checkpoint += len(buffer) + len(extents) * recovery_checkpoint.BATCH_COST_BYTES
        self._has_changed = True
        if self._flush.appended(config):
            self._want_flush()

    def _write_checkpoint(self) -> None:
        """Writes a recovery checkpoint. Called before an append, when the epochs and producer state reflect all earlier appends."""
        self._bytes_since_checkpoint = 0
        if len(self.producers) > recovery_checkpoint.MAX_PRODUCERS:
            return
        active = self._segments.active
        with _OfflineOnFailure(self):
            active.write_indexes(closing=False)
            checkpoint = RecoveryCheckpoint(
                base_offset=active.base_offset,
                position=active.size_bytes,
                end_offset=self.log_end_offset,
                epochs=self.epochs.entries,
                producers=self.producers.encode(),
            )
            recovery_checkpoint.write(self._disk, self.directory, checkpoint)
        self._cached_checkpoint_offset = self.log_end_offset

    @property
    def _checkpoint_offset(self) -> int:
        """The end offset of the recovery checkpoint, or 0 if there is none. It is read lazily, because most logs are never truncated."""
        if self._cached_checkpoint_offset is None:
            with _OfflineOnFailure(self):
                checkpoint = recovery_checkpoint.find(self._disk, self.directory)
            self._cached_checkpoint_offset = 0 if checkpoint is None else checkpoint.end_offset
        return self._cached_checkpoint_offset

    def _remove_checkpoint(self) -> None:
        if self._checkpoint_offset:
            with _OfflineOnFailure(self):
                recovery_checkpoint.remove(self._disk, self.directory)
            self._cached_checkpoint_offset = 0

    def _roll_jitter_ms(self, config: LogConfig) -> int:
        """Returns how much earlier to roll the active segment, so that partitions do not all roll together. All replicas get the same
        value.
        """
        if config.segment_jitter_ms == 0:
            return 0
        seed = f"{self.topic}-{self.partition}-{self._segments.active.base_offset}"
        return zlib.crc32(seed.encode()) % min(config.segment_jitter_ms, config.roll_ms)

    def _write_replicated(self, portion: Portion) -> None:
        if not portion.is_dense:
            self.note_gaps()
        self._write(portion.data, portion.extents)
        self._note_replicated(portion.data, portion.found)

    def _note_replicated(self, records: Buffer, found: Sequence[tuple[int, BatchHeader]]) -> None:
        """Updates the leader epochs and the producer state for batches of the leader, given their positions and headers."""
        for position, header in found:
            if header.partition_leader_epoch != self.epochs.latest_epoch and header.partition_leader_epoch != NO_EPOCH:
                self.epochs.assign(header.partition_leader_epoch, header.base_offset)
                self.bounds_row.write(self.bounds)
            if header.producer_id >= 0 and not self._unsafe_skip_producer_state:
                marker = read_end_transaction_marker(records, position) if header.attributes & CONTROL_FLAG else None
                self._note_producer(header, header.base_offset, marker)
            if header.base_sequence == PLACEHOLDER_SEQUENCE and shows_hole(header, may_be_compacted=self.may_be_compacted):
                self.found_damage(f"the leader has a hole at offset {header.base_offset}")

    def _note_producer(self, header: BatchHeader, base_offset: int, marker: EndTransactionMarker | None) -> None:
        if not header.attributes & CONTROL_FLAG:
            self.producers.appended(header, base_offset, base_offset + header.last_offset_delta)
        elif marker is not None:
            aborted = self.producers.marker_appended(header, base_offset + header.last_offset_delta, marker)
            if aborted is not None:
                with _OfflineOnFailure(self):
                    self._segments.active.transaction_index.append(aborted)
                self.bounds_row.write(self.bounds)

    def _duplicate(self, known: AppendedBatch, size_bytes: int) -> AppendResult:
        if self.damage.hole_at(known.base_offset) is not None:
            raise _unreadable_first_copy(known.base_offset)
        # Like Apache Kafka, this reports the batch's timestamp as the append time, whatever the timestamp type of the topic.
        return AppendResult(
            known.base_offset, known.last_offset, known.timestamp, True, size_bytes, self.log_start_offset, has_producer_id=True
        )

    def _want_flush(self) -> None:
        if self.on_flush_wanted is not None:
            self.on_flush_wanted(self)


def _unreadable_first_copy(offset: int) -> ApiError:
    """Returns the retriable error for the retry of a batch in a hole. It may be lost, and another replica may still have it."""
    return ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"The first copy of this batch, at offset {offset}, cannot be read")


class _OfflineOnFailure:
    """A context manager that takes the log offline on a disk error or corruption, and raises KAFKA_STORAGE_ERROR."""

    __slots__ = ("_log",)

    def __init__(self, log: PartitionLog) -> None:
        self._log = log

    def __enter__(self) -> None:
        return

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        if isinstance(error, DiskError | CorruptRecord):
            self._log.failed(error)
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error


class _DamagedOnFailure(_OfflineOnFailure):
    """Like `_OfflineOnFailure`, for an operation that only reads. Corruption then leaves the log online, and requests an examination."""

    __slots__ = ()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        if isinstance(error, CorruptRecord):
            self._log.found_damage(str(error))
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
        super().__exit__(kind, error, trace)

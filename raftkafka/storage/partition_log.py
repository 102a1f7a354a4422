"""The log of one partition: segments of record batches, with the leader epochs and the producer states that follow from them.

Invariants
- Offsets are dense but for compaction, leader epochs never decrease from batch to batch (rule D12); what violates this is not appended.
- `log_start_offset <= log_end_offset`; the last segment is the one that is written.
- Everything below `recovery_point` is stable; it is what a recovery need not look at.
- After a failed disk operation the state of the files is unknown: the log is offline, and every later operation is refused.

Sources: the format of Apache Kafka's files; KIP-101 (epochs), KIP-98 (producers), KIP-107 (log start offset).
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Generator, Sequence

import attrs

from raftkafka.base.disk import Buffer, Disk, FileWrite, write_new_file
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.base.slices import run_through
from raftkafka.storage import cleaner_swap, landmarks, producer_snapshots
from raftkafka.storage.checkpoints import GENERATION_FILE, LEADER_EPOCH_FILE, OFFSET_GAPS_FILE, PARTITION_METADATA_FILE
from raftkafka.storage.config import LONG_MAX, LogConfig, TimestampType
from raftkafka.storage.flushing import FlushPlan, FlushState
from raftkafka.storage.index import MAX_RELATIVE_OFFSET, OFFSET_ENTRY_BYTES, AbortedTransaction
from raftkafka.storage.landmarks import Landmark
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.producer_replay import recalled_batches, replaying_producers
from raftkafka.storage.producers import AppendedBatch, AppendOrigin, ProducerStates
from raftkafka.storage.record_batch import (
    CONTROL_FLAG,
    NO_EPOCH,
    NO_TIMESTAMP,
    BatchHeader,
    EndTransactionMarker,
    patch_log_append_time,
    patch_offset_and_epoch,
    read_end_transaction_marker,
    read_header,
)
from raftkafka.storage.replicated import Portion, portions
from raftkafka.storage.segment import Extent, LogSegment
from raftkafka.storage.segments import SegmentList
from raftkafka.storage.validation import checked_batch, read_produced_batch

NO_TIME = -1


@attrs.define
class AppendResult:
    """Where a batch is now. `log_append_time_ms` is -1 unless the topic's records bear the broker's time."""

    base_offset: int
    last_offset: int
    log_append_time_ms: int
    duplicate: bool
    size_bytes: int
    log_start_offset: int


@attrs.define
class LogRead:
    """Whole batches. The first may begin before the offset asked for; `next_offset` is where to read on."""

    records: Sequence[Buffer]
    size_bytes: int
    next_offset: int


class PartitionLog:
    """A partition's log in one directory. Create or open it with `LogManager`, or with `open_log` of `recovery`."""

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
        """Whether `config` is the topic's own; until the metadata is known it is the broker's, which may say less of what must be kept."""
        self.producers = ProducerStates()
        self.epochs = LeaderEpochCache(self._end_offset)
        self.offline_reason: str | None = None
        self.has_gaps = disk.exists(f"{directory}/{OFFSET_GAPS_FILE}")
        """Whether offsets may be left out, by compaction here or at a leader."""
        self.on_flush_wanted: Callable[[PartitionLog], None] | None = None
        """Called when something is to be made stable soon: a segment was rolled, `flush.messages` or `flush.ms` applies."""
        self.on_flushed: Callable[[PartitionLog], None] | None = None
        """Called when what was to be made stable is: `recovery_point` may be further."""
        self.on_recovery_point_lowered: Callable[[PartitionLog], None] | None = None
        """Called before a truncation below it: the checkpoint of it must not promise more."""
        self._retired: list[LogSegment] = []
        self.on_disk_failure: Callable[[PartitionLog], None] | None = None
        """Called when a failed disk operation has taken the log offline."""
        self._unsafe_skip_sequence_check = Rule.CHECK_SEQUENCE in disabled_rules
        self._unsafe_keep_max_timestamp = Rule.NAME_LATEST_TIME in disabled_rules
        self._unsafe_skip_producer_state = Rule.REPLICATE_PRODUCER_STATE in disabled_rules
        self._disk = disk
        self._writes: tuple[FileWrite, ...] = ()
        self._is_closed = False
        self._has_changed = True
        """Whether the files of its active segment may lack something that a start after a clean stop needs."""
        self._recall_before: int | None = None
        """Where the producers' snapshot ends whose forgotten batches have not been looked up; none are to be when this is None."""
        self._segments = SegmentList(segments or [LogSegment(disk, directory, log_start_offset)])
        self.log_start_offset = log_start_offset
        """The first offset that may be read; only this log changes it."""
        self.log_end_offset = max(self._segments.active.next_offset, log_start_offset)
        """The offset of the next record; only this log changes it."""
        self.clean_end_offset = 0
        """Everything below was compacted; 0 when nothing was, or when it is not known."""
        self._flush = FlushState(min(recovery_point, self.log_end_offset))
        self._marked_up_to: int | None = None
        """See `_marked_offset`; None until somebody asks."""
        self._bytes_since_landmark = 0
        """With what a scan of each batch costs."""

    def configure(self, config: LogConfig) -> None:
        """Takes the configuration of its topic."""
        is_cleanable = config.compact and not (self.is_configured and self.config.compact)
        self.config = config
        self.is_configured = True
        if is_cleanable and len(self._segments) > 1:
            self._want_flush()

    def is_as_it_was_left(self) -> None:
        """The last process stopped cleanly: everything here is stable."""
        self._has_changed = False
        self._flush = FlushState(self.log_end_offset)

    def is_stable_before(self, offset: int) -> None:
        """What lies behind may have been written to other names, which a power failure could bring back."""
        self._has_changed = True
        self._flush = FlushState(min(offset, self.log_end_offset))

    def take_over(self, other: PartitionLog) -> None:
        """Goes on in the place of a log that has the same records: what these alone do not tell is taken from it."""
        self.config, self.is_configured = other.config, other.is_configured
        self.epochs.clear()
        self.epochs.extend(other.epochs.entries)
        self.producers = other.producers
        self._recall_before = other._recall_before

    def failed(self, error: Exception) -> None:
        """Goes offline: after this nobody knows what its files hold."""
        self.offline_reason = str(error)
        if isinstance(error, DiskError) and self.on_disk_failure is not None:
            self.on_disk_failure(self)

    # What it holds.

    @property
    def recovery_point(self) -> int:
        """Everything below is stable."""
        return self._flush.recovery_point

    @property
    def size_bytes(self) -> int:
        return self._segments.size_bytes

    @property
    def segments(self) -> SegmentList:
        """Oldest first; the last is the active one."""
        return self._segments

    @property
    def needs_close(self) -> bool:
        """Whether a clean stop has anything to write or to make stable: a log costs nothing that is empty, or as the last one left it."""
        return self.log_end_offset > 0 and (self._has_changed or self.epochs.file_is_behind)

    def first_batch_offset(self) -> int:
        """Where the batch begins that the log starts with, or in."""
        segment = self._segments.at(self.log_start_offset)
        if segment.next_offset <= self.log_start_offset:
            return self.log_start_offset
        with _OfflineOnFailure(self):
            return min(segment.find(self.log_start_offset)[1], self.log_start_offset)

    def latest_epoch(self) -> int:
        """The last leader epoch that was assigned, or -1."""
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
        """Appends the one batch in `records` with the next offsets; they are patched in place when `records` is writable.

        `has_own_epoch` is said of markers, see `ProducerStates.check_marker`.

        Refuses (`ApiError`) what is damaged, too large, untimely or out of sequence. A batch that was appended before is answered with its
        offsets then, and `duplicate`.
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
                known = None if self._unsafe_skip_sequence_check else self._checked(header)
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
        log_append_time = config.timestamp_type is TimestampType.LOG_APPEND_TIME
        if log_append_time:
            patch_log_append_time(records, 0, wall_ms=wall_ms)
            header = read_header(records)
        base_offset = self.log_end_offset
        last_offset = base_offset + header.last_offset_delta
        patch_offset_and_epoch(records, 0, base_offset=base_offset, leader_epoch=leader_epoch)
        extent = Extent(base_offset, last_offset, len(records), header.max_timestamp)
        try:
            self._write(records, (extent,))
            if leader_epoch != self.epochs.latest_epoch:
                self.epochs.assign(leader_epoch, base_offset)
            if header.producer_id >= 0:
                self._note_producer(header, extent, marker)
        except ApiError:
            raise
        except Exception as error:
            self.failed(error)  # it may be half-written, or not say what it holds
            raise
        return AppendResult(
            base_offset, last_offset, wall_ms if log_append_time else NO_TIME, False, extent.size_bytes, self.log_start_offset
        )

    def append_as_follower(self, records: Buffer) -> AppendResult:
        """Appends batches as the leader has them, offsets and epochs included; a partial last one is left out.

        `CorruptRecord` when a batch is damaged, overlaps the log, or has an epoch before the last one; the batches before it are appended.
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
        return AppendResult(first_offset, self.log_end_offset - 1, NO_TIME, False, size_bytes, self.log_start_offset)

    def roll(self) -> None:
        """Begins a new segment; nothing when the active one is empty."""
        if self._segments.active.size_bytes:
            self._roll_at(self.log_end_offset)

    def _roll_at(self, base_offset: int) -> None:
        sealed = self._segments.active
        self._has_changed = True
        with _OfflineOnFailure(self):
            sealed.write_indexes(closing=True)
            producer_snapshots.write(self._disk, self.directory, self.producers, self.log_end_offset)
            self._segments.add(LogSegment(self._disk, self.directory, base_offset))
        self._flush.rolled(sealed.base_offset)
        self._want_flush()

    # Reading.

    def read(self, start_offset: int, *, max_bytes: int, end_offset: int | None = None, at_least_one_batch: bool = True) -> LogRead:
        """Whole batches from the one that contains `start_offset` to before the one that contains `end_offset`.

        At most `max_bytes` of them, or one larger one when `at_least_one_batch`. They come from one segment: a reader goes on at
        `next_offset`. Refuses (OFFSET_OUT_OF_RANGE) what is outside of the log.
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
        try:
            data, next_offset = segment.read(start_offset, end_offset=end, max_bytes=max_bytes, at_least_one_batch=at_least_one_batch)
        except (DiskError, CorruptRecord) as error:  # as `_OfflineOnFailure`, which would cost each fetch three calls
            self.failed(error)
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
        if not data:
            return LogRead((), 0, start_offset)
        return LogRead((data,), len(data), next_offset)

    def offset_for_timestamp(self, timestamp: int) -> tuple[int, int] | None:
        """The (timestamp, offset) of the first record that is not before `timestamp`; `None` when there is none."""
        self._check_online()
        with _OfflineOnFailure(self):
            return self._segments.offset_for_timestamp(timestamp, self.log_start_offset)

    def offset_of_max_timestamp(self) -> tuple[int, int] | None:
        """The (timestamp, offset) of the first record with the latest time; `None` for an empty log."""
        self._check_online()
        with _OfflineOnFailure(self):
            return self._segments.offset_of_max_timestamp(self.log_start_offset)

    def first_unstable_offset(self, high_watermark: int) -> int | None:
        """Where the oldest transaction begins whose end is not below the high watermark; `None` when there is none."""
        unstable = self.producers.first_unstable_offset(high_watermark)
        return None if unstable is None else max(unstable, self.log_start_offset)

    def last_stable_offset(self, high_watermark: int) -> int:
        """Up to where (exclusive) a `read_committed` consumer may read (rule D17)."""
        unstable = self.first_unstable_offset(high_watermark)
        return high_watermark if unstable is None or unstable > high_watermark else unstable

    def aborted_transactions(self, start_offset: int, end_offset: int) -> list[AbortedTransaction]:
        """The aborted transactions that have records in [start_offset, end_offset)."""
        found: list[AbortedTransaction] = []
        for segment in self._segments.from_offset(start_offset):
            index = segment.transaction_index
            if index.entries:
                found += index.overlapping(start_offset, end_offset)
                if index.is_stable_to(end_offset):
                    break
        return found

    # Shortening.

    def truncate_to(self, offset: int) -> bool:
        """Removes everything at `offset` and behind; a batch that contains it goes as a whole. Whether anything was removed."""
        self._check_online()
        self._has_changed = True
        if offset >= self.log_end_offset:
            self.epochs.truncate_from_end(offset)  # also one in which nothing was written: another leader did not go on from there
            return False
        if offset <= self.log_start_offset:
            self.truncate_fully_and_start_at(offset)
            return True
        if offset < self._marked_offset:
            self._remove_landmark()
        self._lower_recovery_point(max(segment.base_offset for segment in self._segments if segment.base_offset <= offset))
        with _OfflineOnFailure(self):
            while self._segments.active.base_offset > offset:
                self._segments.drop_last()
            end_offset = self._segments.truncate_active(offset)
            if end_offset <= self.log_start_offset:  # a batch that the log start lies in went as a whole
                self.truncate_fully_and_start_at(self.log_start_offset)
                return True
            self.log_end_offset = end_offset
            self.epochs.truncate_from_end(self.log_end_offset)
            self.clean_end_offset = min(self.clean_end_offset, self.log_end_offset)
            producer_snapshots.delete_after(self._disk, self.directory, self.log_end_offset)
            if self.producers.last_change_offset >= self.log_end_offset:
                self.reload_producers()
        self._flush.truncated(self._segments.active.base_offset)
        self._want_flush()
        return True

    def truncate_fully_and_start_at(self, offset: int) -> None:
        """Removes all records; the log is empty and its next offset is `offset`."""
        self._check_online()
        self._has_changed = True
        self._remove_landmark()
        self._lower_recovery_point(0)
        with _OfflineOnFailure(self):
            self.remove_retired()  # a new segment may have the name of one of them
            self.log_start_offset = self.log_end_offset = offset
            self.clean_end_offset = 0
            self._segments.replace_all(LogSegment(self._disk, self.directory, offset))
            self._segments.active.create_file()  # its name is what tells the next start where the log begins
            self.epochs.clear()
            self.producers.clear()
            producer_snapshots.delete_all(self._disk, self.directory)
        self._flush.truncated(offset)
        self._want_flush()

    def advance_log_start(self, offset: int) -> bool:
        """Makes `offset` the first one to be read (DeleteRecords, or a leader that deleted). Refuses one behind the end."""
        if offset > self.log_end_offset:
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, f"Cannot start the log at {offset}: it ends at {self.log_end_offset}")
        if offset <= self.log_start_offset:
            return False
        self.log_start_offset = offset
        self.epochs.truncate_from_start(offset)
        return True

    def retention(self, wall_ms: int, high_watermark: int) -> int:
        """Takes out the oldest segments that are no longer wanted and lie below the high watermark; returns how many.

        Their files stay until `remove_retired`, which is to be called when the new log start is stable in its checkpoint: a power failure
        may leave any of several renamings, and a start must know then which segments count.

        Nothing before the topic's own configuration is known: it may ask for a longer retention, or for none, as compacted topics do.
        """
        self._check_online()
        if not self.is_configured:
            return 0
        self.producers.expire(wall_ms, self.config.producer_id_expiration_ms)
        count = self._segments.expired(self.config, wall_ms=wall_ms, high_watermark=high_watermark, log_start_offset=self.log_start_offset)
        if count == 0:
            return 0
        with _OfflineOnFailure(self):
            self._recall_batches()  # while they can be looked up
            if count == len(self._segments):
                self.roll()
                self._segments.active.create_file()  # nothing else tells the next start where the log goes on
            self.advance_log_start(max(self._segments[count].base_offset, self.log_start_offset))
            for index in range(count):
                producer_snapshots.delete(self._disk, self.directory, self._segments[index].base_offset)
            self._retired += self._segments.take_first(count)
        return count

    def remove_retired(self) -> list[str]:
        """Renames the files of the segments that retention has taken out; returns their paths, to be deleted later."""
        retired, self._retired = self._retired, []
        with _OfflineOnFailure(self):
            return [path for segment in retired for path in segment.retire()]

    def _lower_recovery_point(self, offset: int) -> None:
        """Before a truncation: what is cut and written anew is not stable, and a start that takes it for stable would not look at it.

        The checkpoint is replaced, and stable, before the files are changed.
        """
        if self.recovery_point > offset:
            self._flush.truncated(offset)
            if self.on_recovery_point_lowered is not None:
                with _OfflineOnFailure(self):
                    self.on_recovery_point_lowered(self)

    def note_gaps(self) -> None:
        """From now on offsets may be left out here: recovery must not take a gap for damage."""
        if not self.has_gaps:
            with _OfflineOnFailure(self):
                write_new_file(self._disk, f"{self.directory}/{OFFSET_GAPS_FILE}", b"")
            self.has_gaps = True

    def swap_in(self, old: Sequence[LogSegment]) -> LogSegment:
        """Puts the segment that was made from these neighbours in their place. Its files must be complete and durable."""
        self._check_online()
        if self._marked_offset <= old[-1].next_offset:
            self._remove_landmark()
        self.note_gaps()
        with _OfflineOnFailure(self):
            cleaned = cleaner_swap.swap_in(self._disk, self.directory, old)
            self._segments.replace(old, cleaned)
            for segment in old[1:]:
                producer_snapshots.delete(self._disk, self.directory, segment.base_offset)
        return cleaned

    # Stability.

    def needs_flush(self, now_ms: int) -> FlushPlan | None:
        """What to make stable now; `None` when nothing is due. Report it back with `flushed`."""
        if self.offline_reason is not None:
            return None
        if self._flush.limit_reached(self.config, now_ms, self.log_end_offset):
            return self.plan_flush(self.log_end_offset)
        if self._flush.boundary_moved:
            return self.plan_flush(self._segments.active.base_offset)
        if self._flush.name_wanted:
            self._flush.name_wanted = False
            return FlushPlan(end_offset=self.recovery_point, syncs=self._name_paths)
        return None

    def plan_flush(self, end_offset: int) -> FlushPlan:
        """What must be synced so that everything below `end_offset` is stable, with what `take_writes` gives then."""
        syncs = [] if self._flush.is_named else list(self._name_paths)
        if self.has_gaps:
            syncs.append(f"{self.directory}/{OFFSET_GAPS_FILE}")
        changed_from = min(self.recovery_point, self._flush.changed_from)
        with _OfflineOnFailure(self):
            for segment in self._segments.from_offset(changed_from):
                if segment is self._segments.active and not self._is_closed:  # only a start after a clean stop needs its indexes
                    syncs.append(segment.log_path)
                    if segment.transaction_index.entries:  # after a roll at the recovery point, recovery does not rebuild this index
                        syncs.append(segment.transaction_index.path)
                elif segment.base_offset < end_offset or segment is self._segments.active:
                    segment.write_indexes(closing=False)
                    syncs += [path for path in segment.paths if self._disk.exists(path)]
            syncs += producer_snapshots.paths_after(self._disk, self.directory, changed_from)
        if self.epochs.file_is_behind:
            self._writes = (FileWrite(f"{self.directory}/{LEADER_EPOCH_FILE}", self.epochs.encode(), unless_gone=True),)
        self._flush.planned(end_offset)
        return FlushPlan(end_offset=end_offset, syncs=tuple(syncs))

    def take_writes(self) -> tuple[FileWrite, ...]:
        """The small files that are to be replaced with the flush that was planned last."""
        writes, self._writes = self._writes, ()
        return writes

    def flushed(self, end_offset: int) -> None:
        """Everything below `end_offset` is stable (unless it was truncated meanwhile)."""
        self._flush.flushed(end_offset)
        if self.on_flushed is not None:
            self.on_flushed(self)

    def flush_deadline_ms(self) -> int:
        """When `needs_flush` will have something; far in the future when nothing waits."""
        return self._flush.deadline_ms(self.config, self.log_end_offset) if self.offline_reason is None else LONG_MAX

    def close(self) -> None:
        """Writes indexes and a producer snapshot, so that the next start need not scan, and closes the files."""
        if self.offline_reason is None:
            with _OfflineOnFailure(self):
                for segment in self._segments:
                    if segment.size_bytes:
                        segment.write_indexes(closing=True)
                if self.log_end_offset > 0:
                    producer_snapshots.write(self._disk, self.directory, self.producers, self.log_end_offset)
                    producer_snapshots.delete_stray(self._disk, self.directory, {segment.base_offset for segment in self._segments})
        for segment in self._segments:
            segment.close()
        self._is_closed = True

    def reload_producers(self) -> None:
        """`reloading_producers` in one go."""
        run_through(self.reloading_producers())

    def reloading_producers(self, *, rebuild_index_from: int | None = None, end_offset: int | None = None) -> Generator[int, None, None]:
        """Derives the producer states anew, bit by bit: from the newest snapshot, and the batches behind it, also those that were deleted
        and are still there: their producers may send them again (KIP-360). `replaying_producers` says what the offsets mean."""
        self.producers.clear()
        if self._unsafe_skip_producer_state:
            return
        first_offset = min(self._segments[0].base_offset, self.log_start_offset)
        start_offset = producer_snapshots.load_newest(self._disk, self.directory, self.producers, first_offset, self.log_end_offset)
        self._recall_before = start_offset if len(self.producers) else None
        yield from replaying_producers(
            self._segments, self.producers, start_offset, end_offset=end_offset, rebuild_index_from=rebuild_index_from
        )

    def begins_transaction(self, header: BatchHeader) -> bool:
        """Whether a client's batch would begin a transaction here: it would be appended, and its producer has none open in this epoch."""
        if self.producers.has_open_transaction(header.producer_id, header.producer_epoch):
            return False
        try:
            return self._checked(header) is None
        except ApiError:
            return False

    def _checked(self, header: BatchHeader) -> AppendedBatch | None:
        """`ProducerStates.check`, with what the snapshot kept of each producer and, before anything is refused, what the log has of it."""
        try:
            return self.producers.check(header)
        except ApiError as error:
            if self._recall_before is None or error.code is not ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
                raise
        self._recall_batches()
        return self.producers.check(header)

    def _recall_batches(self) -> None:
        """Puts back what the snapshot does not tell: a producer may send again any of the batches that it has in flight."""
        end_offset, self._recall_before = self._recall_before, None
        if end_offset is not None:
            self.producers.recall(recalled_batches(self._segments, end_offset))

    # Within.

    @property
    def _name_paths(self) -> tuple[str, ...]:
        """What tells which log this is."""
        return f"{self.directory}/{PARTITION_METADATA_FILE}", f"{self.directory}/{GENERATION_FILE}"

    def _end_offset(self) -> int:
        return self.log_end_offset

    def _check_online(self) -> None:
        if self.offline_reason is not None:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"{self.topic}-{self.partition} is offline: {self.offline_reason}")

    def _write(self, buffer: Buffer, extents: Sequence[Extent]) -> None:
        """Writes batches to the active segment, or to a new one when they do not fit or it is too old."""
        config = self.config
        if self._bytes_since_landmark > config.index_interval_bytes * landmarks.INDEX_INTERVALS:
            self._leave_landmark()
        active = self._segments.active
        if extents[-1].last_offset - active.base_offset > MAX_RELATIVE_OFFSET:
            active.create_file()  # a log that begins with so many offsets left out still says where it begins
            self._roll_at(extents[0].base_offset)
            active = self._segments.active
        elif active.size_bytes and (
            active.size_bytes + len(buffer) > config.segment_bytes
            or (
                extents[-1].max_timestamp - active.first_timestamp > config.roll_ms - self._roll_jitter_ms(config)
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
        self.log_end_offset = active.next_offset
        self._bytes_since_landmark += len(buffer) + len(extents) * landmarks.BATCH_COST_BYTES
        self._has_changed = True
        if self._flush.appended(config):
            self._want_flush()

    def _leave_landmark(self) -> None:
        """Notes where the log stands, for a start after a kill; before an append, when all that follows from the last one is known."""
        self._bytes_since_landmark = 0
        if len(self.producers) > landmarks.MAX_PRODUCERS:
            return
        active = self._segments.active
        with _OfflineOnFailure(self):
            active.write_indexes(closing=False)
            landmark = Landmark(
                base_offset=active.base_offset,
                position=active.size_bytes,
                end_offset=self.log_end_offset,
                epochs=self.epochs.entries,
                producers=self.producers.encode(),
            )
            landmarks.leave(self._disk, self.directory, landmark)
        self._marked_up_to = self.log_end_offset

    @property
    def _marked_offset(self) -> int:
        """Up to where the landmark speaks of the log; 0 without one. It is read when it first matters: most logs are only added to."""
        if self._marked_up_to is None:
            with _OfflineOnFailure(self):
                landmark = landmarks.find(self._disk, self.directory)
            self._marked_up_to = 0 if landmark is None else landmark.end_offset
        return self._marked_up_to

    def _remove_landmark(self) -> None:
        if self._marked_offset:
            with _OfflineOnFailure(self):
                landmarks.remove(self._disk, self.directory)
            self._marked_up_to = 0

    def _roll_jitter_ms(self, config: LogConfig) -> int:
        """How much earlier than others the active segment is rolled, so that not all do so at once; the same for all replicas."""
        if config.segment_jitter_ms == 0:
            return 0
        seed = f"{self.topic}-{self.partition}-{self._segments.active.base_offset}"
        return zlib.crc32(seed.encode()) % min(config.segment_jitter_ms, config.roll_ms)

    def _write_replicated(self, portion: Portion) -> None:
        if not portion.is_dense:
            self.note_gaps()
        extents = [Extent(header.base_offset, header.last_offset, header.size_bytes, header.max_timestamp) for _, header in portion.found]
        self._write(portion.data, extents)
        for (position, header), extent in zip(portion.found, extents, strict=True):
            if header.partition_leader_epoch != self.epochs.latest_epoch and header.partition_leader_epoch != NO_EPOCH:
                self.epochs.assign(header.partition_leader_epoch, header.base_offset)
            if header.producer_id >= 0 and not self._unsafe_skip_producer_state:
                marker = read_end_transaction_marker(portion.data, position) if header.attributes & CONTROL_FLAG else None
                self._note_producer(header, extent, marker)

    def _note_producer(self, header: BatchHeader, extent: Extent, marker: EndTransactionMarker | None) -> None:
        if not header.attributes & CONTROL_FLAG:
            self.producers.appended(header, extent.base_offset, extent.last_offset)
        elif marker is not None:
            aborted = self.producers.marker_appended(header, extent.last_offset, marker)
            if aborted is not None:
                with _OfflineOnFailure(self):
                    self._segments.active.transaction_index.append(aborted)

    def _duplicate(self, known: AppendedBatch, size_bytes: int) -> AppendResult:
        time = known.timestamp if self.config.timestamp_type is TimestampType.LOG_APPEND_TIME else NO_TIME
        return AppendResult(known.base_offset, known.last_offset, time, True, size_bytes, self.log_start_offset)

    def _want_flush(self) -> None:
        if self.on_flush_wanted is not None:
            self.on_flush_wanted(self)


class _OfflineOnFailure:
    """Turns what the disk or damaged bytes do to an operation into a refusal, and takes the log offline."""

    __slots__ = ("_log",)

    def __init__(self, log: PartitionLog) -> None:
        self._log = log

    def __enter__(self) -> None:
        return

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        if isinstance(error, DiskError | CorruptRecord):
            self._log.failed(error)
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error

"""Opens a log in one of three ways.

- After a clean shutdown, it trusts the files.
- After a crash, it scans the data that may not be durable (`crash_recovery.py`).
- If either finds what no crash explains (`consistency.py`), it scans the whole log and keeps every intact batch (`damage/opening.py`).

Sources: Apache Kafka's file formats.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from functools import partial
from itertools import pairwise

import attrs

from raftkafka.base.disk import Disk, write_new_file
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError
from raftkafka.base.ids import TopicId
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.topic import LogConfig
from raftkafka.storage import producer_snapshots
from raftkafka.storage.bounds_file import UNKNOWN_OFFSET
from raftkafka.storage.checkpoints import LEADER_EPOCH_FILE, PARTITION_METADATA_FILE, decode_leader_epochs, encode_leader_epochs
from raftkafka.storage.cleaner.swap import CLEANED_SUFFIX, REPLACED_SUFFIX, SWAP_SUFFIX, finish_swaps
from raftkafka.storage.damage.opening import DamagedSegments
from raftkafka.storage.damage.replay import Replay
from raftkafka.storage.damage.state import ACCEPTED_LOSS_FILE, RESTORED_FILE
from raftkafka.storage.index import AbortedTransaction, decode_aborted, encode_aborted
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.recovery import checkpoint as recovery_checkpoint
from raftkafka.storage.recovery.consistency import Expectation, require_bounds, requiring_consistency
from raftkafka.storage.recovery.crash_recovery import OPEN_SEGMENT_US, CrashRecovery
from raftkafka.storage.removal import OVERLAPS_LOG_START, REMOVAL_FILE, Disposal, Reason, StrayLog, finish_removal, remove_segment
from raftkafka.storage.segment import DELETED_SUFFIX, LOG_SUFFIX, SUFFIXES, TRANSACTION_INDEX_SUFFIX, LogSegment

OPEN_LOG_US = 80
"""The estimated time to list a log's directory and create its objects."""
SAVED_ABORTS_FILE = "aborts-before-recovery"
"""The entries of all transaction indexes while a scan rebuilds those, in case the process exits before the log is open."""
_PATCHED_SUFFIX = ".patched"
"""The suffix of a copy of a segment that release 0.6.0 had not finished."""


def opening_log(
    disk: Disk,
    directory: str,
    *,
    topic: str,
    partition: int,
    topic_id: TopicId,
    config: LogConfig,
    log_start_offset: int,
    recovery_point: int,
    clean: bool,
    observe: Callable[[ObservedEvent], None],
    disabled_rules: Rules = NO_RULES,
    nothing_lost: bool = False,
    expected: Expectation | None = None,
    before_loss: Callable[[], None] = lambda: None,
    before_scan: Callable[[], None] = lambda: None,
) -> Generator[int, None, PartitionLog]:
    """Opens the log in a directory, in steps. A log whose files cannot be read is returned offline, with the reason.

    `nothing_lost` means that the previous process was killed and all its writes survive. `before_loss` is called before recovery truncates
    anything other than the one write that the crash interrupted. `before_scan` is called before recovery clears the indexes that it
    rebuilds: if this process exits before the log is open, the next one must recover it too.

    Without `expected`, the log is neither compared with its recorded bounds nor checked for consistency.
    """
    new_log = partial(
        PartitionLog,
        disk=disk,
        directory=directory,
        topic=topic,
        partition=partition,
        topic_id=topic_id,
        config=config,
        recovery_point=recovery_point,
        disabled_rules=disabled_rules,
    )
    opening = _Opening(
        disk=disk,
        directory=directory,
        new_log=new_log,
        config=config,
        log_start_offset=log_start_offset,
        recovery_point=recovery_point,
        observe=observe,
        expected=expected or Expectation(),
        is_checked=expected is not None,
        unsafe_skip_crc=Rule.SCAN_AFTER_CRASH in disabled_rules,
        before_loss=before_loss,
        before_scan=before_scan,
    )
    try:
        opening.find_files()
        yield OPEN_LOG_US
        try:
            log = yield from opening.opening_intact(clean=clean, nothing_lost=nothing_lost)
        except CorruptRecord as error:
            observe(observed("log-rescanned", topic=topic, partition=partition, directory=directory, reason=str(error)))
            log = yield from opening.opening_damaged(clean=clean)
            if log.damage.is_damaged:
                holes = ",".join(map(str, log.damage.unaccepted_holes))
                observe(observed("log-damaged", topic=topic, partition=partition, reason=f"the offsets {holes} cannot be read"))
        opening.delete_orphans(log)
    except (CorruptRecord, DiskError, ApiError) as error:
        opening.close_files()
        log = new_log(log_start_offset=log_start_offset)
        log.failed(error)
        observe(observed("log-offline", topic=topic, partition=partition, reason=str(error)))
    return log


@attrs.define(eq=False, kw_only=True)
class _Opening:
    """The files of a log that is being opened."""

    disk: Disk
    directory: str
    new_log: Callable[..., PartitionLog]
    config: LogConfig
    log_start_offset: int
    recovery_point: int
    observe: Callable[[ObservedEvent], None]
    expected: Expectation
    is_checked: bool
    unsafe_skip_crc: bool
    before_loss: Callable[[], None]
    before_scan: Callable[[], None]
    _segments: list[LogSegment] = attrs.field(init=False, factory=list)
    _epochs: list[tuple[int, int]] | None = attrs.field(init=False, default=None)
    _orphans: list[str] = attrs.field(init=False, factory=list)
    """The index files without a segment."""
    _aborts: list[AbortedTransaction] = attrs.field(init=False, factory=list)
    """The entries of the transaction indexes before recovery changes them. Only they know of an abort marker that is lost."""
    _has_saved_aborts: bool = attrs.field(init=False, default=False)
    _former_start_offset: int = attrs.field(init=False, default=0)
    """If older segments are back, the base offset of the first segment without them."""
    _deleted_end_offset: int = attrs.field(init=False, default=0)
    """The same offset, if this broker had deleted all records before it."""
    _is_restored: bool = attrs.field(init=False, default=False)
    _has_accepted_loss: bool = attrs.field(init=False, default=False)
    _has_removed_segments: bool = attrs.field(init=False, default=False)

    def find_files(self) -> None:
        """Lists the segments, and finishes what the previous process left unfinished."""
        disk, directory = self.disk, self.directory
        names = disk.list_dir(directory)
        if any(name.endswith((CLEANED_SUFFIX, REPLACED_SUFFIX, SWAP_SUFFIX)) for name in names):
            finish_swaps(disk, directory)
            names = disk.list_dir(directory)
        if REMOVAL_FILE in names:
            finish_removal(disk, directory, self.observe)
            names = disk.list_dir(directory)
        stems = {name.removesuffix(LOG_SUFFIX) for name in names if name.endswith(LOG_SUFFIX)}
        for name in names:
            stem, dot, suffix = name.rpartition(".")
            if dot + suffix in (DELETED_SUFFIX, _PATCHED_SUFFIX):
                disk.delete(f"{directory}/{name}")
            if dot + suffix in SUFFIXES and stem not in stems:
                self._orphans.append(f"{directory}/{name}")
            if (dot + suffix == TRANSACTION_INDEX_SUFFIX and stem.isdigit()) or name == SAVED_ABORTS_FILE:
                entries = decode_aborted(disk.read_file(f"{directory}/{name}"))
                self._aborts += entries
                self._has_saved_aborts |= name == SAVED_ABORTS_FILE and bool(entries)
        self._segments = [LogSegment(disk, directory, offset) for offset in sorted(int(stem) for stem in stems if stem.isdigit())]
        if not self._segments and any(name.endswith(producer_snapshots.SUFFIX) for name in names):
            producer_snapshots.delete_after(disk, directory, self.log_start_offset)  # New records will get the same offsets.
            recovery_checkpoint.remove(disk, directory)
        self._is_restored = RESTORED_FILE in names
        self._has_accepted_loss = ACCEPTED_LOSS_FILE in names
        self._handle_old_segments()
        self._epochs = _read_epochs(disk, directory) if LEADER_EPOCH_FILE in names else None
        if self._epochs and self._segments and not self.expected.knows_end:
            # Only a roll writes a snapshot at the base offset of a segment, so another segment came before this one.
            has_predecessor = f"{self._segments[0].base_offset:020d}{producer_snapshots.SUFFIX}" in names
            start_offset = max(self.log_start_offset, min(epoch_start for _, epoch_start in self._epochs))
            self.expected = self.expected.with_epochs_from(start_offset, has_predecessor=has_predecessor)

    def _handle_old_segments(self) -> None:
        """Serves the segments below the log start offset if an operator has put them back, and otherwise removes them.

        The previous process may not have got to their deletion, or a power failure may have undone it in part.
        """
        segments, bounds = self._segments, self.expected.bounds
        knows_files = bounds.first_file_offset != UNKNOWN_OFFSET
        if knows_files and segments and segments[0].base_offset < bounds.first_file_offset:
            self._former_start_offset = bounds.first_file_offset
            if bounds.first_file_offset <= self.log_start_offset:
                self._deleted_end_offset = bounds.first_file_offset
            oldest_end_offset = segments[1].base_offset if len(segments) > 1 else bounds.first_file_offset
            if oldest_end_offset <= self.log_start_offset:  # Otherwise this broker had not deleted the files.
                self.disk.replace_file(f"{self.directory}/{RESTORED_FILE}", b"")
                self._is_restored = True
        # An earlier process may have found the segments, and failed to record the lower offset.
        if self._is_restored and segments and segments[0].base_offset < self.log_start_offset:
            self._former_start_offset = self._former_start_offset or self.log_start_offset
            self.log_start_offset = segments[0].base_offset
        disposal: Disposal = Reason.RETENTION
        if self.is_checked and not knows_files:
            why = "the segments are below the log start offset, and an operator may have put them back"
            disposal = StrayLog(self.disk, self.directory, why=why, observe=self.observe)
        overlapping = StrayLog(self.disk, self.directory, why=OVERLAPS_LOG_START, observe=self.observe)
        while len(segments) > 1 and segments[1].base_offset <= self.log_start_offset:
            segment = segments.pop(0)
            segment.size_bytes = segment.file_size_bytes()
            remove_segment(self.disk, segment, overlapping if segment.reaches_past(self.log_start_offset) else disposal)
            self._has_removed_segments = True

    def opening_intact(self, *, clean: bool, nothing_lost: bool) -> Generator[int, None, PartitionLog]:
        """Opens a log that has at most the damage of a crash. Raises `CorruptRecord` for any other log."""
        disk, segments, epochs = self.disk, self._segments, self._epochs
        if self.expected.needs_scan:
            raise CorruptRecord("the previous process had found damage, could not record its logs, or ran while its files were copied")
        if self._has_accepted_loss:  # A power failure can undo the note in `log-bounds`, and only a scan loads the consent.
            raise CorruptRecord("an operator has accepted holes in the log")
        if self._former_start_offset:
            raise CorruptRecord(f"the segments before offset {self._former_start_offset} are back")
        scanned: CrashRecovery | None = None
        was_closed = clean
        if clean and segments:
            clean = (yield from _load_clean(segments)) and (epochs is not None or _is_empty(segments))
        if not clean and segments:
            durable_base_offsets = [segment.base_offset for segment in segments if segment.base_offset <= self.recovery_point]
            self._begin_scan(start_offset=0 if epochs is None else max(durable_base_offsets, default=0))
            scanned = CrashRecovery(
                segments=segments,
                disk=disk,
                directory=self.directory,
                expected=self.expected,
                recovery_point=self.recovery_point,
                index_interval_bytes=self.config.index_interval_bytes,
                observe=self.observe,
                before_loss=self.before_loss,
                unsafe_skip_crc=self.unsafe_skip_crc,
                has_epochs=epochs is not None,
            )
            if nothing_lost:
                scanned.checkpoint = recovery_checkpoint.find(disk, self.directory)
            yield from scanned.run()
        log = self._log_of(segments)
        if self.is_checked and segments:
            require_bounds(log, self.expected)
            if was_closed and self.expected.knows_end and log.log_end_offset > self.expected.bounds.end_offset:
                raise CorruptRecord(f"the log ends at offset {log.log_end_offset}, but was closed at {self.expected.bounds.end_offset}")
        if segments or log.log_start_offset > 0:
            yield from _load_derived(disk, log, segments, scanned, epochs)
        if self.is_checked:
            yield from requiring_consistency(log, self.expected)
        if clean and not self._has_removed_segments:  # A graceful shutdown must fsync a removal, or the files could seem to be restored.
            log.mark_clean()
        return log

    def opening_damaged(self, *, clean: bool) -> Generator[int, None, PartitionLog]:
        """Opens a log with all its intact batches."""
        self._begin_scan(start_offset=0)
        self.close_files()
        stored_end_offset = self.expected.bounds.end_offset if clean else self.recovery_point
        # A file that lacks the last epoch may be from a backup, and then the checkpointed offsets say nothing about it.
        if self._epochs and self._epochs[-1][0] < self.expected.bounds.last_epoch:
            stored_end_offset = min(stored_end_offset, self._epochs[-1][1])
        stored_epochs = LeaderEpochCache(lambda: stored_end_offset)
        stored_epochs.load(self._epochs or [])
        base_offsets = [segment.base_offset for segment in self._segments if self.disk.exists(segment.log_path)]
        found = DamagedSegments(
            segments=[LogSegment(self.disk, self.directory, base_offset) for base_offset in base_offsets],
            disk=self.disk,
            directory=self.directory,
            expected=self.expected,
            recovery_point=self.recovery_point,
            stored_epochs=stored_epochs,
            stored_end_offset=stored_end_offset,
            index_interval_bytes=self.config.index_interval_bytes,
            observe=self.observe,
            before_loss=self.before_loss,
        )
        self._segments = found.segments
        identity_path = f"{self.directory}/{PARTITION_METADATA_FILE}"
        if self.disk.exists(identity_path):  # An empty log has not made this file durable, and an operator may have filled that log.
            self.disk.replace_file(identity_path, self.disk.read_file(identity_path))
        yield from found.loading()
        log = self._log_of(found.segments)
        log.epochs.load(self._epochs or [])
        log.epochs.truncate_from_end(log.log_end_offset)
        log.damage.load(start_offset=log.log_start_offset, end_offset=log.log_end_offset, deleted_end_offset=self._deleted_end_offset)
        if self.expected.may_be_torn:
            producer_snapshots.delete_after(self.disk, self.directory, log.recovery_point)
        yield from Replay(self.disk, log, self._known_aborts(log, clean=clean), stored_end_offset=stored_end_offset).replaying()
        epochs = log.epochs.entries
        if epochs != (self._epochs or [])[: len(epochs)]:  # The next start trusts this file up to the recovery point.
            self.disk.replace_file(f"{self.directory}/{LEADER_EPOCH_FILE}", encode_leader_epochs(epochs))
        if log.segments.active.next_offset < log.log_start_offset:
            log.truncate_fully_and_start_at(log.log_start_offset, Reason.RETENTION)
        return log

    def _begin_scan(self, *, start_offset: int) -> None:
        """Saves the entries of the transaction indexes before a scan from this offset. Those that were durable must stay so."""
        self.before_scan()
        path = f"{self.directory}/{SAVED_ABORTS_FILE}"
        if any(start_offset <= entry.last_offset < self.recovery_point for entry in self._aborts):
            self.disk.replace_file(path, encode_aborted(dict.fromkeys(self._aborts)))
        elif self._aborts and not self._has_saved_aborts:
            write_new_file(self.disk, path, encode_aborted(self._aborts))
        self._has_saved_aborts = bool(self._aborts)

    def _known_aborts(self, log: PartitionLog, *, clean: bool) -> list[AbortedTransaction]:
        """Returns the entries of the transaction indexes for the offsets that the log had. Later ones may be from a truncated history."""
        expected = self.expected
        end_offset = max(log.log_end_offset, expected.bounds.end_offset if expected.knows_start else 0)
        if expected.may_be_torn:
            end_offset = min(end_offset, self.recovery_point)
        elif not expected.knows_end:  # Nothing else shows that a transaction of this log was aborted after its end.
            return [entry for entry in self._aborts if entry.last_offset < end_offset or entry.first_offset < log.log_end_offset]
        elif clean and log.log_end_offset > expected.bounds.end_offset:
            return self._aborts  # These are the files of another log. After a kill, an unfinished truncation would look the same.
        return [entry for entry in self._aborts if entry.last_offset < end_offset]

    def delete_orphans(self, log: PartitionLog) -> None:
        """Deletes the index files that a scan or an interrupted deletion left. A missing segment keeps its transaction index."""
        if self._has_saved_aborts:
            self._orphans.append(f"{self.directory}/{SAVED_ABORTS_FILE}")
        if self._orphans:
            kept = {segment.transaction_index.path for segment in log.segments if segment.transaction_index.entries}
            for path in self._orphans:
                if path not in kept:
                    self.disk.delete(path)

    def close_files(self) -> None:
        for segment in self._segments:
            segment.close()

    def _log_of(self, segments: Sequence[LogSegment]) -> PartitionLog:
        log = self.new_log(segments=segments, log_start_offset=max(self.log_start_offset, segments[0].base_offset if segments else 0))
        log.deleted_end_offset = self.log_start_offset
        log.damage.is_restored = self._is_restored
        return log


def _load_derived(
    disk: Disk, log: PartitionLog, segments: Sequence[LogSegment], scanned: CrashRecovery | None, epochs: list[tuple[int, int]] | None
) -> Generator[int, None, None]:
    """Loads the leader epochs and the producer state."""
    start_offset = log.log_start_offset
    if epochs is not None:
        log.epochs.load(epochs)
    if scanned is not None:
        if scanned.checkpoint is not None:
            log.epochs.clear()
            log.epochs.extend(scanned.checkpoint.epochs)
        # The epochs of an empty log may be those from before a log restart.
        log.epochs.truncate_from_end(0 if _is_empty(segments) else scanned.start_offset)
        log.epochs.extend(scanned.epochs)
        producer_snapshots.delete_after(disk, log.directory, scanned.start_offset)
        if scanned.checkpoint is not None:
            producer_snapshots.restore(disk, log.directory, scanned.checkpoint.producers, scanned.start_offset)
    log.epochs.truncate_from_end(log.log_end_offset)
    log.epochs.truncate_from_start(start_offset)
    if segments:
        yield from log.reloading_producers(
            rebuild_index_from=None if scanned is None else scanned.start_offset,
            end_offset=scanned.start_offset if scanned is not None and not scanned.has_producers else None,
        )
    if scanned is not None:
        for segment in segments:
            # The scan has rewritten this index. A later start does not scan a sealed segment that ends at or before the recovery point.
            if scanned.start_offset < segment.next_offset <= log.recovery_point and segment.transaction_index.entries:
                disk.fsync(segment.transaction_index.path)
    if segments and segments[-1].next_offset < start_offset:
        log.truncate_fully_and_start_at(start_offset, Reason.RETENTION)
    yield OPEN_LOG_US


def _read_epochs(disk: Disk, directory: str) -> list[tuple[int, int]] | None:
    """Reads the leader epoch checkpoint. Returns None if it is empty or corrupt, and recovery then rebuilds the epochs from the batches."""
    try:
        return decode_leader_epochs(disk.read_file(f"{directory}/{LEADER_EPOCH_FILE}"))
    except CorruptRecord:
        return None


def _is_empty(segments: Sequence[LogSegment]) -> bool:
    return all(segment.size_bytes == 0 for segment in segments)


def _load_clean(segments: Sequence[LogSegment]) -> Generator[int, None, bool]:
    """Loads the segments without a scan. Returns False if they are not in the state that a clean shutdown leaves."""
    try:
        for segment, following in pairwise(segments):
            segment.load_sealed(following.base_offset)
            yield OPEN_SEGMENT_US
        segments[-1].load_tail()
        yield OPEN_SEGMENT_US
    except CorruptRecord:
        return False
    return True

"""Opens a log. After a clean shutdown it trusts the files. After a crash it scans the data that may not be durable.

Invariants
- A scan accepts only complete batches with correct checksums, increasing offsets and non-decreasing leader epochs.
- Above the recovery point, the log is truncated at the first invalid batch, even if valid batches follow. A crash can persist pages in any
  order, and the other replicas can resend the rest.
- Below the recovery point, a crash cannot explain invalid data: the disk has lost fsynced records, perhaps their last replica. Recovery
  reports the corruption, takes the log offline and leaves the later data untouched.
- The indexes, leader epochs and producer state of the scanned range are rebuilt from its batches alone. The existing files may describe a
  different history, if the crash undid a truncation.
- If the process was killed without a reboot, all its writes survive, and the scan starts at the last `RecoveryCheckpoint`.
- The size of a step does not depend on the size of the log.

Sources: Apache Kafka's file formats; Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018), which
distinguishes a crash from corruption by the position of the damage.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from itertools import pairwise

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError
from raftkafka.base.ids import TopicId
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.topic import LogConfig
from raftkafka.storage import producer_snapshots
from raftkafka.storage.checkpoints import LEADER_EPOCH_FILE, OFFSET_GAPS_FILE, decode_leader_epochs
from raftkafka.storage.cleaner.swap import CLEANED_SUFFIX, REPLACED_SUFFIX, SWAP_SUFFIX, finish_swaps
from raftkafka.storage.index import MAX_RELATIVE_OFFSET
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import HEADER_SIZE, NO_EPOCH, check_header, read_header
from raftkafka.storage.recovery import checkpoint as recovery_checkpoint
from raftkafka.storage.recovery.checkpoint import RecoveryCheckpoint
from raftkafka.storage.recovery.segment_scan import SegmentScan, scan_segment
from raftkafka.storage.segment import DELETED_SUFFIX, LOG_SUFFIX, SUFFIXES, LogSegment

OPEN_LOG_US = 80
"""The estimated time to list a log's directory and create its objects."""
OPEN_SEGMENT_US = 100
"""The estimated time to read the ends of a segment's files."""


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
    sealed_end_offset: int = 0,
    before_loss: Callable[[], None] = lambda: None,
    before_scan: Callable[[], None] = lambda: None,
) -> Generator[int, None, PartitionLog]:
    """Opens the log in a directory, in steps. A corrupt log is returned offline, with the reason.

    `nothing_lost` means that the previous process was killed and all its writes survive. `before_loss` is called before recovery truncates
    anything other than the one write that the crash interrupted. `before_scan` is called before recovery clears the indexes that it
    rebuilds: if this process exits before the log is open, the next one must recover it too.

    The segments below `sealed_end_offset` are known to have been complete, so a crash cannot explain damage to them.
    """
    problem: Exception | None = None
    scanned: _Recovery | None = None
    names = disk.list_dir(directory)
    try:
        if any(name.endswith((CLEANED_SUFFIX, REPLACED_SUFFIX, SWAP_SUFFIX)) for name in names):
            finish_swaps(disk, directory)
            names = disk.list_dir(directory)
    except (CorruptRecord, DiskError) as error:
        problem = error
    segments = [LogSegment(disk, directory, base_offset) for base_offset in _find_segments(disk, directory, names)]
    _drop_before(segments, log_start_offset)
    yield OPEN_LOG_US
    start_offset = max(log_start_offset, segments[0].base_offset if segments else 0)
    epochs = _read_epochs(disk, directory) if LEADER_EPOCH_FILE in names else None
    try:
        if clean and segments:
            clean = (yield from _load_clean(segments)) and (epochs is not None or _is_empty(segments))
        if not clean and segments and problem is None:
            before_scan()
            scanned = _Recovery(disk, directory, segments, recovery_point, observe, config)
            scanned.has_epochs = epochs is not None
            scanned.before_loss = before_loss
            scanned.sealed_end_offset = sealed_end_offset
            scanned.unsafe_skip_crc = Rule.SCAN_AFTER_CRASH in disabled_rules
            if nothing_lost:
                scanned.checkpoint = recovery_checkpoint.find(disk, directory)
            yield from scanned.run()
    except (CorruptRecord, DiskError) as error:
        problem = error
    log = PartitionLog(
        disk=disk,
        directory=directory,
        topic=topic,
        partition=partition,
        topic_id=topic_id,
        config=config,
        segments=segments,
        log_start_offset=start_offset,
        recovery_point=recovery_point,
        disabled_rules=disabled_rules,
    )
    if problem is None and (segments or start_offset > 0):
        problem = yield from _load_derived(disk, log, segments, scanned, start_offset, epochs)
    if problem is not None:
        if log.offline_reason is None:
            log.failed(problem)
        observe(observed("log-offline", topic=topic, partition=partition, reason=str(problem)))
    elif clean:
        log.mark_clean()
    return log


def _load_derived(
    disk: Disk,
    log: PartitionLog,
    segments: Sequence[LogSegment],
    scanned: _Recovery | None,
    start_offset: int,
    epochs: list[tuple[int, int]] | None,
) -> Generator[int, None, Exception | None]:
    """Loads the leader epochs and the producer state. Returns the error, or None on success."""
    try:
        if epochs is not None:
            log.epochs.load(epochs)
            log.epochs.loaded_start_offset = min((epoch_start for _, epoch_start in epochs), default=0)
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
        if segments and segments[-1].next_offset < start_offset:
            log.truncate_fully_and_start_at(start_offset)
        yield OPEN_LOG_US
    except (CorruptRecord, DiskError, ApiError) as error:
        return error
    return None


def _read_epochs(disk: Disk, directory: str) -> list[tuple[int, int]] | None:
    """Reads the leader epoch checkpoint. Returns None if it is empty or corrupt, and recovery then rebuilds the epochs from the batches."""
    try:
        return decode_leader_epochs(disk.read_file(f"{directory}/{LEADER_EPOCH_FILE}"))
    except CorruptRecord:
        return None


def _drop_before(segments: list[LogSegment], log_start_offset: int) -> None:
    """Deletes the segments below the log start offset.

    Retention had already removed them, but a power failure may have undone any of its renames, which would look like a gap in the log.
    """
    while len(segments) > 1 and segments[1].base_offset <= log_start_offset:
        segments.pop(0).delete()


def _find_segments(disk: Disk, directory: str, names: Sequence[str]) -> list[int]:
    """Returns the base offsets of the segments. Deletes the orphaned files that an interrupted deletion left."""
    stems = {name.removesuffix(LOG_SUFFIX) for name in names if name.endswith(LOG_SUFFIX)}
    for name in names:
        stem, dot, suffix = name.rpartition(".")
        if (dot + suffix in SUFFIXES and stem not in stems) or dot + suffix == DELETED_SUFFIX:
            disk.delete(f"{directory}/{name}")
    return sorted(int(stem) for stem in stems if stem.isdigit())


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


class _Recovery:
    """The scan of one log after an unclean shutdown. It removes dropped segments from `segments`."""

    def __init__(
        self,
        disk: Disk,
        directory: str,
        segments: list[LogSegment],
        recovery_point: int,
        observe: Callable[[ObservedEvent], None],
        config: LogConfig,
    ) -> None:
        self.epochs: list[tuple[int, int]] = []
        self.unsafe_skip_crc = False
        self.before_loss: Callable[[], None] = lambda: None
        self.sealed_end_offset = 0
        self.has_epochs = True
        """Whether the leader epochs below the recovery point are known. If not, the whole log is scanned."""
        self.start_offset = 0
        """The offset at which the scan starts."""
        self.has_producers = False
        """Whether any scanned batch has a producer id."""
        self.checkpoint: RecoveryCheckpoint | None = None
        """The recovery checkpoint, if there is a usable one. The data before it is not scanned."""
        self._disk = disk
        self._has_gaps = disk.exists(f"{directory}/{OFFSET_GAPS_FILE}")
        self._directory = directory
        self._segments = segments
        self._recovery_point = recovery_point
        self._observe = observe
        self._index_interval_bytes = config.index_interval_bytes

    def run(self) -> Generator[int, None, None]:
        """Runs the scan. Raises `CorruptRecord` if durable data is corrupt."""
        segments = self._segments
        first = yield from self._find_first()
        first = self._find_checkpoint(first)
        self.start_offset = segments[first].base_offset if self.checkpoint is None else self.checkpoint.end_offset
        for segment, following in pairwise(segments[: first + 1]):
            segment.load_sealed(following.base_offset)
            yield OPEN_SEGMENT_US
        index = first
        while index < len(segments):
            segment = segments[index]
            resume = self.checkpoint is not None and index == first
            found = yield from self._scan(segment, index_interval_bytes=self._index_interval_bytes, resume=resume)
            if found.problem is not None:
                self._handle_invalid_data(segment, found, is_last=index == len(segments) - 1)
            segment.truncate_at_position(found.end, end_offset=found.next_offset)
            index += 1
            if index < len(segments) and found.problem is None:
                yield from self._truncate_overlap(segment, found, segments[index])
            self.epochs += found.epochs
            self.has_producers = self.has_producers or found.has_producers
            if index < len(segments) and (found.problem is not None or not self._continues(index)):
                self._drop_from(index)
            if index < len(segments):
                segment.write_indexes(closing=True)
                segment.release()
            yield OPEN_SEGMENT_US

    def _find_first(self) -> Generator[int, None, int]:
        """Returns the index of the first segment to scan. The last segment is always scanned, because its tail may be torn."""
        if not self.has_epochs:
            return 0
        first = len(self._segments) - 1
        while first > 0:
            before, segment = self._segments[first - 1], self._segments[first]
            if segment.base_offset <= self._recovery_point and not (yield from self._reaches_beyond(before, segment)):
                break
            first -= 1
        return first

    def _find_checkpoint(self, first: int) -> int:
        """Returns the index of the recovery checkpoint's segment. Deletes the checkpoint and returns `first` if it is
        unusable or earlier.
        """
        checkpoint, self.checkpoint = self.checkpoint, None
        if checkpoint is not None:
            for index, segment in enumerate(self._segments[first:], first):
                if segment.base_offset == checkpoint.base_offset:
                    try:
                        segment.load_beginning(checkpoint.position, checkpoint.end_offset)
                    except CorruptRecord:
                        break
                    self.checkpoint = checkpoint
                    return index
        recovery_checkpoint.remove(self._disk, self._directory)
        return first

    def _handle_invalid_data(self, segment: LogSegment, found: SegmentScan, *, is_last: bool) -> None:
        """Handles invalid data. Raises if it is below the recovery point. Otherwise reports it, and the caller truncates it."""
        if found.next_offset < self._recovery_point:
            raise CorruptRecord(
                f"durable records are corrupt from offset {found.next_offset}, below the recovery point {self._recovery_point} "
                f"({segment.log_path} at position {found.end}): {found.problem}"
            )
        if not is_last and found.next_offset < self.sealed_end_offset:
            raise CorruptRecord(f"the sealed segment {segment.log_path} is corrupt at position {found.end}: {found.problem}")
        truncated_bytes = segment.file_size_bytes() - found.end
        if not is_last or not _is_unfinished(segment.read_bytes(found.end, HEADER_SIZE), truncated_bytes):
            self.before_loss()
        self._observe(
            observed(
                "log-tail-truncated",
                directory=self._directory,
                end_offset=found.next_offset,
                removed_bytes=truncated_bytes,
                reason=found.problem,
            )
        )

    def _reaches_beyond(self, segment: LogSegment, following: LogSegment) -> Generator[int, None, bool]:
        """Returns whether a segment extends past the base offset of the next one.

        Its durable index normally leads to the last batch. If it does not, the segment is scanned.
        """
        try:
            segment.load_tail()
            yield OPEN_SEGMENT_US
            end_offset = segment.next_offset
        except CorruptRecord:
            end_offset = (yield from self._scan(segment)).next_offset
        return end_offset > following.base_offset

    def _truncate_overlap(self, segment: LogSegment, found: SegmentScan, following: LogSegment) -> Generator[int, None, None]:
        """Truncates overlapping records that were removed before the next segment was created, and that a crash restored.

        In that case the next segment has a newer leader epoch.
        """
        if found.next_offset <= following.base_offset:
            return
        newer = (yield from self._scan(following)).epochs  # Only the epochs that are newer than those before this segment.
        if not newer or newer[-1][0] <= (found.epochs[-1][0] if found.epochs else NO_EPOCH):
            return
        self.before_loss()
        segment.truncate_to(following.base_offset)
        found.epochs = [each for each in found.epochs if each[1] < following.base_offset]
        self._observe(
            observed(
                "log-tail-truncated",
                directory=self._directory,
                end_offset=following.base_offset,
                reason="the segment overlaps a segment of a newer leader epoch",
            )
        )

    def _continues(self, index: int) -> bool:
        """Returns whether a segment starts where the previous one ends. If not, it was removed by a truncation and restored
        by the crash.
        """
        before, segment = self._segments[index - 1], self._segments[index]
        if segment.base_offset == before.next_offset:
            return True
        is_wide = segment.base_offset - before.base_offset > MAX_RELATIVE_OFFSET // 2  # A gap this wide forces a new segment.
        return self._has_gaps and before.next_offset < segment.base_offset and (is_wide or segment.base_offset <= self._recovery_point)

    def _drop_from(self, index: int) -> None:
        """Deletes the segments from `index` on. Raises instead if that would drop durable records, because an earlier file
        may be missing.
        """
        end_offset = self._segments[index - 1].next_offset
        if end_offset < self.sealed_end_offset:
            raise CorruptRecord(f"records of sealed segments are missing in {self._directory} from offset {end_offset}")
        if end_offset < self._recovery_point:
            raise CorruptRecord(f"durable records are missing in {self._directory} from offset {end_offset}")
        self.before_loss()
        for segment in reversed(self._segments[index:]):
            self._observe(observed("log-segment-dropped", directory=self._directory, base_offset=segment.base_offset))
            segment.delete()
        del self._segments[index:]

    def _scan(
        self, segment: LogSegment, *, index_interval_bytes: int | None = None, resume: bool = False
    ) -> Generator[int, None, SegmentScan]:
        return scan_segment(
            segment,
            epoch=self.epochs[-1][0] if self.epochs else NO_EPOCH,
            may_have_gaps=self._has_gaps,
            unsafe_skip_crc=self.unsafe_skip_crc,
            index_interval_bytes=index_interval_bytes,
            resume=resume,
        )


def _is_unfinished(beginning: bytes, size_bytes: int) -> bool:
    """Returns whether these bytes at the end of a log are the start of a batch whose write was interrupted."""
    if size_bytes < HEADER_SIZE:
        return True  # Every complete batch is longer.
    header = read_header(memoryview(beginning), 0)
    try:
        check_header(header)
    except CorruptRecord:
        return False
    return header.size_bytes > size_bytes

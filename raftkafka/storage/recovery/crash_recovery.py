"""Scans the part of a log that a crash may have left unfinished, and truncates what the crash explains.

Invariants
- A scan accepts only complete batches with correct checksums, increasing offsets and non-decreasing leader epochs.
- After a power failure, the log is truncated at the first invalid batch above the recovery point, even if valid batches follow. The disk
  can persist pages in any order, and the other replicas can resend the rest, and a stray log keeps it. A killed process can leave
  only one unfinished batch.
- No crash explains any other invalid or missing data. Recovery then changes no segment, and `damage/opening.py` opens the log.
- The indexes, leader epochs and producer state of the scanned range are rebuilt from its batches alone. The existing files may describe a
  different history, if the crash undid a truncation.
- If the process was killed without a reboot, all its writes survive, and the scan starts at the last `RecoveryCheckpoint`.
- The size of a step does not depend on the size of the log.

Sources: Apache Kafka's file formats; Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018), which
distinguishes a crash from corruption by the position of the damage.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import closing
from itertools import pairwise

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.damage.scan import SegmentScanner
from raftkafka.storage.record_batch import HEADER_SIZE, NO_EPOCH, check_header, read_header
from raftkafka.storage.recovery import checkpoint as recovery_checkpoint
from raftkafka.storage.recovery.checkpoint import RecoveryCheckpoint
from raftkafka.storage.recovery.segment_scan import SegmentScan, scan_segment
from raftkafka.storage.recovery.startup_scan import StartupScan
from raftkafka.storage.removal import Disposal, Reason, truncate_file, truncate_segment
from raftkafka.storage.segment import LogSegment

OPEN_SEGMENT_US = 100
"""The estimated time to read the ends of a segment's files."""


@attrs.define(eq=False, repr=False, kw_only=True)
class CrashRecovery(StartupScan):
    """The scan of one log after an unclean shutdown. It removes dropped segments from `segments`."""

    _STRAY_REASON = "a power failure may have torn the data"

    _unsafe_skip_crc: bool
    _has_epochs: bool
    """Whether the leader epochs below the recovery point are known. If not, the whole log is scanned."""
    epochs: list[tuple[int, int]] = attrs.field(factory=list)
    start_offset: int = 0
    """The offset at which the scan starts."""
    has_producers: bool = False
    """Whether any scanned batch has a producer id."""
    checkpoint: RecoveryCheckpoint | None = None
    """The recovery checkpoint, if there is a usable one. The data before it is not scanned."""

    def run(self) -> Generator[int, None, None]:
        """Runs the scan. Raises `CorruptRecord` for damage that the crash does not explain."""
        segments = self.segments
        first = yield from self._find_first()
        first = self._find_checkpoint(first)
        self.start_offset = segments[first].base_offset if self.checkpoint is None else self.checkpoint.end_offset
        for segment, following in pairwise(segments[: first + 1]):
            segment.load_sealed(following.base_offset)
            if self._expected.may_be_torn and following.base_offset == self._recovery_point:
                segment.complete_time_index()  # The last flush may have preceded the roll, and omits the active segment's time index.
            yield OPEN_SEGMENT_US
        index = first
        while index < len(segments):
            segment = segments[index]
            resume = self.checkpoint is not None and index == first
            found = yield from self._scan(segment, index_interval_bytes=self._index_interval_bytes, resume=resume)
            disposal: Disposal = Reason.UNFINISHED_WRITE
            if found.problem is not None:
                disposal = yield from self._handling_invalid_data(segment, found, is_last=index == len(segments) - 1)
            size_bytes = segment.file_size_bytes()
            truncate_file(segment, found.end, disposal, end_offset=found.next_offset)
            index += 1
            if index < len(segments) and found.problem is None and self._expected.may_be_torn:
                yield from self._truncate_overlap(segment, found, segments[index])
            if segment.size_bytes < size_bytes and segment.next_offset <= self._recovery_point:
                self._disk.fsync(segment.log_path)  # No later flush need cover this segment, so the removed bytes could return.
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
        if not self._has_epochs:
            return 0
        first = len(self.segments) - 1
        while first > 0:
            before, segment = self.segments[first - 1], self.segments[first]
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
            for index, segment in enumerate(self.segments[first:], first):
                if segment.base_offset == checkpoint.base_offset:
                    try:
                        segment.load_beginning(checkpoint.position, checkpoint.end_offset)
                    except CorruptRecord:
                        break
                    self.checkpoint = checkpoint
                    return index
        recovery_checkpoint.remove(self._disk, self._directory)
        return first

    def _handling_invalid_data(self, segment: LogSegment, found: SegmentScan, *, is_last: bool) -> Generator[int, None, Disposal]:
        """Reports invalid data that the crash explains, and returns how to truncate it. Raises for any other invalid data."""
        truncated_bytes = segment.file_size_bytes() - found.end
        is_unfinished = is_last and _is_unfinished(segment.read_bytes(found.end, HEADER_SIZE), truncated_bytes)
        is_interrupted_write = is_unfinished and self._expected.may_have_unfinished_write(found.next_offset)
        if found.next_offset < self._recovery_point or not (self._expected.may_be_torn or is_interrupted_write):
            raise CorruptRecord(f"{segment.log_path} is corrupt at position {found.end}, from offset {found.next_offset}: {found.problem}")
        if not is_unfinished:
            self._before_loss()
        self._report_truncation(found.next_offset, removed_bytes=truncated_bytes, reason=found.problem)
        if not is_unfinished or (yield from self._has_later_batch(segment, found.end)):
            return self._stray
        return Reason.UNFINISHED_WRITE

    def _has_later_batch(self, segment: LogSegment, position: int) -> Generator[int, None, bool]:
        """Returns whether a file has an intact batch after this position. A corrupt length makes a batch look unfinished too."""
        with closing(LogSegment(self._disk, self._directory, segment.base_offset)) as whole:
            whole.size_bytes = whole.file_size_bytes()
            scanner = SegmentScanner(
                segment=whole,
                may_have_gaps=True,
                index_interval_bytes=self._index_interval_bytes,
                epoch=NO_EPOCH,
                following=None,
                is_open_ended=True,
            )
            content = yield from scanner.scanning(position)
        return content.end_position > position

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
        self._before_loss()
        truncate_segment(segment, following.base_offset, self._stray)
        found.epochs = [each for each in found.epochs if each[1] < following.base_offset]
        self._report_truncation(following.base_offset, reason="the segment overlaps a segment of a newer leader epoch")

    def _continues(self, index: int) -> bool:
        """Returns whether a segment starts where the previous one ends. If not, it was removed by a truncation and restored
        by the crash.
        """
        before, segment = self.segments[index - 1], self.segments[index]
        if segment.base_offset == before.next_offset:
            return True
        return self._has_gaps and before.next_offset < segment.base_offset and before.may_end_before(segment.base_offset)

    def _drop_from(self, index: int) -> None:
        """Removes the segments from `index` on. Raises instead if no power failure explains the gap before them, because a
        file may be missing.
        """
        end_offset = self.segments[index - 1].next_offset
        if end_offset < self._recovery_point or not self._expected.may_be_torn:
            raise CorruptRecord(f"records are missing in {self._directory} from offset {end_offset}")
        self._before_loss()
        self._set_aside_from(index)

    def _scan(
        self, segment: LogSegment, *, index_interval_bytes: int | None = None, resume: bool = False
    ) -> Generator[int, None, SegmentScan]:
        return scan_segment(
            segment,
            epoch=self.epochs[-1][0] if self.epochs else NO_EPOCH,
            may_have_gaps=self._has_gaps,
            unsafe_skip_crc=self._unsafe_skip_crc,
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

"""Opens a log whose files are damaged, with every batch that is still intact.

Invariants
- Only the bytes after the last intact batch leave the log, so that appends can follow it. They are kept in a stray log.
- After a power failure, the log also ends at its first hole or older leader epoch above the recovery point, where it was not durable.
- A log whose oldest segments are missing starts later, and has no hole there.
"""

from __future__ import annotations

from collections.abc import Generator
from itertools import pairwise

import attrs

from raftkafka.storage.damage.examination import SEGMENT_US, apply_scan
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.scan import SegmentScanner, first_header
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.record_batch import NO_EPOCH
from raftkafka.storage.recovery.producer_replay import BATCHES_PER_STEP, WALK_US
from raftkafka.storage.recovery.startup_scan import StartupScan
from raftkafka.storage.removal import Reason, truncate_file
from raftkafka.storage.segment import LogSegment


@attrs.define(eq=False, repr=False, kw_only=True)
class DamagedSegments(StartupScan):
    """Scans the segments of a log at startup. `segments` holds the result.

    `stored_epochs` are the entries of the leader epoch checkpoint, which has all epochs below `stored_end_offset`.
    """

    _STRAY_REASON = "the log cannot continue after invalid data"

    _stored_epochs: LeaderEpochCache
    _stored_end_offset: int

    def loading(self) -> Generator[int, None, None]:
        """Finds the end of the log, and the holes before it. Raises `DiskError`."""
        if not self.segments:
            return
        for segment in self.segments:
            segment.load_for_scan()
        empty = [segment for segment in self.segments[1:] if not segment.size_bytes]
        self.segments = [segment for segment in self.segments if segment not in empty]
        yield from self._loading_last()
        for segment in empty:
            if self.segments[-1].next_offset <= segment.base_offset == self._expected.bounds.end_offset:
                self.segments.append(segment)  # The log had an empty active segment, which still shows where it ends.
                segment.reindex([], [], end_offset=segment.base_offset)  # A power failure may have kept the entries of lost batches.
            else:  # The file would hide the records of its predecessor from its name on.
                self._set_aside(segment)
        yield from self._loading_sealed()
        if self._expected.may_be_torn:
            yield from self._truncating_torn_end()

    def _loading_last(self) -> Generator[int, None, None]:
        """Loads the last segment that has an intact batch, and removes the bytes after that batch."""
        while True:
            segment = self.segments[-1]
            end_offset = segment.next_offset = max(self._expected.bounds.end_offset, segment.base_offset)
            scanner = self._scanner(len(self.segments) - 1, (yield from self._finding_epoch_before_last()))
            content = yield from scanner.scanning()
            hole = scanner.last_hole(max(end_offset, content.end_offset))
            if hole is None or hole.headers:
                segment.next_offset = max(end_offset, content.end_offset)
                apply_scan(self._disk, self._directory, segment, scanner, content, is_active=True)
                return
            segment.reindex(content.index_entries, [*content.holes, hole], end_offset=hole.end_offset)
            self._remove_from(segment, hole, reason="no intact batch follows")
            if content.end_position or len(self.segments) == 1:
                return
            self._set_aside(self.segments.pop())

    def _finding_epoch_before_last(self) -> Generator[int, None, int]:
        """Returns the epoch before the last segment if its first batch contradicts the checkpoint file, and otherwise `NO_EPOCH`."""
        first = first_header(self.segments[-1])
        if first is None or len(self.segments) == 1 or self._stored_epochs.agrees_with(first.partition_leader_epoch, first.last_offset):
            return NO_EPOCH
        self.segments[-2].next_offset = first.base_offset
        content = yield from self._scanner(len(self.segments) - 2, NO_EPOCH).scanning()
        return content.last_epoch

    def _loading_sealed(self) -> Generator[int, None, None]:
        loaded = []
        epoch = NO_EPOCH
        for index, (segment, following) in enumerate(pairwise(self.segments)):
            segment.next_offset = following.base_offset
            scanner = self._scanner(index, epoch)
            content = yield from scanner.scanning()
            epoch = content.last_epoch
            if self._has_gaps and segment.may_end_before(following.base_offset):
                segment.next_offset = content.end_offset
            missing = apply_scan(self._disk, self._directory, segment, scanner, content, is_active=False)
            loaded += [segment] if missing is None else [segment, missing]
            yield SEGMENT_US
        self.segments[:-1] = loaded

    def _truncating_torn_end(self) -> Generator[int, None, None]:
        """Ends the log at its first hole or older leader epoch above the recovery point. A truncation may have removed what follows."""
        epoch = NO_EPOCH
        for index, segment in enumerate(self.segments):
            if segment.next_offset < self._recovery_point:
                continue
            for count, item in enumerate(segment.walk_with_holes(), 1):
                if isinstance(item, Hole):
                    torn: Hole | None = item
                else:
                    position, header = item
                    is_older = header.partition_leader_epoch < epoch
                    torn = Hole(start_offset=header.base_offset, end_offset=header.next_offset, position=position) if is_older else None
                    epoch = header.partition_leader_epoch
                if torn is not None and torn.start_offset >= self._recovery_point:
                    self._set_aside_from(index + 1)
                    self._remove_from(segment, torn, reason="a power failure may have torn the data")
                    return
                if count % BATCHES_PER_STEP == 0:
                    yield BATCHES_PER_STEP * WALK_US

    def _remove_from(self, segment: LogSegment, hole: Hole, *, reason: str) -> None:
        """Truncates a segment at the start of a hole."""
        removed_bytes = segment.size_bytes - hole.position
        if self._expected.may_be_torn:  # Otherwise the recorded end of the log shows whether records were lost.
            self._before_loss()
        if removed_bytes:
            self._report_truncation(hole.start_offset, removed_bytes=removed_bytes, reason=reason)
        is_interrupted_write = hole.is_missing and self._expected.may_have_unfinished_write(hole.start_offset)
        truncate_file(
            segment, hole.position, Reason.UNFINISHED_WRITE if is_interrupted_write else self._stray, end_offset=hole.start_offset
        )
        self._disk.fsync(segment.log_path)  # No later flush need cover this segment, so the removed bytes could return.

    def _scanner(self, index: int, epoch: int) -> SegmentScanner:
        is_last = index == len(self.segments) - 1
        return SegmentScanner(
            segment=self.segments[index],
            may_have_gaps=self._has_gaps,
            index_interval_bytes=self._index_interval_bytes,
            epoch=epoch,
            following=None if is_last else first_header(self.segments[index + 1]),
            is_open_ended=is_last,
            stored_epochs=self._stored_epochs,
            stored_end_offset=self._stored_end_offset,
        )

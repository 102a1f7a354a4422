"""Fills a hole with batches from another replica, by writing a new copy of its segment.

Invariants
- The copy has every byte of the segment outside that hole. It is durable before it replaces the segment, with one rename.
- If a part of the hole remains, or the hole has batches of later offsets, its bytes are kept in a `.corrupt` file.
"""

from __future__ import annotations

import contextlib
from collections.abc import Generator

import attrs

from raftkafka.base.disk import Buffer, Disk, DiskFile
from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.storage.damage.examination import apply_scan
from raftkafka.storage.damage.holes import Hole, empty_batches, is_stand_in, stand_ins
from raftkafka.storage.damage.scan import SegmentContent, SegmentScanner
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_SEQUENCE, BatchHeader, validate
from raftkafka.storage.recovery.segment_scan import BYTES_PER_US, CHUNK_BYTES
from raftkafka.storage.segment import LogSegment

PATCHED_SUFFIX = ".patched"
CORRUPT_SUFFIX = ".corrupt"


@attrs.define(eq=False)
class Patch:
    """Another replica's batches for the offsets from `start_offset` to `end_offset` of a hole."""

    log: PartitionLog
    hole: Hole
    start_offset: int
    end_offset: int = attrs.field(init=False)
    parts: list[bytes] = attrs.field(init=False, factory=list)
    size_bytes: int = attrs.field(init=False, default=0)
    has_gaps: bool = attrs.field(init=False, default=False)

    def __attrs_post_init__(self) -> None:
        self.end_offset = self.start_offset

    def add(self, records: Buffer) -> bool:
        """Adds the leading batches that continue the patch. Returns whether there were any.

        Raises `CorruptRecord` if the first batch is corrupt.
        """
        before = self.end_offset
        position = 0
        while position < len(records) and self.end_offset < self.hole.end_offset:
            try:
                header = validate(records, position)
            except CorruptRecord:
                if position == 0:
                    raise
                break
            if not self._add_batch(bytes(records[position : position + header.size_bytes]), header):
                break
            position += header.size_bytes
        return self.end_offset > before

    def _add_batch(self, batch: bytes, header: BatchHeader) -> bool:
        hole = self.hole
        if header.base_offset >= hole.end_offset:  # Compaction has removed the rest of the hole on the other replica.
            self.parts += empty_batches(self.log.epochs, start_offset=self.end_offset, end_offset=hole.end_offset, sequence=NO_SEQUENCE)
            self.end_offset = hole.end_offset
            return True
        # The log start offset may be inside the first batch.
        lowest_offset = self.end_offset if self.parts else hole.start_offset
        is_inside = lowest_offset <= header.base_offset and header.next_offset <= hole.end_offset
        if not is_inside or is_stand_in(header) or not self._has_own_epoch(header):
            return False
        self.has_gaps = self.has_gaps or header.base_offset > self.end_offset
        self.start_offset = min(self.start_offset, header.base_offset)
        self.end_offset = header.next_offset
        self.parts.append(batch)
        self.size_bytes += len(batch)
        return True

    def _has_own_epoch(self, header: BatchHeader) -> bool:
        """Returns whether a batch has the leader epoch that this log had at its offset. Otherwise the two logs diverge there.

        After a crash, the log may not know of an epoch that began inside the hole. It then believes that the epoch begins after the hole.
        """
        epochs, epoch = self.log.epochs, header.partition_leader_epoch
        known_epoch = epochs.epoch_at(max(header.base_offset, self.log.log_start_offset))
        if known_epoch < epochs.epoch_at(self.hole.end_offset - 1):
            return epoch == known_epoch
        return known_epoch <= epoch <= epochs.epoch_at(self.hole.end_offset)


class PatchedSegment:
    """The new copy of a segment. Run `writing`, make `path` durable, and call `swap_in`. The log must not change in between."""

    def __init__(self, disk: Disk, patch: Patch) -> None:
        self._disk = disk
        self._patch = patch
        self._log = log = patch.log
        self._old = log.segments.at(patch.hole.start_offset)
        if self._old is log.segments.active:
            log.roll()
        self._copy = LogSegment(disk, log.directory, self._old.base_offset, PATCHED_SUFFIX)
        self.path = self._copy.log_path
        self._scanner = SegmentScanner(
            self._copy, may_have_gaps=log.has_gaps or patch.has_gaps, index_interval_bytes=log.config.index_interval_bytes
        )
        self._content: SegmentContent | None = None

    def writing(self) -> Generator[int, None, None]:
        """Writes the copy in steps, and scans it. Raises `DiskError`."""
        patch = self._patch
        hole = self._patch.hole
        old = self._old
        epochs = self._log.epochs
        is_complete = patch.start_offset <= max(hole.start_offset, self._log.log_start_offset) and patch.end_offset == hole.end_offset
        if not is_complete or hole.later_batches:
            yield from saving_bytes(self._disk, old, position=hole.position, end_position=hole.end_position)
        self._disk.delete(self.path)
        with contextlib.closing(self._disk.open(self.path, create=True)) as file:
            yield from _copying(old, file, position=0, end_position=hole.position)
            file.append([stand_ins(hole, epochs, start_offset=hole.start_offset, end_offset=patch.start_offset)])
            for part in patch.parts:
                file.append([part])
                yield 1 + len(part) // BYTES_PER_US
            if hole.end_offset < old.next_offset:  # Otherwise the rest becomes a segment of its own, which limits the size of this one.
                file.append([stand_ins(hole, epochs, start_offset=patch.end_offset, end_offset=hole.end_offset)])
            yield from _copying(old, file, position=hole.end_position, end_position=old.size_bytes)
        self._copy.load_for_scan()
        self._copy.next_offset = old.next_offset
        self._content = yield from self._scanner.scanning()

    def swap_in(self) -> str:
        """Replaces the segment with the copy, and returns its path. The log then needs an examination. Raises `DiskError`."""
        assert self._content is not None
        log, old = self._log, self._old
        if self._patch.has_gaps:
            log.note_gaps()
        new = LogSegment(self._disk, log.directory, old.base_offset)
        new.next_offset = old.next_offset
        log.before_patch()
        old.close()
        self._disk.rename(self.path, new.log_path)
        new.load_for_scan()
        missing = apply_scan(self._disk, log.directory, new, self._scanner, self._content, is_active=False)
        log.segments.replace([old], new)
        if missing is not None:
            log.segments.insert(missing)
        return new.log_path

    def close(self) -> None:
        """Deletes the copy unless it has been swapped in. If that fails, the next startup deletes it."""
        self._copy.close()
        with contextlib.suppress(DiskError):
            self._disk.delete(self.path)


def saving_bytes(disk: Disk, segment: LogSegment, *, position: int, end_position: int) -> Generator[int, None, None]:
    """Copies bytes that are about to leave a segment to a `.corrupt` file beside it, for an operator. It appends to an earlier copy."""
    if position < end_position:
        with contextlib.closing(disk.open(f"{segment.log_path}.{position}{CORRUPT_SUFFIX}", create=True)) as file:
            yield from _copying(segment, file, position=position, end_position=end_position)


def _copying(segment: LogSegment, file: DiskFile, *, position: int, end_position: int) -> Generator[int, None, None]:
    for start in range(position, end_position, CHUNK_BYTES):
        chunk = segment.read_bytes(start, min(CHUNK_BYTES, end_position - start))
        file.append([chunk])
        yield 1 + len(chunk) // BYTES_PER_US

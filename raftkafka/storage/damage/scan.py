"""Finds the intact batches of a segment, and the holes between them. It changes no file.

The scan after a crash (`recovery/segment_scan.py`) stops at the first invalid batch. This scan searches for the next intact one.

The checksum of a batch covers neither its base offset nor its leader epoch. A batch therefore counts as intact only if these two fields fit
between those of its neighbours.
"""

from __future__ import annotations

import re
from collections.abc import Generator

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.times import with_max_timestamp
from raftkafka.storage.damage.holes import Hole, is_placeholder
from raftkafka.storage.leader_epochs import MAX_EPOCH_LAG, LeaderEpochCache
from raftkafka.storage.record_batch import HEADER_SIZE, MAGIC, NO_EPOCH, NO_TIMESTAMP, BatchHeader, check_header, crc_matches, read_header
from raftkafka.storage.recovery.segment_scan import BATCH_US, BYTES_PER_US, CHUNK_BYTES
from raftkafka.storage.segment import IndexEntry, LogSegment

_SHARED_OFFSET_BYTES = 3
"""The search for a batch assumes that the base offsets of a segment begin with the same bytes."""
_BYTES_BEFORE_MAGIC = 16
_STEP_US = 500


@attrs.define(kw_only=True)
class SegmentContent:
    """The result of a scan. The last intact batch ends at `end_offset` and `end_position`, and `holes` lie before that."""

    end_offset: int
    end_position: int = 0
    last_epoch: int = NO_EPOCH
    holes: list[Hole] = attrs.Factory(list)
    index_entries: list[IndexEntry] = attrs.Factory(list)


@attrs.define(eq=False, repr=False, kw_only=True)
class SegmentScanner:
    """Scans one segment. The node may append to the segment between two steps.

    `epoch` is the last leader epoch before the segment, and `following` the first header after it. With `is_open_ended`, the segment may
    end later than its `next_offset`. `known_epochs` are those of an open log, which are more reliable than the batches.
    `stored_epochs` are those of a checkpoint file, which is complete below `stored_end_offset` but may be corrupt itself.
    """

    _segment: LogSegment
    _may_have_gaps: bool
    _index_interval_bytes: int
    _epoch: int
    _following: BatchHeader | None
    _is_open_ended: bool = False
    _known_epochs: LeaderEpochCache | None = None
    _stored_epochs: LeaderEpochCache | None = None
    _stored_end_offset: int = 0

    _content: SegmentContent = attrs.field(init=False)
    _chunk: bytes = b""
    _chunk_position: int = 0
    _spent_us: int = 0
    _max_timestamp: int = NO_TIMESTAMP
    _max_timestamp_offset: int = attrs.field(init=False)
    _indexed_position: int = 0

    def __attrs_post_init__(self) -> None:
        self._content = SegmentContent(end_offset=self._segment.base_offset, last_epoch=self._epoch)
        self._max_timestamp_offset = self._segment.base_offset

    def scanning(self, position: int = 0) -> Generator[int, None, SegmentContent]:
        """Scans the segment from this position on, in steps. Raises `DiskError`."""
        while position < self._segment.size_bytes:
            header = self._intact_batch(position)
            if header is None:
                position = self._next_candidate(position)
            else:
                if not is_placeholder(header):
                    self._accept(position, header)
                position += header.size_bytes
            if self._spent_us >= _STEP_US:
                spent_us, self._spent_us = self._spent_us, 0
                yield spent_us
        return self._content

    def last_hole(self, end_offset: int) -> Hole | None:
        """Returns the hole between the last intact batch and the segment's end at `end_offset`, if there is one. Call it after the scan."""
        if (self._content.end_offset, self._content.end_position) == (end_offset, self._segment.size_bytes):
            return None
        return self._hole_until(end_offset=end_offset, end_position=self._segment.size_bytes)

    def _intact_batch(self, position: int) -> BatchHeader | None:
        """Returns the header of the batch at `position` if the batch is intact and continues the segment."""
        header = self._header_at(position)
        if header is None or not self._fits(position, header):
            return None
        batch = self._read(position, header.size_bytes)
        self._spent_us += BATCH_US + len(batch) // BYTES_PER_US
        if len(batch) < header.size_bytes or not crc_matches(batch, header):
            return None
        return with_max_timestamp(header, batch)

    def _fits(self, position: int, header: BatchHeader) -> bool:
        """Returns whether the offsets and the leader epoch of a batch agree with the batches around it."""
        content, epoch = self._content, header.partition_leader_epoch
        is_within_segment = header.next_offset <= self._segment.next_offset
        if header.base_offset < content.end_offset or not (is_within_segment or self._is_open_ended):
            return False
        if self._known_epochs is not None and not self._known_epochs.agrees_with(epoch, header.last_offset):
            return False
        skips_offsets = header.base_offset > content.end_offset
        is_after_hole = position > content.end_position
        contradicts_file = not self._is_as_stored(epoch, header.last_offset)
        if not (skips_offsets or is_after_hole or contradicts_file) and epoch == content.last_epoch:
            return True
        end_position = position + header.size_bytes
        is_last = end_position == self._segment.size_bytes
        following = self._following if is_last else self._header_at(end_position)
        if contradicts_file and self._are_neighbours_as_stored(following):
            return False
        if is_after_hole and not skips_offsets:
            # The bytes before this batch are in the place of no other. Unless what follows confirms that, the batch is the value of a
            # record, or has lost its base offset.
            reaches_end = is_last and header.next_offset >= self._segment.next_offset
            if not (reaches_end or (following is not None and following.base_offset == header.next_offset)):
                return False
        skips_recorded_end = skips_offsets and content.end_offset < self._segment.next_offset < header.next_offset
        if skips_recorded_end and (is_after_hole or following is None):
            return False  # After a hole, the next batch confirms nothing, because both may be from a misplaced disk block.
        if following is None:
            has_valid_offset = not skips_offsets or is_within_segment or is_after_hole or self._may_have_gaps
            has_far_epoch = content.last_epoch != NO_EPOCH and epoch - content.last_epoch > MAX_EPOCH_LAG
            return has_valid_offset and epoch >= content.last_epoch and (self._is_confirmed(header) or not has_far_epoch)
        has_high_offset = skips_offsets and content.end_offset < following.base_offset < header.next_offset
        has_high_epoch = not self._is_confirmed(header) and max(content.last_epoch, 0) <= following.partition_leader_epoch < epoch
        # If the next batch confirms a lower epoch, an operator has joined the logs of two topics, and both parts are readable.
        has_low_epoch = epoch < content.last_epoch <= following.partition_leader_epoch
        return not (has_high_offset or has_high_epoch or has_low_epoch)

    def _is_confirmed(self, header: BatchHeader) -> bool:
        """Returns whether another source has the epoch of this batch too, so that a lower epoch of the next batch is the wrong one."""
        epochs = self._known_epochs or self._stored_epochs
        return epochs is not None and epochs.epoch_at(header.last_offset) == header.partition_leader_epoch

    def _is_as_stored(self, epoch: int, offset: int) -> bool:
        return self._stored_epochs is None or offset >= self._stored_end_offset or self._stored_epochs.agrees_with(epoch, offset)

    def _are_neighbours_as_stored(self, following: BatchHeader | None) -> bool:
        """Returns whether the batches before and after this one agree with the checkpoint file. If not, the file is the corrupt part."""
        content = self._content
        neighbours = [] if content.last_epoch == NO_EPOCH else [(content.last_epoch, content.end_offset - 1)]
        if following is not None:
            neighbours.append((following.partition_leader_epoch, following.last_offset))
        return bool(neighbours) and all(self._is_as_stored(epoch, offset) for epoch, offset in neighbours)

    def _next_candidate(self, position: int) -> int:
        """Returns the next position at which a batch may begin, after invalid data at `position`."""
        header = self._header_at(position)
        if header is not None:
            # The length is believed if the next batch confirms it. A search could find a batch inside the value of a record.
            end_position = position + header.size_bytes
            following = self._header_at(end_position)
            if following is not None and following.base_offset == header.next_offset:
                return end_position
            if end_position == self._segment.size_bytes:
                return end_position
        prefix = self._content.end_offset.to_bytes(8, "big")[:_SHARED_OFFSET_BYTES]
        pattern = re.compile(b"%b.{%d}%c" % (re.escape(prefix), _BYTES_BEFORE_MAGIC - _SHARED_OFFSET_BYTES, MAGIC), re.DOTALL)
        data = self._read(position + 1, CHUNK_BYTES // 16)
        self._spent_us += BATCH_US + len(data) // BYTES_PER_US
        match = pattern.search(data)
        if match is not None:
            return position + 1 + match.start()
        return position + 1 + CHUNK_BYTES // 16 - _BYTES_BEFORE_MAGIC

    def _accept(self, position: int, header: BatchHeader) -> None:
        content = self._content
        skips_offsets = header.base_offset > content.end_offset and not self._may_have_gaps
        if position > content.end_position or skips_offsets:
            content.holes.append(self._hole_until(end_offset=header.base_offset, end_position=position))
        if header.max_timestamp > self._max_timestamp:
            self._max_timestamp, self._max_timestamp_offset = header.max_timestamp, header.last_offset
        if position - self._indexed_position > self._index_interval_bytes:
            self._indexed_position = position
            content.index_entries.append(IndexEntry(header.last_offset, position, self._max_timestamp, self._max_timestamp_offset))
        content.end_offset = header.next_offset
        content.end_position = position + header.size_bytes
        content.last_epoch = header.partition_leader_epoch

    def _hole_until(self, *, end_offset: int, end_position: int) -> Hole:
        """Returns the hole after the last intact batch, with what the headers in it still say."""
        start_offset, start_position = self._content.end_offset, self._content.end_position
        headers = []
        position, offset = start_position, start_offset
        while position < end_position and (header := self._header_at(position)) is not None:
            if header.base_offset < offset or (header.base_offset > offset and not self._may_have_gaps):
                break
            headers.append(header)
            position, offset = position + header.size_bytes, header.next_offset
        is_shortened = end_position == self._segment.size_bytes and self._is_incomplete_batch(start_position, start_offset)
        is_missing = start_position == end_position or is_shortened or any(map(is_placeholder, headers))
        has_intact_headers = position == end_position and offset <= end_offset and not is_missing
        return Hole(
            start_offset=start_offset,
            end_offset=end_offset,
            position=start_position,
            end_position=end_position,
            batches=tuple(headers) if has_intact_headers else (),
            is_missing=is_missing,
        )

    def _is_incomplete_batch(self, position: int, offset: int) -> bool:
        """Returns whether the file ends within the batch that has this position and offset."""
        data = self._read(position, HEADER_SIZE)
        if len(data) < HEADER_SIZE:
            return True
        header = read_header(data)
        return header.base_offset == offset and not self._read(position + max(header.size_bytes, HEADER_SIZE) - 1, 1)

    def _header_at(self, position: int) -> BatchHeader | None:
        """Returns the header at `position` if it is plausible, and its batch ends within the file."""
        data = self._read(position, HEADER_SIZE)
        if len(data) < HEADER_SIZE:
            return None
        header = read_header(data)
        try:
            check_header(header)
        except CorruptRecord:
            return None
        return header if position + header.size_bytes <= self._segment.size_bytes else None

    def _read(self, position: int, length: int) -> memoryview:
        """Returns bytes of the segment, or fewer if the file ends earlier."""
        length = max(min(length, self._segment.size_bytes - position), 0)
        inside = position - self._chunk_position
        if length and (inside < 0 or inside + length > len(self._chunk)):
            wanted = min(max(length, CHUNK_BYTES), self._segment.size_bytes - position)
            self._chunk = self._segment.read_bytes(position, wanted)
            self._chunk_position = position
            inside = 0
        return memoryview(self._chunk)[inside : inside + length]


def first_header(segment: LogSegment) -> BatchHeader | None:
    """Returns the first header of a segment, or None if there is no valid one."""
    data = segment.read_bytes(0, HEADER_SIZE) if segment.size_bytes else b""
    if len(data) < HEADER_SIZE:
        return None
    header = read_header(data)
    return header if header.magic == MAGIC and header.base_offset == segment.base_offset else None

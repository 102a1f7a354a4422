"""Scans a segment after an unclean shutdown. It finds the end of the valid batches and rebuilds the indexes.

Invariants
- The scan remembers only the last batch, so its memory does not grow with the segment.
- The scan yields after `CHUNK_BYTES` or `BATCHES_PER_STEP`, whichever comes first.
- Any invalid data ends the scan and is reported. `crash_recovery.py` decides whether it is a torn write or corruption.

Sources: Apache Kafka's file formats.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from typing import NamedTuple

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.times import with_max_timestamp
from raftkafka.storage.record_batch import HEADER_SIZE, NO_EPOCH, NO_TIMESTAMP, BatchHeader, check_header, crc_matches, read_header
from raftkafka.storage.segment import LogSegment

CHUNK_BYTES = 1 << 18
BATCHES_PER_STEP = 250
BATCH_US = 3
"""The estimated time to check one batch, excluding its checksum."""
BYTES_PER_US = 1_000
"""The estimated number of bytes read and checksummed per microsecond."""
INDEX_WRITTEN_BYTES = 8 << 20
"""New index entries are written after this many segment bytes. Writing thousands at the end would make one step too long."""


class _ValidBatch(NamedTuple):
    """A valid batch and its position."""

    position: int
    base_offset: int
    last_offset: int
    end_offset_before: int
    """The end offset of the log without this batch."""


@attrs.define
class SegmentScan:
    """The result of a scan. The segment is valid up to file position `end` and offset `next_offset`."""

    next_offset: int
    end: int = 0
    epochs: list[tuple[int, int]] = attrs.field(factory=list)
    """The (epoch, start offset) of each leader epoch that is newer than those before the segment."""
    has_producers: bool = False
    """Whether any batch has a producer id."""
    problem: str | None = None
    """The reason why the scan stopped before the end of the file, or None."""


def scan_segment(
    segment: LogSegment,
    *,
    epoch: int,
    may_have_gaps: bool,
    unsafe_skip_crc: bool = False,
    index_interval_bytes: int | None = None,
    resume: bool = False,
) -> Generator[int, None, SegmentScan]:
    """Validates the batches of a segment in order. `epoch` is the last leader epoch before the segment.

    With `index_interval_bytes`, the offset and time indexes are rebuilt. The transaction index is cleared, and is rebuilt later with the
    producer state. With `resume`, the scan starts at the segment's current end and extends the existing indexes.
    """
    found = SegmentScan(segment.next_offset, segment.size_bytes) if resume else SegmentScan(segment.base_offset)
    indexes = None if index_interval_bytes is None else _Indexes(segment, index_interval_bytes, resume=resume)
    size = segment.file_size_bytes()
    wanted = CHUNK_BYTES
    last: _ValidBatch | None = None
    first_epoch = epoch
    while found.end < size and found.problem is None:
        chunk = memoryview(segment.read_bytes(found.end, min(wanted, size - found.end)))
        wanted = CHUNK_BYTES
        inside = 0
        batch_count = 0
        while inside < len(chunk):
            problem, header, needed = _examine(
                chunk, inside, found.next_offset, epoch, remaining=size - found.end - inside, unsafe_skip_crc=unsafe_skip_crc
            )
            if problem is None and header is not None and header.base_offset > found.next_offset and not may_have_gaps:
                # Either the base offset is corrupt, or the batch had been truncated and a crash restored its bytes.
                problem = f"offset {header.base_offset} follows {found.next_offset - 1} in a log that is not compacted"
            if problem is not None:
                blame = _blame_last_batch(last, chunk[inside:], [(NO_EPOCH, -1), (first_epoch, -1), *found.epochs])
                found.problem = blame or problem
                if blame is not None and last is not None:
                    found.end, inside = last.position, 0
                    found.next_offset = last.end_offset_before
                    found.epochs = [each for each in found.epochs if each[1] < last.base_offset]
                break
            if header is None:
                wanted = max(needed, CHUNK_BYTES)
                break
            if indexes is not None:
                indexes.note(with_max_timestamp(header, chunk, inside), found.end + inside)
            if header.partition_leader_epoch > epoch:
                epoch = header.partition_leader_epoch
                found.epochs.append((epoch, header.base_offset))
            if header.producer_id >= 0:
                found.has_producers = True
            last = _ValidBatch(found.end + inside, header.base_offset, header.last_offset, found.next_offset)
            found.next_offset = header.next_offset
            inside += header.size_bytes
            batch_count += 1
            if batch_count == BATCHES_PER_STEP:
                batch_count = 0
                yield BATCHES_PER_STEP * BATCH_US
        found.end += inside
        yield batch_count * BATCH_US + len(chunk) // BYTES_PER_US
    return found


class _Indexes:
    """Rebuilds a segment's indexes exactly as appends would build them."""

    def __init__(self, segment: LogSegment, interval_bytes: int, *, resume: bool) -> None:
        self._segment = segment
        self._interval_bytes = interval_bytes
        self._bytes_since_entry = 0
        self._written_up_to = 0
        self._max_timestamp = NO_TIMESTAMP
        self._max_timestamp_offset = segment.base_offset
        if resume:
            self._bytes_since_entry = segment.size_bytes - segment.offset_index.last_position()
            self._written_up_to = segment.size_bytes
            self._max_timestamp = segment.max_timestamp
            self._max_timestamp_offset = segment.max_timestamp_offset
            return
        segment.offset_index.clear()
        segment.time_index.clear()
        segment.transaction_index.clear()

    def note(self, header: BatchHeader, position: int) -> None:
        """Indexes the next valid batch."""
        if header.max_timestamp > self._max_timestamp:
            self._max_timestamp, self._max_timestamp_offset = header.max_timestamp, header.last_offset
        if self._bytes_since_entry > self._interval_bytes:
            self._segment.offset_index.append(header.last_offset, position)
            self._segment.time_index.append(self._max_timestamp, self._max_timestamp_offset)
            self._bytes_since_entry = 0
            if position - self._written_up_to > INDEX_WRITTEN_BYTES:
                self._written_up_to = position
                self._segment.write_indexes(closing=False)
        self._bytes_since_entry += header.size_bytes


def _examine(
    chunk: memoryview, inside: int, next_offset: int, epoch: int, *, remaining: int, unsafe_skip_crc: bool
) -> tuple[str | None, BatchHeader | None, int]:
    """Checks the batch at `inside`. Returns (problem, header, size).

    If both the problem and the header are None, the chunk is too short, and the size is the number of bytes needed.
    """
    if remaining < HEADER_SIZE:
        return f"{remaining} bytes are too short for a batch header", None, 0
    if len(chunk) - inside < HEADER_SIZE:
        return None, None, HEADER_SIZE
    header = read_header(chunk, inside)
    try:
        check_header(header)
    except CorruptRecord as error:
        return str(error), None, 0
    size_bytes = header.size_bytes
    if size_bytes > remaining:
        return f"a batch of {size_bytes} bytes is incomplete: only {remaining} are present", None, 0
    if header.base_offset < next_offset:
        return f"offset {header.base_offset} follows {next_offset - 1}", None, 0
    if size_bytes > len(chunk) - inside:
        return None, None, size_bytes
    if not unsafe_skip_crc and not crc_matches(chunk, header, inside):
        return f"wrong checksum in the batch at offset {header.base_offset}", None, 0
    if header.partition_leader_epoch < epoch:
        return f"epoch {header.partition_leader_epoch} follows epoch {epoch} at offset {header.base_offset}", None, 0
    return None, header, size_bytes


def _blame_last_batch(last: _ValidBatch | None, following: memoryview, epochs: Sequence[tuple[int, int]]) -> str | None:
    """Returns a reason if the last accepted batch is the corrupt one rather than its successor, and otherwise None.

    The checksum covers neither the base offset nor the leader epoch. If either is corrupt, the valid batch after it looks out of order.
    """
    if last is None or len(following) < HEADER_SIZE:
        return None
    header = read_header(following)
    place = last.end_offset_before
    if last.base_offset != place and header.base_offset == place + last.last_offset - last.base_offset + 1:
        return f"the base offset {last.base_offset} is inconsistent with the adjacent batches"
    (epoch_before, _), (epoch, begins_at) = epochs[-2:]
    is_suspect = begins_at == last.base_offset and epoch_before <= header.partition_leader_epoch < epoch
    # The epoch of a torn batch may read as zeros, so only an intact batch is evidence against its predecessor.
    if is_suspect and HEADER_SIZE <= header.size_bytes <= len(following) and crc_matches(following, header, 0):
        return f"the epoch {epoch} of the batch at offset {last.base_offset} is inconsistent with the adjacent batches"
    return None

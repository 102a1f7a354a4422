"""The look at every batch of a segment after an end that was not clean: how far the file is whole, with its indexes built anew.

Invariants
- Of all batches only the last one is remembered: memory does not grow with the segment.
- A scan goes on in bits (`base.slices`) of `CHUNK_BYTES` or `BATCHES_PER_BIT`, whichever comes first.
- Whatever is wrong ends the scan and is told; what that means is for `recovery` to judge.

Sources: the format of Apache Kafka's files.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from typing import NamedTuple

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batch_times import with_latest_time
from raftkafka.storage.record_batch import HEADER_SIZE, NO_EPOCH, NO_TIMESTAMP, BatchHeader, check_header, crc_matches, read_header
from raftkafka.storage.segment import LogSegment

CHUNK_BYTES = 1 << 18
BATCHES_PER_BIT = 250
BATCH_US = 3
"""What the look at one batch takes, beside the checksum."""
BYTES_PER_US = 1_000
"""How much is read and summed up in a microsecond."""
INDEX_WRITTEN_BYTES = 8 << 20
"""After so much of a segment its new index entries are written: thousands of them at the end would be a long step."""


class _Whole(NamedTuple):
    """A batch that is whole, and where it lies."""

    position: int
    base_offset: int
    last_offset: int
    end_offset_before: int
    """Where the log ends without it."""


@attrs.define
class SegmentScan:
    """How far a segment is whole: up to the position `end` of its file and the offset `next_offset`."""

    next_offset: int
    end: int = 0
    epochs: list[tuple[int, int]] = attrs.field(factory=list)
    """Leader epochs that are newer than those before the segment, and where each begins."""
    has_producers: bool = False
    """Whether any batch is of a producer that numbers them."""
    problem: str | None = None
    """Why the scan ended before the end of the file."""


def scan_segment(
    segment: LogSegment,
    *,
    epoch: int,
    may_have_gaps: bool,
    unsafe_skip_crc: bool = False,
    index_interval_bytes: int | None = None,
    goes_on: bool = False,
) -> Generator[int, None, SegmentScan]:
    """Checks batch after batch; `epoch` is the last one before the segment. With `index_interval_bytes` its indexes are built anew, and the
    transaction index is left empty: it follows from the producers' states. `goes_on`: only what is behind the present end is looked
    at, and added to them."""
    found = SegmentScan(segment.next_offset, segment.size_bytes) if goes_on else SegmentScan(segment.base_offset)
    indexes = None if index_interval_bytes is None else _Indexes(segment, index_interval_bytes, goes_on=goes_on)
    size = segment.file_size_bytes()
    wanted = CHUNK_BYTES
    last: _Whole | None = None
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
                # Its base offset is damaged, or it is of a history that was truncated, and a crash brought its bytes back.
                problem = f"offset {header.base_offset} follows {found.next_offset - 1} in a log that is not compacted"
            if problem is not None:
                doubt = _doubt(last, chunk[inside:], [(NO_EPOCH, -1), (first_epoch, -1), *found.epochs])
                found.problem = doubt or problem
                if doubt is not None and last is not None:
                    found.end, inside = last.position, 0
                    found.next_offset = last.end_offset_before
                    found.epochs = [each for each in found.epochs if each[1] < last.base_offset]
                break
            if header is None:
                wanted = max(needed, CHUNK_BYTES)
                break
            if indexes is not None:
                indexes.note(with_latest_time(header, chunk, inside), found.end + inside)
            if header.partition_leader_epoch > epoch:
                epoch = header.partition_leader_epoch
                found.epochs.append((epoch, header.base_offset))
            if header.producer_id >= 0:
                found.has_producers = True
            last = _Whole(found.end + inside, header.base_offset, header.last_offset, found.next_offset)
            found.next_offset = header.next_offset
            inside += header.size_bytes
            batch_count += 1
            if batch_count == BATCHES_PER_BIT:
                batch_count = 0
                yield BATCHES_PER_BIT * BATCH_US
        found.end += inside
        yield batch_count * BATCH_US + len(chunk) // BYTES_PER_US
    return found


class _Indexes:
    """The indexes of a segment, built as an append builds them."""

    def __init__(self, segment: LogSegment, interval_bytes: int, *, goes_on: bool) -> None:
        self._segment = segment
        self._interval_bytes = interval_bytes
        self._bytes_since_entry = 0
        self._written_up_to = 0
        self._max_timestamp = NO_TIMESTAMP
        self._max_timestamp_offset = segment.base_offset
        if goes_on:
            self._bytes_since_entry = segment.size_bytes - segment.offset_index.last_position()
            self._written_up_to = segment.size_bytes
            self._max_timestamp, self._max_timestamp_offset = segment.max_timestamp, segment.max_timestamp_offset
            return
        segment.offset_index.clear()
        segment.time_index.clear()
        segment.transaction_index.clear()

    def note(self, header: BatchHeader, position: int) -> None:
        """The next whole batch."""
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
    """What is wrong with the bytes at `inside`, or the header of the whole batch there, or how many bytes must be there to tell more."""
    if remaining < HEADER_SIZE:
        return f"{remaining} bytes are less than a batch header", None, 0
    if len(chunk) - inside < HEADER_SIZE:
        return None, None, HEADER_SIZE
    header = read_header(chunk, inside)
    try:
        check_header(header)
    except CorruptRecord as error:
        return str(error), None, 0
    size_bytes = header.size_bytes
    if size_bytes > remaining:
        return f"a batch of {size_bytes} bytes is cut off after {remaining}", None, 0
    if header.base_offset < next_offset:
        return f"offset {header.base_offset} follows {next_offset - 1}", None, 0
    if size_bytes > len(chunk) - inside:
        return None, None, size_bytes
    if not unsafe_skip_crc and not crc_matches(chunk, header, inside):
        return f"wrong checksum of the batch at offset {header.base_offset}", None, 0
    if header.partition_leader_epoch < epoch:
        return f"epoch {header.partition_leader_epoch} follows epoch {epoch} at offset {header.base_offset}", None, 0
    return None, header, size_bytes


def _doubt(last: _Whole | None, following: memoryview, epochs: Sequence[tuple[int, int]]) -> str | None:
    """Why the last whole batch is damaged, rather than what follows it; None when nothing says so.

    The checksum covers neither the base offset nor the leader epoch: where one is damaged, what is right behind it looks out of order.
    """
    if last is None or len(following) < HEADER_SIZE:
        return None
    header = read_header(following)
    place = last.end_offset_before
    if last.base_offset != place and header.base_offset == place + last.last_offset - last.base_offset + 1:
        return f"the base offset {last.base_offset} does not fit to the batches around it"
    (epoch_before, _), (epoch, begins_at) = epochs[-2:]
    if begins_at == last.base_offset and epoch_before <= header.partition_leader_epoch < epoch:
        return f"the epoch {epoch} of the batch at offset {last.base_offset} does not fit to the batches around it"
    return None

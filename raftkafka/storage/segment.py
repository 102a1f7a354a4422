"""One log segment: a file of batches and its indexes, named after its base offset.

Invariants
- Outside its `holes`, the file holds complete batches with increasing offsets in [`base_offset`, `next_offset`).
- The file is created at the first append and opened on first use, so an idle partition needs neither a file nor a descriptor.
- `_boundaries` caches the file positions of the batch boundaries of recent appends and reads, by offset. So a sequential reader needs only
  one dictionary lookup and one read.
- A read verifies the checksums of the batches that this process has neither written nor scanned. Without `verify_all`, it checks only
  that the others are present and begin with a header.

Sources: Apache Kafka's file formats.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple

import attrs

from raftkafka.base.disk import Buffer, Disk, DiskFile
from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.storage.batches.times import TimedRecord, latest_record, timed_records, with_max_timestamp
from raftkafka.storage.damage.holes import Hole, shows_hole
from raftkafka.storage.index import MAX_RELATIVE_OFFSET, OffsetIndex, TimeIndex, TransactionIndex
from raftkafka.storage.leader_epochs import LeaderEpochCache
from raftkafka.storage.record_batch import (
    HEADER,
    HEADER_SIZE,
    LENGTH_OVERHEAD,
    MAGIC,
    NO_TIMESTAMP,
    BatchHeader,
    check_header,
    header_from_fields,
    validate,
)

LOG_SUFFIX = ".log"
INDEX_SUFFIX = ".index"
TIME_INDEX_SUFFIX = ".timeindex"
TRANSACTION_INDEX_SUFFIX = ".txnindex"
DELETED_SUFFIX = ".deleted"
SUFFIXES = (LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX)

KNOWN_BOUNDARIES = 64
_WALK_CHUNK_BYTES = 8192
_MAGIC_POSITION = 16


class Extent(NamedTuple):
    """The fields of a batch that a segment needs for indexing."""

    base_offset: int
    last_offset: int
    size_bytes: int
    max_timestamp: int


class IndexEntry(NamedTuple):
    """An entry of the offset index, and the entry of the time index for the same batch."""

    last_offset: int
    position: int
    max_timestamp: int
    max_timestamp_offset: int


class LogSegment:
    """The batches from `base_offset` up to `next_offset` (exclusive)."""

    __slots__ = (
        "_boundaries",
        "_bytes_since_index_entry",
        "_disk",
        "_file",
        "_indexes_loaded",
        "_offset_index",
        "_older_boundaries",
        "_stem",
        "_suffix",
        "_time_index",
        "_unverified_end",
        "_unverified_start",
        "base_offset",
        "first_timestamp",
        "holes",
        "log_path",
        "max_timestamp",
        "max_timestamp_offset",
        "next_offset",
        "size_bytes",
        "transaction_index",
    )

    def __init__(self, disk: Disk, directory: str, base_offset: int, suffix: str = "") -> None:
        """`suffix` is appended to the file names of a segment that is not yet part of its log."""
        stem = f"{directory}/{base_offset:020d}"
        self._stem = stem
        self._suffix = suffix
        self._disk = disk
        self._file: DiskFile | None = None
        self._offset_index = OffsetIndex(disk, stem + INDEX_SUFFIX + suffix, base_offset)
        self._time_index = TimeIndex(disk, stem + TIME_INDEX_SUFFIX + suffix, base_offset)
        self._indexes_loaded = True
        self._boundaries: dict[int, int] = {base_offset: 0}
        self._older_boundaries: dict[int, int] = {}
        self._bytes_since_index_entry = 0
        self._unverified_start = self._unverified_end = 0
        """The file positions between which the batches were loaded without a scan, and have not been read since."""
        self.log_path = stem + LOG_SUFFIX + suffix
        self.base_offset = base_offset
        self.next_offset = base_offset
        self.size_bytes = 0
        self.holes: Sequence[Hole] = ()
        """The parts of the segment that cannot be read, in order. Lookups and reads pass over them."""
        self.first_timestamp = NO_TIMESTAMP
        self.max_timestamp = NO_TIMESTAMP
        self.max_timestamp_offset = base_offset
        self.transaction_index = TransactionIndex(disk, stem + TRANSACTION_INDEX_SUFFIX + suffix)

    @property
    def paths(self) -> tuple[str, ...]:
        """The paths of all the segment's files, whether or not they exist."""
        return tuple(self._stem + suffix + self._suffix for suffix in SUFFIXES)

    @property
    def offset_index(self) -> OffsetIndex:
        if not self._indexes_loaded:
            self._load_indexes()
        return self._offset_index

    @property
    def time_index(self) -> TimeIndex:
        if not self._indexes_loaded:
            self._load_indexes()
        return self._time_index

    def append(self, buffer: Buffer, extents: Sequence[Extent], index_interval_bytes: int) -> None:
        """Writes complete batches in one disk call, and updates the indexes in memory."""
        file = self._file
        if file is None:
            file = self._open(create=True)
        position = self.size_bytes
        if not position and file.size_bytes:
            raise DiskError(self.log_path, "the new segment's file has records already, so another program has put it there")
        file.append((buffer,))
        since_entry = self._bytes_since_index_entry
        boundaries = self._boundaries
        for base_offset, last_offset, size_bytes, max_timestamp in extents:
            if max_timestamp > self.max_timestamp:
                self.max_timestamp = max_timestamp
                self.max_timestamp_offset = last_offset
            if since_entry > index_interval_bytes:
                self.offset_index.append(last_offset, position)
                self._time_index.append(self.max_timestamp, self.max_timestamp_offset)
                since_entry = 0
            since_entry += size_bytes
            boundaries[base_offset] = position
            position += size_bytes
        if self.size_bytes == 0:
            self.first_timestamp = extents[0].max_timestamp
        self._bytes_since_index_entry = since_entry
        self.size_bytes = position
        self.next_offset = last_offset + 1
        self._remember(last_offset + 1, position)

    def read(
        self, start_offset: int, epochs: LeaderEpochCache, *, end_offset: int, max_bytes: int, at_least_one_batch: bool, verify_all: bool
    ) -> tuple[Buffer, int]:
        """Reads batches from the one that contains (or follows) `start_offset` up to but excluding the one that contains `end_offset`.

        Returns the complete batches, and the offset after the last one.
        """
        position, base_offset = self._locate(start_offset)
        limit, next_offset = (self.size_bytes, self.next_offset) if end_offset >= self.next_offset else self._locate(end_offset)
        for hole in self.holes:
            if hole.position == position and hole.end_offset <= start_offset:
                position = hole.end_position
            elif position <= hole.position <= limit and start_offset <= hole.start_offset:
                limit, next_offset = hole.position, hole.start_offset
                break
        length = limit - position
        if length <= 0:
            self._verify_next(position, epochs, start_offset=base_offset)
            return b"", next_offset
        if length <= max_bytes:
            data: Buffer = self._read(position, length)
            if len(data) != length:
                raise CorruptRecord(f"{self.log_path}: the file ends before position {limit}")
        else:
            data, next_offset = self._read_limited(position, max_bytes, at_least_one_batch, start_offset)
        if data:
            if len(data) < HEADER_SIZE or data[_MAGIC_POSITION] != MAGIC:
                raise CorruptRecord(f"{self.log_path}: no batch at position {position}")
            if verify_all or (position < self._unverified_end and position + len(data) > self._unverified_start):
                verified_end_offset = self._verify_batches(data, position, epochs, start_offset=base_offset)
                if verified_end_offset < next_offset:
                    self._verify_next(position + len(data), epochs, start_offset=verified_end_offset)
            self._remember(next_offset, position + len(data))
        return data, next_offset

    def find(self, offset: int) -> tuple[int, int]:
        """Returns the position and base offset of the batch that contains or follows `offset`, or the segment's end if there is none."""
        position, header = self._look_up(offset)
        return position, self.next_offset if header is None else header.base_offset

    def header_of(self, offset: int) -> BatchHeader | None:
        """Returns the header of the batch that contains or follows `offset`, or None if there is none."""
        return self._look_up(offset)[1]

    def _look_up(self, offset: int) -> tuple[int, BatchHeader | None]:
        """Returns the position and header of the batch that contains or follows `offset`, or the segment's size and None.

        Raises `CorruptRecord` if the index, a batch length or a base offset leads past that batch. None of them has a checksum, and a
        reader would silently skip records. The search begins at an earlier batch, whose end shows whether a base offset is too low.
        """
        indexed = end = self.offset_index.floor(offset - 1)
        end_offset = self.base_offset
        start = end
        for position, header in self._headers(indexed):
            if 0 < indexed == position and header.base_offset > offset:
                raise CorruptRecord(f"{self._offset_index.path}: the entry for offset {offset} leads to offset {header.base_offset}")
            if header.base_offset < end_offset:
                raise CorruptRecord(f"{self.log_path} at position {position}: offset {header.base_offset} is out of order")
            end_offset = header.next_offset
            if end_offset > offset:
                if header.base_offset > offset:
                    self._verify_passed(start, end)
                return position, header
            start, end = position, position + header.batch_length + LENGTH_OVERHEAD
        for hole in self.holes:
            if hole.position == end:
                end = hole.end_position
        if end != self.size_bytes or 0 < indexed == end:
            raise CorruptRecord(f"{self.log_path}: the search for offset {offset} ends at position {end} of {self.size_bytes}")
        if offset < self.next_offset:
            self._verify_passed(start, end)
        return end, None

    def _verify_passed(self, position: int, end_position: int) -> None:
        """Raises `CorruptRecord` if the batch between these positions is corrupt. A lookup must not pass it because of a wrong header."""
        if position < end_position <= self._unverified_end:
            validate(self._read(position, end_position - position))

    def verify_batch(self, offset: int, epochs: LeaderEpochCache, *, may_have_gaps: bool) -> None:
        """Raises `CorruptRecord` unless the batch to which the headers lead for `offset` is intact, and has that offset and its epoch.

        It verifies the next batch too, because a follower rejects a batch that the next one contradicts.
        """
        first_position, _ = self.find(offset)
        if first_position < self.size_bytes:
            self._header_at(first_position)  # Raises if the file ends within that header.
        for position, header in islice(self._headers(first_position), 2):
            if position != first_position and any(first_position < hole.position <= position for hole in self.holes):
                return
            validate(self._read(position, min(header.size_bytes, self.size_bytes - position)))
            starts_too_early = header.last_offset < offset if position == first_position else header.base_offset < offset
            if starts_too_early or (header.base_offset > offset and not may_have_gaps):
                raise CorruptRecord(f"{self.log_path}: the batch at position {position} has offset {header.base_offset}, not {offset}")
            if not epochs.agrees_with(header.partition_leader_epoch, header.last_offset):
                raise CorruptRecord(f"{self.log_path}: the batch at position {position} has leader epoch {header.partition_leader_epoch}")
            offset = header.next_offset

    def reaches_past(self, offset: int) -> bool:
        """Returns whether the file has records from `offset` on, even if a later segment hides them. Raises `DiskError`."""
        for position in (self.offset_index.last_position(), 0):  # The index may belong to a former file with this name.
            with contextlib.suppress(CorruptRecord):
                return any(header.next_offset > offset for _, header in self._headers_until(position, None))
        return False

    def verified_end_offset(self) -> int:
        """Returns the end offset of the last batch. Raises `CorruptRecord` if the file does not end with that batch, or if the time index
        would let retention delete that batch too early.
        """
        end_offset, end = self.base_offset, 0
        for position, header in self.walk(self.offset_index.last_position()):
            if header.max_timestamp > self.max_timestamp:
                raise CorruptRecord(f"{self._time_index.path} ends before the timestamp {header.max_timestamp}")
            end_offset, end = header.next_offset, position + header.size_bytes
        if end != self.size_bytes:
            raise CorruptRecord(f"{self.log_path}: the batches end at {end}, the file at {self.size_bytes}")
        return end_offset

    def walk(self, position: int = 0) -> Iterator[tuple[int, BatchHeader]]:
        """Yields the position and header of every batch from `position`, which must be the start of a batch.

        Raises `CorruptRecord` at an invalid header, or if the last batch does not end with the file. If a stored header has an
        inconsistent max timestamp, the records are read and the yielded header has the true value.
        """
        for start, header in self._headers(position):
            if header.max_timestamp < header.base_timestamp:
                header = with_max_timestamp(header, self.read_batch(start, header))
            yield start, header

    def walk_with_holes(self, position: int = 0) -> Iterator[tuple[int, BatchHeader] | Hole]:
        """Like `walk`, but also yields each hole from `position` on."""
        holes = [hole for hole in reversed(self.holes) if hole.end_position >= position]
        for item in self.walk(position):
            while holes and holes[-1].position <= item[0]:
                yield holes.pop()
            yield item
        yield from reversed(holes)

    def _headers(self, position: int) -> Iterator[tuple[int, BatchHeader]]:
        """Like `walk`, but yields the headers exactly as stored."""
        return self._headers_around_holes(position) if self.holes else self._headers_until(position, None)

    def _headers_around_holes(self, position: int) -> Iterator[tuple[int, BatchHeader]]:
        for hole in self.holes:
            if hole.end_position > position:
                yield from self._headers_until(position, hole.position)
                position = hole.end_position
        yield from self._headers_until(position, None)

    def _headers_until(self, position: int, end_position: int | None) -> Iterator[tuple[int, BatchHeader]]:
        """Yields the headers up to `end_position`. With None, it also yields those of the batches that are appended meanwhile."""
        while position + HEADER_SIZE <= (end := self.size_bytes if end_position is None else end_position):
            chunk = self._read(position, min(_WALK_CHUNK_BYTES, end - position))
            inside = 0
            while inside + HEADER_SIZE <= len(chunk):
                header = header_from_fields(HEADER.unpack_from(chunk, inside))
                try:
                    check_header(header)
                except CorruptRecord as error:
                    raise CorruptRecord(f"{self.log_path} at position {position + inside}: {error}") from None
                yield position + inside, header
                inside += header.batch_length + LENGTH_OVERHEAD
            if inside == 0:
                raise CorruptRecord(f"{self.log_path}: the file ends at {position + len(chunk)} instead of {self.size_bytes}")
            position += inside
        if position != end:  # No checksum covers the length of a batch.
            raise CorruptRecord(f"{self.log_path}: the batches end at position {position} instead of {end}")

    def read_batch(self, position: int, header: BatchHeader) -> bytes:
        """Returns the batch at `position`."""
        return self._read(position, header.size_bytes)

    def read_bytes(self, position: int, length: int) -> bytes:
        """Returns raw bytes of the file without validation, for recovery."""
        return self._read(position, length)

    def create_file(self) -> None:
        """Creates the file now rather than at the first append."""
        self._open(create=True)

    def file_size_bytes(self) -> int:
        """Returns the size of the file, including any invalid data, for recovery."""
        return self._open(create=True).size_bytes

    def offset_for_timestamp(self, timestamp: int, start_offset: int) -> TimedRecord | None:
        """Returns the first record at or after `start_offset` whose timestamp is at least `timestamp`.

        Raises `CorruptRecord` if the time index leads past that record, or if a batch on the way is corrupt.
        """
        if timestamp > self.max_timestamp:
            return None
        indexed_offset = self.time_index.floor(timestamp)
        if indexed_offset > self.base_offset:
            indexed = self.header_of(indexed_offset)
            if indexed is None or indexed.max_timestamp >= timestamp:
                raise CorruptRecord(f"{self._time_index.path}: the entry for the timestamp {timestamp} leads to offset {indexed_offset}")
        for position, header in self.walk(self.find(max(indexed_offset, start_offset))[0]):
            self._verify_passed(position, position + header.size_bytes)
            if header.max_timestamp < timestamp:
                continue
            for record in timed_records(self.read_batch(position, header), header):
                if record.timestamp >= timestamp and record.offset >= start_offset:
                    return record
        return None

    def offset_of_max_timestamp(self) -> TimedRecord | None:
        """Returns the first record with the max timestamp."""
        for position, header in self.walk(self.find(self.max_timestamp_offset)[0]):
            if header.max_timestamp == self.max_timestamp:
                record = latest_record(self.read_batch(position, header), header)
                if record is not None and record.timestamp == self.max_timestamp:
                    return record
                break
        return self._latest_of_all_batches()

    def first_batch_timestamp(self) -> int:
        """Returns the max timestamp of the first batch, or `NO_TIMESTAMP` if the segment is empty."""
        return next((header.max_timestamp for _, header in self.walk()), NO_TIMESTAMP)

    def truncation_point(self, offset: int) -> tuple[int, int]:
        """Returns the position and the offset of the first batch or hole that a truncation to `offset` removes."""
        if (kept := self._last_hole_after_truncation(offset)) is not None:
            return kept.end_position, kept.end_offset
        position, base_offset = self.find(offset)
        for hole in reversed(self.holes):
            if hole.position <= position <= hole.end_position:
                position, base_offset = hole.position, hole.start_offset
        return position, base_offset

    def _last_hole_after_truncation(self, offset: int) -> Hole | None:
        """Returns the hole with which a truncation to `offset` leaves the segment, if there is one. That hole keeps all its bytes."""
        end_offset = min(offset, self.find(offset)[1])
        hole = next((hole for hole in self.holes if hole.start_offset < end_offset <= hole.end_offset), None)
        if hole is None or hole.end_offset == end_offset:
            return hole
        return attrs.evolve(hole, end_offset=end_offset, batches=())

    def truncate_to(self, offset: int) -> None:
        """Removes the batch that contains `offset` and all later batches. Only `removal.py` calls this.

        A hole before `offset` stays. Otherwise the log would seem intact, although it ends before offsets that may be committed.
        """
        position, base_offset = self.truncation_point(offset)
        if (kept := self._last_hole_after_truncation(offset)) is not None:
            earlier_holes = [hole for hole in self.holes if hole.start_offset < kept.start_offset]
            self.truncate_at_position(position, end_offset=base_offset)
            self.holes = [*earlier_holes, kept]
        elif position < self.size_bytes or self.next_offset > offset or self.holes:
            if position < self.size_bytes or self.holes:
                self.truncate_at_position(position, end_offset=min(offset, base_offset))
            self.next_offset = self._last_batch_end()  # Compaction may have left a gap before the truncation point.
            self._forget_boundaries()

    def truncate_at_position(self, position: int, *, end_offset: int) -> None:
        """Truncates the file at `position`, the start of a batch or of a hole at `end_offset`. Only `removal.py` calls this."""
        self._open(create=bool(self.holes)).truncate(position)
        self.holes = [hole for hole in self.holes if hole.position < position]
        self._end_at(position, end_offset)

    def may_end_before(self, next_base_offset: int) -> bool:
        """Returns whether a compacted log can have a gap after this segment, because the gap is too wide for its index.

        Any other segment ends where the next one begins, because the cleaner keeps its last batch.
        """
        return next_base_offset - self.base_offset > MAX_RELATIVE_OFFSET // 2

    def load_for_scan(self) -> None:
        """Loads only the size and the transaction index of a segment that may be damaged. Call `reindex` before any lookup."""
        self.size_bytes = self._open(create=False).size_bytes
        self.transaction_index.load()

    def reindex(self, entries: Sequence[IndexEntry], holes: Sequence[Hole], *, end_offset: int) -> None:
        """Replaces the holes, the offset index and the time index with those that a scan of the whole segment has found."""
        self.holes = holes
        self.next_offset = end_offset
        self._unverified_start = self._unverified_end = 0
        self._forget_boundaries()
        self._offset_index.clear()
        self._time_index.clear()
        self._indexes_loaded = True
        for entry in entries:
            self._offset_index.append(entry.last_offset, entry.position)
            self._time_index.append(entry.max_timestamp, entry.max_timestamp_offset)
        self._bytes_since_index_entry = self.size_bytes - self._offset_index.last_position()
        self._derive_max_timestamp()

    def load_beginning(self, position: int, end_offset: int) -> None:
        """Loads the segment up to this position, and leaves the rest for a scan. Raises `CorruptRecord` if no batch ends there."""
        if self._open(create=False).size_bytes < position:
            raise CorruptRecord(f"{self.log_path} ends before position {position}")
        self._load_indexes()
        self.transaction_index.load()
        self._unverified_end = position
        self._end_at(position, end_offset)

    def _end_at(self, position: int, end_offset: int) -> None:
        self.size_bytes = position
        self._unverified_end = min(self._unverified_end, position)
        self.next_offset = end_offset
        self._forget_boundaries()
        self.offset_index.truncate_to_position(position)
        self.time_index.truncate_to(end_offset)
        self.transaction_index.truncate_to(end_offset)
        self._bytes_since_index_entry = position - self.offset_index.last_position()
        self._derive_max_timestamp()

    def load_tail(self) -> None:
        """Finds the segment's end after a clean shutdown, starting at the last index entry. Raises `CorruptRecord` if the
        tail is invalid.
        """
        self.size_bytes = self._unverified_end = self._open(create=False).size_bytes
        self._load_indexes()
        self.transaction_index.load()
        last = None
        end = 0
        for position, header in self.walk(self._offset_index.last_position()):
            validate(self.read_batch(position, header))
            last, end = header, position + header.size_bytes
        if end != self.size_bytes:
            raise CorruptRecord(f"{self.log_path}: the batches end at {end}, the file at {self.size_bytes}")
        self.next_offset = last.next_offset if last else self.base_offset
        self._forget_boundaries()
        self._bytes_since_index_entry = self.size_bytes - self._offset_index.last_position()
        self._derive_max_timestamp()

    def load_sealed(self, next_base_offset: int) -> None:
        """Loads an inactive segment without a scan. Its end offset comes from the next segment, and its max timestamp from the time index.

        If the time index has no timestamp, it is rebuilt from the batches. Otherwise retention could delete the segment too early.
        """
        self.size_bytes = self._unverified_end = self._open(create=False).size_bytes
        self.next_offset = next_base_offset
        self.transaction_index.load()
        self._load_indexes()
        if self.size_bytes == 0 or self.may_end_before(next_base_offset):
            self.next_offset = self._last_batch_end()  # The next segment may start after a gap that is too wide for an index.
        self._forget_boundaries()
        last = self._time_index.last()
        self.max_timestamp, self.max_timestamp_offset = last or (NO_TIMESTAMP, self.base_offset)
        if last is None or (last[0] == NO_TIMESTAMP and self.first_batch_timestamp() != NO_TIMESTAMP):
            self._build_time_index()
        self.release()

    def complete_time_index(self) -> None:
        """Durably adds the max timestamp to the time index of a sealed segment, if a power failure has lost its last entries."""
        indexed_timestamp = self.max_timestamp
        self._note_times_from(self.find(self.max_timestamp_offset)[0])
        if self.max_timestamp > indexed_timestamp:
            self.write_indexes(closing=True)
            self._disk.fsync(self._time_index.path)
        self.release()

    def seal(self) -> None:
        """Adds the final time index entry, from which the next startup reads the max timestamp. Nothing may be appended afterwards."""
        if self.max_timestamp != NO_TIMESTAMP:
            self.time_index.append(self.max_timestamp, self.max_timestamp_offset)

    def write_indexes(self, *, closing: bool) -> None:
        """Brings the index files up to date. With `closing`, it seals the segment first."""
        if closing:
            self.seal()
        if self._indexes_loaded:
            self._offset_index.write()
            self._time_index.write()

    def release(self) -> None:
        """Frees the in-memory indexes of an inactive segment, after writing any unwritten entries. They are reloaded on demand."""
        if self._indexes_loaded:
            if not (self._offset_index.is_written and self._time_index.is_written):
                self.write_indexes(closing=False)
            self._offset_index = OffsetIndex(self._disk, self._offset_index.path, self.base_offset)
            self._time_index = TimeIndex(self._disk, self._time_index.path, self.base_offset)
            self._indexes_loaded = False

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None

    def _read(self, position: int, length: int) -> bytes:
        file = self._file
        if file is None:
            file = self._open(create=False)
        return file.read(position, length)

    def _open(self, *, create: bool) -> DiskFile:
        if self._file is None:
            self._file = self._disk.open(self.log_path, create=create)
        return self._file

    def _load_indexes(self) -> None:
        self._offset_index.load()
        self._time_index.load()
        self._indexes_loaded = True

    def _read_limited(self, position: int, max_bytes: int, at_least_one_batch: bool, start_offset: int) -> tuple[Buffer, int]:
        """Reads as many complete batches as fit in `max_bytes`. With `at_least_one_batch`, it always returns the first."""
        data = self._read(position, max_bytes) if max_bytes >= HEADER_SIZE else b""
        end = max(self.offset_index.floor_position(position + len(data)) - position, 0)
        next_offset = start_offset
        while end + HEADER_SIZE <= len(data):
            header = header_from_fields(HEADER.unpack_from(data, end))
            check_header(header)
            if end + header.size_bytes > len(data):
                next_offset = header.base_offset
                break
            end += header.size_bytes
        else:
            next_offset = self._header_at(position + end).base_offset
        if end > 0:
            return memoryview(data)[:end], next_offset
        if not at_least_one_batch:
            return b"", start_offset
        header = self._header_at(position)
        batch = self._read(position, header.size_bytes)
        if len(batch) < header.size_bytes:
            raise CorruptRecord(f"{self.log_path}: the file ends within the batch at position {position}")
        return batch, header.next_offset

    def _verify_batches(self, data: Buffer, position: int, epochs: LeaderEpochCache, *, start_offset: int) -> int:
        """Returns the end offset of the batches that were read at `position`. Raises `CorruptRecord` unless they are intact.

        No checksum covers their offsets and epochs. They must be in order between `start_offset` and the next batch, and match `epochs`.
        """
        end = position + len(data)
        next_offset = next((hole.start_offset for hole in self.holes if hole.position == end), None)
        if next_offset is None:
            next_offset = self._header_at(end).base_offset if end < self.size_bytes else self.next_offset
        inside, end_offset = 0, start_offset
        try:
            while inside < len(data):
                header = validate(data, inside)
                if header.base_offset < end_offset or header.next_offset > next_offset:
                    raise CorruptRecord(f"offset {header.base_offset} is out of order")
                if not epochs.agrees_with(header.partition_leader_epoch, header.last_offset):
                    raise CorruptRecord(f"the batch at offset {header.base_offset} has leader epoch {header.partition_leader_epoch}")
                if shows_hole(header, may_be_compacted=True):
                    raise CorruptRecord(f"the batch at offset {header.base_offset} stands for a hole")
                inside, end_offset = inside + header.size_bytes, header.next_offset
        except CorruptRecord as error:
            raise CorruptRecord(f"{self.log_path} at position {position + inside}: {error}") from None
        if position <= self._unverified_start < end:
            self._unverified_start = min(end, self._unverified_end)
        return end_offset

    def _verify_next(self, position: int, epochs: LeaderEpochCache, *, start_offset: int) -> None:
        """Verifies the batch before which a read has stopped. If its offsets were wrong, the reader would stall or skip records."""
        if position < self.size_bytes and not any(hole.position == position for hole in self.holes):
            self._verify_batches(self.read_batch(position, self._header_at(position)), position, epochs, start_offset=start_offset)

    def _header_at(self, position: int) -> BatchHeader:
        for _, header in self._headers(position):
            return header
        raise CorruptRecord(f"{self.log_path}: no batch at position {position}")

    def _locate(self, offset: int) -> tuple[int, int]:
        """Like `find`, but uses the boundary cache if possible."""
        position = self._boundaries.get(offset)
        if position is None:
            position = self._older_boundaries.get(offset)
            if position is None:
                return self.find(offset)
        return position, offset

    def _forget_boundaries(self) -> None:
        self._boundaries = {self.base_offset: 0, self.next_offset: self.size_bytes}
        self._older_boundaries = {}

    def _remember(self, offset: int, position: int) -> None:
        self._boundaries[offset] = position
        if len(self._boundaries) > KNOWN_BOUNDARIES:
            self._older_boundaries = self._boundaries
            self._boundaries = {offset: position}

    def _latest_of_all_batches(self) -> TimedRecord | None:
        """Searches all batches for the max timestamp. Needed if no record has a header's value, because it was compacted
        away or was wrong.
        """
        found: TimedRecord | None = None
        held = [(header.max_timestamp, -position) for position, header in self.walk() if header.record_count]
        for latest, position in sorted(held, reverse=True):
            if found is not None and found.timestamp >= latest:
                break
            header = self._header_at(-position)
            record = latest_record(self.read_batch(-position, header), header)
            if record is not None and (found is None or record.timestamp > found.timestamp):
                found = record
        return found

    def _last_batch_end(self) -> int:
        end_offset = self.base_offset
        for _, header in self._headers(self.offset_index.last_position()):
            end_offset = header.next_offset
        return end_offset

    def _derive_max_timestamp(self) -> None:
        last = self.time_index.last()
        self.max_timestamp, self.max_timestamp_offset = last or (NO_TIMESTAMP, self.base_offset)
        self.first_timestamp = self.first_batch_timestamp()
        # Without a time index, only the batches show the max timestamp. Retention would otherwise delete the segment too early.
        self._note_times_from(0 if last is None else self.offset_index.last_position())

    def _build_time_index(self) -> None:
        """Rebuilds the time index of a segment whose headers lack timestamps, for lookups and for the next startup."""
        next_entry = 0
        end_offset = self.base_offset
        for position, header in self.walk():
            if header.base_offset < end_offset:  # No checksum covers a base offset.
                raise CorruptRecord(f"{self.log_path} at position {position}: offset {header.base_offset} is out of order")
            end_offset = header.next_offset
            if header.max_timestamp > self.max_timestamp:
                self.max_timestamp, self.max_timestamp_offset = header.max_timestamp, header.last_offset
            if position >= next_entry:
                self.seal()
                next_entry = position + _WALK_CHUNK_BYTES
        self.seal()

    def _note_times_from(self, position: int) -> None:
        for _, header in self.walk(position):
            if header.max_timestamp > self.max_timestamp:
                self.max_timestamp, self.max_timestamp_offset = header.max_timestamp, header.last_offset

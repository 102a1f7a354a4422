"""Incrementally reads the batch headers of a replica's log from its files, without decoding records.

Invariants
- Reading has no side effects, because it bypasses the node's file handles and caches.
- Bytes are read only once, unless the log was truncated, rolled or compacted.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from collections.abc import Iterator
from operator import attrgetter
from typing import NamedTuple

from crc32c import crc32c

from raftkafka.base.texts import phrase
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import CONTROL_FLAG, CRC_START, HEADER, HEADER_SIZE, LENGTH_OVERHEAD, MAGIC
from raftkafka.storage.segment import LogSegment

_HEADER_START = struct.Struct(">qiibIhi")
"""The fields of a batch header up to the last offset delta."""


class Batch(NamedTuple):
    """The fields of a batch that must be identical on all replicas."""

    base_offset: int
    next_offset: int
    epoch: int
    crc: int

    def __str__(self) -> str:
        return phrase(
            "violations.batch", base_offset=self.base_offset, next_offset=self.next_offset, epoch=self.epoch, sum=f"{self.crc:08x}"
        )


class Producer(NamedTuple):
    """The epoch, last sequence number and last offset of a producer's latest batch in a log."""

    epoch: int
    last_sequence: int
    last_offset: int


class _SealedSegment(NamedTuple):
    data: bytes
    size_bytes: int
    batches: list[Batch]
    places: list[tuple[str, int, int]]


class LogMirror:
    """The batches of one replica's log, in order. `damaged` is the first batch that fails its checksum, if any."""

    def __init__(self, disk: SimDisk) -> None:
        self.batches: list[Batch] = []
        self.damaged: Batch | None = None
        self.has_holes = False
        """Whether the log may have had holes at the last update. `batches` omits them and their stand-ins."""
        self._was_damaged = False
        self._disk = disk
        self._places: list[tuple[str, int, int]] = []
        self._segment: LogSegment | None = None
        self._position = 0
        self._last_position = -1
        self._last_header = bytearray()
        self._version = 0
        self._sealed: dict[str, _SealedSegment] = {}
        """The result of reading each sealed segment, by path. It stays valid while the file has the same bytes."""

    def update(self, log: PartitionLog) -> int:
        """Reads new batches. Returns the index of the first new batch, or 0 if batches that were already read have changed."""
        active = log.segments.active
        is_damaged = bool(log.damage.holes or log.damage.needs_examination)
        has_new_files = log.segments.version != self._version and (log.config.compact or is_damaged)
        if active is not self._segment or active.holes or has_new_files or is_damaged != self._was_damaged:
            return self._reread(log)
        data = self._disk.peek(active.log_path)
        if not self._is_unchanged(active, data):
            return self._reread(log)
        known = len(self.batches)
        self._read(active, data)
        return known

    def reread_after_loss(self, log: PartitionLog, *, is_dense: bool = True) -> None:
        """Rereads the log after data loss. Like recovery, it stops at the first invalid batch."""
        self.batches, self._places = [], []
        for segment in log.segments:
            data, position = self._disk.peek(segment.log_path), 0
            while position + HEADER_SIZE <= len(data):
                batch, size_bytes, is_plausible = _header(data, position)
                follows = not self.batches or (
                    batch.base_offset == self.batches[-1].next_offset or (not is_dense and batch.base_offset > self.batches[-1].next_offset)
                )
                if not (is_plausible and follows and _has_valid_checksum(data, position, size_bytes, batch.crc)):
                    return
                self.batches.append(batch)
                self._places.append((segment.log_path, position, size_bytes))
                position += size_bytes

    @property
    def end_offset(self) -> int:
        return self.batches[-1].next_offset if self.batches else 0

    def batch_at(self, base_offset: int) -> Batch | None:
        """Returns the batch with this base offset, if any."""
        index = self._index_from(base_offset)
        return self.batches[index] if index < len(self.batches) and self.batches[index].base_offset == base_offset else None

    def between(self, start_offset: int, end_offset: int) -> list[Batch]:
        """Returns the batches with a base offset in [start_offset, end_offset)."""
        return self.batches[self._index_from(start_offset) : self._index_from(end_offset)]

    def bytes_between(self, start_offset: int, end_offset: int) -> bytes:
        """Returns the raw bytes of the batches with a base offset in [start_offset, end_offset)."""
        places = self._places[self._index_from(start_offset) : self._index_from(end_offset)]
        return b"".join(self._disk.peek(path)[position : position + size] for path, position, size in places)

    def holds(self, batch: Batch) -> bool:
        return self.batch_at(batch.base_offset) == batch

    def _index_from(self, offset: int) -> int:
        return bisect_left(self.batches, offset, key=attrgetter("base_offset"))

    def _is_unchanged(self, active: LogSegment, data: bytearray) -> bool:
        """Returns whether the last batch that was read is still at the same position in the active segment."""
        if active.size_bytes < self._position:
            return False
        if self._last_position < 0:
            return not self.batches or self.batches[-1].next_offset <= active.base_offset
        position = self._last_position
        return data[position : position + HEADER_SIZE] == self._last_header

    def _reread(self, log: PartitionLog) -> int:
        before = self.batches
        self.batches = []
        self._places = []
        self.damaged = None
        self._version = log.segments.version
        self._was_damaged = bool(log.damage.holes or log.damage.needs_examination)
        self.has_holes = self._was_damaged or any(segment.holes for segment in log.segments)
        for segment in log.segments:
            self._segment, self._position, self._last_position = segment, 0, -1
            if not segment.size_bytes:
                continue
            if segment is log.segments.active or self.has_holes or segment.holes:
                self._read(segment, self._disk.peek(segment.log_path))
            else:
                self._read_sealed(segment)
        common = min(len(before), len(self.batches))
        return common if before[:common] == self.batches[:common] else 0

    def _read_sealed(self, segment: LogSegment) -> None:
        """Reads a sealed segment. Comparing its bytes with the last reading is far cheaper than parsing them at every roll."""
        data = self._disk.peek(segment.log_path)
        known = self._sealed.get(segment.log_path)
        if known is not None and known.size_bytes == segment.size_bytes and known.data == data:
            self.batches += known.batches
            self._places += known.places
            return
        first = len(self.batches)
        self._read(segment, data)
        if self.damaged is None:
            self._sealed[segment.log_path] = _SealedSegment(bytes(data), segment.size_bytes, self.batches[first:], self._places[first:])

    def _read(self, segment: LogSegment, data: bytearray) -> None:
        position, end = self._position, min(segment.size_bytes, len(data))
        hole_ends = {hole.position: hole.end_position for hole in segment.holes}
        while position + HEADER_SIZE <= end:
            if position in hole_ends:
                position = hole_ends.pop(position)
                continue
            batch, size_bytes, is_plausible = _header(data, position)
            if self.damaged is None and not (is_plausible and _has_valid_checksum(data, position, size_bytes, batch.crc)):
                self.damaged = batch
            if not is_plausible:
                break
            self.batches.append(batch)
            self._places.append((segment.log_path, position, size_bytes))
            self._last_position = position
            position += size_bytes
        self._position = position
        if self._last_position >= 0:
            self._last_header = data[self._last_position : self._last_position + HEADER_SIZE]

    def producers(self, log: PartitionLog) -> dict[int, Producer]:
        """Returns the latest batch of each producer, derived only from the log."""
        found: dict[int, Producer] = {}
        for fields in self._headers(log):
            base_offset, attributes, delta, producer_id, epoch, sequence = fields[0], fields[5], fields[6], *fields[9:12]
            if attributes & CONTROL_FLAG:
                if producer_id in found and found[producer_id].epoch != epoch:
                    del found[producer_id]  # the producer's next batch starts a new epoch
            elif producer_id >= 0:
                found[producer_id] = Producer(epoch, (sequence + delta) & 0x7FFFFFFF, base_offset + delta)
        return found

    def _headers(self, log: PartitionLog) -> Iterator[tuple[int, ...]]:
        for segment in log.segments:
            data, position = self._disk.peek(segment.log_path), 0
            hole_ends = {hole.position: hole.end_position for hole in segment.holes}
            while (position := hole_ends.get(position, position)) + HEADER_SIZE <= segment.size_bytes:
                fields = HEADER.unpack_from(data, position)
                yield fields
                position += fields[1] + LENGTH_OVERHEAD


def _header(data: bytearray, position: int) -> tuple[Batch, int, bool]:
    """Returns the batch at a position, its size, and whether its header is plausible."""
    base_offset, length, epoch, magic, crc, _, delta = _HEADER_START.unpack_from(data, position)
    size_bytes = length + LENGTH_OVERHEAD
    return Batch(base_offset, base_offset + delta + 1, epoch, crc), size_bytes, magic == MAGIC and size_bytes >= HEADER_SIZE


def _has_valid_checksum(data: bytearray, position: int, size_bytes: int, crc: int) -> bool:
    return position + size_bytes <= len(data) and crc32c(data[position + CRC_START : position + size_bytes]) == crc

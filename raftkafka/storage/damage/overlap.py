"""Reads the batches that a segment has beyond the base offset of the next segment.

Segments overlap when an operator restores one that compaction has merged into an earlier one, or copies one from a replica that has rolled
at other offsets. The later segment wins. If it ends before the earlier one, the log has a hole whose records are still on its own disk.
A repair fills the hole from there, with the same checks as for the batches of another replica.
"""

from __future__ import annotations

from bisect import bisect_right

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import HEADER_SIZE, check_header, crc_matches, read_header
from raftkafka.storage.segment import LogSegment


def has_overlap(log: PartitionLog) -> bool:
    """Returns whether any segment has batches beyond the base offset of the next one."""
    return any(hole.later_batches for segment in log.segments for hole in segment.holes)


def read_overlap(log: PartitionLog, offset: int, *, max_bytes: int) -> bytes:
    """Returns the intact batches from `offset` on that an earlier segment has beyond its end. Raises `DiskError`."""
    for segment in log.segments:
        for hole in segment.holes:
            if hole.later_batches and segment.next_offset <= offset and (data := _read_later(segment, hole, offset, max_bytes)):
                return data
    return b""


def _read_later(segment: LogSegment, hole: Hole, offset: int, max_bytes: int) -> bytes:
    index = bisect_right(hole.later_batches, offset, key=lambda entry: entry[0])
    _, position = hole.later_batches[max(index - 1, 0)]
    found = bytearray()
    while position + HEADER_SIZE <= hole.end_position and len(found) < max_bytes:
        header = read_header(segment.read_bytes(position, HEADER_SIZE))
        try:
            check_header(header)
        except CorruptRecord:
            break
        if position + header.size_bytes > hole.end_position:
            break
        if header.next_offset > offset:
            batch = segment.read_bytes(position, header.size_bytes)
            if not crc_matches(batch, header):
                break
            found += batch
        position += header.size_bytes
    return bytes(found)

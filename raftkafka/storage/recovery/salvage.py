"""Makes a corrupt log usable again when no other replica exists. Each segment keeps its batches up to the first invalid one.

An empty batch takes the offsets of the lost records, as after compaction. Consumers skip it, and later recoveries find no gap.

The rest of a segment is copied to a `.corrupt` file beside it before the segment is truncated, because valid batches may follow.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from itertools import zip_longest

from raftkafka.base.disk import Disk
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.checkpoints import OFFSET_GAPS_FILE
from raftkafka.storage.index import MAX_RELATIVE_OFFSET
from raftkafka.storage.record_batch import NO_EPOCH, build_batch, read_header, with_header
from raftkafka.storage.recovery.segment_scan import BYTES_PER_US, CHUNK_BYTES, scan_segment
from raftkafka.storage.segment import LOG_SUFFIX, LogSegment

CORRUPT_SUFFIX = ".corrupt"


def salvaging_segments(disk: Disk, directory: str, observe: Callable[[ObservedEvent], None]) -> Generator[int, None, None]:
    """Removes the invalid data from the segments in a directory, in steps. Raises `DiskError`."""
    stems = [name.removesuffix(LOG_SUFFIX) for name in disk.list_dir(directory) if name.endswith(LOG_SUFFIX)]
    has_gaps = disk.exists(f"{directory}/{OFFSET_GAPS_FILE}")
    epoch = NO_EPOCH
    base_offsets = sorted(int(stem) for stem in stems if stem.isdigit())
    for base_offset, next_base_offset in zip_longest(base_offsets, base_offsets[1:]):
        segment = LogSegment(disk, directory, base_offset)
        try:
            found = yield from scan_segment(segment, epoch=epoch, may_have_gaps=has_gaps)
            if found.problem is not None:
                path = yield from _copying_rest(disk, segment, found.end)
                observe(observed("log-segment-salvaged", path=segment.log_path, end_offset=found.next_offset, rest=path, why=found.problem))
        finally:
            segment.close()
        epoch = found.epochs[-1][0] if found.epochs else epoch
        filler = b""
        if next_base_offset is not None and found.next_offset < next_base_offset <= base_offset + MAX_RELATIVE_OFFSET:
            filler = _empty_batch(start_offset=found.next_offset, end_offset=next_base_offset, leader_epoch=epoch)
        _replace_rest(disk, segment.log_path, found.end, filler)


def _copying_rest(disk: Disk, segment: LogSegment, position: int) -> Generator[int, None, str]:
    """Copies a segment from `position` on, and returns the path of the copy. It appends to any copy from an earlier salvage."""
    path = f"{segment.log_path}.{position}{CORRUPT_SUFFIX}"
    copy = disk.open(path, create=True)
    try:
        for start in range(position, segment.file_size_bytes(), CHUNK_BYTES):
            chunk = segment.read_bytes(start, CHUNK_BYTES)
            copy.append([chunk])
            yield len(chunk) // BYTES_PER_US
    finally:
        copy.close()
    return path


def _empty_batch(*, start_offset: int, end_offset: int, leader_epoch: int) -> bytes:
    header = read_header(build_batch([], base_offset=start_offset, leader_epoch=leader_epoch))
    return bytes(with_header(b"", header._replace(last_offset_delta=end_offset - start_offset - 1)))


def _replace_rest(disk: Disk, path: str, position: int, data: bytes) -> None:
    file = disk.open(path)
    try:
        file.truncate(position)
        file.append([data])
    finally:
        file.close()

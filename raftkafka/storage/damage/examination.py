"""Examines an open log in which a read has found corrupt data: finds its holes, and rebuilds its offset indexes and time indexes.

The log stays online meanwhile. An examination continues across appends. After a truncation or a retention, it repeats only the segment
that it was scanning, because retention may delete segments more often than a whole scan ends.

Invariant: an examination changes no segment file, and neither the transaction indexes nor the producer state. Both were derived from the
batches when those were still intact.
"""

from __future__ import annotations

from collections.abc import Generator

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.scan import SegmentContent, SegmentScanner, first_header
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_EPOCH
from raftkafka.storage.segment import LogSegment

SEGMENT_US = 200
"""The estimated time to replace the indexes of a small segment."""


def examining(disk: Disk, log: PartitionLog) -> Generator[int, None, None]:
    """Examines a log in steps, until it needs no examination. The log goes offline if its disk fails or its files keep changing."""
    last_epochs: dict[LogSegment, int] = {}
    try:
        while log.damage.needs_examination and log.offline_reason is None:
            version = log.segments.version
            for step_us in _examining_once(disk, log, last_epochs):
                yield step_us
                if log.segments.version != version or log.offline_reason is not None:
                    break
    except (CorruptRecord, DiskError) as error:
        log.failed(error)


def _examining_once(disk: Disk, log: PartitionLog, last_epochs: dict[LogSegment, int]) -> Generator[int, None, None]:
    """Scans the segments, except for the sealed ones in `last_epochs`. It adds each sealed segment there, with its last leader epoch."""
    segments = log.segments
    epoch = NO_EPOCH
    for index, segment in enumerate(segments):
        if segment in last_epochs and segment is not segments.active:
            epoch = last_epochs[segment]
            continue
        scanner = SegmentScanner(
            segment=segment,
            may_have_gaps=log.has_gaps,
            index_interval_bytes=log.config.index_interval_bytes,
            epoch=epoch,
            following=None if segment is segments.active else first_header(segments[index + 1]),
            known_epochs=log.epochs,
        )
        content = yield from scanner.scanning()
        epoch = content.last_epoch
        missing = apply_scan(disk, log.directory, segment, scanner, content, is_active=segment is segments.active)
        if segment is not segments.active:
            last_epochs[segment] = epoch
        if missing is not None:
            segments.insert(missing)
        log.damage.update(start_offset=log.log_start_offset, end_offset=log.log_end_offset)
        yield SEGMENT_US
    yield from log.deriving_lost_commits()
    log.indexes_rebuilt()
    log.damage.needs_examination = False
    log.damage.on_change(None)


def apply_scan(
    disk: Disk, directory: str, segment: LogSegment, scanner: SegmentScanner, content: SegmentContent, *, is_active: bool
) -> LogSegment | None:
    """Gives a segment the holes and the indexes that a scan has found.

    If a sealed segment ends early with an intact batch, the files after it may be missing. The result is then a segment without a file,
    which the caller must add to the log.
    """
    end_offset = segment.next_offset
    last_hole = scanner.last_hole(end_offset)
    is_followed_by_gap = last_hole is not None and not last_hole.has_bytes and segment.size_bytes > 0 and not is_active
    if last_hole is None or is_followed_by_gap:
        segment.reindex(content.index_entries, content.holes, end_offset=content.end_offset)
    else:
        segment.reindex(content.index_entries, [*content.holes, last_hole], end_offset=end_offset)
    if segment.size_bytes and not is_active:
        segment.write_indexes(closing=True)
        segment.release()
    if not is_followed_by_gap:
        return None
    missing = LogSegment(disk, directory, content.end_offset)
    missing.reindex([], [Hole(start_offset=content.end_offset, end_offset=end_offset)], end_offset=end_offset)
    missing.transaction_index.load()
    return missing

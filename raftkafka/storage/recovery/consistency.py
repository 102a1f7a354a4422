"""Checks the parts of an opened log that recovery takes on trust: its bounds, the ends of its sealed segments, and its leader epochs.

A leader with a wrong leader epoch checkpoint would make its followers truncate committed records. The check reads only the headers at the
end of each segment and at both ends of each epoch. A log that fails a check is scanned as a whole (`damage/opening.py`).
"""

from __future__ import annotations

from collections.abc import Generator
from itertools import pairwise

import attrs

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.bounds_file import LogBounds
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_EPOCH
from raftkafka.storage.segment import LogSegment

LOOKUP_US = 30
"""The estimated time to find one batch."""


@attrs.frozen(kw_only=True)
class Expectation:
    """What a log should contain at startup, as far as the previous process has recorded that."""

    bounds: LogBounds = attrs.Factory(LogBounds)
    knows_start: bool = False
    """Whether the log must start at `bounds.start_offset` or earlier."""
    knows_end: bool = False
    """Whether `bounds` are those of the log when the previous process exited. Otherwise they are from older checkpoints."""
    may_be_torn: bool = True
    """Whether a power failure may have damaged the data above the recovery point."""
    needs_scan: bool = False
    """Whether the previous process knew of damage or could not record its logs, or the files were copied while it ran."""
    was_closed: bool = False
    """Whether the previous process shut down gracefully."""

    def may_have_unfinished_write(self, offset: int) -> bool:
        """Returns whether the previous process may have exited while it appended a batch at this offset."""
        return self.knows_end and not self.was_closed and offset == self.bounds.end_offset

    def with_epochs_from(self, start_offset: int, *, has_predecessor: bool) -> Expectation:
        """Returns this expectation, corrected by the offset at which the log's leader epoch checkpoint begins.

        A power failure can keep a new recovery point and lose the log start offset that was written with it, for example after a log
        restart. The leader epochs are durable up to the recovery point, so they show where the log began. Above the recovery point they
        count only if the first segment is known to have had a predecessor.
        """
        bounds = self.bounds._replace(min_start_offset=max(start_offset, self.bounds.start_offset))
        is_above_recovery_point = 0 < bounds.end_offset <= bounds.start_offset
        return attrs.evolve(self, bounds=bounds, knows_start=has_predecessor or (self.knows_start and not is_above_recovery_point))


def require_bounds(log: PartitionLog, expected: Expectation) -> None:
    """Raises `CorruptRecord` if a log lacks records that it had, or has other segments."""
    bounds = expected.bounds
    if not expected.knows_start:
        return
    if log.log_start_offset > bounds.start_offset:  # That is no damage, but only a scan can verify the remaining segments.
        raise CorruptRecord(f"the log starts at offset {log.log_start_offset} instead of {bounds.start_offset}")
    if log.log_end_offset < bounds.end_offset:
        raise CorruptRecord(f"the log ends at offset {log.log_end_offset} instead of {bounds.end_offset}")
    if expected.knows_end and log.has_gaps and log.log_start_offset < bounds.end_offset < log.log_end_offset:
        # A kill can leave an append unrecorded. But a base offset that is too high also makes a compacted log longer.
        last = log.segments.at(bounds.end_offset - 1).header_of(bounds.end_offset - 1)
        if last is None or last.next_offset != bounds.end_offset:
            raise CorruptRecord(f"no batch ends at offset {bounds.end_offset}, where the log had ended")
    size_bytes = log.segments.bytes_between(start_offset=bounds.start_offset, end_offset=bounds.sealed_end_offset)
    if bounds.sealed_bytes not in (0, size_bytes):  # A longer segment may be from before a compaction, so its indexes do not fit.
        raise CorruptRecord(
            f"the segments before offset {bounds.sealed_end_offset} have {size_bytes} bytes instead of {bounds.sealed_bytes}"
        )


def requiring_consistency(log: PartitionLog, expected: Expectation) -> Generator[int, None, None]:
    """Raises `CorruptRecord` unless the segments fit together, and the derived state matches them. Raises `DiskError`."""
    recorded = expected.bounds
    # After a power failure no checksum is current, and a scan of every log would take too long.
    if recorded.index_checksum == 0 and not expected.may_be_torn and log.size_bytes:
        raise CorruptRecord("no checksum of the transaction indexes is recorded in this log directory")
    if recorded.index_checksum not in (0, log.segments.index_checksum(recorded.start_offset)):
        raise CorruptRecord("the transaction indexes have another checksum than they had")
    if recorded.index_checksum == 0 and any(map(_has_foreign_abort, log.segments)):
        raise CorruptRecord("a transaction index lists a marker before its segment")
    if not (yield from _segments_fit(log)):
        raise CorruptRecord("a segment does not end where the next one begins")
    if not (yield from _epochs_match(log)):
        raise CorruptRecord("the leader epochs do not match the batches")


def _has_foreign_abort(segment: LogSegment) -> bool:
    """Returns whether a transaction index has an impossible entry. One that consists of zeros would abort the records of producer 0."""
    return any(entry.last_offset < max(segment.base_offset, 1) for entry in segment.transaction_index.entries)


def _segments_fit(log: PartitionLog) -> Generator[int, None, bool]:
    for segment, following in pairwise(log.segments):
        end_offset = segment.verified_end_offset()
        segment.release()
        if end_offset != following.base_offset:
            if end_offset > following.base_offset or not (log.has_gaps and segment.may_end_before(following.base_offset)):
                return False
            segment.next_offset = end_offset  # A read in the gap must continue in the next segment.
        yield LOOKUP_US
    return True


def _epochs_match(log: PartitionLog) -> Generator[int, None, bool]:
    starts = [(NO_EPOCH, log.log_start_offset), *log.epochs.entries, (NO_EPOCH, log.log_end_offset)]
    for (epoch, start_offset), (_, end_offset) in pairwise(starts):
        if start_offset >= end_offset:
            continue
        for offset in (start_offset, end_offset - 1):
            segment = log.segments.at(offset)
            header = segment.header_of(offset)
            if segment is not log.segments.active:
                segment.release()
            if header is not None and header.base_offset < end_offset and header.partition_leader_epoch != epoch:
                return False
        yield 2 * LOOKUP_US
    return True

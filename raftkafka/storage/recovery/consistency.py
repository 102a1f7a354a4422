"""Checks the parts of an opened log that recovery takes on trust: the ends of its sealed segments, and its leader epochs.

A leader with a wrong leader epoch checkpoint would make its followers truncate committed records. The check reads only the headers at the
end of each segment and at both ends of each epoch.
"""

from __future__ import annotations

from collections.abc import Generator
from itertools import pairwise

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_EPOCH

LOOKUP_US = 30
"""The estimated time to find one batch."""


def checking_consistency(log: PartitionLog, *, with_epochs: bool) -> Generator[int, None, bool]:
    """Returns whether the segments fit together and the leader epochs match the batches. Raises `DiskError`."""
    try:
        return (yield from _segments_fit(log)) and (not with_epochs or (yield from _epochs_match(log)))
    except CorruptRecord:
        return False


def _segments_fit(log: PartitionLog) -> Generator[int, None, bool]:
    for segment, following in pairwise(log.segments):
        end_offset = segment.verified_end_offset()
        segment.release()
        if end_offset != following.base_offset:
            if end_offset > following.base_offset or not log.has_gaps:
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

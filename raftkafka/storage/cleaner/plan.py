"""Selects the range of a compacted log to clean, and decides whether cleaning is worthwhile.

Invariants
- The range excludes the active segment, open transactions, and everything at or above the high watermark. An uncommitted record may still
  be truncated, and then the older record with the same key is needed again.
- The range ends at a segment boundary.

Sources: Apache Kafka's topic configs min.cleanable.dirty.ratio, min.compaction.lag.ms and max.compaction.lag.ms (KIP-354); KIP-58.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.config.definition import LONG_MAX
from raftkafka.config.topic import LogConfig
from raftkafka.storage.index import MAX_RELATIVE_OFFSET
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_TIMESTAMP
from raftkafka.storage.segment import LogSegment


@attrs.frozen(kw_only=True)
class CleaningPlan:
    """A range to clean. The dirty section is [`first_dirty_offset`, `end_offset`). Its keys are also used to clean the
    section before it.
    """

    log: PartitionLog
    first_dirty_offset: int
    end_offset: int
    clean_bytes: int
    dirty_bytes: int
    is_overdue: bool
    """Whether the dirty section is older than max.compaction.lag.ms."""

    @property
    def dirty_ratio(self) -> float:
        return self.dirty_bytes / (self.clean_bytes + self.dirty_bytes) if self.dirty_bytes else 0.0

    @property
    def should_clean(self) -> bool:
        return self.dirty_bytes > 0 and (self.is_overdue or self.dirty_ratio > self.log.config.min_cleanable_dirty_ratio)


def plan_cleaning(log: PartitionLog, *, end_offset: int, wall_ms: int) -> CleaningPlan:
    """Returns the cleanable range below `end_offset` (exclusive), which must not exceed the last stable offset."""
    first_dirty = log.clean_end_offset
    max_lag_ms = log.config.max_compaction_lag_ms
    clean_bytes = dirty_bytes = 0
    end = log.segments[0].base_offset
    oldest_ms = NO_TIMESTAMP
    for segment in log.segments:
        if segment is log.segments.active or segment.next_offset > end_offset or _is_too_young(segment, log, wall_ms):
            break
        end = segment.next_offset
        if segment.next_offset <= first_dirty:
            clean_bytes += segment.size_bytes
            continue
        dirty_bytes += segment.size_bytes
        if oldest_ms == NO_TIMESTAMP and max_lag_ms != LONG_MAX:
            oldest_ms = segment.first_batch_timestamp()
    return CleaningPlan(
        log=log,
        first_dirty_offset=max(first_dirty, log.log_start_offset),
        end_offset=end,
        clean_bytes=clean_bytes,
        dirty_bytes=dirty_bytes,
        is_overdue=oldest_ms != NO_TIMESTAMP and wall_ms - oldest_ms > max_lag_ms,
    )


def groups(segments: Sequence[LogSegment], config: LogConfig) -> list[list[LogSegment]]:
    """Groups adjacent segments to be merged. Each group fits in one segment, both in bytes and in offset range."""
    grouped: list[list[LogSegment]] = []
    size_bytes = 0
    for segment in segments:
        fits = bool(grouped) and (
            size_bytes + segment.size_bytes <= config.segment_bytes
            and segment.next_offset - 1 - grouped[-1][0].base_offset <= MAX_RELATIVE_OFFSET
        )
        if fits:
            grouped[-1].append(segment)
            size_bytes += segment.size_bytes
        else:
            grouped.append([segment])
            size_bytes = segment.size_bytes
    return grouped


def _is_too_young(segment: LogSegment, log: PartitionLog, wall_ms: int) -> bool:
    min_lag_ms = log.config.min_compaction_lag_ms
    return min_lag_ms > 0 and log.segments.latest_time(segment, wall_ms) > wall_ms - min_lag_ms

"""Tracks how much of a log is durable and when to flush the rest: after a segment roll, and as `flush.messages` and `flush.ms` require.

Invariants
- All records below `recovery_point` are durable, and so are the index files of the segments that end at or before it.
- The log's `partition.metadata` file becomes durable soon after the first append. The kernel may write records out at any time, and records
  without a known topic id cannot be recovered.

Sources: the topic configs `flush.messages` and `flush.ms`; Apache Kafka's file formats (recovery-point-offset-checkpoint).
"""

from __future__ import annotations

import attrs

from raftkafka.base.never import NEVER_MS
from raftkafka.config.definition import LONG_MAX
from raftkafka.config.topic import LogConfig


@attrs.frozen(kw_only=True)
class FlushPlan:
    """The files to fsync so that all records below `end_offset` are durable."""

    end_offset: int
    syncs: tuple[str, ...]


class FlushState:
    """The recovery point of a log and its pending flush work."""

    __slots__ = (
        "_planned_end_offset",
        "_unflushed",
        "_unflushed_since_ms",
        "boundary_moved",
        "changed_from",
        "identity_needs_flush",
        "is_identity_durable",
        "recovery_point",
    )

    def __init__(self, recovery_point: int) -> None:
        self.recovery_point = recovery_point
        self.boundary_moved = False
        """Whether a segment was rolled or the log was truncated since the last flush. Both trigger a flush."""
        self.changed_from = recovery_point
        """The next flush covers the segment that contains this offset and all later segments."""
        self.is_identity_durable = recovery_point > 0
        """Whether the files that identify the log (topic id and generation) are durable."""
        self.identity_needs_flush = False
        """Whether those files need an fsync now."""
        self._unflushed = False
        self._unflushed_since_ms: int | None = None
        self._planned_end_offset = recovery_point

    def appended(self, config: LogConfig) -> bool:
        """Records an append. Returns whether a flush must be scheduled."""
        if config.flush_messages == LONG_MAX and config.flush_ms == LONG_MAX:
            if self.is_identity_durable or self.identity_needs_flush:
                return False
            self.identity_needs_flush = True
            return True
        self._unflushed = True
        return True

    def limit_reached(self, config: LogConfig, now_ms: int, log_end_offset: int) -> bool:
        """Returns whether the configs require a flush now. `flush.ms` counts from the first call after an append."""
        if self._has_enough(config, log_end_offset):
            return True
        if not self._unflushed:
            return False
        if self._unflushed_since_ms is None:
            self._unflushed_since_ms = now_ms
        return now_ms - self._unflushed_since_ms >= config.flush_ms

    def _has_enough(self, config: LogConfig, log_end_offset: int) -> bool:
        """Returns whether `flush.messages` requires a flush. Records from before a config change or a truncation count too."""
        return log_end_offset - max(self.recovery_point, self._planned_end_offset) >= config.flush_messages

    def deadline_ms(self, config: LogConfig, log_end_offset: int) -> int:
        """Returns when to check for a flush next: 0 for immediately, or the far future if nothing is pending."""
        if self.boundary_moved or self.identity_needs_flush or self._has_enough(config, log_end_offset):
            return 0
        if not self._unflushed:
            return NEVER_MS
        if self._unflushed_since_ms is None:
            return 0
        return min(self._unflushed_since_ms + config.flush_ms, NEVER_MS)

    def rolled(self, sealed_from: int) -> None:
        """Records that the segment with this base offset, including its indexes, is complete."""
        self.changed_from = min(self.changed_from, sealed_from)
        self.boundary_moved = True

    def planned(self, end_offset: int) -> None:
        """Records that a flush up to `end_offset` has started."""
        self.boundary_moved = False
        self.identity_needs_flush = False
        self.changed_from = end_offset
        self._unflushed = False
        self._unflushed_since_ms = None
        self._planned_end_offset = end_offset

    def flushed(self, end_offset: int) -> None:
        """Records a completed flush. Records that were truncated and rewritten during the flush do not count as durable."""
        self.is_identity_durable = True
        self.recovery_point = max(self.recovery_point, min(end_offset, self._planned_end_offset))

    def truncated(self, durable_before: int) -> None:
        """Lowers the recovery point after a truncation, and schedules a flush to make the truncation durable.

        `durable_before` is the base offset of the truncated segment. The next flush includes that segment even if the log has rolled by
        then.
        """
        self.recovery_point = min(self.recovery_point, durable_before)
        self.changed_from = min(self.changed_from, durable_before)
        self._planned_end_offset = min(self._planned_end_offset, durable_before)
        self.boundary_moved = True

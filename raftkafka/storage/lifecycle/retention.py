"""Retention: periodically checks all logs, and removes the segments that exceed the time or size limit or lie below the log start offset.

A second check, with its own interval, removes the state of idle producers.

Invariants
- A check runs in steps, so thousands of partitions or expired segments never block the node.
- A segment's files are deleted only after the new log start offset is durable and `file.delete.delay.ms` has passed.

Sources: `log.retention.check.interval.ms`, `producer.id.expiration.check.interval.ms`. `SegmentList.expired` selects the segments.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.errors import ApiError, CorruptRecord, DiskError
from raftkafka.base.ids import PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.lifecycle.removal import LogRemoval
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import NO_TIMESTAMP
from raftkafka.storage.removal import OVERLAPS_LOG_START

LOGS_PER_STEP = 200
SEGMENTS_PER_STEP = 20
"""A step ends after this many segments, because each one takes several file operations."""


@attrs.define(eq=False, repr=False, kw_only=True)
class LogRetention:
    """The periodic retention check. Calls `on_log_start_moved` for each log whose start offset it advances."""

    _logs: Mapping[PartitionKey, PartitionLog]
    _removal: LogRemoval
    _interval_ms: int
    _producer_interval_ms: int
    _high_watermark: Callable[[PartitionKey], int]
    _observe: Callable[[ObservedEvent], None]
    _report_offline: Callable[[PartitionLog, str], None]

    on_log_start_moved: Callable[[PartitionKey], None] | None = None
    retired: list[PartitionLog] = attrs.field(factory=list)
    """The logs that have expired segments. The owner calls `remove` for them once their new log start offsets are durable."""
    _due_ms: int = NEVER_MS
    _producers_due_ms: int = NEVER_MS
    _checks_segments: bool = False
    _checks_producers: bool = False
    _left: deque[PartitionKey] = attrs.field(factory=deque)

    def begin(self) -> None:
        """Schedules the first check, once the logs are loaded."""
        self._due_ms = 0
        self._producers_due_ms = 0

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next. That is immediately while a check is in progress."""
        return 0 if self._left else min(self._due_ms, self._producers_due_ms)

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Starts a check that is due, or continues the current one."""
        if not self._left:
            if now_ms < self.next_deadline_ms():
                return
            self._checks_segments = self._due_ms <= now_ms
            if self._checks_segments:
                self._due_ms = now_ms + self._interval_ms
            self._checks_producers = self._producers_due_ms <= now_ms
            if self._checks_producers:
                self._producers_due_ms = now_ms + self._producer_interval_ms
            self._left.extend(self._logs)
        segments = 0
        for _ in range(min(LOGS_PER_STEP, len(self._left))):
            log = self._logs.get(self._left.popleft())
            if log is None or log.offline_reason is not None:
                continue
            self._expire_producers(log, wall_ms)
            if self._checks_segments:
                segments += self._apply(log, now_ms, wall_ms)
                if segments >= SEGMENTS_PER_STEP:
                    break

    def remove(self, durable_start_offsets: Mapping[PartitionLog, int], now_ms: int) -> None:
        """Schedules the deletion of the expired segments that lie below the durable log start offsets of these logs."""
        for log, start_offset in durable_start_offsets.items():
            if self._logs.get(log.key) is log and log.offline_reason is None:
                stray = log.new_stray_log(OVERLAPS_LOG_START, self._observe)
                try:
                    files = log.remove_retired(below_offset=start_offset, overlapping=stray)
                except ApiError as error:
                    self._report_offline(log, error.message)
                else:
                    self._removal.schedule_files(files, due_ms=now_ms + log.config.file_delete_delay_ms)

    def _expire_producers(self, log: PartitionLog, wall_ms: int) -> None:
        """Removes a log's idle producers if that check is due. Every check does so if they expire sooner than its interval.

        A producer whose records have old timestamps always looks idle. So each check can duplicate a retry, as in Apache Kafka.
        """
        expiration_ms = log.config.producer_id_expiration_ms
        if log.is_configured and (self._checks_producers or expiration_ms < self._producer_interval_ms):
            log.producers.expire(wall_ms, expiration_ms)

    def _apply(self, log: PartitionLog, now_ms: int, wall_ms: int) -> int:
        """Applies retention to one log, and returns the number of segments removed."""
        try:
            deleted = log.retention(wall_ms, self._high_watermark(log.key))
        except ApiError as error:
            self._report_offline(log, error.message)
            return 0
        if deleted:
            self.retired.append(log)
            if self.on_log_start_moved is not None:
                self.on_log_start_moved(log.key)
            self._observe(
                observed(
                    "segments-deleted",
                    topic=log.topic,
                    partition=log.partition,
                    segments=deleted,
                    log_start_offset=log.log_start_offset,
                )
            )
        return deleted


def retains_records_before(log: PartitionLog, offset: int, *, wall_ms: int) -> bool:
    """Returns whether a log has records before an offset that retention cannot have deleted on another replica.

    Each replica applies retention at its own times and segment boundaries, so another one often starts later for that reason alone.
    One limit must explain the whole difference. With timestamps out of order, both together can delete more, and the log is then kept.
    """
    config = log.config
    if offset <= log.log_start_offset:
        return False
    if not config.delete:
        return True
    try:
        is_too_large = 0 <= config.retention_bytes <= _bytes_from(log, offset)
        is_too_old = config.retention_ms >= 0 and _is_older_before(log, offset, timestamp=wall_ms - config.retention_ms)
    except (ApiError, CorruptRecord, DiskError):
        return True
    return not (is_too_large or is_too_old)


def _bytes_from(log: PartitionLog, offset: int) -> int:
    """Returns the size of a log from the batch that contains `offset` on."""
    segments = log.segments.from_offset(offset)
    position, _ = segments[0].find(offset)
    return sum(segment.size_bytes for segment in segments) - position


def _is_older_before(log: PartitionLog, offset: int, *, timestamp: int) -> bool:
    """Returns whether all records before an offset are known to be older than a timestamp."""
    earlier_segments = [segment for segment in log.segments if segment.size_bytes and segment.base_offset < offset]
    if earlier_segments and earlier_segments[-1].first_batch_timestamp() == NO_TIMESTAMP:
        return False  # Such records have no age of their own.
    first_younger = log.offset_for_timestamp(timestamp)
    if first_younger is None:
        return True
    _, first_younger_offset = first_younger
    return first_younger_offset >= offset

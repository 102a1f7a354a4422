"""Writes the offset checkpoints of all log directories: log start offsets, recovery points, high watermarks and cleaner offsets.

Invariants
- A checkpointed recovery point was durable when it was written, and the leader epochs up to it are on disk.
- A checkpoint never claims more than its log holds. If necessary, it is rewritten synchronously before a log is truncated or recreated.
- Segments below a log start offset are deleted only after the checkpoint of that offset is durable.

Sources: Apache Kafka's file formats. `LogDirectory` holds the content of the files.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

import attrs

from raftkafka.base.disk import Disk, FileWrite
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import PartitionKey, TopicPartition
from raftkafka.base.never import NEVER_MS
from raftkafka.storage.checkpoints import LOG_START_OFFSET_FILE
from raftkafka.storage.directories.log_directory import CHECKPOINTS, LogDirectory
from raftkafka.storage.directories.placement import LogPlacement
from raftkafka.storage.lifecycle.flushes import Flush, LogFlushes
from raftkafka.storage.lifecycle.retention import LogRetention
from raftkafka.storage.partition_log import PartitionLog

LOGS_PER_STEP = 500
"""The number of logs whose offsets are collected in one step, which takes one or two milliseconds."""
MAX_PENDING_WRITES = 4
"""The next checkpoint waits while this many are not yet durable. Otherwise they would pile up on a slow disk, and delay every flush."""


@attrs.define(eq=False, repr=False, kw_only=True)
class LogCheckpoints:
    """Stores the reported high watermarks and writes the checkpoints periodically. Calls `failed` if a write fails."""

    _logs: Mapping[PartitionKey, PartitionLog]
    _disk: Disk
    _placement: LogPlacement
    _flushes: LogFlushes
    _retention: LogRetention
    _interval_ms: int
    _failed: Callable[[LogDirectory, DiskError], None]

    _high_watermarks: dict[PartitionKey, int] = attrs.field(factory=dict)
    _to_note: deque[PartitionLog] = attrs.field(factory=deque)
    _due_ms: int = NEVER_MS
    _now_ms: int = 0
    _pending_count: int = 0

    def high_watermark(self, key: PartitionKey) -> int:
        """Returns the last reported high watermark, or the one loaded from disk, or 0."""
        known = self._high_watermarks.get(key)
        if known is not None:
            return known
        log, directory = self._logs.get(key), self._placement.get(key)
        if log is None or directory is None:
            return 0
        return directory.high_watermarks.get(TopicPartition(log.topic, log.partition), 0)

    def note(self, directory: LogDirectory, log: PartitionLog) -> None:
        """Records the log's current offsets for the directory's next checkpoints."""
        directory.note(log, self.high_watermark(log.key))

    def forget(self, key: PartitionKey) -> None:
        """Drops the state of a removed log."""
        self._high_watermarks.pop(key, None)

    def due_by(self, now_ms: int) -> None:
        """Schedules the checkpoints for the next `tick`."""
        self._due_ms = now_ms

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next. That is immediately while offsets are being collected."""
        if self._to_note:
            return 0
        return NEVER_MS if self._pending_count >= MAX_PENDING_WRITES else self._due_ms

    def tick(self, now_ms: int) -> None:
        """Starts or continues writing the checkpoints if they are due."""
        self._now_ms = now_ms
        if self._retention.retired:
            self._due_ms = now_ms
        if self._to_note:
            self._note_some(now_ms)
        elif now_ms >= self._due_ms:
            self._due_ms = now_ms + self._interval_ms
            self._write(now_ms)

    def write(self, high_watermarks: Mapping[PartitionKey, int]) -> None:
        """Records the high watermarks and writes all checkpoint files that have changed."""
        self._high_watermarks.update((key, offset) for key, offset in high_watermarks.items() if key in self._logs)
        self._write(self._now_ms)

    def _write(self, now_ms: int) -> None:
        """Collects the offsets of all logs over several steps, and then replaces the checkpoint files that have changed."""
        if self._pending_count >= MAX_PENDING_WRITES:
            self._due_ms = now_ms
            return
        self._to_note = deque(self._logs.values())
        self._note_some(now_ms)

    def _note_some(self, now_ms: int) -> None:
        for _ in range(min(len(self._to_note), LOGS_PER_STEP)):
            log = self._to_note.popleft()
            if self._logs.get(log.key) is log:
                self.note(self._placement.of(log.key), log)
        if not self._to_note:
            self._replace(now_ms)

    def _replace(self, now_ms: int) -> None:
        """Writes the changed checkpoints. Once they are durable, the segments below the new log start offsets are removed."""
        retired, self._retention.retired = self._retention.retired, []
        for directory in list(self._placement.online()):
            own = {log: log.log_start_offset for log in retired if self._holds(directory, log)}
            for log in own:
                self.note(directory, log)  # Retention may have run since the log's offsets were collected.
            if own:
                directory.not_written(directory.file(LOG_START_OFFSET_FILE))  # An earlier write of these offsets may still be in flight.
            writes = directory.changed_checkpoints()
            if writes:
                flush = Flush(
                    directory=directory,
                    done=partial(self._on_durable, directory, directory.last_checkpoint, own, now_ms),
                    failed=partial(self._not_written, directory, writes, own),
                )
                self._flushes.begin(flush, writes=writes)
                self._pending_count += 1

    def _holds(self, directory: LogDirectory, log: PartitionLog) -> bool:
        return self._logs.get(log.key) is log and self._placement.get(log.key) is directory

    def _on_durable(
        self, directory: LogDirectory, recovery_points: Mapping[TopicPartition, int], retired: Mapping[PartitionLog, int], now_ms: int
    ) -> None:
        self._pending_count -= 1
        directory.mark_durable(recovery_points)
        self._retention.remove(retired, now_ms)

    def _not_written(self, directory: LogDirectory, writes: Sequence[FileWrite], retired: Iterable[PartitionLog], error: DiskError) -> None:
        """Schedules a retry after a failed write. The older checkpoints are still correct, and only make recovery slower."""
        self._pending_count -= 1
        for write in writes:
            directory.not_written(write.path)
        self._retention.retired += retired
        self._failed(directory, error)

    def offset_lowered(self, log: PartitionLog, has_other_lower_offset: bool) -> None:
        """Rewrites the checkpoints before committed records are replaced, which happens after an unclean leader election.

        With `has_other_lower_offset`, the cleaner's offset or the log start offset has moved back too.
        """
        directory = self._placement.of(log.key)
        has_lower_high_watermark = log.log_end_offset < self.high_watermark(log.key)
        if has_lower_high_watermark:  # After a kill, the former one would commit the records that reuse these offsets.
            self._high_watermarks[log.key] = log.log_end_offset
        self.note(directory, log)
        has_lower_recovery_point = directory.may_claim_more(TopicPartition(log.topic, log.partition), log.recovery_point)
        if has_other_lower_offset or has_lower_high_watermark or has_lower_recovery_point:
            self.replace_now(directory)

    def replace_now(self, directory: LogDirectory) -> None:
        """Writes the checkpoints synchronously. This blocks the node, so it is only for rare cases that cannot wait."""
        previous = directory.last_checkpoint
        for path in filter(self._flushes.supersede, map(directory.file, CHECKPOINTS)):
            directory.not_written(path)
        writes = directory.changed_checkpoints()
        try:
            for write in writes:
                self._disk.replace_file(write.path, write.data)
        except DiskError:
            for write in writes:
                directory.not_written(write.path)
            raise
        if directory.last_checkpoint is not previous:
            directory.mark_durable(directory.last_checkpoint)

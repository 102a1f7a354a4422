"""The clean shutdown of one log directory: closes each log, flushes it, and then writes the clean shutdown marker.

Invariants
- Nothing is appended to a closed log. `finish` is called once all closed logs are durable, and never if a flush failed.
- An offline log prevents `finish` too, unless `log-bounds` makes the next start distrust that log anyway.
- A log that has not changed since the last clean shutdown costs no write and no fsync.
- Logs are flushed `LOGS_PER_FLUSH` at a time, so that the broker can report its progress.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.lifecycle.flushes import Flush, LogFlushes
from raftkafka.storage.partition_log import PartitionLog

STOPPING = "the broker is stopping"
LOGS_PER_FLUSH = 250
CLOSE_US = 300
"""The estimated time to close a log that has changed."""
CHECKS_PER_US = 2


@attrs.define(eq=False, kw_only=True)
class DirectoryShutdown:
    """Closes the logs of one directory, and tracks those that are not yet durable."""

    directory: LogDirectory
    logs: Sequence[PartitionLog]
    flushes: LogFlushes
    unsafe_skip_sync: bool
    report_offline: Callable[[PartitionLog, str], None]
    observe: Callable[[ObservedEvent], None]
    finish: Callable[[], None]
    _unflushed: list[tuple[PartitionLog, int]] = attrs.field(init=False, factory=list)
    _syncs: list[str] = attrs.field(init=False, factory=list)
    _in_flight: int = attrs.field(init=False, default=0)
    _all_closed: bool = attrs.field(init=False, default=False)

    def closing(self) -> Generator[int, None, None]:
        """Closes the logs in steps."""
        checked = 0
        for index, log in enumerate(self.logs):
            if log.offline_reason is not None:
                continue
            if log.needs_close:
                try:
                    log.close()
                    plan = log.plan_flush(log.log_end_offset)
                except ApiError as error:
                    self.report_offline(log, error.message)
                    continue
                self._unflushed.append((log, plan.end_offset))
                self._syncs += plan.syncs
                if len(self._unflushed) == LOGS_PER_FLUSH:
                    self._flush(left=len(self.logs) - index - 1)
                yield CLOSE_US
            log.offline_reason = STOPPING
            checked += 1
            if checked % 100 == 0:
                yield 100 // CHECKS_PER_US
        self._all_closed = True
        self._flush(left=0)  # It may be empty. When it completes, any flush from before the shutdown has completed too.

    def _flush(self, *, left: int) -> None:
        """Flushes the closed logs. `left` is the number of logs that are still open."""
        logs, self._unflushed = self._unflushed, []
        syncs, self._syncs = self._syncs, []
        self._in_flight += 1
        flush = Flush(directory=self.directory, logs=logs, done=lambda: self._flushed(left))
        self.flushes.begin(flush, syncs=() if self.unsafe_skip_sync else syncs)

    def _flushed(self, left: int) -> None:
        self._in_flight -= 1
        if left:
            self.observe(observed("closing-logs", directory=self.directory.path, left=left))
        is_flushed = self._all_closed and not self._in_flight
        if is_flushed and all(log.offline_reason == STOPPING or log.must_be_recovered for log in self.logs):
            self.finish()

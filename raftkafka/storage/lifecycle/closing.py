"""The clean shutdown of one log directory: closes each log, flushes it, and then writes the clean shutdown marker.

Invariants
- Nothing is appended to a closed log. `finish` is called once all closed logs are durable, and never if a log was offline or a flush
  failed.
- A log that has not changed since the last clean shutdown costs no write and no fsync.
- Logs are flushed `LOGS_PER_FLUSH` at a time, so that the broker can report its progress.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence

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


def closing_logs(
    directory: LogDirectory,
    logs: Sequence[PartitionLog],
    flushes: LogFlushes,
    *,
    unsafe_skip_sync: bool,
    report_offline: Callable[[PartitionLog, str], None],
    observe: Callable[[ObservedEvent], None],
    finish: Callable[[], None],
) -> Generator[int, None, None]:
    """Closes the logs in steps."""
    stop = _Shutdown(directory, logs, flushes, unsafe_skip_sync=unsafe_skip_sync, observe=observe, finish=finish)
    checked = 0
    for index, log in enumerate(logs):
        if log.offline_reason is not None:
            continue
        if log.needs_close:
            try:
                log.close()
                plan = log.plan_flush(log.log_end_offset)
            except ApiError as error:
                report_offline(log, error.message)
                continue
            stop.add(log, plan.end_offset, plan.syncs, left=len(logs) - index - 1)
            yield CLOSE_US
        log.offline_reason = STOPPING
        checked += 1
        if checked % 100 == 0:
            yield 100 // CHECKS_PER_US
    stop.all_closed()


class _Shutdown:
    """Tracks the logs that are closed but not yet durable."""

    def __init__(
        self,
        directory: LogDirectory,
        logs: Sequence[PartitionLog],
        flushes: LogFlushes,
        *,
        unsafe_skip_sync: bool,
        observe: Callable[[ObservedEvent], None],
        finish: Callable[[], None],
    ) -> None:
        self._directory = directory
        self._all = logs
        self._flushes = flushes
        self._unsafe_skip_sync = unsafe_skip_sync
        self._observe = observe
        self._finish = finish
        self._logs: list[tuple[PartitionLog, int]] = []
        self._syncs: list[str] = []
        self._in_flight = 0
        self._all_closed = False

    def add(self, log: PartitionLog, end_offset: int, syncs: Sequence[str], *, left: int) -> None:
        """Adds a closed log. `left` is the number of logs that are still open."""
        self._logs.append((log, end_offset))
        self._syncs += syncs
        if len(self._logs) == LOGS_PER_FLUSH:
            self._flush(left)

    def all_closed(self) -> None:
        """Starts the last flush, even if it is empty. When it completes, any flush from before the shutdown has completed too."""
        self._all_closed = True
        self._flush(0)

    def _flush(self, left: int) -> None:
        logs, self._logs = self._logs, []
        syncs, self._syncs = self._syncs, []
        self._in_flight += 1
        flush = Flush(directory=self._directory, logs=logs, done=lambda: self._flushed(left))
        self._flushes.begin(flush, syncs=() if self._unsafe_skip_sync else syncs)

    def _flushed(self, left: int) -> None:
        self._in_flight -= 1
        if left:
            self._observe(observed("closing-logs", directory=self._directory.path, left=left))
        if self._all_closed and not self._in_flight and all(log.offline_reason == STOPPING for log in self._all):
            self._finish()

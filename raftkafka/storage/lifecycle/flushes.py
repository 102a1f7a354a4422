"""Schedules log flushes. It tracks the `Persist` effects in flight and the logs that wait for one.

Invariants
- A flush of records covers one log directory, so its failure does not affect other directories.
- Flushes requested by logs use group commit. The next one starts when none is in flight, and covers everything that is due by then.
- If two `Persist` effects replace the same file, the later one starts only after the earlier one has ended.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

import attrs

from raftkafka.base.disk import FileWrite, Persist
from raftkafka.base.errors import ApiError, DiskError
from raftkafka.base.ids import PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.storage.directories.log_directory import LogDirectory
from raftkafka.storage.partition_log import PartitionLog


def _nothing() -> None:
    return


@attrs.frozen(kw_only=True)
class Flush:
    """One `Persist`: the logs that it makes durable up to an offset, and its completion callbacks."""

    directory: LogDirectory | None = None
    logs: Sequence[tuple[PartitionLog, int]] = ()
    done: Callable[[], None] = _nothing
    failed: Callable[[DiskError], None] | None = None
    """A failure callback for flushes whose failure leaves no log in an unknown state."""


class LogFlushes:
    """The flush scheduler of one node. `emit` outputs a `Persist` for the runtime to execute."""

    def __init__(self, emit: Callable[[Persist], None]) -> None:
        self.requested = False
        """Whether a log has requested a flush since this flag was last cleared. If so, the deadline may be earlier."""
        self._emit = emit
        self._next_token = 1
        self._in_flight: dict[int, Flush] = {}
        self._requested_in_flight: set[int] = set()
        self._replacing: dict[str, int] = {}
        self._writes: dict[int, Sequence[FileWrite]] = {}
        self._held: deque[Persist] = deque()
        self._wanted: dict[PartitionKey, PartitionLog] = {}

    @property
    def in_flight(self) -> bool:
        """Whether any flush is in flight."""
        return bool(self._in_flight)

    def want(self, log: PartitionLog) -> None:
        """Registers a log that needs a flush soon."""
        self._wanted[log.key] = log
        self.requested = True

    def forget(self, key: PartitionKey) -> None:
        """Drops the flush request of a removed log."""
        self._wanted.pop(key, None)

    def begin(self, flush: Flush, *, syncs: Sequence[str] = (), writes: Sequence[FileWrite] = ()) -> int:
        """Starts making these writes and paths durable. Returns the token that identifies the `Persist`."""
        token = self._next_token
        self._next_token += 1
        self._in_flight[token] = flush
        of_logs = [write for log, _ in flush.logs for write in log.take_writes()]
        persist = Persist(token, writes=(*of_logs, *writes), syncs=tuple(syncs))
        self._writes[token] = persist.writes
        self._held.append(persist)
        self._emit_possible()
        return token

    def ended(self, token: int) -> Flush:
        """Handles the success or failure of a `Persist`, and returns its `Flush`."""
        self._requested_in_flight.discard(token)
        del self._writes[token]
        self._replacing = {path: other for path, other in self._replacing.items() if other != token}
        self._emit_possible()
        return self._in_flight.pop(token)

    def _emit_possible(self) -> None:
        """Emits each queued `Persist` unless an earlier one, queued or in flight, replaces one of the same files."""
        waiting: set[str] = set()
        for _ in range(len(self._held)):
            persist = self._held.popleft()
            paths = [write.path for write in persist.writes]
            if any(path in self._replacing or path in waiting for path in paths):
                waiting.update(paths)
                self._held.append(persist)
            else:
                self._replacing.update((path, persist.token) for path in paths)
                self._emit(persist)

    def supersede(self, path: str) -> bool:
        """Cancels the queued and in-flight writes of a file, which the caller must replace at once. Returns whether there were any."""
        pending = [write for writes in self._writes.values() for write in writes if write.path == path]
        for write in pending:
            write.is_superseded = True
        return bool(pending)

    def deadline_ms(self) -> int:
        """Returns when `tick` must be called next."""
        if not self._wanted or self._requested_in_flight:
            return NEVER_MS
        return min(log.flush_deadline_ms() for log in self._wanted.values())

    def tick(self, now_ms: int, directory_of: Callable[[PartitionKey], LogDirectory]) -> None:
        """Combines all due flushes into one `Persist` per directory."""
        if not self._wanted or self._requested_in_flight:
            return
        logs: dict[LogDirectory, list[tuple[PartitionLog, int]]] = {}
        syncs: dict[LogDirectory, list[str]] = {}
        for log in list(self._wanted.values()):
            try:
                plan = log.take_due_flush(now_ms)
            except ApiError:
                del self._wanted[log.key]
                continue
            if plan is not None:
                directory = directory_of(log.key)
                logs.setdefault(directory, []).append((log, plan.end_offset))
                syncs.setdefault(directory, []).extend(plan.syncs)
            if log.flush_deadline_ms() == NEVER_MS:
                del self._wanted[log.key]
        for directory, paths in syncs.items():
            if paths:
                self._requested_in_flight.add(self.begin(Flush(directory=directory, logs=logs[directory]), syncs=paths))

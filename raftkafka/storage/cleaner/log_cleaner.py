"""The log cleaner. It compacts one log at a time, the dirtiest first, in short steps that do not delay requests.

Invariants
- Each tick works for about `TICK_BUDGET_US`. The cleaner then pauses for at least `PAUSE_MS`, or longer if
  log.cleaner.io.max.bytes.per.second requires it. It has no deadline unless a compacted log has more than one segment.
- A round continues only while its log is not paused, and still has the segments and the config that it started with. Otherwise
  the round is abandoned and its unfinished files are deleted.
- A disk error on the cleaner's temporary files does not take the log offline. The log stays unchanged, and the cleaner retries later.

log.cleaner.threads, io.buffer.size and io.buffer.load.factor have no effect: there is one cleaner, and it uses fixed buffer sizes.

Sources: Apache Kafka's `LogCleaner` and `LogCleanerManager` (the choice of the next log), and its log.cleaner configs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError
from raftkafka.base.ids import PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import Rules
from raftkafka.config.broker import BrokerSettings
from raftkafka.storage.cleaner.plan import CleaningPlan, plan_cleaning
from raftkafka.storage.cleaner.round import CleaningRound, Step, Sync
from raftkafka.storage.partition_log import PartitionLog

TICK_BUDGET_US = 2_500
PAUSE_MS = 2
RETRY_MS = 60_000
"""The delay before the cleaner retries a log that it failed to clean."""


@attrs.define(eq=False, repr=False, kw_only=True)
class LogCleaner:
    """The log cleaner of one node. `persist` requests an fsync of files, and returns the token that is later passed to `persisted`."""

    _disk: Disk
    _settings: BrokerSettings
    _disabled_rules: Rules
    _limit: Callable[[PartitionLog], int]
    """Returns the offset (exclusive) below which a log may be cleaned."""
    _is_paused: Callable[[PartitionLog], bool]
    """Returns whether the cleaner must leave a log alone for now."""
    _hosts: Callable[[PartitionLog], bool]
    """Returns whether a log is still in service."""
    _persist: Callable[[Sequence[str]], int]
    _observe: Callable[[ObservedEvent], None]

    _candidates: dict[PartitionKey, PartitionLog] = attrs.field(factory=dict)
    _not_before_ms: dict[PartitionKey, int] = attrs.field(factory=dict)
    _round: CleaningRound | None = None
    _steps: Iterator[Step] = attrs.field(factory=lambda: iter(()))
    _waiting_for: int | None = None
    _now_ms: int = 0
    _due_ms: int = NEVER_MS
    _began_ms: int = 0
    _last_tick_ms: int = 0
    _last_tick_bytes: int = 0

    @property
    def failing_count(self) -> int:
        """The number of logs that failed to be cleaned and are waiting for a retry."""
        return sum(until_ms > self._now_ms for until_ms in self._not_before_ms.values())

    @property
    def cleaning(self) -> PartitionLog | None:
        """The log that is being cleaned."""
        return self._round.log if self._round is not None else None

    def configure(self, settings: BrokerSettings) -> None:
        """Applies new settings from the next step on. A higher I/O rate also shortens the current wait."""
        self._settings = settings
        if self._round is not None:
            self._due_ms = min(self._due_ms, self._end_of_wait_ms())
        elif self._candidates:
            self._due_ms = min(self._due_ms, self._now_ms + settings.log_cleaner_backoff_ms)

    def note(self, log: PartitionLog) -> None:
        """Registers a compacted log as a candidate for cleaning, after it was rolled or reconfigured."""
        if self._settings.log_cleaner_enable and len(log.segments) > 1:
            self._candidates[log.key] = log
            if self._round is None:
                self._due_ms = min(self._due_ms, self._now_ms + self._settings.log_cleaner_backoff_ms)

    def next_deadline_ms(self) -> int:
        """Returns when `tick` must be called next."""
        return self._due_ms if self._waiting_for is None else NEVER_MS

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs the next piece of cleaning work if it is due."""
        self._now_ms = now_ms
        if self._waiting_for is not None or now_ms < self._due_ms:
            return
        if self._round is None:
            self._begin(wall_ms)
        else:
            self._work()

    def persisted(self, token: int) -> None:
        """Handles a completed `Persist`, and resumes the round if it was waiting for that one."""
        if token == self._waiting_for:
            self._waiting_for = None
            self._due_ms = self._now_ms
            assert self._round is not None, "only a round waits for a sync"
            try:
                self._round.synced()
            except DiskError as error:  # A leftover `.replaced` file would make the next cleaned segment look complete.
                self._round.log.failed(error)
                self._abandon_round(str(error))

    def persist_failed(self, token: int, error: DiskError) -> None:
        """Handles a failed `Persist`. After a swap, the content of the log's directory is unknown, so the log goes offline."""
        if token == self._waiting_for and self._round is not None:
            self._waiting_for = None
            if not self._round.is_writing:
                self._round.log.failed(error)
            self._abandon_round(str(error))

    def failed(self, error: Exception) -> None:
        """Handles an unexpected exception. The cleaner backs off from the current log, or from all logs if no round is running."""
        if self._round is None:
            self._due_ms = self._now_ms + RETRY_MS
        else:
            self._abandon_round(f"{type(error).__name__}: {error}")

    def stop(self) -> None:
        """Stops the cleaner permanently."""
        self._settings = attrs.evolve(self._settings, log_cleaner_enable=False)
        self._candidates.clear()
        self._waiting_for = None
        if self._round is not None:
            self._end_round()
        self._due_ms = NEVER_MS

    def _begin(self, wall_ms: int) -> None:
        plan = self._best_plan(wall_ms)
        if plan is None:
            self._due_ms = self._now_ms + self._settings.log_cleaner_backoff_ms if self._candidates else NEVER_MS
            return
        self._round = CleaningRound(
            plan,
            self._disk,
            wall_ms=wall_ms,
            map_limit_bytes=self._settings.log_cleaner_dedupe_buffer_size,
            disabled_rules=self._disabled_rules,
        )
        self._steps = self._round.steps()
        self._began_ms = self._now_ms
        self._due_ms = self._now_ms

    def _best_plan(self, wall_ms: int) -> CleaningPlan | None:
        best: CleaningPlan | None = None
        for key, log in list(self._candidates.items()):
            if not self._hosts(log) or log.offline_reason is not None or not log.config.compact or len(log.segments) < 2:
                del self._candidates[key]
                self._not_before_ms.pop(key, None)
            elif log.is_configured and not self._is_paused(log) and self._not_before_ms.get(key, self._now_ms) <= self._now_ms:
                plan = plan_cleaning(log, end_offset=self._limit(log), wall_ms=wall_ms)
                if plan.should_clean and (best is None or plan.dirty_ratio > best.dirty_ratio):
                    best = plan
        return best

    def _work(self) -> None:
        assert self._round is not None
        if not self._round.is_valid or not self._hosts(self._round.log) or self._is_paused(self._round.log):
            self._end_round()
            return
        cost_us = io_bytes = 0
        try:
            while cost_us < TICK_BUDGET_US:
                step = next(self._steps, None)
                if step is None:
                    self._finish()
                    return
                if isinstance(step, Sync):
                    self._waiting_for = self._persist(step.paths)
                    break
                cost_us += step.cost_us
                io_bytes += step.io_bytes
        except (CorruptRecord, DiskError, ApiError) as error:
            self._abandon_round(str(error))
            return
        self._last_tick_ms, self._last_tick_bytes = self._now_ms, io_bytes
        self._due_ms = self._end_of_wait_ms()

    def _end_of_wait_ms(self) -> int:
        return self._last_tick_ms + max(
            PAUSE_MS, int(1000 * self._last_tick_bytes / max(self._settings.log_cleaner_io_max_bytes_per_second, 1.0))
        )

    def _finish(self) -> None:
        assert self._round is not None
        log, took_ms = self._round.log, self._now_ms - self._began_ms
        result = attrs.asdict(self._round.result)
        self._observe(observed("log-cleaned", topic=log.topic, partition=log.partition, **result, took_ms=took_ms))
        self._end_round()

    def _abandon_round(self, reason: str) -> None:
        assert self._round is not None
        log = self._round.log
        self._not_before_ms[log.key] = self._now_ms + RETRY_MS
        self._observe(observed("log-not-cleaned", topic=log.topic, partition=log.partition, reason=reason))
        self._end_round()

    def _end_round(self) -> None:
        assert self._round is not None
        cleaning, self._round = self._round, None
        self._steps = iter(())
        self._due_ms = self._now_ms
        try:
            cleaning.close()
        except DiskError as error:  # The next startup deletes the files.
            self._observe(observed("files-not-deleted", directory=cleaning.log.directory, reason=str(error)))

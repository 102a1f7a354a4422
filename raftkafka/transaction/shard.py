"""The transactional ids of one partition as a shard of the coordinator runtime: their writes, parked requests and periodic checks.

Invariants
- Markers are sent only after the decision is *committed* in the log (rule T4).
- A new coordinator writes every decision that it loads once more, and sends the markers when that record is committed. Until then, a
  replica may hold a record of an earlier coordinator that completes the transaction. If that replica were elected, the next transaction
  would begin while these markers are in flight, and no leader could tell that they are late.
- An id has at most one pending transition. While it has one, or while its markers are being written, its requests wait here in order of
  arrival. A request that has waited is decided as if it had just arrived.
- `_last_epochs`, which detects a retried InitProducerId, is not in the log. As in Kafka, a coordinator failover loses it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import STEP_US, CooperativeTask
from raftkafka.config.broker import BrokerSettings
from raftkafka.coordinator.records import LogEntry, LogRecord
from raftkafka.coordinator.runtime import Committed, ShardHandle, ignore_result
from raftkafka.coordinator.timers import Instant
from raftkafka.transaction.markers import MarkerQueue, PendingCompletion
from raftkafka.transaction.records import transaction_record
from raftkafka.transaction.state import TransactionStates
from raftkafka.transaction.transitions import Decision, completed
from raftkafka.transaction.values import NO_PRODUCER_EPOCH, Transaction, TransactionStatus

_TIMEOUTS_KEY, _EXPIRY_KEY = ("timeouts",), ("expiry",)
RETRY_MS = 100
"""The delay before a record that repeats a decision or completes a transaction is written again after a failed append."""
US_PER_ID = 2
"""The estimated CPU time, in microseconds, to check one transactional id."""


@attrs.frozen(eq=False)
class _Waiting:
    """A request that waits for the previous transition or transaction of its id."""

    resume: Callable[[Instant], None]
    reject: Callable[[ApiError], None]


class TransactionShard:
    """Implements `coordinator.runtime.Shard`."""

    def __init__(
        self,
        *,
        handle: ShardHandle,
        settings: BrokerSettings,
        markers: MarkerQueue,
        cluster_version: Callable[[], int],
        abort: Callable[[str, Transaction, Instant], None],
    ) -> None:
        """`abort` starts the abort of a transaction that has timed out."""
        self.state = TransactionStates()
        self.load = self.state.load
        self.free_memory = self.state.free_memory
        self.observe = handle.observe
        self._cluster_version = cluster_version
        self._abort = abort
        self._handle = handle
        self._settings = settings
        self._markers = markers
        self._is_active = False
        self._unsafe_send_markers_early = settings.unsafe_skips(Rule.DECIDE_BEFORE_MARKERS)
        self._unsafe_trust_loaded_decisions = settings.unsafe_skips(Rule.REJECT_LATE_MARKERS)
        self._last_epochs: dict[str, int] = {}
        self._waiting: dict[str, dict[_Waiting, None]] = {}

    # --- called by the runtime

    def load_transactional(self, entries: Sequence[LogEntry]) -> None:
        """Does nothing, because transaction state is never itself written in a transaction."""

    def replay(self, entry: LogEntry) -> None:
        """See `TransactionStates.replay`."""
        if isinstance(entry, LogRecord):
            self.state.replay(entry)

    def committed(self, high_watermark: int) -> None:
        """Starts to send the markers of each transaction whose decision is now committed."""
        for transactional_id in self.state.committed(high_watermark):
            if self._is_active:
                self._start_markers(transactional_id)

    def begin(self, instant: Instant) -> CooperativeTask:
        """Resumes the transactions that an earlier coordinator decided but did not complete, and starts the periodic checks."""
        yield from self.state.finish_loading()
        self._is_active = True
        for count, transactional_id in enumerate(list(self.state.transactions)):
            self._take_over(transactional_id, self._handle.now())
            if count % (STEP_US // US_PER_ID // 2) == 0:
                yield STEP_US // 2
        if self.state.unreadable_count:
            self._handle.observe("transaction-records-unreadable", count=self.state.unreadable_count)
        abort_interval_ms = self._settings.transaction_abort_timed_out_transaction_cleanup_interval_ms
        expiry_interval_ms = self._settings.transaction_remove_expired_transaction_cleanup_interval_ms
        self._handle.run_periodically(_TIMEOUTS_KEY, abort_interval_ms, self._abort_timed_out, instant)
        self._handle.run_periodically(_EXPIRY_KEY, expiry_interval_ms, self._expire, instant)

    def end(self, instant: Instant) -> None:
        """Stops sending markers, and fails the parked requests with NOT_COORDINATOR."""
        self._is_active = False
        self._markers.resigned(self._handle.partition)
        self._last_epochs.clear()
        self.release_parked(instant)

    def release_parked(self, instant: Instant) -> None:
        """Rejects the requests that wait for the previous transaction of their id."""
        waiting, self._waiting = self._waiting, {}
        for of_id in waiting.values():
            for each in of_id:
                self._handle.timers.cancel(each)
                each.reject(ApiError(ErrorCode.NOT_COORDINATOR))

    # --- called by requests

    def find(self, transactional_id: str) -> Transaction | None:
        """Returns the latest state of a transactional id, even if its record is not committed yet."""
        return self.state.transactions.get(transactional_id)

    def last_epoch(self, transactional_id: str) -> int:
        """Returns the previous producer epoch, which a retry of the last InitProducerId would carry."""
        return self._last_epochs.get(transactional_id, NO_PRODUCER_EPOCH)

    def write(self, transactional_id: str, decision: Decision, committed: Committed, instant: Instant) -> None:
        """Writes the decision's new state, or a tombstone. After the commit, calls `committed` and resumes the id's waiting requests.

        Raises `ApiError`, with no effect, if the append fails.
        """

        def written(error: ApiError | None, later: Instant) -> None:
            committed(error, later)
            if error is None:
                self._resume(transactional_id, later)

        record = transaction_record(transactional_id, decision.transaction, cluster_version=self._cluster_version())
        self._handle.append([record], written, instant)
        if decision.last_epoch is not None:
            self._last_epochs[transactional_id] = decision.last_epoch
        if self._unsafe_send_markers_early:
            self._start_markers(transactional_id)

    def wait(
        self, transactional_id: str, resume: Callable[[Instant], None], reject: Callable[[ApiError], None], *, deadline_ms: int
    ) -> None:
        """Parks a request. Calls the first callback when the state of the id has changed, or the second at the deadline."""
        waiting = _Waiting(resume, reject)
        self._waiting.setdefault(transactional_id, {})[waiting] = None

        def give_up(instant: Instant) -> None:
            of_id = self._waiting.get(transactional_id, {})
            of_id.pop(waiting, None)
            if not of_id:
                self._waiting.pop(transactional_id, None)
            reject(ApiError(ErrorCode.CONCURRENT_TRANSACTIONS, "The previous transaction is still completing. Retry the request."))

        self._handle.timers.schedule(waiting, deadline_ms, give_up)

    def _resume(self, transactional_id: str, instant: Instant) -> None:
        for waiting in self._waiting.pop(transactional_id, {}):
            self._handle.timers.cancel(waiting)
            waiting.resume(instant)

    # --- completing transactions

    def _take_over(self, transactional_id: str, instant: Instant) -> None:
        """Writes a loaded decision again. Its markers start when the new record is committed."""
        transaction = self.find(transactional_id)
        if transaction is None or not transaction.status.is_prepared:
            return
        if self._unsafe_trust_loaded_decisions:
            self._start_markers(transactional_id)
            return
        try:
            self.write(transactional_id, Decision(transaction=transaction), ignore_result, instant)
        except ApiError:
            again = instant.now_ms + RETRY_MS
            self._handle.timers.schedule(("take-over", transactional_id), again, lambda later: self._take_over(transactional_id, later))

    def _start_markers(self, transactional_id: str) -> None:
        transaction = self.find(transactional_id)
        if transaction is None or not transaction.status.is_prepared:
            return
        completion = PendingCompletion(
            state_partition=self._handle.partition,
            coordinator_epoch=self._handle.leader_epoch,
            transactional_id=transactional_id,
            transaction=transaction,
            remaining=dict.fromkeys(transaction.partitions),
        )
        self._markers.begin(completion)

    def complete(self, completion: PendingCompletion, instant: Instant) -> None:
        """Writes the final state of a transaction whose markers are all written, and resumes the requests that waited for it."""
        transactional_id = completion.transactional_id
        transaction = self.find(transactional_id)
        if transaction is not completion.transaction:
            return
        finished = Decision(transaction=completed(transaction, wall_ms=instant.wall_ms))
        try:
            self.write(transactional_id, finished, ignore_result, instant)
        except ApiError:
            again = instant.now_ms + RETRY_MS
            self._handle.timers.schedule(("complete", transactional_id), again, lambda later: self.complete(completion, later))
            return
        self._markers.completed(completion)
        self._resume(transactional_id, instant)

    # --- periodic checks

    def _abort_timed_out(self) -> CooperativeTask:
        """Aborts the transactions that have been open for longer than their `transaction.timeout.ms`."""
        for transactional_id in list(self.state.ongoing):
            transaction, instant = self.find(transactional_id), self._handle.now()
            if (
                transaction is not None
                and transaction.status is TransactionStatus.ONGOING
                and transaction.start_ms + transaction.timeout_ms < instant.wall_ms
            ):
                self._abort(transactional_id, transaction, instant)
            yield US_PER_ID

    def _expire(self) -> CooperativeTask:
        """Removes the transactional ids that have been idle for longer than `transactional.id.expiration.ms`."""
        for transactional_id in list(self.state.transactions):
            transaction, instant = self.find(transactional_id), self._handle.now()
            if (
                transaction is not None
                and transaction.status is not TransactionStatus.ONGOING
                and not transaction.status.is_prepared
                and transaction.update_ms + self._settings.transactional_id_expiration_ms <= instant.wall_ms
                and not self.state.is_pending(transactional_id)
            ):
                self._remove(transactional_id, instant)
            yield US_PER_ID

    def _remove(self, transactional_id: str, instant: Instant) -> None:
        try:
            self.write(transactional_id, Decision(), ignore_result, instant)
        except ApiError:
            return
        self._last_epochs.pop(transactional_id, None)
        self._handle.observe("transactional-id-expired", id=transactional_id)

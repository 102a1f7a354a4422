"""Runs one replicated state machine, called a *shard*, for each partition of a coordinator's topic that this node leads.

`elected` creates a shard and loads its log. When the high watermark reaches the end of the loaded log, the shard starts its timers and
becomes active. Until then, clients get COORDINATOR_LOAD_IN_PROGRESS. `resigned` ends the shard's *term* and fails all waiting requests with
NOT_COORDINATOR. The next term loads the log again. Loading, starting, unloading and other long operations run as tasks of the cooperative
scheduler.

Invariants
- Only replaying changes a shard's replicated state, once per record and in log order. An active shard replays each record when it appends
  it, so the live state always equals the replay of the whole log (rule T11).
- Commit callbacks run exactly once, in log order. A callback gets None when the high watermark passes its last record. It gets an
  `ApiError` if the shard resigns or the commit takes longer than `commit_timeout_ms`. The record may then still be committed, so the
  outcome is unknown to the client, as in Kafka.
- A high watermark proves a commit only while this node leads. Its notifications arrive in order with `resigned`, so they are used, and the
  log's own value is read only directly after an append or a read that required the leadership.
- A batch that the log rejects changes nothing.
- An unexpected exception may leave a shard half-updated, so the runtime ends its term and reloads it from the log. A shard that fails while
  loading stays unavailable until the next election. Other shards are not affected in either case.
- An active shard has everything that an earlier leader acknowledged, and knows it to be committed. A new leader's high watermark may lag,
  so the shard serves no request until it has caught up.
- A lapsed broker session (`session_lost`) pauses the shards, because another coordinator may have taken over. New requests get
  NOT_COORDINATOR, nothing is appended, and no timer or task of a shard runs. State, timers, tasks and parked requests are kept, and
  continue when the session is valid again. If the session expires first (`session_expired`), parked requests get their responses, so that
  clients can look for another coordinator. Only `resigned` discards anything.
- A lapse or a process stall does not count against clients. It postpones their deadlines (`timers.Outage`), but never restarts them.
- The topic is compacted, so the state must depend only on the last record of each key.

Sources: KIP-848; Apache Kafka's `CoordinatorRuntime`. Differences from Kafka: a shard decides against its uncommitted state. A failed
commit is never rolled back in place, because a log is truncated only after its leader has resigned. Kafka serves requests while its high
watermark lags.
"""

from __future__ import annotations

import enum
from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Generic, Protocol, TypeVar

from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.base.scheduler import CooperativeScheduler, CooperativeTask
from raftkafka.coordinator.records import (
    NO_PRODUCER,
    BatchProducer,
    CoordinatorRecord,
    KeyValue,
    LogEntry,
    LogRecord,
    TransactionEnd,
    decode_batch,
    encode_batches,
    read_keyed,
)
from raftkafka.coordinator.timers import Instant, Outage, Timers
from raftkafka.storage.record_batch import batches, crc_matches

LOAD_CHUNK_BYTES = 256 << 10
"""The number of bytes that one read loads from the log."""

LOADED_AT_ONCE = 200
"""The number of records that one step loads."""

US_PER_BATCH, US_PER_RECORD, CHECKED_BYTES_PER_US = 5, 3, 1_000
"""The estimated CPU costs of starting a batch, loading a record, and verifying a checksum."""

DUE_AT_ONCE = 10
"""The maximum number of timers that one tick runs. If hundreds of members expire together, the rest wait for later ticks."""

STALL_MS = 250
"""If the runtime is called this much later than it asked for, its process was stalled."""

STALL_CHECK_MS = 2 * STALL_MS
"""The runtime asks for an extra tick this long before a timer is due. Otherwise it would miss a stall that ends right at the deadline, and
remove a member whose heartbeat is still in a socket buffer."""

UNSAFE_LOAD_CHUNK_BYTES, UNSAFE_LOAD_PAUSE_MS = 1_024, 20
"""The deliberately slow loading speed that is used when the safety rule `LOAD_BEFORE_SERVING` is disabled."""

Committed = Callable[[ApiError | None, Instant], None]


def ignore_result(error: ApiError | None, instant: Instant) -> None:
    """The callback for an append whose commit no request waits for."""


class CoordinatorLog(Protocol):
    """The partitions of a coordinator's topic that this node leads."""

    def append(self, partition: int, batch: bytes, now_ms: int, *, has_own_epoch: bool = False) -> int:
        """Appends a batch with the guarantees of acks=all, and returns the new log end offset. Raises `ApiError` with no effect.

        `has_own_epoch` applies to markers. It means that the producer bumps its epoch for every transaction (transaction version 2).
        """

    def has_open_transaction(self, partition: int, producer: BatchProducer) -> bool:
        """Returns whether the producer has an open transaction in the partition at this producer epoch."""

    def start_offset(self, partition: int) -> int: ...

    def end_offset(self, partition: int) -> int: ...

    def high_watermark(self, partition: int) -> int: ...

    def read(self, partition: int, start_offset: int, max_bytes: int) -> bytes:
        """Returns complete batches from the one that contains `start_offset`, including uncommitted ones. Empty at the end of the log.

        Raises `ApiError`, `CorruptRecord` or `DiskError`. The shard then fails and stops serving clients.
        """


class Shard(Protocol):
    """A replicated state machine."""

    def load(self, records: Sequence[KeyValue]) -> None:
        """Applies records during loading, with the same effect as `replay`. They will be committed before the shard serves requests."""

    def load_transactional(self, entries: Sequence[LogEntry]) -> None:
        """Like `load`, for transactional records and transaction markers."""

    def replay(self, entry: LogEntry) -> None:
        """Applies one log entry to the replicated state. It must never reject the entry."""

    def committed(self, high_watermark: int) -> None:
        """Tells the shard that all records below the high watermark are committed."""

    def begin(self, instant: Instant) -> CooperativeTask:
        """Starts the timers once all loaded records are committed. The shard serves no request until this task ends."""

    def release_parked(self, instant: Instant) -> None:
        """Responds to parked requests with NOT_COORDINATOR because the session has expired. The shard may still continue later."""

    def end(self, instant: Instant) -> None:
        """Responds to parked requests with NOT_COORDINATOR because the term has ended. It must not change the replicated state."""

    def free_memory(self) -> CooperativeTask:
        """Frees the memory of the replicated state after the term has ended."""


S = TypeVar("S", bound=Shard)


class ShardHandle:
    """A shard's access to the runtime: its timers, its log and the scheduler."""

    def __init__(self, runtime: CoordinatorRuntime[S], log: CoordinatorLog, partition: int, leader_epoch: int) -> None:
        self.partition = partition
        self.leader_epoch = leader_epoch
        self.timers = Timers(runtime.wake_for_timer)
        self.waiting: deque[_Waiting] = deque()
        self.end_offset = self.high_watermark = 0
        self._runtime = runtime
        self._log = log

    def append(
        self,
        records: Iterable[CoordinatorRecord],
        committed: Committed,
        instant: Instant,
        *,
        producer: BatchProducer = NO_PRODUCER,
        outlives_session: bool = False,
    ) -> None:
        """Appends and replays the records. `committed` is called later or before this returns. Raises `ApiError` if the append fails.

        Many records are split into several batches. If a later batch fails, the earlier ones remain. With a `producer`, the records belong
        to its transaction. Use `outlives_session` if `committed` continues a state transition rather than a single request: it then keeps
        waiting when the session expires.
        """
        term = self._runtime.writable_term(self)
        for batch, written in encode_batches(records, wall_ms=instant.wall_ms, producer=producer):
            end_offset = self._log.append(self.partition, batch, instant.now_ms)
            for offset, (key, value, change) in enumerate(written, end_offset - len(written)):
                term.shard.replay(LogRecord(offset, key, value, producer.producer_id, change))
            self.end_offset = end_offset
        self._runtime.appended(term, committed, instant, _Wait.TRANSITION if outlives_session else _Wait.WRITE)

    def end_transaction(
        self, marker: bytes, *, producer_id: int, commits: bool, has_own_epoch: bool, committed: Committed, instant: Instant
    ) -> None:
        """Like `append`, for the marker that ends a producer's transaction."""
        term = self._runtime.writable_term(self)
        end_offset = self._log.append(self.partition, marker, instant.now_ms, has_own_epoch=has_own_epoch)
        term.shard.replay(TransactionEnd(end_offset - 1, producer_id, commits))
        self.end_offset = end_offset
        self._runtime.appended(term, committed, instant, _Wait.WRITE)

    def has_open_transaction(self, producer: BatchProducer) -> bool:
        """Returns whether the producer has an open transaction in this partition."""
        return self._log.has_open_transaction(self.partition, producer)

    def now(self) -> Instant:
        """Returns the time of the last call into the coordinator. Background tasks use it as the current time."""
        return self._runtime.now

    def run_task(self, work: CooperativeTask, *, at_once: bool = False) -> None:
        """Runs a task for as long as the shard is active. With `at_once`, a short task completes before this returns."""
        self._runtime.run_task(self, work, at_once=at_once)

    def run_periodically(self, key: Hashable, interval_ms: int, work: Callable[[], CooperativeTask], instant: Instant) -> None:
        """Starts a new task after each interval. `key` identifies its timer."""

        def run(later: Instant) -> None:
            self.run_task(work())
            self.run_periodically(key, interval_ms, work, later)

        self.timers.schedule(key, instant.now_ms + interval_ms, run, is_fixed=True)

    def send_responses(self, responses: CooperativeTask) -> None:
        """Runs a task that sends responses that are already final. The task continues even if the shard's term ends."""
        self._runtime.send_responses(responses)

    def after_commit(self, committed: Committed, instant: Instant) -> None:
        """Calls `committed` when everything appended so far is committed, or immediately if nothing is pending."""
        self._runtime.after_commit(self, committed, instant)

    def observe(self, kind: str, /, **fields: object) -> None:
        """Reports an event about this partition."""
        self._runtime.report(observed(kind, partition=self.partition, **fields))


class _Wait(enum.Enum):
    """The kind of operation that waits for a commit. It decides what happens to the operation when the session expires."""

    READ = "read"
    """Fails, because a successor may have changed the state."""
    WRITE = "write"
    """Succeeds if the high watermark has passed it, and fails otherwise."""
    TRANSITION = "transition"
    """Keeps waiting."""


class _Waiting:
    __slots__ = ("committed", "deadline_ms", "done", "end_offset", "handle", "kind")

    def __init__(self, handle: ShardHandle, deadline_ms: int, committed: Committed, kind: _Wait) -> None:
        self.kind = kind
        self.handle = handle
        self.end_offset = handle.end_offset
        self.deadline_ms = deadline_ms
        self.committed = committed
        self.done = False

    def complete(self, error: ApiError | None, instant: Instant) -> None:
        if not self.done:
            self.done = True
            self.committed(error, instant)


class _Phase(enum.Enum):
    LOADING = "loading"
    LOADED = "loaded"
    BEGINNING = "beginning"
    ACTIVE = "active"
    FAILED = "failed"


class _Term(Generic[S]):
    """The period during which this node leads one partition, and the shard that exists for that period."""

    def __init__(self, handle: ShardHandle, shard: S) -> None:
        self.handle = handle
        self.shard = shard
        self.phase = _Phase.LOADING
        self.opened_ms = 0
        self.next_offset = 0
        self.record_count = 0
        self.tasks: dict[CooperativeTask, None] = {}


class _Lapse:
    """The current lapse of the session."""

    def __init__(self, start_ms: int) -> None:
        self.start_ms = start_ms
        self.has_expired = False
        self.rejected_requests = False


class CoordinatorRuntime(Generic[S]):
    """The shards of the partitions that this node leads."""

    def __init__(
        self,
        *,
        topic: str,
        log: CoordinatorLog,
        open_shard: Callable[[ShardHandle], S],
        scheduler: CooperativeScheduler,
        commit_timeout_ms: int,
        session_lost: Callable[[int], bool] = lambda now_ms: False,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        disabled_rules: Rules = NO_RULES,
        failures: Failures | None = None,
    ) -> None:
        self._unsafe_acknowledge_early = Rule.REPLICATE_OFFSET_COMMITS in disabled_rules
        self._unsafe_serve_while_loading = Rule.LOAD_BEFORE_SERVING in disabled_rules
        self._topic = topic
        self._log = log
        self._open_shard = open_shard
        self._scheduler = scheduler
        self._commit_timeout_ms = commit_timeout_ms
        self._session_lost = session_lost
        self._session_expired = session_expired
        self.load_times_ms: Counter[int] = Counter()
        """A histogram of partition load times: milliseconds to count."""
        self._lapse: _Lapse | None = None
        self._failures = failures or Failures()
        self._terms: dict[int, _Term[S]] = {}
        self._to_load: deque[_Term[S]] = deque()
        self._loader: CooperativeTask | None = None
        self._deadlines: deque[_Waiting] = deque()
        self._wake_ms = NEVER_MS
        self.now = Instant(0, 0)
        """The time of the last call. Tasks that run between calls use it as the current time."""
        self._observed: list[ObservedEvent] = []

    def elected(self, partition: int, leader_epoch: int, instant: Instant) -> None:
        """Starts loading a partition that this node now leads.

        If the partition already has a shard, a new leader epoch keeps its state and timers. This also holds if another node led in between,
        as long as the local log still matches the state.
        """
        self.check_session(instant)
        term = self._terms.get(partition)
        if term is not None and term.phase is not _Phase.FAILED:
            if self._matches_log(term):
                term.handle.leader_epoch = leader_epoch
                return
            self.resigned(partition, instant)
        self._open(partition, leader_epoch)

    def _matches_log(self, term: _Term[S]) -> bool:
        """Whether the local log still ends where the shard expects it to."""
        try:
            end_offset = self._log.end_offset(term.handle.partition)
        except (ApiError, DiskError):
            return False
        return end_offset >= term.next_offset if term.phase is _Phase.LOADING else end_offset == term.handle.end_offset

    def _open(self, partition: int, leader_epoch: int) -> None:
        """Starts a new term with an empty shard, and schedules its loading."""
        handle = ShardHandle(self, self._log, partition, leader_epoch)
        term = self._terms[partition] = _Term(handle, self._open_shard(handle))
        term.opened_ms = self.now.now_ms
        try:
            term.next_offset = self._log.start_offset(partition)
            is_empty = self._log.end_offset(partition) == term.next_offset
        except (ApiError, DiskError) as error:
            self._fail(term, error)
            return
        if self._unsafe_serve_while_loading:
            self.wake_at(self.now.now_ms + UNSAFE_LOAD_PAUSE_MS)
        elif is_empty:
            self._add_task(term, self._load(term), at_once=True)
        else:
            self._to_load.append(term)
            if self._loader is None:
                self._loader = self._scheduler.add(self._load_one_by_one())

    def resigned(self, partition: int, instant: Instant) -> None:
        """Unloads a partition that this node no longer leads. Waiting requests get NOT_COORDINATOR."""
        term = self._terms.pop(partition, None)
        if term is None:
            return
        self._end(term, instant)
        self.report(observed("coordinator-resigned", partition=f"{self._topic}-{partition}", leader_epoch=term.handle.leader_epoch))

    def _end(self, term: _Term[S], instant: Instant) -> None:
        """Fails every waiting request, even if some callbacks raise, and cancels the term's tasks and timers."""
        for work in term.tasks:
            self._scheduler.cancel(work)
        term.tasks.clear()
        rejection = ApiError(ErrorCode.NOT_COORDINATOR)
        while term.handle.waiting:
            self._complete(term.handle.waiting.popleft(), rejection, instant)
        try:
            term.shard.end(instant)
        except Exception as error:
            self._failures.contain(error, part="coordinator", partition=term.handle.partition)
        term.handle.timers.clear()
        self._scheduler.add(term.shard.free_memory())

    # --- lapses and stalls

    def check_session(self, instant: Instant) -> None:
        """Pauses or resumes the shards if the session has lapsed or is valid again. Every call that is given the time does this first."""
        previous_ms = self.now.now_ms
        if instant.now_ms >= previous_ms:
            self.now = instant
        now_ms, lapse = self.now.now_ms, self._lapse
        if lapse is None and now_ms > max(self._wake_ms, previous_ms) + STALL_MS:
            # The start of the gap counts as normal time, so that timers also run on a machine where every tick is late.
            self._postpone(Outage(previous_ms + STALL_MS, now_ms))
        if not self._session_lost(now_ms):
            if lapse is not None:
                self._resume(lapse)
            return
        if lapse is None:
            lapse = self._pause()
        if not lapse.has_expired and self._session_expired(now_ms):
            lapse.has_expired = lapse.rejected_requests = True
            for term in list(self._terms.values()):
                if term.phase is _Phase.ACTIVE:
                    self._release_parked(term)

    def _pause(self) -> _Lapse:
        """Takes the shards' tasks off the scheduler, and keeps them for `_resume`."""
        self._lapse = _Lapse(self.now.now_ms)
        for term in self._terms.values():
            for work in term.tasks:
                self._scheduler.cancel(work)
        return self._lapse

    def _resume(self, lapse: _Lapse) -> None:
        self._lapse = None
        self._postpone(Outage(lapse.start_ms, self.now.now_ms, lapse.rejected_requests))
        self.wake_at(self.now.now_ms)
        for term in self._terms.values():
            for work in term.tasks:
                self._scheduler.add(work)
        for partition, term in sorted(self._terms.items()):
            self.high_watermark_advanced(partition, term.handle.high_watermark, self.now)

    def _postpone(self, outage: Outage) -> None:
        for waiting in self._deadlines:
            waiting.deadline_ms = outage.postponed(waiting.deadline_ms)
        for term in self._terms.values():
            term.handle.timers.postpone(outage)

    def _release_parked(self, term: _Term[S]) -> None:
        """Responds to every request that waits in the shard."""
        for waiting in list(term.handle.waiting):
            if waiting.kind is not _Wait.TRANSITION:
                is_acknowledged = waiting.kind is _Wait.WRITE and waiting.end_offset <= term.handle.high_watermark
                self._complete(waiting, None if is_acknowledged else ApiError(ErrorCode.NOT_COORDINATOR), self.now)
        try:
            term.shard.release_parked(self.now)
        except Exception as error:
            self._reload_after_failure(term.handle, error, self.now)

    @property
    def is_paused(self) -> bool:
        """Whether the session has lapsed, so that this node may have been replaced."""
        return self._lapse is not None

    # --- requests and timers

    def shard(self, partition: int) -> S:
        """Returns the active shard. Raises NOT_COORDINATOR or COORDINATOR_LOAD_IN_PROGRESS."""
        term = self._terms.get(partition)
        if term is None or term.phase is _Phase.FAILED or self._lapse is not None:
            raise ApiError(ErrorCode.NOT_COORDINATOR)
        if term.phase is not _Phase.ACTIVE and not self._unsafe_serve_while_loading:
            raise ApiError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return term.shard

    def read_end_offset(self, partition: int) -> int | None:
        """Returns the offset up to which a partition's log has been read, or None if the partition is not serving clients."""
        try:
            self.shard(partition)
        except ApiError:
            return None
        term = self._terms[partition]
        return max(term.next_offset, term.handle.end_offset)

    def operate(self, partition: int, operation: Callable[[S], None], instant: Instant) -> None:
        """Runs an operation on the active shard. Raises the errors of `shard` and of the operation."""
        self.check_session(instant)
        if self._lapse is not None:
            self._lapse.rejected_requests = True
        shard = self.shard(partition)
        handle = self._terms[partition].handle
        try:
            operation(shard)
        except ApiError:
            raise
        except Exception as error:
            raise self._reload_after_failure(handle, error, instant) from error

    def _reload_after_failure(self, handle: ShardHandle, error: Exception, instant: Instant) -> ApiError:
        """Ends the term of a shard that may be half-updated, and reloads it if it was active. Returns the error for the client."""
        partition = handle.partition
        rejection = self._failures.contain(error, part="coordinator", partition=partition)
        term = self._terms.get(partition)
        if term is not None and term.handle is handle:  # otherwise the term has already ended
            del self._terms[partition]
            self._end(term, instant)
            if term.phase is _Phase.ACTIVE:
                self._open(partition, handle.leader_epoch)
            else:
                self._terms[partition] = term
                self._fail(term, error)
        return rejection

    def active(self, partition: int, leader_epoch: int) -> S | None:
        """Returns the shard if it is active in this leader epoch."""
        term = self._terms.get(partition)
        is_active = term is not None and term.phase is _Phase.ACTIVE and term.handle.leader_epoch == leader_epoch
        return term.shard if term is not None and is_active else None

    def all_shards(self) -> list[S]:
        """Returns the shards of all partitions, except those that failed to load. Raises the errors of `shard`."""
        return [self.shard(partition) for partition, term in sorted(self._terms.items()) if term.phase is not _Phase.FAILED]

    def active_shards(self) -> list[S]:
        """Returns the active shards, even during a lapse. The caller may give them tasks, but must not respond from their state."""
        return [term.shard for _, term in sorted(self._terms.items()) if term.phase is _Phase.ACTIVE]

    def partitions(self) -> list[int]:
        """Returns the partitions that have a shard, in ascending order."""
        return sorted(self._terms)

    def high_watermark_advanced(self, partition: int, high_watermark: int, instant: Instant) -> None:
        """Runs the callbacks of the committed records. During a lapse they are deferred, because a callback may have to append."""
        self.check_session(instant)
        term = self._terms.get(partition)
        if term is None:
            return
        try:
            if term.phase in (_Phase.BEGINNING, _Phase.ACTIVE):
                self._advance(term, high_watermark, instant)
            elif term.phase is _Phase.LOADED:
                self._begin_if_committed(term, high_watermark)
        except Exception as error:
            self._reload_after_failure(term.handle, error, instant)

    def tick(self, instant: Instant) -> None:
        """Fails the commits that have timed out, and runs the shards' timers."""
        self.check_session(instant)
        if instant.now_ms < self._wake_ms:
            return
        self._wake_ms = NEVER_MS
        if self._lapse is not None:
            return
        left = DUE_AT_ONCE
        while left and self._deadlines and (self._deadlines[0].done or self._deadlines[0].deadline_ms <= instant.now_ms):
            left -= not self._deadlines[0].done
            self._complete(
                self._deadlines.popleft(),
                ApiError(ErrorCode.REQUEST_TIMED_OUT, "The write to the coordinator's log was not committed in time. Retry the request."),
                instant,
            )
        for partition in self.partitions():
            term = self._terms.get(partition)
            if term is None or term.phase is _Phase.BEGINNING:
                continue
            if term.phase is _Phase.LOADING and self._unsafe_serve_while_loading:
                self._add_task(term, self._load(term))
            try:
                left -= term.handle.timers.run_due(instant, at_most=left)
            except Exception as error:
                self._reload_after_failure(term.handle, error, instant)
            self.wake_for_timer(term.handle.timers.next_deadline_ms())
        if self._deadlines:
            self.wake_at(self._deadlines[0].deadline_ms)

    def next_deadline_ms(self) -> int:
        """Returns the earliest time at which `tick` has work to do, or `NEVER_MS`."""
        return self._wake_ms

    def drain(self) -> list[ObservedEvent]:
        """Returns the events that were reported since the last call."""
        drained, self._observed = self._observed, []
        return drained

    def report(self, event: ObservedEvent) -> None:
        """Queues an event for `drain`."""
        self._observed.append(event)

    def wake_at(self, deadline_ms: int) -> None:
        """Requests a tick no later than the deadline."""
        if deadline_ms < self._wake_ms:
            self._wake_ms = deadline_ms

    def wake_for_timer(self, deadline_ms: int) -> None:
        """Like `wake_at`, with the extra tick of `STALL_CHECK_MS`."""
        check_ms = deadline_ms - STALL_CHECK_MS
        self.wake_at(check_ms if check_ms > self.now.now_ms and deadline_ms != NEVER_MS else deadline_ms)

    def writable_term(self, handle: ShardHandle) -> _Term[S]:
        """Returns the term of a shard that is about to append. Raises NOT_COORDINATOR if the term has ended or is paused."""
        term = self._terms.get(handle.partition)
        if term is None or term.handle is not handle or self._lapse is not None:
            raise ApiError(ErrorCode.NOT_COORDINATOR)
        return term

    def appended(self, term: _Term[S], committed: Committed, instant: Instant, kind: _Wait) -> None:
        """Calls `committed` when the records that the shard has just appended are committed."""
        handle = term.handle
        if self._unsafe_acknowledge_early:
            committed(None, instant)
            return
        self._wait(handle, committed, instant, kind)
        self._advance(term, self._log.high_watermark(handle.partition), instant)

    def after_commit(self, handle: ShardHandle, committed: Committed, instant: Instant) -> None:
        """See `ShardHandle.after_commit`. The first batches of a failed append may be uncommitted although no callback waits for them."""
        if handle.waiting or (handle.high_watermark < handle.end_offset and not self._unsafe_acknowledge_early):
            self._wait(handle, committed, instant, _Wait.READ)
        else:
            committed(None, instant)

    def _wait(self, handle: ShardHandle, committed: Committed, instant: Instant, kind: _Wait) -> None:
        """Queues `committed` to run when the high watermark reaches the current log end offset."""
        waiting = _Waiting(handle, instant.now_ms + self._commit_timeout_ms, committed, kind)
        handle.waiting.append(waiting)
        self._deadlines.append(waiting)
        self.wake_at(waiting.deadline_ms)

    def _advance(self, term: _Term[S], high_watermark: int, instant: Instant) -> None:
        # A notification may be older than the value that an append has read.
        high_watermark = term.handle.high_watermark = max(high_watermark, term.handle.high_watermark)
        term.shard.committed(high_watermark)
        waiting = term.handle.waiting
        while self._lapse is None and waiting and waiting[0].end_offset <= high_watermark:
            self._complete(waiting.popleft(), None, instant)
        while self._deadlines and self._deadlines[0].done:
            self._deadlines.popleft()

    def _complete(self, waiting: _Waiting, failure: ApiError | None, instant: Instant) -> None:
        """Runs a commit callback. If it raises, the shard is reloaded and the callback is called again with that error."""
        try:
            waiting.complete(failure, instant)
        except Exception as error:
            failure = self._reload_after_failure(waiting.handle, error, instant)
            try:
                waiting.committed(failure, instant)
            except Exception as another:
                self._failures.contain(another, part="coordinator", partition=waiting.handle.partition)

    # --- background tasks

    def run_task(self, handle: ShardHandle, work: CooperativeTask, *, at_once: bool) -> None:
        """See `ShardHandle.run_task`."""
        term = self._terms.get(handle.partition)
        if term is None or term.handle is not handle or term.phase is not _Phase.ACTIVE:
            return
        if self._lapse is not None:
            term.tasks[self._isolated(term, work)] = None
        elif at_once:
            contained = self._isolated(term, work)
            if self._scheduler.begin(contained):
                self._track_task(term, contained)
        else:
            self._add_task(term, work)

    def send_responses(self, responses: CooperativeTask) -> None:
        """See `ShardHandle.send_responses`."""
        self._scheduler.begin(responses)

    def _add_task(self, term: _Term[S], work: CooperativeTask, *, at_once: bool = False) -> None:
        """Schedules a task of the term. With `at_once`, its first step runs now, which often completes it."""
        contained = self._isolated(term, work)
        if at_once and next(contained, None) is None:
            return
        self._track_task(term, self._scheduler.add(contained))

    def _track_task(self, term: _Term[S], work: CooperativeTask) -> None:
        """Tracks a running task, so that it is cancelled when the term ends."""
        term.tasks = {each: None for each in term.tasks if each in self._scheduler}
        term.tasks[work] = None

    def _isolated(self, term: _Term[S], work: CooperativeTask) -> CooperativeTask:
        """Wraps a task so that an exception in it affects only its own shard."""
        try:
            yield from work
        except Exception as error:
            if term.phase is _Phase.LOADING and isinstance(error, ApiError | CorruptRecord | DiskError):
                self._fail(term, error)
            else:
                self._reload_after_failure(term.handle, error, self.now)

    def _load_one_by_one(self) -> CooperativeTask:
        """Loads the logs one at a time. The first partitions are then served early, and other tasks compete with one loader instead of
        fifty.
        """
        while self._to_load:
            term = self._to_load.popleft()
            if self._terms.get(term.handle.partition) is term:
                for spent_us in self._isolated(term, self._load(term)):
                    yield spent_us
                    if self._terms.get(term.handle.partition) is not term:
                        break
        self._loader = None

    def _load(self, term: _Term[S]) -> CooperativeTask:
        """Reads the log to its end. If the safety rule `LOAD_BEFORE_SERVING` is disabled, it reads only one small chunk."""
        partition, spent_us = term.handle.partition, 0
        while data := self._log.read(
            partition, term.next_offset, UNSAFE_LOAD_CHUNK_BYTES if self._unsafe_serve_while_loading else LOAD_CHUNK_BYTES
        ):
            for position, header in batches(data):
                if not crc_matches(data, header, position):
                    raise CorruptRecord(f"wrong checksum of the batch at offset {header.base_offset}")
                spent_us += US_PER_BATCH + header.size_bytes // CHECKED_BYTES_PER_US
                if header.is_transactional or header.is_control:
                    entries = decode_batch(data, position, header)
                    term.shard.load_transactional(entries)
                    term.record_count += len(entries)
                    spent_us += US_PER_RECORD * len(entries)
                    term.next_offset = header.next_offset
                    continue
                for records in read_keyed(data, position, header, at_once=LOADED_AT_ONCE):
                    if spent_us >= US_PER_RECORD * LOADED_AT_ONCE:
                        yield spent_us
                        spent_us = 0
                    term.shard.load(records)
                    term.record_count += len(records)
                    spent_us += US_PER_RECORD * len(records)
                term.next_offset = header.next_offset
            if self._unsafe_serve_while_loading:
                self.wake_at(self.now.now_ms + UNSAFE_LOAD_PAUSE_MS)
                return
        term.handle.end_offset = term.next_offset
        term.phase = _Phase.LOADED
        self._begin_if_committed(term, self._log.high_watermark(partition))

    def _begin_if_committed(self, term: _Term[S], high_watermark: int) -> None:
        high_watermark = term.handle.high_watermark = max(high_watermark, term.handle.high_watermark)
        if high_watermark >= term.handle.end_offset and self._lapse is None:
            term.phase = _Phase.BEGINNING
            term.shard.committed(high_watermark)
            self._add_task(term, self._begin(term), at_once=True)

    def _begin(self, term: _Term[S]) -> CooperativeTask:
        yield from term.shard.begin(self.now)
        handle = term.handle
        term.phase = _Phase.ACTIVE
        self.load_times_ms[self.now.now_ms - term.opened_ms] += 1
        self.wake_for_timer(handle.timers.next_deadline_ms())
        where = f"{self._topic}-{handle.partition}"
        self.report(observed("coordinator-loaded", partition=where, leader_epoch=handle.leader_epoch, records=term.record_count))

    def _fail(self, term: _Term[S], error: Exception) -> None:
        term.phase = _Phase.FAILED
        self.report(
            observed(
                "coordinator-load-failed", partition=f"{self._topic}-{term.handle.partition}", offset=term.next_offset, error=str(error)
            )
        )

"""Serves the fetch requests of consumers and followers, and holds those that wait for data (long polling).

Invariants
- A fetch completes when it has `min_bytes`, an error, a diverging epoch, a preferred read replica or (for a follower) a new log start
  offset to return, or when `max_wait_ms` has passed. If only the high watermark has changed, a follower's fetch completes after a short
  linger, so that the new high watermark usually travels together with data (KIP-1166).
- While the cluster is idle, a follower's fetch with nothing to return is held past `max_wait_ms`. The follower is not silent meanwhile.
- The leader records a follower's progress before it reads for that follower, so the response carries the newest high watermark.
- The cost of a request in a session depends only on the partitions that the request changes or that have changed, never on idle ones.
- A partition that cannot be read, for any reason, fails only its own result.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.config.broker import BrokerSettings
from raftkafka.protocol.fetch_codec import UNKNOWN_HIGH_WATERMARK, FetchPartitionResult, FetchRequestData
from raftkafka.replication.deadlines import Deadlines
from raftkafka.replication.fetch_context import FINAL_EPOCH, INITIAL_EPOCH, NO_SESSION, FetchContext, FetchedPartition, FetchSessions
from raftkafka.replication.fetch_reader import has_whole_log, is_throttled, read, record_follower_progress
from raftkafka.replication.partition import Leader, Partition
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import FetchDone, FetchReply

MIN_BYTES_RECHECK_MS = 5
"""The shortest interval between checks of a consumer fetch with `min_bytes` above 1, however often the high watermark advances."""

MAX_EXPIRED_PER_STEP = 50
"""The most expired fetches to complete in one step, because hundreds may expire together."""

READ_FOLLOWER_LINGER_MS, UNREAD_FOLLOWER_LINGER_MS = 5, 100
"""How long a leader waits for new records before it sends a follower the new high watermark alone. If consumers fetch from followers
(KIP-392), the follower needs it soon. Otherwise the follower needs it only in a leader election, where a stale value costs one round trip,
and an extra message after each batch would cost more than the batch itself.
"""
IDLE_HOLD_MS = 5_000
"""How much longer an idle leader holds a follower's empty fetch."""
HOLDS_PER_TIMEOUT = 6
"""The hold is shortened so that it fits this many times into `replica.lag.time.max.ms` and `replica.socket.timeout.ms`."""

Collected = list[tuple[FetchedPartition, FetchPartitionResult]]


class FetchService:
    """Serves fetch requests. Calls `acknowledged` with the leader state each time a follower reports its progress."""

    def __init__(
        self,
        replicas: Replicas,
        settings: BrokerSettings,
        rng: random.Random,
        *,
        acknowledged: Callable[[Leader, NodeId, int], None],
    ) -> None:
        self._replicas = replicas
        self._settings = settings
        self._acknowledged = acknowledged
        self.ready: dict[FetchContext, None] = {}
        """The waiting fetches that `process_pending` must check."""
        self._is_idle = False
        self._held: dict[FetchContext, None] = {}
        """The fetches that wait past their deadline because the cluster is idle."""
        self._linger_ms = READ_FOLLOWER_LINGER_MS if settings.rack_aware_selector else UNREAD_FOLLOWER_LINGER_MS
        self._hold_ms = min(IDLE_HOLD_MS, min(settings.replica_lag_time_max_ms, settings.replica_socket_timeout_ms) // HOLDS_PER_TIMEOUT)
        self._collected_bytes = 0
        """The number of record bytes that the last `_collect` call read."""
        self.sessions = FetchSessions(slots=settings.max_incremental_fetch_session_cache_slots, rng=rng)
        self.deadlines: Deadlines[FetchContext] = Deadlines(granularity_ms=1)

    def fetch(
        self,
        request: FetchRequestData,
        *,
        version: int,
        now_ms: int,
        done: FetchDone,
        room: Callable[[], int] | None = None,
        may_read: Callable[[str], bool] | None = None,
    ) -> None:
        """Responds to a fetch request when `min_bytes` are available or `max_wait_ms` has passed, or earlier, for example on an error.

        Also creates and validates fetch sessions (KIP-227).
        """
        is_full = request.session_epoch in (INITIAL_EPOCH, FINAL_EPOCH)
        try:
            context = self._new_context(request, version, now_ms) if is_full else self.sessions.find(request, version=version)
        except ApiError as error:
            done(FetchReply(error_code=int(error.code)))
            return
        if context.done is not None:
            self._respond_early(context)
        context.last_used_ms = now_ms
        named = context.update(request)
        caught_up_count = 0
        if context.is_follower:
            for fetched in named:
                leader = record_follower_progress(self._replicas, fetched, now_ms)
                if leader is not None:
                    self._acknowledged(leader, NodeId(context.replica_id), now_ms)
                    if leader.partition is fetched.partition and has_whole_log(fetched):
                        caught_up_count += 1
        context.done = done
        context.room = room
        context.may_read = may_read
        context.deadline_ms = now_ms + request.max_wait_ms
        if (
            caught_up_count == len(context.dirty)
            and context.partitions
            and not context.full
            and context.min_bytes > 0
            and request.max_wait_ms > 0
        ):
            self._park(context, now_ms)  # The usual fetch of a caught-up follower: there is nothing to read.
            return
        collected, is_enough = self._collect(context)
        if is_enough or request.max_wait_ms <= 0 or not context.partitions:
            self._respond(context, collected)
        else:
            self._park(context, now_ms)

    def _new_context(self, request: FetchRequestData, version: int, now_ms: int) -> FetchContext:
        """Returns the context for a full request, and ends the sessions that the request replaces."""
        old = self.sessions.remove(request.session_id)
        for context in (*self.sessions.of_follower(request.replica_id), *([] if old is None else [old])):
            self.sessions.remove(context.session_id)
            if context.done is not None:
                self._respond_early(context)
            context.close()
        return self.sessions.create(request, version=version, now_ms=now_ms)

    def _respond_early(self, context: FetchContext) -> None:
        """Completes the waiting request immediately, because the client has sent a newer one."""
        self._respond(context, self._collect(context)[0])

    def _collect(self, context: FetchContext) -> tuple[Collected, bool]:
        """Reads the partitions that may have changed. Returns the results, and whether they are enough to respond immediately."""
        collected: Collected = []
        size = 0
        is_enough = False
        left = context.max_bytes
        self._replicas.throttle.read_bytes = 0
        if not context.is_follower:
            left = min(left, self._settings.fetch_max_bytes)
        min_bytes = context.min_bytes
        has_room = True
        if context.room is not None:
            room = context.room()
            has_room = room > 0
            left = min(left, room)
            min_bytes = min(min_bytes, room // 4)  # A response that memory limits keep small need not wait for more data.
        requested = list(context.partitions.values()) if context.full else list(context.dirty)
        if context.may_read is not None:
            denied = {fetched: None for fetched in context.partitions.values() if not self._may_read(fetched, context.may_read)}
            requested = [fetched for fetched in requested if fetched not in denied]
            collected = [(fetched, _authorization_error(fetched)) for fetched in denied]
            is_enough = bool(denied)
        for fetched in requested:
            try:
                result = read(self._replicas, fetched, max_bytes=left - size, at_least_one_batch=has_room and size == 0)
            except Exception as error:
                result = self._failed(fetched, error)
            size += result.records_size
            collected.append((fetched, result))
            if result.error_code or result.diverging_epoch is not None or result.preferred_read_replica != -1:
                is_enough = True
            elif context.is_follower and context.session_id != NO_SESSION:
                # A DeleteRecords request may be waiting for this follower, or it may soon lead. A session tells it only once.
                is_enough |= 0 <= max(fetched.sent_log_start_offset, fetched.request.log_start_offset) < result.log_start_offset
        self._collected_bytes = size
        return collected, is_enough or (size > 0 and size >= min_bytes) or context.min_bytes <= 0

    def _may_read(self, fetched: FetchedPartition, may_read: Callable[[str], bool]) -> bool:
        """Checks authorization by topic name. An unknown topic id passes, so that the read reports it as unknown."""
        if fetched.request.topic is not None:
            return may_read(fetched.request.topic)
        partition = self._replicas.by_key.get(fetched.key)
        if partition is not None:
            return may_read(partition.topic)
        topic = self._replicas.image.topics.by_id.get(fetched.key.topic_id)
        return topic is None or may_read(topic.name)

    def _failed(self, fetched: FetchedPartition, error: Exception) -> FetchPartitionResult:
        """Returns the error result for a partition whose read raised an unexpected exception."""
        requested = fetched.request
        rejection = self._replicas.failures.contain(error, part="fetch", partition=str(fetched.partition))
        return FetchPartitionResult(requested.topic, requested.topic_id, requested.partition, error_code=int(rejection.code))

    def _respond(self, context: FetchContext, collected: Collected) -> None:
        done = context.done
        assert done is not None
        context.done = None
        self.deadlines.discard(context)
        self.ready.pop(context, None)
        if context in self._held:
            del self._held[context]
            context.last_used_ms = self._replicas.throttle.now_ms
        if not context.is_follower:
            self._replicas.traffic.sent(collected)
        else:
            traffic = self._replicas.traffic
            traffic.replicated_out_bytes += self._collected_bytes
            if traffic.joining:
                traffic.sent_while_moving(context.replica_id, collected)
            if self._replicas.throttle.limits_leader:
                self._spend(context, collected)
        if context.session_id:
            results = self._update_session(context, collected)
        else:
            results = [result for _, result in collected]
            context.close()
        done(FetchReply(session_id=context.session_id, results=results))

    def _spend(self, context: FetchContext, collected: Collected) -> None:
        """Charges the throttle when the response is sent. An earlier read may have been discarded because it was too small
        to respond with.
        """
        throttle = self._replicas.throttle
        for fetched, result in collected:
            if (
                result.records_size
                and fetched.partition is not None
                and is_throttled(self._replicas, fetched.partition, context.replica_id)
            ):
                throttle.leader.spend(result.records_size, throttle.now_ms)

    def _update_session(self, context: FetchContext, collected: Collected) -> list[FetchPartitionResult]:
        """Returns the changed results, or all results for a full response, and updates the session.

        Partitions that returned records move to the end of the session, for fairness. Partitions with nothing left to send become clean.
        """
        results: list[FetchPartitionResult] = []
        dirty = context.dirty
        for fetched, result in collected:
            if context.full or fetched.must_include(result):
                results.append(result)
                fetched.mark_sent(result)
            if result.records_size:
                dirty.pop(fetched, None)
                dirty[fetched] = None
                context.partitions.move_to_end(fetched.identity)
            elif not result.error_code and not self._has_unread_data(context, fetched):
                dirty.pop(fetched, None)
        return results

    def _has_unread_data(self, context: FetchContext, fetched: FetchedPartition) -> bool:
        """Returns whether the partition has data that did not fit in the response."""
        partition = fetched.partition
        if partition is None:
            return True
        end_offset = partition.log.log_end_offset if context.is_follower else partition.high_watermark
        return fetched.request.fetch_offset < end_offset

    def _park(self, context: FetchContext, now_ms: int) -> None:
        """Holds the fetch until its deadline. A follower waits less if it lacks the latest high watermark or its throttle ends sooner."""
        deadline_ms = context.deadline_ms
        if context.is_follower and any(map(_follower_lacks_high_watermark, context.dirty)):
            deadline_ms = min(deadline_ms, now_ms + self._linger_ms)
        if context.is_follower and self._replicas.throttle.limits_leader:
            deadline_ms = min(deadline_ms, self._throttled_until_ms(context, now_ms))
        self.deadlines.set(context, deadline_ms)

    def _throttled_until_ms(self, context: FetchContext, now_ms: int) -> int:
        """Returns when the throttle next allows this follower to get data, or the far future if the throttle is withholding nothing."""
        for fetched in context.dirty:
            partition = fetched.partition
            if partition is not None and not has_whole_log(fetched) and is_throttled(self._replicas, partition, context.replica_id):
                return max(now_ms + 1, self._replicas.throttle.leader.ready_ms(now_ms))
        return NEVER_MS

    def partition_changed(
        self, partition: Partition, *, end_moved: bool, high_watermark_moved: bool, state_changed: bool, now_ms: int
    ) -> None:
        """Marks the partition dirty in the fetches that watch it. `process_pending` then completes them."""
        fetched: FetchedPartition
        for fetched in partition.fetches:
            context = fetched.context
            context.dirty[fetched] = None
            if context.done is None:
                continue
            if state_changed or (end_moved and context.is_follower):
                self.ready[context] = None
            elif high_watermark_moved and context.is_follower:
                self.deadlines.bring_forward(context, now_ms + self._linger_ms)
            elif high_watermark_moved and context.min_bytes > 1:
                self.deadlines.bring_forward(context, now_ms + MIN_BYTES_RECHECK_MS)
            elif high_watermark_moved:
                self.ready[context] = None

    def process_pending(self) -> None:
        """Completes the waiting fetches that now have enough data."""
        while self.ready:
            context = next(iter(self.ready))
            del self.ready[context]
            collected, is_enough = self._collect(context)
            if is_enough:
                self._respond(context, collected)

    def tick(self, now_ms: int) -> None:
        """Completes expired fetches with the data available, and rechecks lingering ones. Handles a limited number, so that other work can
        run.
        """
        for context in self.deadlines.expire(now_ms, at_most=MAX_EXPIRED_PER_STEP):
            collected, is_enough = self._collect(context)
            if self._is_idle and not is_enough and self._may_hold(context, collected, now_ms):
                self._held[context] = None
                self.deadlines.set(context, now_ms + self._hold_ms)
            elif is_enough or context.is_follower or now_ms >= context.deadline_ms:
                self._respond(context, collected)
            else:
                self.deadlines.set(context, context.deadline_ms)

    def _may_hold(self, context: FetchContext, collected: Collected, now_ms: int) -> bool:
        """Returns whether this is a follower's fetch that has just expired, has nothing to return, and would return any new record."""
        return (
            context.is_follower
            and now_ms >= context.deadline_ms
            and context not in self._held
            and context.min_bytes == 1
            and not context.full
            and all(has_whole_log(fetched) and not fetched.must_include(result) for fetched, result in collected)
        )

    def set_idle(self, is_idle: bool, now_ms: int) -> None:
        """Records whether the cluster is idle. When it no longer is, the held fetches expire."""
        self._is_idle = is_idle
        if not is_idle:
            for context in self._held:
                self.deadlines.set(context, now_ms)


def _authorization_error(fetched: FetchedPartition) -> FetchPartitionResult:
    requested = fetched.request
    return FetchPartitionResult(requested.topic, requested.topic_id, requested.partition, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)


def _follower_lacks_high_watermark(fetched: FetchedPartition) -> bool:
    """Returns whether the leader's high watermark is above the follower's. Always false before Fetch v18, where followers do
    not report it.
    """
    partition = fetched.partition
    if partition is None or fetched.request.high_watermark == UNKNOWN_HIGH_WATERMARK:
        return False
    return fetched.sent_high_watermark < partition.high_watermark

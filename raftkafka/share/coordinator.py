"""The share coordinator: routes each request to the partition of `__share_group_state` that stores the share-partition.

A response is sent only when all the state that it depends on is committed. Deleting a topic also deletes its state.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Callable, Collection, Sequence

from raftkafka.base.errors import ApiError
from raftkafka.base.failures import Failures
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.rules import NO_RULES, Rules
from raftkafka.base.scheduler import CooperativeScheduler, CooperativeTask
from raftkafka.coordinator.base import Coordinator
from raftkafka.coordinator.errors import error_response
from raftkafka.coordinator.records import LogEntry, LogRecord
from raftkafka.coordinator.runtime import CoordinatorLog, CoordinatorRuntime, ShardHandle, ignore_result
from raftkafka.coordinator.share_states import (
    SHARE_STATE_TOPIC,
    ResultsCallback,
    ShareKey,
    ShareStateRequest,
    ShareStateRequests,
    ShareStateResult,
    StateApi,
)
from raftkafka.coordinator.timers import Instant
from raftkafka.share.decisions import decide
from raftkafka.share.state_records import state_record
from raftkafka.share.states import ShareStates

US_PER_STATE = 2
"""The estimated CPU time, in microseconds, to check whether a state belongs to a deleted topic."""
US_PER_RESPONSE = 150
"""The estimated CPU time, in microseconds, to handle one share-partition and write its state."""


class ShareShard:
    """Implements `coordinator.runtime.Shard`."""

    def __init__(self, handle: ShardHandle) -> None:
        self.state = ShareStates()
        self.load = self.state.load
        self.run_task = handle.run_task
        self._handle = handle

    def load_transactional(self, entries: Sequence[LogEntry]) -> None:
        """Does nothing, because share state is never written in a transaction."""

    def replay(self, entry: LogEntry) -> None:
        """See `ShareStates.replay`."""
        if isinstance(entry, LogRecord):
            self.state.replay(entry)

    def committed(self, high_watermark: int) -> None:
        """Does nothing, because every response waits for its own commit."""

    def begin(self, instant: Instant) -> CooperativeTask:
        """Finishes loading. This shard has no timers to start."""
        yield from self.state.finish_loading()
        if self.state.unreadable_count:
            self._handle.observe("share-records-unreadable", count=self.state.unreadable_count)

    def release_parked(self, instant: Instant) -> None:
        """Requests only wait for commits, and the runtime releases those."""

    def end(self, instant: Instant) -> None:
        """Does nothing, because the runtime fails the waiting requests."""

    def free_memory(self) -> CooperativeTask:
        """Frees all states in one step. They are small, and there is only one per group and partition."""
        self.state.states.clear()
        yield US_PER_STATE

    def handle_request(
        self,
        api: StateApi,
        key: ShareKey,
        state_request: ShareStateRequest,
        done: Callable[[ShareStateResult, Instant], None],
        instant: Instant,
    ) -> None:
        """Handles one request, and calls `done` when its state is committed. Raises `ApiError`, with no effect, if the append fails."""
        known = self.state.states.get(key)
        decision = decide(api, known, state_request, instant.wall_ms)

        def committed(error: ApiError | None, later: Instant) -> None:
            done(decision.result if error is None else error_response(ShareStateResult, error), later)

        if decision.state is known:
            self._handle.after_commit(committed, instant)
        else:
            self._handle.append([state_record(key, decision.state)], committed, instant)

    def remove_topics(self, topics: Collection[TopicId]) -> CooperativeTask:
        """Deletes the state of all partitions of these deleted topics."""
        for key in list(self.state.states):
            if key.partition.topic_id in topics and key in self.state.states:
                with contextlib.suppress(ApiError):  # the state then remains, but is never requested again
                    self._handle.append([state_record(key, None)], ignore_result, self._handle.now())
            yield US_PER_STATE


class ShareCoordinator(Coordinator[ShareShard]):
    """Coordinates the share-partitions that are stored in the `__share_group_state` partitions that this node leads."""

    def __init__(
        self,
        *,
        log: CoordinatorLog,
        partition_count: Callable[[], int],
        scheduler: CooperativeScheduler,
        commit_timeout_ms: int,
        session_lost: Callable[[int], bool] = lambda now_ms: False,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        disabled_rules: Rules = NO_RULES,
        failures: Failures | None = None,
    ) -> None:
        """`partition_count` returns the number of partitions of `__share_group_state`, or 0 if the topic does not exist yet."""
        self._partition_count = partition_count
        self.write_times_ms: Counter[int] = Counter()
        """A histogram of the time to commit a state write: milliseconds to count."""
        self._runtime = CoordinatorRuntime(
            topic=SHARE_STATE_TOPIC,
            log=log,
            open_shard=ShareShard,
            scheduler=scheduler,
            commit_timeout_ms=commit_timeout_ms,
            session_lost=session_lost,
            session_expired=session_expired,
            disabled_rules=disabled_rules,
            failures=failures,
        )

    # --- called by the node

    def topics_deleted(self, topics: Collection[TopicId]) -> None:
        """Deletes the state of deleted topics. A shard that is still loading keeps that state, which is never requested again."""
        for shard in self._runtime.active_shards():
            shard.run_task(shard.remove_topics(topics))

    # --- the APIs

    def handle_request(
        self, api: StateApi, group_id: str, state_requests: ShareStateRequests, on_results: ResultsCallback, instant: Instant
    ) -> None:
        """Handles any of the five APIs, in several steps if the request is large. Share-partitions of other nodes get NOT_COORDINATOR."""
        results: dict[PartitionKey, ShareStateResult] = {}

        def done(partition: PartitionKey, result: ShareStateResult, later: Instant) -> None:
            results[partition] = result
            if len(results) == len(state_requests):
                on_results(results, later)

        def handle_all() -> CooperativeTask:
            for partition, state_request in state_requests.items():
                now = max(instant, self._runtime.now)
                try:
                    self._handle_one(api, ShareKey(group_id, partition), state_request, done, now)
                except ApiError as error:
                    done(partition, error_response(ShareStateResult, error), now)
                yield US_PER_RESPONSE

        if not state_requests:
            on_results({}, instant)
        self._runtime.send_responses(handle_all())

    def _handle_one(
        self,
        api: StateApi,
        key: ShareKey,
        state_request: ShareStateRequest,
        done: Callable[[PartitionKey, ShareStateResult, Instant], None],
        instant: Instant,
    ) -> None:
        def on_result(result: ShareStateResult, later: Instant) -> None:
            if api is StateApi.WRITE:
                self.write_times_ms[later.now_ms - instant.now_ms] += 1
            done(key.partition, result, later)

        self._runtime.operate(
            self._partition_of(str(key)), lambda shard: shard.handle_request(api, key, state_request, on_result, instant), instant
        )

"""A share-partition that this broker leads. Its durable state is loaded on first use, and written after every change.

Invariants
- Only one write is in flight at a time, and it contains the full state. Later changes go into the next write, which also overwrites any
  effect of a write whose response was lost.
- An acknowledgement succeeds when it is written, and fails when writes have been failing for `ACKNOWLEDGEMENT_TIMEOUT_MS`.
- The start offset is written before any record is delivered. Otherwise, with `latest`, the next leader would choose a later start offset,
  and records that were delivered but not acknowledged would be lost.
- If the share coordinator reports a newer leader epoch or state epoch, the leader gives up the share-partition (`lost`).
- It does the same after an unexpected exception (`contained`). The next fetch loads the durable state again.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial

import attrs

from raftkafka.base.durations import duration_ms
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.share_states import (
    NO_START_OFFSET,
    SendStateRequests,
    ShareKey,
    ShareStateRequest,
    ShareStateResult,
    StateApi,
    complete_count,
)
from raftkafka.coordinator.timers import Instant, Timers
from raftkafka.share.counts import ShareCounts
from raftkafka.share.log import SharedLog
from raftkafka.share.share_partition import Acknowledgement, SharePartition

RETRY_MS = 100
"""The delay before a failed request to the share coordinator is retried."""
ACKNOWLEDGEMENT_TIMEOUT_MS = 8_000
"""How long an acknowledgement waits while writes fail. A share coordinator failover takes a few hundred milliseconds."""

FENCED = (ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.FENCED_STATE_EPOCH)
GONE = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.INVALID_REQUEST)
"""The errors that mean that the share-partition has no state, because its group or its topic was deleted."""

AcknowledgementCallback = Callable[[ApiError | None, Instant], None]


@attrs.define(eq=False, repr=False)
class LedPartition:
    """One share-partition on its leader. It calls `changed` when records may have become available, and `lost` when it gives up."""

    key: ShareKey
    leader_epoch: int
    """The latest leader epoch in which this broker has served the share-partition."""
    _send_state_requests: SendStateRequests
    _log: SharedLog
    _timers: Timers
    _settings: Callable[[str], GroupConfig]
    _changed: Callable[[LedPartition, Instant], None]
    _lost: Callable[[LedPartition, ApiError, Instant], None]
    _session_lost: Callable[[int], bool]
    _counts: ShareCounts
    _failures: Failures
    _disabled_rules: Rules = NO_RULES

    _load_epoch: int = attrs.Factory(lambda self: self.leader_epoch, takes_self=True)
    """The leader epoch of all requests to the share coordinator, which accepts a write only in the epoch of the last read."""
    is_ready: bool = False
    """Whether the state is loaded, so that records can be delivered."""
    is_closed: bool = False
    expired_records: int = 0
    """The number of records whose lock expired before the member acknowledged them."""
    _load_started_ms: int | None = None
    _records: SharePartition | None = None
    _state_epoch: int = 0
    _written_version: int = -1
    _is_writing: bool = False
    _failing_since_ms: int | None = None
    _pending_acknowledgements: deque[tuple[int, AcknowledgementCallback]] = attrs.field(factory=deque)

    @property
    def settings(self) -> GroupConfig:
        """The current configs of the group."""
        return self._settings(self.key.group_id)

    @property
    def records(self) -> SharePartition:
        """The delivery state of the records. It is available once `is_ready` is true."""
        assert self._records is not None, f"the state of {self.key} has not been loaded yet"
        return self._records

    @property
    def is_idle(self) -> bool:
        """Whether all changes are durable, so that this object can be discarded."""
        return not self._is_writing and (self._records is None or self._written_version == self._records.version)

    @contextmanager
    def contained(self, instant: Instant) -> Iterator[None]:
        """Wraps code that changes `records`. An unexpected exception gives up the share-partition, and is raised as an `ApiError`."""
        try:
            yield
        except ApiError:
            raise
        except Exception as error:
            rejection = self._failures.contain(error, part="share-partition", partition=str(self.key))
            self._lost(self, rejection, instant)
            raise rejection from error

    def _run_in_background(self, action: Callable[[Instant], None], instant: Instant) -> None:
        """Runs an action outside of any request. Waiting requests learn of a failure through `lost`."""
        with suppress(ApiError), self.contained(instant):
            action(instant)

    # --- loading the state

    def load(self, instant: Instant) -> None:
        """Requests the durable state from the share coordinator."""
        if self._load_started_ms is None:
            self._load_started_ms = instant.now_ms
        self._send(StateApi.READ, ShareStateRequest(leader_epoch=self._load_epoch), self._read)

    def _read(self, result: ShareStateResult, instant: Instant) -> None:
        if result.error_code is not ErrorCode.NONE:
            self._on_error(result, self.load, instant)
            return
        if self._session_lost(instant.now_ms):
            # The state is compared with the log, which may be stale until the broker's session is valid again.
            self._retry(self.load, instant)
            return
        new_records = partial(SharePartition, unsafe_ignore_delivery_count=Rule.COUNT_RELEASES in self._disabled_rules)
        unsafe_deliver_before_start_is_written = Rule.WRITE_SHARE_START in self._disabled_rules
        try:
            readable = self._log.readable(self.key.partition, reads_committed=False)
            self._state_epoch = result.state_epoch
            if result.start_offset == NO_START_OFFSET:
                start_offset = self._find_start(readable.start_offset, instant)
                self._records = new_records(start_offset)
                if not unsafe_deliver_before_start_is_written:
                    self.write(instant)
                    return
            else:
                self._records = new_records(result.start_offset, result.state_batches)
            self._written_version = self._records.version
            self._records.log_ends_at(readable.log_end_offset)
        except ApiError as error:
            self._on_error(ShareStateResult(error_code=error.code, error_message=error.message), self.load, instant)
            return
        self._mark_ready(instant)

    def _find_start(self, log_start_offset: int, instant: Instant) -> int:
        strategy, _, duration = self.settings.share_auto_offset_reset.partition(":")
        if strategy == "earliest":
            return log_start_offset
        return self._log.offset_at(self.key.partition, -1 if strategy == "latest" else max(0, instant.wall_ms - duration_ms(duration)))

    def _mark_ready(self, instant: Instant) -> None:
        self.is_ready = True
        self._counts.load_times_ms[instant.now_ms - (self._load_started_ms or 0)] += 1
        self.after_change(instant)
        self._changed(self, instant)

    # --- writing the state

    def follow_log_start(self, log_start_offset: int, instant: Instant) -> None:
        """Moves the start offset past the records that retention or DeleteRecords has removed from the log."""
        version = self.records.version
        with self.contained(instant):
            self.records.advance_log_start(log_start_offset)
            if self.records.version != version:
                self.after_change(instant)

    def acknowledge(
        self, member_id: str, acknowledgements: list[Acknowledgement], on_acknowledged: AcknowledgementCallback, instant: Instant
    ) -> None:
        """Applies a member's acknowledgements, and calls back when they are durable or have failed. Raises `ApiError` if
        they are invalid.
        """
        if not self.is_ready:
            raise ApiError(ErrorCode.INVALID_RECORD_STATE, "The current partition leader has not delivered these records. Fetch again.")
        with self.contained(instant):
            version = self.records.acknowledge(member_id, acknowledgements, self.settings, instant.now_ms)
        unsafe_acknowledge_early = Rule.WRITE_ACKNOWLEDGEMENTS in self._disabled_rules
        if version is None or version <= self._written_version or unsafe_acknowledge_early:
            on_acknowledged(None, instant)
        else:
            self._pending_acknowledgements.append((version, on_acknowledged))
        self._run_in_background(self.after_change, instant)

    def release(self, member_id: str, instant: Instant) -> None:
        """Releases the records of a member whose session has ended."""
        with suppress(ApiError), self.contained(instant):
            self.records.release(member_id, self.settings)
            self.after_change(instant)

    def after_change(self, instant: Instant) -> None:
        """Writes the state and reschedules the lock timer. Must be called after every change to `records`."""
        self.write(instant)
        key = ("locks", self.key)
        deadline_ms = self.records.next_deadline_ms()
        if deadline_ms < NEVER_MS:
            self._timers.schedule(key, deadline_ms, partial(self._run_in_background, self._expire))
        else:
            self._timers.cancel(key)

    def _expire(self, instant: Instant) -> None:
        self.expired_records += self.records.expire(self.settings, instant.now_ms)
        self.after_change(instant)
        self._changed(self, instant)

    def write(self, instant: Instant) -> None:
        """Writes the state if it has changed and no write is in flight."""
        records = self.records
        if self._is_writing or self.is_closed or self._written_version == records.version:
            return
        start_offset, batches = records.durable()
        state_request = ShareStateRequest(
            state_epoch=self._state_epoch,
            leader_epoch=self._load_epoch,
            start_offset=start_offset,
            delivery_complete_count=complete_count(batches),
            state_batches=batches,
        )
        self._is_writing = True
        self._send(StateApi.WRITE, state_request, partial(self._on_write_result, records.version))

    def _on_write_result(self, version: int, result: ShareStateResult, instant: Instant) -> None:
        self._is_writing = False
        if result.error_code is not ErrorCode.NONE:
            self._on_write_failure(version, result, instant)
            return
        self._written_version, self._failing_since_ms = version, None
        self.records.written(version)
        self._complete_acknowledgements(version, None, instant)
        if self.is_ready:
            self.after_change(instant)
            self._changed(self, instant)
        else:
            self._mark_ready(instant)

    def _on_write_failure(self, version: int, result: ShareStateResult, instant: Instant) -> None:
        if self._failing_since_ms is None:
            self._failing_since_ms = instant.now_ms
        if self._pending_acknowledgements and instant.now_ms - self._failing_since_ms >= ACKNOWLEDGEMENT_TIMEOUT_MS:
            self._failing_since_ms = None
            self.records.write_failed(version, self.settings, instant.now_ms)
            self._complete_acknowledgements(
                version,
                ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, "The acknowledgement could not be written to the share coordinator."),
                instant,
            )
        self._on_error(result, self.write, instant)

    def _complete_acknowledgements(self, version: int, error: ApiError | None, instant: Instant) -> None:
        while self._pending_acknowledgements and self._pending_acknowledgements[0][0] <= version:
            self._pending_acknowledgements.popleft()[1](error, instant)

    # --- the share coordinator

    def _send(self, api: StateApi, state_request: ShareStateRequest, done: Callable[[ShareStateResult, Instant], None]) -> None:
        partition = self.key.partition

        def on_results(results: Mapping[PartitionKey, ShareStateResult], instant: Instant) -> None:
            if not self.is_closed:
                self._run_in_background(partial(done, results[partition]), instant)

        self._send_state_requests(api, self.key.group_id, {partition: state_request}, on_results)

    def _on_error(self, result: ShareStateResult, action: Callable[[Instant], None], instant: Instant) -> None:
        """Handles an error from the share coordinator: retries the action later, or gives up the share-partition."""
        if result.error_code in FENCED:
            self._lost(
                self, ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "The share coordinator has a newer leader epoch or state epoch."), instant
            )
        elif result.error_code in GONE:
            self._lost(self, ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "The share group has no state for this partition."), instant)
        elif result.error_code is ErrorCode.NOT_LEADER_OR_FOLLOWER:
            self._lost(self, ApiError(result.error_code, result.error_message or ""), instant)
        else:
            self._retry(action, instant)

    def _retry(self, action: Callable[[Instant], None], instant: Instant) -> None:
        self._timers.schedule(("again", self.key), instant.now_ms + RETRY_MS, partial(self._run_in_background, action))

    def close(self, error: ApiError, instant: Instant) -> None:
        """Stops serving the share-partition, and fails the pending acknowledgements."""
        self.is_closed, self.is_ready = True, False
        self._timers.cancel(("locks", self.key))
        self._timers.cancel(("again", self.key))
        while self._pending_acknowledgements:
            self._pending_acknowledgements.popleft()[1](error, instant)

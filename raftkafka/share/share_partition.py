"""The state machine of a share-partition: the delivery state, delivery count and acquisition lock of each record.

```
              fetch: count + 1, owner, lock                 accept
 AVAILABLE ────────────────────────────────▶ ACQUIRED ─────────────────▶ ACKNOWLEDGED
     ▲      release, lock expiry, end of the session    │  │  reject, gap
     └──────────────────────────────────────────────────┘  └───────────▶ ARCHIVED
                                  delivery limit reached ──────────────▶ ARCHIVED
```

Invariants
- Q1: at most one member holds a record, until it acknowledges the record or its lock expires.
- An acknowledgement takes effect when it is durable (`written`). Until then the record cannot be acquired or acknowledged again. If the
  write fails, the member holds the record again, unless its lock has expired in the meantime (KAFKA-18084, KAFKA-19476).
- `start_offset` advances past acknowledged and archived records, and never goes back. Acquiring records writes nothing.
- The lock window (`partition_max_record_locks`) limits only how far `end_offset` advances. It never holds back an earlier record.
- A record is delivered at most `delivery_count_limit` times. A released delivery counts, and the count never decreases.
- Records that are redelivered often come in smaller and smaller batches, and alone on their last attempt. This isolates a poison message,
  so that it does not use up the delivery attempts of its neighbors.

This module does no I/O and reads no clock. Sources: KIP-932, KIP-1206 (exact limits), KIP-1222 (renewal); Apache Kafka's SharePartition.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.never import NEVER_MS
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.share_states import DeliveryState, StateBatch
from raftkafka.share.runs import Run, Runs


class AcknowledgeType(enum.IntEnum):
    """The ways in which a member can acknowledge a record. The values are Kafka's."""

    GAP = 0
    """The offset has no record."""
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


class Acknowledgement(NamedTuple):
    """Acknowledges the records in [`first_offset`, `end_offset`), with one type for all of them or one type per record."""

    first_offset: int
    end_offset: int
    types: Sequence[int]


class LogBatch(NamedTuple):
    """The offset range of a log batch. Hidden batches are never delivered: they hold markers or records of aborted transactions."""

    first_offset: int
    end_offset: int
    is_hidden: bool = False


class Acquired(NamedTuple):
    """A range of records that a member has just acquired."""

    first_offset: int
    end_offset: int
    delivery_count: int


@attrs.frozen(kw_only=True)
class FetchLimits:
    """The limits of one fetch. `max_records` is strict if `is_exact`, and is otherwise rounded up to complete batches. `batch_size` is the
    number of records that the member prefers to acknowledge together.
    """

    max_records: int
    batch_size: int = 1
    is_exact: bool = False


@attrs.frozen(eq=False)
class Lock:
    """The acquisition lock on the records that a member acquired together."""

    member_id: str
    deadline_ms: int


class Delivery(NamedTuple):
    """The delivery state of a record. `lock` is set while the record is ACQUIRED. `next_state` is set while an acknowledgement is being
    written, and `version` is the version of that change.
    """

    state: DeliveryState = DeliveryState.AVAILABLE
    delivery_count: int = 0
    lock: Lock | None = None
    next_state: DeliveryState | None = None
    version: int = 0


NEW = Delivery()


class SharePartition:
    """The in-flight records of a share-partition. `version` increases with every change that must be written."""

    def __init__(self, start_offset: int, batches: Iterable[StateBatch] = (), *, unsafe_ignore_delivery_count: bool = False) -> None:
        self.version = 0
        self._unsafe_ignore_delivery_count = unsafe_ignore_delivery_count
        self._log_start_offset = self._lost_end_offset = 0
        self._runs: Runs[Delivery] = Runs(start_offset)
        for batch in batches:
            first_offset = max(batch.first_offset, start_offset)
            if first_offset > self._runs.end_offset:
                self._runs.put(self._runs.end_offset, first_offset, NEW)
            self._runs.put(first_offset, batch.end_offset, Delivery(batch.state, batch.delivery_count))
        self._move_start()

    @property
    def start_offset(self) -> int:
        """The offset of the first record that is neither acknowledged nor archived."""
        return self._runs.start_offset

    @property
    def end_offset(self) -> int:
        """The offset after the last record that was ever delivered."""
        return self._runs.end_offset

    @property
    def run_count(self) -> int:
        """The number of runs of records with the same delivery state."""
        return len(self._runs)

    def __iter__(self) -> Iterator[Run[Delivery]]:
        return iter(self._runs)

    # --- acquiring

    def next_offset(self, settings: GroupConfig) -> int | None:
        """Returns the offset to read next, or None if no record is available and the lock window is full."""
        for run in self._runs:
            if run.value.state is DeliveryState.AVAILABLE:
                return run.first_offset
        return self._runs.end_offset if self._room(settings) > 0 else None

    def _room(self, settings: GroupConfig) -> int:
        return settings.share_partition_max_record_locks - (self._runs.end_offset - self._runs.start_offset)

    def acquire(
        self, member_id: str, batches: Iterable[LogBatch], limits: FetchLimits, settings: GroupConfig, now_ms: int
    ) -> list[Acquired]:
        """Acquires available records for a member from batches that were read at `next_offset`. Gaps in the log are archived."""
        lock = Lock(member_id, now_ms + settings.share_record_lock_duration_ms)
        acquired: list[Acquired] = []
        left, offset = limits.max_records, self.next_offset(settings)
        if offset is None:
            return acquired
        for batch in batches:
            # A full lock window must not grow, but the available records inside it are delivered: only they can move it forward.
            limit_offset = self._runs.end_offset if self._room(settings) <= 0 else batch.end_offset
            if batch.end_offset <= offset:
                continue
            if left <= 0 or offset >= limit_offset:
                break
            first_offset = min(max(batch.first_offset, offset), limit_offset)
            self._skip(offset, first_offset)
            offset = min(batch.end_offset, limit_offset)
            if batch.is_hidden:
                self._skip(first_offset, offset)
                continue
            if limits.is_exact:
                offset = min(offset, max(first_offset, self._runs.end_offset) + min(left, max(1, self._room(settings))))
            if offset > self._runs.end_offset:
                self._runs.put(self._runs.end_offset, offset, NEW)
            taken, must_stop = self._take(first_offset, offset, lock, left if limits.is_exact else NEVER_MS, bool(acquired), settings)
            left -= sum(end_offset - start for start, end_offset, _ in taken)
            _append(acquired, taken, limits.batch_size)
            if must_stop or offset < batch.end_offset:
                break
        self._move_start()
        return acquired

    def _take(
        self, first_offset: int, end_offset: int, lock: Lock, left: int, has_others: bool, settings: GroupConfig
    ) -> tuple[list[Acquired], bool]:
        """Locks up to `left` available records in the range. Returns them, and whether the fetch must stop here to isolate redeliveries."""
        taken: list[Acquired] = []
        for run in self._runs.between(first_offset, end_offset):
            count = 0 if self._unsafe_ignore_delivery_count else run.value.delivery_count
            if run.value.state is not DeliveryState.AVAILABLE or left <= 0:
                continue
            size = run.end_offset - run.first_offset
            batch_limit = isolated_batch_size(count, size, settings.share_delivery_count_limit)
            needs_isolation = batch_limit is not None
            if needs_isolation and (has_others or taken):
                return taken, True
            size = min(size, left, size if batch_limit is None else batch_limit)
            self._runs.put(run.first_offset, run.first_offset + size, Delivery(DeliveryState.ACQUIRED, count + 1, lock))
            taken.append(Acquired(run.first_offset, run.first_offset + size, count + 1))
            left -= size
            if needs_isolation:
                return taken, True
        return taken, False

    def _skip(self, first_offset: int, end_offset: int) -> None:
        """Archives the available offsets of a range that has no deliverable records."""
        if end_offset > max(first_offset, self._runs.end_offset):
            self._runs.put(self._runs.end_offset, end_offset, NEW)
        for run in self._runs.between(first_offset, end_offset):
            if run.value.state is DeliveryState.AVAILABLE:
                self._runs.put(run.first_offset, run.end_offset, Delivery(DeliveryState.ARCHIVED, run.value.delivery_count))
                self.version += 1

    # --- acknowledging

    def acknowledge(self, member_id: str, acknowledgements: Iterable[Acknowledgement], settings: GroupConfig, now_ms: int) -> int | None:
        """Applies all of a member's acknowledgements or none. Returns the version that must be durable before the response, if any.

        Acknowledgements of records below the log start offset succeed and change nothing. Raises INVALID_RECORD_STATE for another record
        that the member does not hold, and INVALID_REQUEST for a record that was never delivered.
        """
        lock = Lock(member_id, now_ms + settings.share_record_lock_duration_ms)
        version, next_first_offset = self.version + 1, -1
        changes: list[Run[Delivery]] = []
        has_deleted_records = False
        for each in acknowledgements:
            if not next_first_offset <= each.first_offset < each.end_offset or len(each.types) not in (
                1,
                each.end_offset - each.first_offset,
            ):
                raise ApiError(ErrorCode.INVALID_REQUEST, "Acknowledgements must be in offset order, with one type or one per record.")
            next_first_offset = each.end_offset
            ranges = list(_by_type(each))
            has_deleted_records |= each.first_offset < self._log_start_offset
            if each.end_offset <= self._log_start_offset:
                continue
            if each.end_offset > self._runs.end_offset:
                raise ApiError(ErrorCode.INVALID_REQUEST, f"No record after offset {self._runs.end_offset - 1} has been delivered.")
            if each.end_offset <= self._runs.start_offset:
                raise ApiError(
                    ErrorCode.INVALID_RECORD_STATE, f"Records before offset {self._runs.start_offset} are already acknowledged or archived."
                )
            for first_offset, end_offset, kind in ranges:
                for run in self._runs.between(first_offset, end_offset):
                    if not _is_held(run.value, member_id, now_ms):
                        raise ApiError(
                            ErrorCode.INVALID_RECORD_STATE, f"Member {member_id} does not hold the lock on offset {run.first_offset}."
                        )
                    changes.append(run._replace(value=_acknowledged(run.value, kind, version, lock, settings)))
        for run in changes:
            self._runs.put(*run)
        if all(run.value.next_state is None for run in changes):
            # The next leader may still have the deleted records, so the new start offset must be durable first.
            return self.version if has_deleted_records else None
        self.version = version
        return version

    def written(self, version: int) -> None:
        """Makes the acknowledgements up to this version take effect, now that they are durable."""
        for run in list(self._runs):
            value = run.value
            if value.next_state is not None and value.version <= version:
                self._runs.put(run.first_offset, run.end_offset, Delivery(value.next_state, value.delivery_count))
        self._move_start()

    def write_failed(self, version: int, settings: GroupConfig, now_ms: int) -> None:
        """Rolls back the acknowledgements up to this version after their write has failed.

        The outcome of that write is unknown, so the version increases and the state is written again.
        """
        for run in list(self._runs):
            value = run.value
            if value.next_state is not None and value.version <= version:
                self._runs.put(run.first_offset, run.end_offset, value._replace(next_state=None, version=0))
        self.version += 1
        self.expire(settings, now_ms)

    # --- releasing locks

    def release(self, member_id: str, settings: GroupConfig) -> None:
        """Releases the unacknowledged records of a member whose session has ended."""
        self._release_locks(lambda lock: lock.member_id == member_id, settings)

    def expire(self, settings: GroupConfig, now_ms: int) -> int:
        """Releases the records whose locks have expired, and returns their number."""
        return self._release_locks(lambda lock: lock.deadline_ms <= now_ms, settings)

    def _release_locks(self, ends: Callable[[Lock], bool], settings: GroupConfig) -> int:
        count = 0
        for run in list(self._runs):
            value = run.value
            if value.lock is not None and value.next_state is None and ends(value.lock):
                self._runs.put(
                    run.first_offset, run.end_offset, Delivery(_state_after_release(value.delivery_count, settings), value.delivery_count)
                )
                self.version += 1
                count += run.end_offset - run.first_offset
        self._move_start()
        return count

    def next_deadline_ms(self) -> int:
        """Returns the time at which the next lock expires, or `NEVER_MS` if there are no locks."""
        return min((run.value.lock.deadline_ms for run in self._runs if run.value.lock and run.value.next_state is None), default=NEVER_MS)

    # --- the log and the durable state

    def advance_log_start(self, offset: int) -> None:
        """Drops the records below the log start offset, including those that members hold."""
        self._log_start_offset = offset
        if offset > self._runs.start_offset:
            self._runs.drop_before(offset)
            self._move_start()
            self.version += 1

    def log_ends_at(self, offset: int) -> None:
        """Drops the records from this offset on. An unclean leader election lost them, and new records will reuse their offsets."""
        if offset < self._runs.end_offset:
            self._lost_end_offset = self._runs.end_offset
            self._runs.drop_from(offset)
            self.version += 1

    def durable(self) -> tuple[int, list[StateBatch]]:
        """Returns the state to write: the start offset, and the state of all records after it.

        Pending acknowledgements are included as if they had taken effect. An acquired record is written as available and without its
        current delivery, so a new leader delivers it again.
        """
        runs: Runs[tuple[DeliveryState, int]] = Runs(self._runs.start_offset)
        for run in self._runs:
            value = run.value
            if value.next_state is not None:
                durable_state = (value.next_state, value.delivery_count)
            elif value.state is DeliveryState.ACQUIRED:
                durable_state = (DeliveryState.AVAILABLE, value.delivery_count - 1)
            else:
                durable_state = (value.state, value.delivery_count)
            runs.put(run.first_offset, run.end_offset, durable_state)
        # The share coordinator keeps the old state of the offsets that a write omits, and that would hide the records that reuse them.
        runs.put(runs.end_offset, self._lost_end_offset, (DeliveryState.AVAILABLE, 0))
        while (first := next(iter(runs), None)) is not None and first.value[0].is_final:
            runs.drop_before(first.end_offset)
        return runs.start_offset, [StateBatch(run.first_offset, run.end_offset, *run.value) for run in runs]

    def _move_start(self) -> None:
        while (first := next(iter(self._runs), None)) is not None and first.value.state.is_final:
            self._runs.drop_before(first.end_offset)


def isolated_batch_size(count: int, size: int, limit: int) -> int | None:
    """Returns how many of `size` records with this delivery count may be delivered together, or None if they need no isolation."""
    isolation_threshold = max(2, (limit + 1) // 2)
    if count >= limit - 1:
        return 1
    return max(1, size >> (count - isolation_threshold + 1)) if count >= isolation_threshold else None


def _state_after_release(count: int, settings: GroupConfig) -> DeliveryState:
    return DeliveryState.AVAILABLE if count < settings.share_delivery_count_limit else DeliveryState.ARCHIVED


def _is_held(value: Delivery, member_id: str, now_ms: int) -> bool:
    lock = value.lock
    return lock is not None and value.next_state is None and lock.member_id == member_id and lock.deadline_ms > now_ms


def _acknowledged(value: Delivery, kind: AcknowledgeType, version: int, lock: Lock, settings: GroupConfig) -> Delivery:
    """Returns the delivery state of a record after this acknowledgement."""
    match kind:
        case AcknowledgeType.RENEW:
            return value._replace(lock=lock)
        case AcknowledgeType.ACCEPT:
            next_state = DeliveryState.ACKNOWLEDGED
        case AcknowledgeType.RELEASE:
            next_state = _state_after_release(value.delivery_count, settings)
        case AcknowledgeType.REJECT | AcknowledgeType.GAP:
            next_state = DeliveryState.ARCHIVED
    return value._replace(next_state=next_state, version=version)


def _by_type(acknowledgement: Acknowledgement) -> Iterable[tuple[int, int, AcknowledgeType]]:
    """Splits an acknowledgement into ranges that have one type each."""
    first_offset, end_offset, types = acknowledgement
    try:
        if len(types) == 1:
            yield first_offset, end_offset, AcknowledgeType(types[0])
            return
        for kind, same in groupby(types):
            size = sum(1 for _ in same)
            yield first_offset, first_offset + size, AcknowledgeType(kind)
            first_offset += size
    except ValueError as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Unknown acknowledgement type: {error}.") from None


def _append(acquired: list[Acquired], taken: Iterable[Acquired], batch_size: int) -> None:
    """Appends the acquired ranges of one log batch, and merges adjacent ranges up to the member's preferred batch size."""
    for each in taken:
        last = acquired[-1] if acquired else None
        if (
            last is not None
            and last.end_offset == each.first_offset
            and last.delivery_count == each.delivery_count
            and each.end_offset - last.first_offset <= batch_size
        ):
            acquired[-1] = last._replace(end_offset=each.end_offset)
        else:
            acquired.append(each)

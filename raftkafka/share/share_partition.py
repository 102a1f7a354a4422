"""The records of a partition as one share group reads them: which are with whom, how often they were delivered, what became of them.

```
              fetch: count + 1, owner, lock                 accept
 AVAILABLE ────────────────────────────────▶ ACQUIRED ─────────────────▶ ACKNOWLEDGED
     ▲      release, the lock's end, the member's going │  │  reject, no such record
     └──────────────────────────────────────────────────┘  └───────────▶ ARCHIVED
                                     count at its limit ───────────────▶ ARCHIVED
```

Invariants
- Q1: a record is with one member at most, until that one has said what became of it, or its lock has ended.
- What a member says of a record counts when it is written (`written`): until then nobody else gets the record, and nobody says anything
  else of it. When it cannot be written the record is its member's again, or available when its lock has ended meanwhile (KAFKA-18084,
  KAFKA-19476).
- `start_offset` moves over records that are done with, and never goes back. Acquiring writes nothing.
- The lock window (`partition_max_record_locks`) limits only how far `end_offset` advances. It never holds back a record before that.
- A record is delivered `delivery_count_limit` times at most. A release counts as a delivery, and the count never goes down.
- Records that were delivered often come in ever smaller company, and for the last time alone: one that ends its consumers takes no others
  along.

It does no I/O and reads no clock. Sources: KIP-932, KIP-1206 (exact limits), KIP-1222 (renewal); Apache Kafka's SharePartition.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.coordinator.share_states import DeliveryState, StateBatch
from raftkafka.share.runs import Run, Runs
from raftkafka.share.settings import ShareSettings

NEVER_MS = 1 << 62


class AcknowledgeType(enum.IntEnum):
    """What a member says of a record. The values are Kafka's."""

    GAP = 0
    """There is no such record."""
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


class Acknowledgement(NamedTuple):
    """Of the records in [`first_offset`, `end_offset`): one type for all, or one for each."""

    first_offset: int
    end_offset: int
    types: Sequence[int]


class LogBatch(NamedTuple):
    """A batch of the log; what is `hidden` is not for members: markers, and records of aborted transactions."""

    first_offset: int
    end_offset: int
    is_hidden: bool = False


class Acquired(NamedTuple):
    """Records that a member has from now on."""

    first_offset: int
    end_offset: int
    delivery_count: int


@attrs.frozen(kw_only=True)
class Wish:
    """How many records a fetch wants: exactly so many at most, or whole batches until there are as many. `batch_size`: how many it would
    like to acknowledge together."""

    max_records: int
    batch_size: int = 1
    is_exact: bool = False


@attrs.frozen(eq=False)
class Lock:
    """What a member was given at once."""

    member_id: str
    deadline_ms: int


class Delivery(NamedTuple):
    """The fate of a record so far. `lock` is set while it is ACQUIRED, `next_state` as well when its member has said something of it that
    is not written yet; `version` is that of the change."""

    state: DeliveryState = DeliveryState.AVAILABLE
    delivery_count: int = 0
    lock: Lock | None = None
    next_state: DeliveryState | None = None
    version: int = 0


NEW = Delivery()


class SharePartition:
    """`version` counts the changes that are to be written. Without `counts_releases` each delivery is the first one."""

    def __init__(self, start_offset: int, batches: Iterable[StateBatch] = (), *, counts_releases: bool = True) -> None:
        self.version = 0
        self._counts_releases = counts_releases
        self._log_start_offset = 0
        self._runs: Runs[Delivery] = Runs(start_offset)
        for batch in batches:
            first_offset = max(batch.first_offset, start_offset)
            if first_offset > self._runs.end_offset:
                self._runs.put(self._runs.end_offset, first_offset, NEW)
            self._runs.put(first_offset, batch.end_offset, Delivery(batch.state, batch.delivery_count))
        self._move_start()

    @property
    def start_offset(self) -> int:
        """The first record that is not done with."""
        return self._runs.start_offset

    @property
    def end_offset(self) -> int:
        """Nothing from here on was ever handed out."""
        return self._runs.end_offset

    @property
    def run_count(self) -> int:
        """How many runs of records with the same fate there are."""
        return len(self._runs)

    def __iter__(self) -> Iterator[Run[Delivery]]:
        return iter(self._runs)

    # --- handing out

    def next_offset(self, settings: ShareSettings) -> int | None:
        """From where the next records are to be read; None when too many between the first and the last one are with members."""
        for run in self._runs:
            if run.value.state is DeliveryState.AVAILABLE:
                return run.first_offset
        return self._runs.end_offset if self._room(settings) > 0 else None

    def _room(self, settings: ShareSettings) -> int:
        return settings.partition_max_record_locks - (self._runs.end_offset - self._runs.start_offset)

    def acquire(self, member_id: str, batches: Iterable[LogBatch], wish: Wish, settings: ShareSettings, now_ms: int) -> list[Acquired]:
        """Gives a member available records of these batches, read from `next_offset` on; what the log leaves out is done with."""
        lock = Lock(member_id, now_ms + settings.record_lock_duration_ms)
        acquired: list[Acquired] = []
        left, offset = wish.max_records, self.next_offset(settings)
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
            if wish.is_exact:
                offset = min(offset, max(first_offset, self._runs.end_offset) + min(left, max(1, self._room(settings))))
            if offset > self._runs.end_offset:
                self._runs.put(self._runs.end_offset, offset, NEW)
            taken, is_alone = self._take(first_offset, offset, lock, left if wish.is_exact else NEVER_MS, bool(acquired), settings)
            left -= sum(end_offset - start for start, end_offset, _ in taken)
            _append(acquired, taken, wish.batch_size)
            if is_alone or offset < batch.end_offset:
                break
        self._move_start()
        return acquired

    def _take(
        self, first_offset: int, end_offset: int, lock: Lock, left: int, has_others: bool, settings: ShareSettings
    ) -> tuple[list[Acquired], bool]:
        """Locks what is available there, `left` records at most; and whether no others may come with them."""
        taken: list[Acquired] = []
        for run in self._runs.between(first_offset, end_offset):
            count = run.value.delivery_count if self._counts_releases else 0
            if run.value.state is not DeliveryState.AVAILABLE or left <= 0:
                continue
            size = run.end_offset - run.first_offset
            company = company_of(count, size, settings.delivery_count_limit)
            is_doubtful = company is not None
            if is_doubtful and (has_others or taken):
                return taken, True
            size = min(size, left, size if company is None else company)
            self._runs.put(run.first_offset, run.first_offset + size, Delivery(DeliveryState.ACQUIRED, count + 1, lock))
            taken.append(Acquired(run.first_offset, run.first_offset + size, count + 1))
            left -= size
            if is_doubtful:
                return taken, True
        return taken, False

    def _skip(self, first_offset: int, end_offset: int) -> None:
        """There is nothing for members here."""
        if end_offset > max(first_offset, self._runs.end_offset):
            self._runs.put(self._runs.end_offset, end_offset, NEW)
        for run in self._runs.between(first_offset, end_offset):
            if run.value.state is DeliveryState.AVAILABLE:
                self._runs.put(run.first_offset, run.end_offset, Delivery(DeliveryState.ARCHIVED, run.value.delivery_count))
                self.version += 1

    # --- what members say

    def acknowledge(self, member_id: str, acknowledgements: Iterable[Acknowledgement], settings: ShareSettings, now_ms: int) -> int | None:
        """Applies all of a member's acknowledgements or none. Returns the version that must be durable before the response, if any.

        Acknowledgements of records below the log start offset succeed and change nothing. Raises INVALID_RECORD_STATE for another record
        that the member does not hold, and INVALID_REQUEST for a record that was never delivered.
        """
        lock = Lock(member_id, now_ms + settings.record_lock_duration_ms)
        version, next_first_offset = self.version + 1, -1
        changes: list[Run[Delivery]] = []
        has_deleted_records = False
        for each in acknowledgements:
            if not next_first_offset <= each.first_offset < each.end_offset or len(each.types) not in (
                1,
                each.end_offset - each.first_offset,
            ):
                raise ApiError(ErrorCode.INVALID_REQUEST, "acknowledgements are in order, and have one type, or one for each record")
            next_first_offset = each.end_offset
            ranges = list(_by_type(each))
            has_deleted_records |= each.first_offset < self._log_start_offset
            if each.end_offset <= self._log_start_offset:
                continue
            if each.end_offset > self._runs.end_offset:
                raise ApiError(ErrorCode.INVALID_REQUEST, f"nothing behind offset {self._runs.end_offset - 1} was handed out")
            if each.end_offset <= self._runs.start_offset:
                raise ApiError(ErrorCode.INVALID_RECORD_STATE, f"what is before offset {self._runs.start_offset} is done with")
            for first_offset, end_offset, kind in ranges:
                for run in self._runs.between(first_offset, end_offset):
                    if not _is_held(run.value, member_id, now_ms):
                        raise ApiError(ErrorCode.INVALID_RECORD_STATE, f"offset {run.first_offset} is not with {member_id}")
                    changes.append(run._replace(value=_told(run.value, kind, version, lock, settings)))
        for run in changes:
            self._runs.put(*run)
        if all(run.value.next_state is None for run in changes):
            # The next leader may still have the deleted records, so the new start offset must be durable first.
            return self.version if has_deleted_records else None
        self.version = version
        return version

    def written(self, version: int) -> None:
        """What was said up to this version counts."""
        for run in list(self._runs):
            value = run.value
            if value.next_state is not None and value.version <= version:
                self._runs.put(run.first_offset, run.end_offset, Delivery(value.next_state, value.delivery_count))
        self._move_start()

    def not_written(self, version: int, settings: ShareSettings, now_ms: int) -> None:
        """What was said up to this version is forgotten: members were told so, or will not ask. What the state says now is to be written:
        nobody knows what became of the last try."""
        for run in list(self._runs):
            value = run.value
            if value.next_state is not None and value.version <= version:
                self._runs.put(run.first_offset, run.end_offset, value._replace(next_state=None, version=0))
        self.version += 1
        self.expire(settings, now_ms)

    # --- locks that end

    def release(self, member_id: str, settings: ShareSettings) -> None:
        """The member is gone: what it has and has said nothing of is given back."""
        self._give_back(lambda lock: lock.member_id == member_id, settings)

    def expire(self, settings: ShareSettings, now_ms: int) -> int:
        """Takes back the records whose lock has ended; how many."""
        return self._give_back(lambda lock: lock.deadline_ms <= now_ms, settings)

    def _give_back(self, ends: Callable[[Lock], bool], settings: ShareSettings) -> int:
        count = 0
        for run in list(self._runs):
            value = run.value
            if value.lock is not None and value.next_state is None and ends(value.lock):
                self._runs.put(
                    run.first_offset, run.end_offset, Delivery(_after_return(value.delivery_count, settings), value.delivery_count)
                )
                self.version += 1
                count += run.end_offset - run.first_offset
        self._move_start()
        return count

    def next_deadline_ms(self) -> int:
        """When the next lock ends; `NEVER_MS` when nobody has anything."""
        return min((run.value.lock.deadline_ms for run in self._runs if run.value.lock and run.value.next_state is None), default=NEVER_MS)

    # --- the log and the durable state

    def log_begins_at(self, offset: int) -> None:
        """Drops the records below the log start offset, including those that members hold."""
        self._log_start_offset = offset
        if offset > self._runs.start_offset:
            self._runs.drop_before(offset)
            self._move_start()
            self.version += 1

    def log_ends_at(self, offset: int) -> None:
        """What is behind the offset was lost by an unclean election: other records will have these offsets."""
        if offset < self._runs.end_offset:
            self._runs.drop_from(offset)
            self.version += 1

    def durable(self) -> tuple[int, list[StateBatch]]:
        """What is to be written now: the start offset, and what became of everything behind it.

        As if all that members have said counted already. A delivery under way is none yet: a new leader hands the record out again.
        """
        runs: Runs[tuple[DeliveryState, int]] = Runs(self._runs.start_offset)
        for run in self._runs:
            value = run.value
            if value.next_state is not None:
                fate = (value.next_state, value.delivery_count)
            elif value.state is DeliveryState.ACQUIRED:
                fate = (DeliveryState.AVAILABLE, value.delivery_count - 1)
            else:
                fate = (value.state, value.delivery_count)
            runs.put(run.first_offset, run.end_offset, fate)
        while (first := next(iter(runs), None)) is not None and first.value[0].is_final:
            runs.drop_before(first.end_offset)
        return runs.start_offset, [StateBatch(run.first_offset, run.end_offset, *run.value) for run in runs]

    def _move_start(self) -> None:
        while (first := next(iter(self._runs), None)) is not None and first.value.state.is_final:
            self._runs.drop_before(first.end_offset)


def company_of(count: int, size: int, limit: int) -> int | None:
    """How many of `size` records that were delivered `count` times may come together; None: all, and others with them."""
    doubtful = max(2, (limit + 1) // 2)
    if count >= limit - 1:
        return 1
    return max(1, size >> (count - doubtful + 1)) if count >= doubtful else None


def _after_return(count: int, settings: ShareSettings) -> DeliveryState:
    return DeliveryState.AVAILABLE if count < settings.delivery_count_limit else DeliveryState.ARCHIVED


def _is_held(value: Delivery, member_id: str, now_ms: int) -> bool:
    lock = value.lock
    return lock is not None and value.next_state is None and lock.member_id == member_id and lock.deadline_ms > now_ms


def _told(value: Delivery, kind: AcknowledgeType, version: int, lock: Lock, settings: ShareSettings) -> Delivery:
    """The record after its member has said this of it."""
    match kind:
        case AcknowledgeType.RENEW:
            return value._replace(lock=lock)
        case AcknowledgeType.ACCEPT:
            next_state = DeliveryState.ACKNOWLEDGED
        case AcknowledgeType.RELEASE:
            next_state = _after_return(value.delivery_count, settings)
        case AcknowledgeType.REJECT | AcknowledgeType.GAP:
            next_state = DeliveryState.ARCHIVED
    return value._replace(next_state=next_state, version=version)


def _by_type(acknowledgement: Acknowledgement) -> Iterable[tuple[int, int, AcknowledgeType]]:
    """Ranges of one type each."""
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
        raise ApiError(ErrorCode.INVALID_REQUEST, f"no such type of acknowledgement: {error}") from None


def _append(acquired: list[Acquired], taken: Iterable[Acquired], batch_size: int) -> None:
    """Adds what was taken of a batch of the log; small neighbours become one until they are as large as the member likes."""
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

"""Searches a share-partition on its leader: acquisitions, acknowledgements, lock timeouts, late and failing state writes, and failovers.

The search plays the members, the log and the network to the share coordinator, whose real `decide` stores the state. The model keeps one
plain entry per offset. It does not predict how many records a fetch acquires, but checks the choice against the limits.

Sources: KIP-932, KIP-1206, KIP-1222.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.rules import Rules
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.share_states import (
    NO_START_OFFSET,
    DeliveryState,
    ResultsCallback,
    ShareKey,
    ShareStateRequest,
    ShareStateRequests,
    ShareStateResult,
    StateApi,
)
from raftkafka.coordinator.timers import Instant, Timers
from raftkafka.share.counts import ShareCounts
from raftkafka.share.decisions import decide
from raftkafka.share.led_partition import LedPartition
from raftkafka.share.log import ReadableRange
from raftkafka.share.share_partition import Acknowledgement, AcknowledgeType, FetchLimits, LogBatch
from raftkafka.share.state_records import ShareState
from raftkafka.simulation.components.walk import Walk, require, require_equal
from raftkafka.storage.index import AbortedTransaction

STEPS = 250
KEY = ShareKey("group", PartitionKey(TopicId(b"topic-0123456789"), 0))
MEMBERS = ("a", "b", "c")
LOCK_DURATIONS_MS = (2_000, 30_000)
"""One is shorter and one is longer than the time for which an acknowledgement waits while writes fail."""
AVAILABLE = DeliveryState.AVAILABLE
ACQUIRED = DeliveryState.ACQUIRED
ARCHIVED = DeliveryState.ARCHIVED
TIMED_OUT = ShareStateResult(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)

States = dict[int, tuple[DeliveryState, int]]
"""The state and the delivery count of each offset."""


def run_seed(seed: int, disabled_rules: Rules) -> None:
    """Runs one seed. Raises `Violation` if a delivery, a response or the durable state is wrong, or if a record is never delivered."""
    walk = Walk("shares", seed)
    with walk.running():
        search = ShareSearch(walk, disabled_rules)
        walk.run(search.operations(), search.check, steps=STEPS)
        search.settle()


@attrs.define
class _Record:
    """The model of one offset. `next_state` is set while its acknowledgement waits for a response."""

    state: DeliveryState = AVAILABLE
    count: int = 0
    member: str | None = None
    deadline_ms: int = 0
    next_state: DeliveryState | None = None
    may_expire_late: bool = False
    """The lock of an acknowledgement that was rolled back needs no timer until a write succeeds again."""

    def is_held_by(self, member: str) -> bool:
        return self.member == member and self.next_state is None

    def durable(self) -> tuple[DeliveryState, int]:
        return (AVAILABLE, self.count - 1) if self.state is ACQUIRED else (self.state, self.count)


@attrs.define(eq=False)
class _Call:
    """A request to the share coordinator. `result` is set once the coordinator has handled it."""

    api: StateApi
    request: ShareStateRequest
    done: ResultsCallback
    result: ShareStateResult | None = None


class ShareSearch:
    """The leader of a share-partition and everything around it. It implements `share.log.SharedLog`."""

    def __init__(self, walk: Walk, disabled_rules: Rules) -> None:
        self._walk = walk
        self._rng = rng = walk.rng
        self._disabled_rules = disabled_rules
        self._settings = GroupConfig(
            share_auto_offset_reset=rng.choice(("earliest", "latest")),
            share_delivery_count_limit=rng.choice((2, 3, 5)),
            share_partition_max_record_locks=rng.choice((3, 8, 30)),
            share_record_lock_duration_ms=rng.choice(LOCK_DURATIONS_MS),
        )
        self._failure_rate = rng.choice((0.0, 0.2, 0.7))
        self._now_ms = self._leader_epoch = self._log_start_offset = self._log_end_offset = 0
        self._batches: list[LogBatch] = []
        self._batch_starts: dict[int, int] = {}
        """The first offset of the batch of each deliverable record."""
        self._stored = ShareState(state_epoch=1)
        self._calls: list[_Call] = []
        self._timers = Timers()
        self._start_offset = 0
        self._records: dict[int, _Record] = {}
        """The offsets from the start offset to the end offset, in order."""
        self._is_loaded = False
        self._finished: set[int] = set()
        """The offsets that a member has accepted or rejected with a successful response."""
        self._waiting_count = 0
        self._led = self._lead()

    def operations(self) -> dict[Callable[[], None], float]:
        return {
            self._append: 5,
            self._acquire: 9,
            self._acknowledge: 9,
            self._deliver: 14,
            self._end_session: 1,
            self._pass_time: 2.5,
            self._advance_log_start: 0.5,
            self._fail_over: 0.5,
        }

    def check(self) -> None:
        """Runs the due timers. Then compares the live state with the model, and also the durable state if no write is outstanding."""
        self._timers.run_due(self._instant)
        if not self._led.is_ready:
            return
        if not self._is_loaded:
            self._load_model()
        actual = self._actual()
        for offset, record in self._records.items():
            is_late = record.may_expire_late and actual.get(offset) == (ACQUIRED, record.count)
            if record.state is ACQUIRED and record.next_state is None and record.deadline_ms <= self._now_ms and not is_late:
                self._unlock(record, self._state_after_release(record))
        while (first := self._records.get(self._start_offset)) is not None and first.state.is_final:
            del self._records[self._start_offset]
            self._start_offset += 1
        require_equal(self._led.records.start_offset, self._start_offset, "start-offset", "the start offset")
        require_equal(actual, {offset: (each.state, each.count) for offset, each in self._records.items()}, "states", "the state of offset")
        if self._led.is_idle:
            require(not self._waiting_count, "responses", "an acknowledgement has no response, although everything is written")
            require_equal(self._stored.start_offset, self._start_offset, "durable-state", "the written start offset")
            expected = {offset: each.durable() for offset, each in self._records.items()}
            require_equal(_touched(self._stored_states()), _touched(expected), "durable-state", "the written state of offset")
        else:
            require(self._calls or ("again", KEY) in self._timers, "durable-state", "the leader has a change that it is not writing")

    def settle(self) -> None:
        """Ends the faults, and lets one member accept all records. The start offset must then reach the end of the log."""
        self._walk.note("the faults end, and one member accepts all records")
        self._failure_rate = 0.0
        for _ in range(self._log_end_offset + 10):
            self._now_ms += max(LOCK_DURATIONS_MS)
            self._complete_calls()
            self._fetch(MEMBERS[0], FetchLimits(max_records=100), batch_count=100)
            self.check()
            if held := [offset for offset, each in self._records.items() if each.is_held_by(MEMBERS[0])]:
                self._send_acknowledgements(MEMBERS[0], [Acknowledgement(each, each + 1, [AcknowledgeType.ACCEPT]) for each in held])
            self._complete_calls()
            if self._stored.start_offset == self._log_end_offset:
                return
        require_equal(self._stored.start_offset, self._log_end_offset, "progress", "the written start offset long after the last fault")

    @property
    def _instant(self) -> Instant:
        return Instant(self._now_ms, self._now_ms)

    @property
    def _end_offset(self) -> int:
        return self._start_offset + len(self._records)

    def _actual(self) -> States:
        runs = self._led.records
        return {offset: (run.value.state, run.value.delivery_count) for run in runs for offset in range(run.first_offset, run.end_offset)}

    def _pass_time(self) -> None:
        duration_ms = self._rng.choice((100, 100, 1_000, 2_000, 9_000))
        self._walk.note(f"{duration_ms} ms pass")
        self._now_ms += duration_ms

    # The log

    def readable(self, key: PartitionKey, *, reads_committed: bool) -> ReadableRange:
        """See `SharedLog`."""
        end_offset = self._log_end_offset
        return ReadableRange(
            leader_epoch=self._leader_epoch, start_offset=self._log_start_offset, end_offset=end_offset, log_end_offset=end_offset
        )

    def offset_at(self, key: PartitionKey, timestamp: int) -> int:
        """See `SharedLog`."""
        return self._log_end_offset

    def read(self, key: PartitionKey, start_offset: int, *, end_offset: int, max_bytes: int) -> bytes:
        """Is never called, because the search passes offset ranges to `acquire` itself."""
        raise NotImplementedError

    def aborted(self, key: PartitionKey, start_offset: int, end_offset: int) -> Sequence[AbortedTransaction]:
        """See `SharedLog`."""
        return ()

    def watch(self, key: PartitionKey) -> None:
        """See `SharedLog`."""

    def unwatch(self, key: PartitionKey) -> None:
        """See `SharedLog`."""

    def sent(self, key: PartitionKey, size_bytes: int) -> None:
        """See `SharedLog`."""

    def _append(self) -> None:
        first_offset = self._log_end_offset + self._rng.choice((0, 0, 0, 0, 0, 2))  # Compaction leaves gaps.
        batch = LogBatch(first_offset, first_offset + self._rng.choice((1, 1, 2, 5)), is_hidden=self._walk.chance(0.15))
        self._walk.note(f"the log gets {batch}")
        self._batches.append(batch)
        self._log_end_offset = batch.end_offset
        if not batch.is_hidden:
            self._batch_starts.update(dict.fromkeys(range(first_offset, batch.end_offset), first_offset))

    def _advance_log_start(self) -> None:
        offset = self._start_offset + self._rng.randint(-2, 6)
        self._log_start_offset = max(self._log_start_offset, min(offset, self._log_end_offset))
        self._walk.note(f"the log starts at {self._log_start_offset}")

    def _follow_log_start(self) -> None:
        """Tells the leader the log start offset, as the broker does before it serves a request."""
        self._led.follow_log_start(self._log_start_offset, self._instant)
        self._start_offset = max(self._start_offset, self._log_start_offset)
        self._records = {offset: each for offset, each in self._records.items() if offset >= self._start_offset}
        self.check()

    # Members

    def _acquire(self) -> None:
        rng = self._rng
        limits = FetchLimits(max_records=rng.choice((1, 3, 20)), batch_size=rng.choice((1, 10)), is_exact=self._walk.chance(0.5))
        self._fetch(rng.choice(MEMBERS), limits, batch_count=rng.choice((1, 3, 100)))

    def _fetch(self, member: str, limits: FetchLimits, *, batch_count: int) -> None:
        if not self._led.is_ready:
            return
        self._follow_log_start()
        read_offset = self._led.records.next_offset(self._settings)
        if read_offset is None:
            return
        batches = [each for each in self._batches if each.end_offset > read_offset][:batch_count]
        acquired = self._led.records.acquire(member, batches, limits, self._settings, self._now_ms)
        self._led.after_change(self._instant)
        self._walk.note(f"{member} acquires {[tuple(each) for each in acquired]} with {limits}")
        counts = [(offset, each.delivery_count) for each in acquired for offset in range(each.first_offset, each.end_offset)]
        self._check_limits([offset for offset, _ in counts], limits)
        self._records.update({offset: _Record() for offset in range(self._end_offset, self._led.records.end_offset)})
        available = [offset for offset, each in self._records.items() if each.state is AVAILABLE and offset in self._batch_starts]
        require_equal([offset for offset, _ in counts], available[: len(counts)], "acquisition", "the list of acquired offsets")
        limit = self._settings.share_delivery_count_limit
        for offset, count in counts:
            require(offset not in self._finished, "redelivery", f"offset {offset} is delivered after its successful acknowledgement")
            require_equal(count, self._records[offset].count + 1, "delivery-count", f"the delivery count of offset {offset}")
            require(count < limit or (count, len(counts)) == (limit, 1), "delivery-count", f"delivery {count} of {limit} is in {counts}")
            self._records[offset] = _Record(ACQUIRED, count, member, self._now_ms + self._settings.share_record_lock_duration_ms)
        actual = self._actual()
        for offset, record in self._records.items():
            if offset not in self._batch_starts and actual.get(offset, (ARCHIVED, 0))[0] is ARCHIVED:
                record.state = ARCHIVED

    def _check_limits(self, offsets: list[int], limits: FetchLimits) -> None:
        """Checks the limits of the fetch and of the records in flight. Unless the fetch is exact, its last batch may exceed them."""
        if not offsets:
            return
        last = offsets[-1]
        counted_end = last if limits.is_exact else self._batch_starts.get(last, last)
        require(sum(each < counted_end for each in offsets) < limits.max_records, "max-records", f"{offsets} exceed {limits}")
        if last >= self._end_offset:
            in_flight = sum(each in self._batch_starts for each in range(self._start_offset, max(counted_end, self._end_offset)))
            is_within = in_flight < self._settings.share_partition_max_record_locks
            require(is_within, "record-locks", f"offset {last} was acquired while {in_flight} records were in flight")

    def _acknowledge(self) -> None:
        """Usually acknowledges records that a member holds, and sometimes any offsets."""
        rng = self._rng
        held = [(offset, each.member) for offset, each in self._records.items() if each.member is not None and each.next_state is None]
        if held and self._walk.chance(0.85):
            member = rng.choice(held)[1]
            own = [offset for offset, holder in held if holder == member]
            offsets = own[rng.choice((0, rng.randrange(len(own)))) :][: rng.choice((1, 3, 20))]
        else:
            member = rng.choice(MEMBERS)
            first_offset = rng.randint(max(0, self._start_offset - 2), self._end_offset)
            offsets = list(range(first_offset, first_offset + rng.randint(1, 3)))
        acknowledgements = []
        for first_offset in (each for each in offsets if each - 1 not in offsets):
            size = next(size for size in range(1, len(offsets) + 1) if first_offset + size not in offsets)
            types = rng.choices(list(AcknowledgeType), (1, 5, 6, 1, 2), k=rng.choice((1, size)))
            acknowledgements.append(Acknowledgement(first_offset, first_offset + size, types))
        if self._led.is_ready:
            self._send_acknowledgements(member, acknowledgements)

    def _send_acknowledgements(self, member: str, acknowledgements: list[Acknowledgement]) -> None:
        self._follow_log_start()
        self._walk.note(
            f"{member} acknowledges {[(*each[:2], [AcknowledgeType(k).name for k in each.types]) for each in acknowledgements]}"
        )
        kinds = {
            offset: types[(offset - first_offset) % len(types)]
            for first_offset, end_offset, types in acknowledgements
            for offset in range(first_offset, end_offset)
        }
        is_valid = all(self._may_acknowledge(member, each) for each in acknowledgements)
        written: States = {offset: (ARCHIVED, 0) for offset in kinds if offset < self._log_start_offset}
        for offset, kind in kinds.items() if is_valid else ():
            if (record := self._records.get(offset)) is None:
                continue
            if kind == AcknowledgeType.RENEW:
                record.deadline_ms = self._now_ms + self._settings.share_record_lock_duration_ms
                continue
            outcomes = {AcknowledgeType.ACCEPT: DeliveryState.ACKNOWLEDGED, AcknowledgeType.RELEASE: self._state_after_release(record)}
            record.next_state = outcomes.get(AcknowledgeType(kind), ARCHIVED)
            written[offset] = (record.next_state, record.count)
        self._waiting_count += 1
        try:
            self._led.acknowledge(member, acknowledgements, partial(self._on_acknowledged, written), self._instant)
        except ApiError as error:
            self._waiting_count -= 1
            require(not is_valid, "responses", f"a valid acknowledgement failed with {error.code.name}")
        else:
            require(is_valid, "responses", f"{member} has acknowledged a record that it does not hold")

    def _may_acknowledge(self, member: str, acknowledgement: Acknowledgement) -> bool:
        """The part of a range that lies before the start offset is ignored, unless the whole range does and is still in the log."""
        first_offset, end_offset, _ = acknowledgement
        if end_offset <= self._start_offset:
            return end_offset <= self._log_start_offset
        records = [self._records.get(offset) for offset in range(max(first_offset, self._start_offset), end_offset)]
        return all(each is not None and each.is_held_by(member) and each.deadline_ms > self._now_ms for each in records)

    def _on_acknowledged(self, written: States, error: ApiError | None, instant: Instant) -> None:
        self._walk.note(f"the acknowledgement of {list(written)} returns {'success' if error is None else error.code.name}")
        self._waiting_count -= 1
        stored = self._stored_states()
        for offset, (state, count) in written.items():
            if error is None and offset >= self._stored.start_offset:
                require_equal(stored.get(offset), (state, count), "durable-acknowledgement", f"the written state of offset {offset}")
            if error is None and state.is_final:
                self._finished.add(offset)
            if (record := self._records.get(offset)) is None:
                continue
            if error is None:
                self._unlock(record, state)
            else:
                record.next_state, record.may_expire_late = None, True

    def _end_session(self) -> None:
        if self._led.is_ready:
            member = self._rng.choice(MEMBERS)
            self._walk.note(f"the session of {member} ends")
            self._led.release(member, self._instant)
            for record in self._records.values():
                if record.is_held_by(member):
                    self._unlock(record, self._state_after_release(record))

    def _state_after_release(self, record: _Record) -> DeliveryState:
        return AVAILABLE if record.count < self._settings.share_delivery_count_limit else ARCHIVED

    @staticmethod
    def _unlock(record: _Record, state: DeliveryState) -> None:
        record.state, record.member, record.next_state = state, None, None

    # Leaders and the share coordinator

    def _lead(self) -> LedPartition:
        self._leader_epoch += 1
        led = LedPartition(
            KEY,
            self._leader_epoch,
            send_state_requests=self._send_state_requests,
            log=self,
            timers=self._timers,
            settings=lambda group_id: self._settings,
            changed=lambda led, instant: None,
            lost=lambda led, error, instant: require(False, "progress", f"the current leader gave up with {error.code.name}"),
            session_lost=lambda now_ms: False,
            disabled_rules=self._disabled_rules,
            counts=ShareCounts(),
            failures=Failures(),
        )
        led.load(self._instant)
        return led

    def _fail_over(self) -> None:
        """Starts a new leader. The last write of the old leader may still reach the share coordinator."""
        self._walk.note("a new leader takes over")
        self._led.close(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER), self._instant)
        require(not self._waiting_count, "responses", "the old leader has left an acknowledgement without a response")
        self._records, self._is_loaded = {}, False
        self._led = self._lead()

    def _load_model(self) -> None:
        require(self._stored.start_offset != NO_START_OFFSET, "start-offset", "the leader is ready before its start offset is written")
        self._start_offset, self._is_loaded = self._stored.start_offset, True
        self._records = {offset: _Record(*state) for offset, state in self._stored_states().items()}

    def _stored_states(self) -> States:
        batches = self._stored.state_batches
        return {offset: (each.state, each.delivery_count) for each in batches for offset in range(each.first_offset, each.end_offset)}

    def _send_state_requests(self, api: StateApi, group_id: str, requests: ShareStateRequests, done: ResultsCallback) -> None:
        self._calls.append(_Call(api, requests[KEY.partition], done))

    def _deliver(self) -> None:
        """Moves a request to the share coordinator or its response back. Either may be lost."""
        if not self._calls:
            return
        call = self._rng.choice(self._calls)
        is_lost = self._walk.chance(self._failure_rate / 2)
        if call.result is None and not is_lost:
            call.result, state = decide(call.api, self._stored, call.request, self._now_ms)
            assert state is not None
            self._stored = state
            self._walk.note(f"the coordinator handles {call.api.name} of leader epoch {call.request.leader_epoch}")
            return
        result = TIMED_OUT if is_lost or call.result is None else call.result
        self._walk.note(f"{call.api.name} of leader epoch {call.request.leader_epoch} returns {result.error_code.name}")
        self._calls.remove(call)
        call.done({KEY.partition: result}, self._instant)
        if result.error_code is ErrorCode.NONE and call.request.leader_epoch == self._leader_epoch:
            for record in self._records.values():
                record.may_expire_late = False

    def _complete_calls(self) -> None:
        self.check()
        for _ in range(100):
            if not self._calls:
                return
            self._deliver()
            self.check()
        require(False, "progress", "the leader never stops sending requests to the share coordinator")


def _touched(states: States) -> States:
    """Omits the records without a completed delivery, because a write is not needed for them."""
    return {offset: state for offset, state in states.items() if state != (AVAILABLE, 0)}

"""The coordinator runtime, tested with a shard that only records its calls."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

import pytest

from raftkafka.base.errors import ApiError, CorruptRecord, ErrorCode
from raftkafka.base.never import NEVER_MS
from raftkafka.base.scheduler import STEP_US, CooperativeScheduler, CooperativeTask
from raftkafka.coordinator.records import CoordinatorRecord, KeyValue, LogEntry
from raftkafka.coordinator.runtime import CoordinatorRuntime, ShardHandle
from raftkafka.coordinator.timers import Instant
from tests.coordinator.fake_log import FakeLog


class RecordingShard:
    """A shard whose state is the list of its records. It needs two steps to start."""

    def __init__(self, handle: ShardHandle) -> None:
        self.handle = handle
        self.records: list[KeyValue] = []
        self.high_watermark = 0
        self.events: list[str] = []

    def load(self, records: Sequence[KeyValue]) -> None:
        self.records += records

    def load_transactional(self, entries: Sequence[LogEntry]) -> None:
        for entry in entries:
            self.replay(entry)

    def replay(self, record: LogEntry) -> None:
        self.records.append((record.key, record.value))

    def committed(self, high_watermark: int) -> None:
        self.high_watermark = high_watermark

    def begin(self, instant: Instant) -> CooperativeTask:
        yield 1
        self.events.append("begun")

    def release_parked(self, instant: Instant) -> None:
        self.events.append("released")

    def end(self, instant: Instant) -> None:
        self.events.append("ended")

    def free_memory(self) -> CooperativeTask:
        yield 1
        self.events.append("forgotten")


class Runtime(CoordinatorRuntime[RecordingShard]):
    """A runtime with its own scheduler."""

    def __init__(self, log: FakeLog, **settings: Any) -> None:
        self.scheduler = CooperativeScheduler()
        super().__init__(
            topic="numbers", log=log, open_shard=RecordingShard, scheduler=self.scheduler, **{"commit_timeout_ms": 100, **settings}
        )

    def work(self) -> Runtime:
        """Runs all background tasks to completion."""
        while self.scheduler:
            self.scheduler.run(0)
        return self


class Outcome:
    """A commit callback that records its calls."""

    def __init__(self) -> None:
        self.errors: list[ErrorCode | None] = []

    def __call__(self, error: ApiError | None, instant: Instant) -> None:
        self.errors.append(None if error is None else error.code)


def at(now_ms: int) -> Instant:
    return Instant(now_ms, now_ms + 1_000_000)


def started(log: FakeLog, **settings: Any) -> Runtime:
    runtime = Runtime(log, **settings)
    runtime.elected(3, 1, at(0))
    return runtime.work()


def records(*values: str) -> list[CoordinatorRecord]:
    return [CoordinatorRecord(value.encode(), value.encode()) for value in values]


def test_records_are_replayed_on_append_and_acknowledged_on_commit() -> None:
    log = FakeLog(commits_at_once=False)
    runtime = started(log)
    shard, outcome = runtime.shard(3), Outcome()
    shard.handle.append(records("a", "b"), outcome, at(1))
    assert shard.records == [(b"a", b"a"), (b"b", b"b")]
    runtime.high_watermark_advanced(3, 1, at(2))
    assert outcome.errors == []
    runtime.high_watermark_advanced(3, 2, at(2))
    assert outcome.errors == [None]
    assert shard.high_watermark == 2


def test_commit_during_append_runs_the_callback() -> None:
    runtime = started(FakeLog())
    outcome = Outcome()
    runtime.shard(3).handle.append(records("a"), outcome, at(1))
    assert outcome.errors == [None]


def test_next_term_replays_the_log() -> None:
    log = FakeLog()
    runtime = started(log)
    runtime.shard(3).handle.append(records("a", "b"), Outcome(), at(1))
    before = runtime.shard(3)
    runtime.resigned(3, at(2))
    runtime.elected(3, 2, at(3))
    after = runtime.work().shard(3)
    assert after is not before
    assert after.records == before.records
    assert (before.events, after.events) == (["begun", "ended", "forgotten"], ["begun"])


def test_resigning_fails_waiting_requests() -> None:
    runtime = started(FakeLog(commits_at_once=False))
    first, second = Outcome(), Outcome()
    handle = runtime.shard(3).handle
    handle.append(records("a"), first, at(1))
    handle.after_commit(second, at(1))
    runtime.resigned(3, at(2))
    assert (first.errors, second.errors) == ([ErrorCode.NOT_COORDINATOR], [ErrorCode.NOT_COORDINATOR])
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        runtime.shard(3)
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        handle.append(records("b"), Outcome(), at(3))


def test_new_leader_epoch_keeps_the_shard() -> None:
    runtime = started(FakeLog())
    shard = runtime.shard(3)
    runtime.elected(3, 2, at(1))
    assert runtime.shard(3) is shard
    assert shard.handle.leader_epoch == 2


def test_commit_timeout_runs_the_callback_once() -> None:
    runtime = started(FakeLog(commits_at_once=False))
    outcome = Outcome()
    runtime.shard(3).handle.append(records("a"), outcome, at(10))
    assert runtime.next_deadline_ms() == 110
    runtime.tick(at(109))
    assert outcome.errors == []
    runtime.tick(at(110))
    runtime.high_watermark_advanced(3, 1, at(111))
    assert outcome.errors == [ErrorCode.REQUEST_TIMED_OUT]
    assert runtime.next_deadline_ms() == NEVER_MS


def test_rejected_append_changes_nothing() -> None:
    log = FakeLog()
    runtime = started(log)
    log.refusal = ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
    outcome = Outcome()
    with pytest.raises(ApiError, match="NOT_ENOUGH_REPLICAS"):
        runtime.shard(3).handle.append(records("a"), outcome, at(1))
    assert runtime.shard(3).records == []
    assert outcome.errors == []


def test_long_log_loads_in_steps_and_requests_get_load_in_progress() -> None:
    log = FakeLog()
    runtime = started(log)
    for number in range(3_000):
        runtime.shard(3).handle.append(records(f"{number:04}"), Outcome(), at(1))
    expected = runtime.shard(3).records
    other = Runtime(log)
    other.elected(3, 2, at(5))
    runs = 0
    while other.scheduler:
        with pytest.raises(ApiError, match="COORDINATOR_LOAD_IN_PROGRESS"):
            other.shard(3)
        other.scheduler.run(5)
        runs += 1
    assert runs > 3
    assert other.scheduler.longest_step_us <= STEP_US
    assert other.shard(3).records == expected


def test_logs_are_loaded_one_at_a_time() -> None:
    """The first partition is served before the last is loaded, and loading counts as a single task for the scheduler."""
    log = FakeLog()
    runtime = Runtime(log)
    for partition in (3, 4):
        runtime.elected(partition, 1, at(0))
        handle = runtime.work().shard(partition).handle
        for number in range(1_000):
            handle.append(records(f"{number:04}"), Outcome(), at(1))
    other = Runtime(log)
    other.elected(3, 2, at(5))
    other.elected(4, 2, at(5))
    assert len(other.scheduler) == 1
    while True:
        other.scheduler.run(5)
        with contextlib.suppress(ApiError):
            assert len(other.shard(3).records) == 1_000
            break
    with pytest.raises(ApiError, match="COORDINATOR_LOAD_IN_PROGRESS"):
        other.shard(4)
    assert len(other.work().shard(4).records) == 1_000


def test_resigning_cancels_loading() -> None:
    log = FakeLog()
    started(log).shard(3).handle.append(records("a"), Outcome(), at(1))
    runtime = Runtime(log)
    runtime.elected(3, 2, at(5))
    runtime.resigned(3, at(6))
    assert not [event for event in runtime.work().drain() if event.kind == "coordinator-loaded"]
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        runtime.shard(3)


def test_resigning_cancels_background_tasks() -> None:
    runtime = started(FakeLog())
    done: list[int] = []

    def work() -> CooperativeTask:
        for number in range(1_000):
            done.append(number)
            yield STEP_US

    runtime.shard(3).handle.run_task(work())
    runtime.scheduler.run(1)
    runtime.resigned(3, at(2))
    runtime.work()
    assert 0 < len(done) < 1_000


def test_new_leader_serves_no_request_until_its_log_is_committed() -> None:
    """Its high watermark may be below what the previous leader acknowledged, and a committed offset must not go back."""
    log = FakeLog(commits_at_once=False)
    started(log).shard(3).handle.append(records("a"), Outcome(), at(1))
    runtime = started(log)
    with pytest.raises(ApiError, match="COORDINATOR_LOAD_IN_PROGRESS"):
        runtime.shard(3)
    runtime.high_watermark_advanced(3, log.commit(3), at(2))
    assert runtime.work().shard(3).events == ["begun"]
    assert runtime.shard(3).high_watermark == 1


def test_shard_with_unreadable_log_is_unavailable_until_the_next_election() -> None:
    log = FakeLog()
    log.read_error = CorruptRecord("wrong checksum")
    runtime = started(log)
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        runtime.shard(3)
    assert [event.kind for event in runtime.drain()] == ["coordinator-load-failed"]
    log.read_error = None
    runtime.elected(3, 2, at(1))
    assert runtime.work().shard(3).events == ["begun"]


def test_many_records_go_into_several_batches() -> None:
    log = FakeLog()
    runtime = started(log)
    outcome = Outcome()
    large = [CoordinatorRecord(f"{number}".encode(), bytes(200_000)) for number in range(10)]
    runtime.shard(3).handle.append(large, outcome, at(1))
    assert outcome.errors == [None]
    assert len(runtime.shard(3).records) == 10
    assert log.end_offset(3) == 10


def test_read_waits_for_the_first_batches_of_an_append_that_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Those batches have changed the state, although no callback waits for them."""
    log = FakeLog(commits_at_once=False)
    runtime = started(log)
    shard, read = runtime.shard(3), Outcome()
    monkeypatch.setattr(shard, "replay", lambda _: setattr(log, "refusal", ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)))
    with pytest.raises(ApiError):
        shard.handle.append([CoordinatorRecord(b"key", bytes(200_000))] * 10, Outcome(), at(1))
    shard.handle.after_commit(read, at(1))
    assert read.errors == []
    runtime.high_watermark_advanced(3, log.commit(3), at(2))
    assert read.errors == [None]


def test_append_inside_a_callback_keeps_callbacks_in_order() -> None:
    log = FakeLog(commits_at_once=False)
    runtime = started(log)
    handle = runtime.shard(3).handle
    order: list[str] = []

    def first(error: ApiError | None, instant: Instant) -> None:
        order.append("first")
        handle.append(records("c"), lambda error, instant: order.append("third"), instant)

    handle.append(records("a"), first, at(1))
    handle.append(records("b"), lambda error, instant: order.append("second"), at(1))
    runtime.high_watermark_advanced(3, log.commit(3), at(2))
    assert order == ["first", "second"]
    runtime.high_watermark_advanced(3, log.commit(3), at(3))
    assert order == ["first", "second", "third"]


def with_lapse(log: FakeLog, *, from_ms: int, until_ms: int, expires_ms: int = NEVER_MS) -> Runtime:
    """Returns a runtime whose broker session has lapsed between the two times."""
    return started(
        log, session_lost=lambda now_ms: from_ms <= now_ms < until_ms, session_expired=lambda now_ms: expires_ms <= now_ms < until_ms
    )


def test_no_operation_runs_during_a_lapse() -> None:
    runtime = with_lapse(FakeLog(), from_ms=10, until_ms=1_000)
    shard = runtime.shard(3)
    shard.handle.timers.schedule("late", 20, lambda instant: pytest.fail("no timer may run during a lapse"))
    runtime.tick(at(10))
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        runtime.operate(3, lambda shard: pytest.fail("no operation may run during a lapse"), at(11))
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        shard.handle.append(records("b"), Outcome(), at(11))
    runtime.tick(at(30))
    assert runtime.next_deadline_ms() == NEVER_MS


def test_request_notices_a_lost_session_before_any_tick() -> None:
    """A process that was paused finds requests waiting when it resumes."""
    runtime = with_lapse(FakeLog(), from_ms=10, until_ms=1_000)
    with pytest.raises(ApiError, match="NOT_COORDINATOR"):
        runtime.operate(3, lambda shard: pytest.fail("no operation may run during a lapse"), at(500))


def test_commit_waiters_continue_after_a_lapse() -> None:
    log = FakeLog(commits_at_once=False)
    runtime = with_lapse(log, from_ms=10, until_ms=1_000)
    shard, first, second = runtime.shard(3), Outcome(), Outcome()
    shard.handle.append(records("a"), first, at(1))
    shard.handle.append(records("b"), second, at(1))
    runtime.tick(at(10))
    runtime.high_watermark_advanced(3, log.commit(3), at(20))
    runtime.tick(at(500))
    assert first.errors == []
    runtime.tick(at(1_000))
    assert first.errors == [None]
    assert second.errors == [None]
    assert runtime.shard(3) is shard
    assert shard.events == ["begun"]


def test_expiry_acknowledges_committed_writes_and_rejects_everything_else() -> None:
    log = FakeLog(commits_at_once=False)
    runtime = with_lapse(log, from_ms=10, expires_ms=500, until_ms=1_000)
    shard, committed, read, pending = runtime.shard(3), Outcome(), Outcome(), Outcome()
    shard.handle.append(records("a"), committed, at(1))
    shard.handle.after_commit(read, at(1))
    shard.handle.append(records("b"), pending, at(1))
    runtime.high_watermark_advanced(3, 1, at(20))
    assert read.errors == []
    runtime.tick(at(500))
    runtime.tick(at(600))
    runtime.high_watermark_advanced(3, log.commit(3), at(1_000))
    assert (committed.errors, read.errors, pending.errors) == ([None], [ErrorCode.NOT_COORDINATOR], [ErrorCode.NOT_COORDINATOR])
    assert runtime.shard(3).events == ["begun", "released"]


def test_resigning_during_a_lapse_discards_paused_tasks() -> None:
    runtime = with_lapse(FakeLog(), from_ms=10, until_ms=1_000)
    runtime.shard(3).handle.run_task(pytest.fail("the term is over") for _ in range(1))
    runtime.tick(at(10))
    runtime.work().resigned(3, at(20))
    runtime.elected(3, 3, at(30))
    runtime.work().tick(at(1_000))
    assert runtime.work().shard(3).events == ["begun"]


def test_shard_is_reloaded_if_its_log_changed_between_two_epochs() -> None:
    log = FakeLog()
    runtime = with_lapse(log, from_ms=10, until_ms=1_000)
    runtime.tick(at(10))
    started(log).shard(3).handle.append(records("a"), Outcome(), at(20))
    runtime.elected(3, 3, at(1_000))
    assert runtime.work().shard(3).records == [(b"a", b"a")]


def test_timer_runs_although_every_tick_is_late() -> None:
    runtime = started(FakeLog())
    fired: list[int] = []
    runtime.shard(3).handle.timers.schedule("session", 6_000, lambda instant: fired.append(instant.now_ms))
    for now_ms in range(0, 12_000, 900):
        runtime.tick(at(now_ms))
    assert len(fired) == 1

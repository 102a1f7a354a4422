"""The work during a run follows the new events, and forgetting the old ones changes no result. The tests count work, and time nothing."""

from __future__ import annotations

import contextlib
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
import time_machine

from jepsen_like.application import kinds
from jepsen_like.application.analysis import Suspected, suspect
from jepsen_like.application.checks.retries import check_order
from jepsen_like.application.checks.stalls import blocks
from jepsen_like.application.faults import schedule
from jepsen_like.application.findings import Finding
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.inputs.pace import Pace
from jepsen_like.application.inputs.settings import Input, InputRecord
from jepsen_like.application.live import throttle
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Course, Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import End, FaultSpan, Observations, Partition, Process
from jepsen_like.application.open_transactions import has_open_transaction
from jepsen_like.application.outputs.settings import Guarantee, Outputs
from jepsen_like.application.running import look, suspicions
from jepsen_like.application.verdict import Criteria
from jepsen_like.application.window import EVENT_LISTS
from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.faults.interference import Interference
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import ORDERS, Run
from tests.jepsen_like.application.pipelines import verdict, write

ALWAYS_DUE = SimpleNamespace(is_due=True, working=contextlib.nullcontext)


def lines_executed_by(work: Callable[[], object]) -> int:
    count = 0

    def trace(*_):
        nonlocal count
        count += 1
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(previous)
    return count


class Captures:
    """Reads a `Run` as `LiveCaptures` reads the files."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self.forget()

    def forget(self) -> None:
        self.seen = Observations()
        self._read_counts = dict.fromkeys(EVENT_LISTS, 0)

    def narrow(self, window) -> None:
        window.apply_to(self.seen)

    def now(self):
        for name in EVENT_LISTS:
            new = getattr(self._run.seen, name)[self._read_counts[name] :]
            getattr(self.seen, name).extend(new)
            self._read_counts[name] += len(new)
        return contextlib.nullcontext(self.seen)


class Service:
    """A run in progress, whose service copies one input each second."""

    def __init__(self, clock: time_machine.Traveller) -> None:
        self.run = Run()
        self.notes: list[str] = []
        self.captures = Captures(self.run)
        self.watch = Watch(self.captures, SimpleNamespace(processes=self.run.seen.processes), None)
        outputs = Outputs(topics=["invoices"], guarantee=Guarantee.EXACTLY_ONCE)
        self.flow = Flow(Input(topic="orders"), outputs, launcher=None, watch=self.watch, bootstrap="", scratch=Path(), faults_s=1)
        self.schedule = SimpleNamespace(is_idle=True, spans=lambda: self.run.seen.faults, note=self.notes.append)
        self.suspicions = suspicions.Suspicions(self.watch, self.flow, self.schedule, Criteria(outputs=outputs))
        self._clock = clock
        self.run.join(0)

    def step(self, *, copies: int = 1, **options) -> FedInput:
        self._clock.shift(1)
        now_s = time.time()
        offset = self.run.end_offset
        record_id = str(900_000_001 + offset)
        self.flow.feeder.ledger.add(InputRecord(record_id))
        self.flow.feeder.ledger.accept(record_id)
        self.run.feed(now_s, [record_id])
        self.run.fetch(now_s, offset, offset + 1)
        for _ in range(copies):
            write(self.run, now_s, record_id, **options)
        self.run.commit(now_s, offset + 1)
        self.flow.refresh()
        self.suspicions.look_if_due()
        return FedInput(id=record_id)

    def work(self, seconds: int) -> None:
        for _ in range(seconds):
            self.step()


@pytest.fixture
def service(monkeypatch: pytest.MonkeyPatch) -> Iterator[Service]:
    def without_thread(target, *, args, name):
        return SimpleNamespace(start=lambda: target(*args), is_alive=lambda: False)

    monkeypatch.setattr(suspicions, "Throttle", lambda **_: ALWAYS_DUE)
    monkeypatch.setattr(suspicions, "BackgroundThread", without_thread, raising=False)
    with time_machine.travel(0, tick=False) as clock:
        yield Service(clock)


def test_work_and_kept_observations_do_not_grow(service: Service) -> None:
    service.work(100)
    early_lines = lines_executed_by(lambda: service.work(30))
    early_count = len(service.captures.seen.requests)
    service.work(120)
    assert lines_executed_by(lambda: service.work(30)) < 1.1 * early_lines
    assert len(service.captures.seen.requests) < 1.1 * early_count
    assert (service.captures.seen.item_count, service.notes) == (service.run.seen.item_count, [])


@pytest.fixture
def checked_batches(monkeypatch: pytest.MonkeyPatch) -> Counter[float]:
    """Counts how often the checks get each of the service's batches as a new one, by its time."""
    counts: Counter[float] = Counter()

    def counting_suspect(seen: Observations, *arguments) -> Suspected:
        counts.update(send.at_s for send in seen.sends if send.at_s > seen.complete_since_s)
        return suspect(seen, *arguments)

    monkeypatch.setattr(look, "suspect", counting_suspect)
    return counts


def test_events_of_a_trial_are_checked_once(service: Service, checked_batches: Counter[float]) -> None:
    for _ in range(20):
        service.work(10)
        service.watch.course.trial_began_s.append(time.time())
    # Only the events from a second before a trial until its look are read again, because they may have been in flight.
    assert {checked_batches[second] for second in range(12, 190) if second % 10 > 1} == {1}
    assert max(checked_batches[second] for second in range(12, 190)) == 2


def test_events_are_not_checked_again_and_again_during_a_fault(service: Service, checked_batches: Counter[float]) -> None:
    service.work(20)
    service.schedule.is_idle = False
    service.work(15)
    service.schedule.is_idle = True
    service.work(8)
    assert {checked_batches[second] for second in range(22, 35)} == {1}


def test_failed_batch_is_kept_until_its_retry_shows_a_duplicate(service: Service) -> None:
    audit = Partition("audit", 0)
    service.work(20)
    service.run.send(time.time(), "a", partition=audit, connection=8, responds=False)
    service.work(1)
    service.run.send(time.time(), "b", partition=audit, connection=9)
    service.work(30)
    service.run.send(time.time(), "a", partition=audit, connection=9)
    service.work(10)
    assert [note.split(":")[0] for note in service.notes] == ["SUSPECTED duplicated-by-retry"]


def test_batch_that_fails_after_its_retry_is_not_awaited(service: Service, checked_batches: Counter[float]) -> None:
    """A paused broker reads and rejects the first attempt only when it resumes."""
    audit = Partition("audit", 0)
    service.watch.course.trial_began_s.append(time.time())
    service.work(4)
    service.run.send(time.time(), "a", partition=audit, connection=9)
    service.work(1)
    service.run.send(time.time(), "a", partition=audit, connection=8, error=ErrorCode.NOT_LEADER_OR_FOLLOWER, stored=False)
    service.work(5)
    for _ in range(5):
        service.watch.course.trial_began_s.append(time.time())
        service.work(10)
    assert {checked_batches[second] for second in range(12, 50) if second % 10 > 1} == {1}


def test_requests_are_not_matched_with_old_faults_again(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    service.work(20)
    rule = Interference(nodes=frozenset([1]), api_key=ApiKey.METADATA, at_s=10, until_s=11)
    service.run.seen.faults.append(FaultSpan(kind="inject-error", text="", at_s=10, until_s=11, nodes=(1,), interferences=(rule,)))
    matched = []
    monkeypatch.setattr(blocks, "_blocks_of", lambda _, interference: matched.append(interference) or [])
    service.work(20)
    run_blocks = blocks.Blocks(service.run.seen)
    run_blocks.blocked_s(20, 30, instance=1, node_id=1)
    assert matched == []
    for _ in range(2):
        run_blocks.blocked_s(5, 30, instance=1, node_id=1)
    assert matched == [rule]


def test_open_transaction_is_kept_until_its_abort_shows_a_dirty_read(service: Service) -> None:
    service.work(20)
    offset = service.run.end_offset
    service.run.send(time.time(), "a", is_transactional=True, sequence=0)
    service.run.fetch(time.time(), offset, offset + 1)
    service.work(15)
    service.run.end_transaction(time.time(), commits=False, partition=ORDERS)
    service.work(10)
    assert "SUSPECTED aborted-records-delivered" in [note.split(":")[0] for note in service.notes]


def test_window_that_would_split_undecided_events_into_an_error_is_not_used(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    error = Suspected(findings=[Finding(kind=kinds.DUPLICATED, client=None, count=1, faults=[(None, 1)], example="")])
    monkeypatch.setattr(look, "suspect", lambda seen, *_: error if 0 < seen.complete_since_s < 50 else Suspected())
    service.schedule.is_idle = False
    service.work(130)
    assert (service.notes, service.captures.seen.complete_since_s >= 50) == ([], True)


def test_loss_is_suspected_before_the_following_trial_has_ended(service: Service) -> None:
    service.work(20)
    service.step(copies=0)
    service.work(1)
    service.watch.course.trial_began_s.append(time.time() + 0.5)
    service.work(5)
    assert [note.split(":")[0] for note in service.notes] == ["SUSPECTED input-lost"]


def test_previous_trial_and_baseline_are_kept(service: Service) -> None:
    service.watch.course.trial_began_s += [10, 41, 50]
    service.work(140)
    times_s = {send.at_s for send in service.captures.seen.sends}
    assert times_s >= {*range(1, 10), *range(41, 141)}
    assert 20 not in times_s


@pytest.mark.parametrize(("copies", "title"), [(0, "input-lost"), (2, "input-repeated")])
def test_late_error_is_suspected_once_and_not_withdrawn_when_it_is_forgotten(service: Service, copies: int, title: str) -> None:
    service.work(100)
    service.step(copies=copies)
    service.work(90)
    assert [note.split(":")[0] for note in service.notes] == [f"SUSPECTED {title}"]
    assert not service.suspicions.current.findings
    service.suspicions.look_at_whole_run()
    assert [finding.kind.title for finding in service.suspicions.current.findings] == [title]


def test_fail_fast_keeps_the_evidence_until_the_output_arrives(service: Service) -> None:
    service.suspicions.keeps_evidence = True
    service.work(20)
    late = service.step(copies=0)
    service.work(90)
    assert service.suspicions.current.lost_ids == [late.id]
    write(service.run, time.time(), late.id)
    service.work(4)
    assert service.notes[1:] == ["no longer suspected: input-lost"]


def test_catch_up_awaits_exactly_the_forgotten_loss(service: Service) -> None:
    service.work(20)
    lost = service.step(copies=0)
    service.work(90)
    service.watch.recall()
    service.flow.refresh()
    with service.watch.now() as seen:
        assert [fed.id for fed in service.flow.awaited(seen, Logs(seen))] == [lost.id]


def test_old_transaction_stays_open_and_completes_its_input_when_it_commits(service: Service) -> None:
    service.work(20)
    fed = service.step(is_transactional=True, sequence=0)
    service.run.seen.processes += [Process(instance=1, at_s=0, until_s=21.5, end=End.KILLED), Process(instance=1, at_s=22)]
    service.work(110)
    with service.watch.now() as seen:
        seen.transaction_timeouts_s["app"] = 900
        assert seen.complete_since_s > 22
        assert has_open_transaction(seen, time.time())
    assert service.flow.completed_s(fed) is None
    service.run.end_transaction(time.time(), commits=True)
    service.step()
    assert service.flow.completed_s(fed) == 21


@pytest.mark.parametrize("is_in_window", [False, True], ids=["new events", "window"])
def test_error_counts_only_if_the_new_events_and_the_window_both_show_it(
    service: Service, monkeypatch: pytest.MonkeyPatch, is_in_window: bool
) -> None:
    error = Suspected(findings=[Finding(kind=kinds.DUPLICATED, client=None, count=1, faults=[(None, 1)], example="")])
    service.work(30)
    monkeypatch.setattr(look, "suspect", lambda seen, *_: error if (len(seen.sends) > 20) == is_in_window else Suspected())
    service.work(80)
    assert service.notes == []


def test_poll_does_not_wait_for_a_look(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.undo()
    poll_has_returned = threading.Event()
    look_has_ended = threading.Event()

    def slow_suspect(*_) -> Suspected:
        poll_has_returned.wait(10)
        look_has_ended.set()
        return Suspected()

    monkeypatch.setattr(look, "suspect", slow_suspect)
    service.work(20)
    assert not look_has_ended.is_set()
    poll_has_returned.set()
    assert look_has_ended.wait(10)


def test_recovered_faults_are_described_once(monkeypatch: pytest.MonkeyPatch) -> None:
    records = [SimpleNamespace(began_s=time.time() - 1, recovered_s=time.time()), SimpleNamespace(began_s=time.time(), recovered_s=None)]
    described = []

    def describe(record, _trial):
        described.append(record)
        return SimpleNamespace(at_s=record.began_s)

    monkeypatch.setattr(schedule, "Nemesis", lambda **_: SimpleNamespace(records=records))
    monkeypatch.setattr(schedule, "_span_of", describe)
    faults = schedule.FaultSchedule(None, {}, SimpleNamespace(course=Course()))
    assert faults.spans() == faults.spans()
    assert described == [*records, records[1]]


def test_pause_does_not_grow_with_the_work_that_it_lets_pile_up(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s = 0.0
    monkeypatch.setattr(throttle, "time", SimpleNamespace(monotonic=lambda: now_s, thread_time=lambda: now_s))
    looks = throttle.Throttle(max_pause_s=20)
    with looks.working():
        now_s += 5
    assert not looks.is_due
    now_s += 20
    assert looks.is_due


def test_refresh_in_the_middle_of_a_burst_drops_no_input() -> None:
    pace = Pace()
    pace.set_rate(400, limit=None)
    pace.refill(0)
    pace.take()
    pace.set_rate(400, limit=None)
    assert pace.is_due()


def test_analysis_of_many_lost_inputs_is_linear() -> None:
    def cost_of(count: int) -> int:
        run = Run()
        ids = [str(900_000_001 + number) for number in range(count)]
        for offset, record_id in enumerate(ids):
            run.feed(20, [record_id])
            run.fetch(20, offset, offset + 1)
        write(run, 21, ids[-1])
        run.commit(22, count)
        return lines_executed_by(lambda: verdict(run, fed=dict.fromkeys(ids, 20.0)))

    assert cost_of(600) < 4.4 * cost_of(150)


def test_check_of_many_dropped_records_is_linear() -> None:
    def cost_of(count: int) -> int:
        run = Run()
        for number in range(count):
            run.send(20, [f"dropped {number}"], key=b"k", error=6, stored=False)
            run.send(20, [f"stored {number}"], key=b"k")
        return lines_executed_by(lambda: list(check_order(run.seen, Logs(run.seen))))

    assert cost_of(400) < 4.4 * cost_of(100)

"""Tests when a fault of an instance recognizes the moment at which it is aimed, and when an instance is back at work."""

from __future__ import annotations

import contextlib
import threading
from unittest.mock import Mock

import pytest
import time_machine

from jepsen_like.application.activity import is_at_work
from jepsen_like.application.faults.aiming import Aim
from jepsen_like.application.faults.hits import Hits, due_in_start_s, may_still_come
from jepsen_like.application.faults.moments import COMMIT_KEYS, Moments
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import MemberAction, Process
from raftkafka.base.errors import ErrorCode
from raftkafka.faults.kinds import KINDS
from raftkafka.faults.parser import parse_fault
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import INVOICES, Run

MOMENTS = Moments(instance=1, began_s=20, since_s=21)


@pytest.mark.parametrize(
    ("at_s", "has_response", "has_come"), [(19, False, False), (20.5, True, False), (20.5, False, True), (22, False, True)]
)
def test_commit_counts_from_when_the_first_broker_holds_it_back(at_s: float, has_response: bool, has_come: bool) -> None:
    run = Run()
    run.request(at_s, ApiKey.OFFSET_COMMIT)
    if not has_response:
        run.seen.requests[-1].responded_s = None
    assert bool(MOMENTS.held_requests(run.seen, *COMMIT_KEYS)) is has_come


def test_graceful_stop_waits_for_records_after_a_new_commit() -> None:
    run = Run()
    assert MOMENTS.has_fetched_after_commit(run.seen)
    run.commit(19, 1)
    run.fetch(21.5, 1, 2)
    run.commit(22, 2)
    assert not MOMENTS.has_fetched_after_commit(run.seen)
    run.fetch(22.1, 2, 3)
    assert MOMENTS.has_fetched_after_commit(run.seen)


def test_outage_begins_with_the_first_rejected_batch_of_its_topic() -> None:
    run = Run()
    run.send(22, "a", partition=INVOICES)
    run.send(23, "b", error=ErrorCode.NOT_ENOUGH_REPLICAS, stored=False)
    assert MOMENTS.first_rejected_send(run.seen, "invoices") is None
    assert MOMENTS.first_rejected_send(run.seen, "orders") is MOMENTS.first_rejected_send(run.seen, None) is run.seen.sends[1]


def test_group_member_is_at_work_once_it_has_records_or_has_shown_that_it_gets_none() -> None:
    run = Run()
    run.join(1)
    run.fetch(10, 0, 1)
    process = Process(instance=1, at_s=20)
    run.join(40, generation=2)
    assert not is_at_work(run.seen, process, since_s=20, now_s=60)
    run.member(47, MemberAction.CONTINUE)
    assert is_at_work(run.seen, process, since_s=20, now_s=60)
    run.seen.measured = Measurements(start_s=30)
    assert not is_at_work(run.seen, process, since_s=20, now_s=60), "it may still be restoring its state"


def test_fault_waits_for_a_request_that_came_late_in_the_first_start() -> None:
    run = Run()
    run.request(1, ApiKey.METADATA)
    run.request(8, ApiKey.INIT_PRODUCER_ID)
    run.restart(20)
    assert due_in_start_s(run.seen, ApiKey.INIT_PRODUCER_ID, since_s=20) < 0, "a process that never connects must not block the run"
    run.request(30, ApiKey.METADATA)
    assert due_in_start_s(run.seen, ApiKey.INIT_PRODUCER_ID, since_s=20) == 44
    assert due_in_start_s(run.seen, ApiKey.LEAVE_GROUP, since_s=20) < 0
    assert due_in_start_s(run.seen, ApiKey.INIT_PRODUCER_ID, since_s=31) < 0


def test_instance_without_a_group_gets_its_measured_start_time_from_its_first_request() -> None:
    run = Run()
    run.seen.measured = Measurements(start_s=20)
    process = Process(instance=1, at_s=20)
    assert not is_at_work(run.seen, process, since_s=20, now_s=59)
    run.request(60, ApiKey.METADATA)
    assert [is_at_work(run.seen, process, since_s=20, now_s=now_s) for now_s in (85, 87)] == [False, True]
    run.send(70, "a")
    assert is_at_work(run.seen, process, since_s=20, now_s=71)


def test_start_is_not_over_while_a_process_moves_only_records_outside_its_regular_work() -> None:
    run = Run()
    run.send(1, ["status"], partition=INVOICES)
    for offset in range(20):
        run.fetch(2 + offset / 10, offset, offset + 1)
    process = Process(instance=1, at_s=20)
    run.send(22, ["status"], partition=INVOICES)
    assert not is_at_work(run.seen, process, since_s=20, now_s=23)
    assert may_still_come(run.seen, ApiKey.OFFSET_FETCH, disturbed_s=20, now_s=23)
    run.fetch(24, 20, 21)
    assert is_at_work(run.seen, process, since_s=20, now_s=25)
    assert not may_still_come(run.seen, ApiKey.OFFSET_FETCH, disturbed_s=20, now_s=25)


@pytest.mark.parametrize(("instance", "committed", "expected"), [(1, 2, True), (1, 9, False), (2, 2, False)])
def test_backlog_consists_of_the_uncommitted_records_that_the_instance_has_fetched(instance: int, committed: int, expected: bool) -> None:
    run = Run()
    run.fetch(1, 0, 9)
    run.commit(2, committed)
    assert Moments(instance=instance, began_s=3, since_s=3).holds_uncommitted_records(run.seen) is expected


@pytest.mark.parametrize(
    ("commit_times_s", "has_come"), [((1, 2, 3), True), ((1, 2, 3, 4, 60), True), ((1, 2), False), ((1, 31, 61), False)]
)
def test_missing_commit_counts_if_an_unmeasured_group_commits_often(
    monkeypatch: pytest.MonkeyPatch, commit_times_s: tuple[int, ...], has_come: bool
) -> None:
    run = Run()
    for offset, at_s in enumerate(commit_times_s):
        run.commit(at_s, offset)
    watch = Mock(now=lambda: contextlib.nullcontext(run.seen))
    watch.course.measured = Measurements(send_interval_s=0.1)
    aim = Aim(Mock(cancelled=threading.Event()), Mock(number=1), watch=watch, flow=None, held_ms=0)
    monkeypatch.setattr(aim, "_hold_back", lambda *_: Moments(instance=1, began_s=70, since_s=70))
    monkeypatch.setattr(aim, "_await", Mock(side_effect=[True, False]))  # A Produce request is held back, and no commit follows.
    assert aim.await_moment("commit") is has_come


def test_work_before_a_slow_kill_does_not_end_the_faults_of_the_start(monkeypatch: pytest.MonkeyPatch) -> None:
    run = Run()
    run.send(25, "a")  # The poll began at 20 s, and then got no CPU time.
    error = Mock(kind=KINDS["inject-error"])
    error.spec = parse_fault("inject-error all api=JoinGroup")
    schedule = Mock(step_count=0, active=[error, Mock(kind=KINDS["kill-instance"])])
    monkeypatch.setattr("jepsen_like.application.faults.hits.affected_count", lambda _: 0)
    with time_machine.travel(20, tick=False):
        hits = Hits([], schedule, Mock(now=lambda: contextlib.nullcontext(run.seen)), on_effect=Mock())
        hits.poll()
        error.ending.set.assert_not_called()
        schedule.active = [error]
        hits.poll()
        error.ending.set.assert_called()

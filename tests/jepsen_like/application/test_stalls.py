"""Tests the measurement of stalls, and the search for retry storms."""

from __future__ import annotations

import os
import time
import timeit
from pathlib import Path

import attrs
import pytest

from jepsen_like.application.checks.stalls import measure_stalls
from jepsen_like.application.observations import FaultSpan, MemberAction, Process
from jepsen_like.application.verdict import Criteria
from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.faults.conditions import CLIENTS, Conditions, ResponseRule
from raftkafka.cluster.faults.interference import updated_interferences
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run


def parts(run: Run) -> list[tuple[float, ...]]:
    """Returns each stall's time without a leader, time to notice, and other time."""
    return [tuple(round(x, 1) for x in (each.without_leader_s, each.to_notice_s, each.other_s)) for each in measure_stalls(run.seen)]


def producing() -> Run:
    run = Run()
    for second, value in enumerate("abc", 7):
        run.send(second, value)
    run.elect(12, 2)
    return run


def test_stall_is_split_at_the_election_and_at_the_first_request_to_the_new_leader() -> None:
    run = producing()
    run.send(15, "d", created_s=[10], error=ErrorCode.NOT_ENOUGH_REPLICAS, stored=False)
    run.send(16, "d", created_s=[10])
    assert parts(run) == [(2, 3, 1)]


@pytest.mark.parametrize(("instance", "expected"), [(1, (0, 1, 0)), (2, (2, 18, 0))])
def test_time_in_which_the_run_has_paused_the_client_is_not_a_stall(instance: int, expected: tuple[float, ...]) -> None:
    run = producing()
    run.seen.faults.append(FaultSpan(kind="pause-instance", text="pause", at_s=11, until_s=29, instance=instance))
    run.send(30, "d", created_s=[10])
    assert parts(run) == [expected]


def test_idle_producer_does_not_stall() -> None:
    run = producing()
    run.send(60, "d")
    assert parts(run) == [(0, 0, 0)]


@pytest.mark.parametrize(("next_created_s", "expected"), [(600, (2, 1, 0)), (14, (0, 586, 0))])
def test_late_acknowledgement_of_the_old_leader_ends_the_wait_of_its_batch(next_created_s: float, expected: tuple[float, ...]) -> None:
    run = Run()
    for second, value in enumerate("abc", 7):
        run.send(second, value)
    run.seen.sends[-1].responded_s = 13
    run.elect(12, 2)
    run.send(600, "d", created_s=[next_created_s])
    assert parts(run) == [expected]


@pytest.mark.parametrize(
    ("other_group", "was_reading", "longest"), [("g", False, (2, 8, 0)), ("audit", False, (2, 588, 0)), ("g", True, (2, 588, 0))]
)
def test_stall_of_a_consumer_ends_when_another_member_has_taken_over(
    other_group: str, was_reading: bool, longest: tuple[float, ...]
) -> None:
    run = Run()
    run.join(1)
    run.seen.member_events.append(attrs.evolve(run.seen.member_events[0], client="other", group=other_group))
    run.fetch(9.8, 0, 1)
    if was_reading:
        run.fetch(9.9, 0, 1, client="other")
    run.elect(12, 2)
    run.fetch(20, 1, 2, client="other")
    run.fetch(600, 2, 3)
    assert max(parts(run)) == longest


def test_copy_that_a_paused_broker_rejects_after_the_successful_retry_begins_no_wait() -> None:
    run = Run()
    for second, value in enumerate("abc", 7):
        run.send(second, value)
    run.send(9.5, "c", created_s=[9], error=ErrorCode.NOT_LEADER_OR_FOLLOWER, stored=False)
    run.elect(12, 2)
    run.send(600, "d")
    assert parts(run) == [(0, 0, 0)]


@pytest.mark.parametrize("ended", [None, "process", "transaction"])
@pytest.mark.parametrize("next_value", ["d", "e"])
def test_batch_waits_beyond_its_process_or_transaction_only_if_it_is_sent_again(ended: str | None, next_value: str) -> None:
    run = Run()
    run.send(9, "a")
    run.send(10, "d", sequence=0, is_transactional=True, responds=False, stored=False)
    run.elect(12, 2)
    run.send(600, next_value, sequence=0, is_transactional=True)
    if ended == "process":
        run.restart(20)
    elif ended == "transaction":
        run.seen.sends[-1].header = run.seen.sends[-1].header._replace(producer_epoch=9)
    [stall] = measure_stalls(run.seen)
    assert (stall.to_notice_s > 500) == (ended is None or next_value == "d")


def test_old_event_times_are_not_taken_for_waiting() -> None:
    run = Run()
    run.send(9, "a", created_s=[1])
    run.elect(12, 2)
    run.send(60, "b", created_s=[2])
    assert parts(run) == [(0, 0, 0)]


def test_stall_over_two_leader_changes_adds_up_the_time_without_a_leader() -> None:
    run = producing()
    run.elect(14, 3, lost_s=13)
    run.send(16, "d", created_s=[10])
    assert parts(run)[0] == (3, 3, 0)


def test_stall_over_two_faults_names_the_one_with_the_longer_outage() -> None:
    run = producing()
    run.seen.faults.append(FaultSpan(kind="pause", text="", at_s=20, until_s=30))
    run.elect(25, 3, lost_s=20)
    run.send(26, "d", created_s=[10])
    assert measure_stalls(run.seen)[0].fault == run.seen.faults[1]


def test_crash_of_the_application_is_not_the_cause_of_a_leader_change() -> None:
    run = producing()
    run.seen.faults[:] = [FaultSpan(kind="kill-instance", text="", at_s=10, until_s=15, instance=1)]
    run.send(16, "d", created_s=[10])
    assert measure_stalls(run.seen)[0].fault is None


def test_consumer_stalls_until_it_fetches_from_the_new_leader() -> None:
    run = Run()
    run.fetch(9.8, 0)
    run.elect(11, 2)
    run.fetch(25, 0)
    assert parts(run) == [(1, 14, 0)]
    assert run.found() == {"slow-to-notice": 1}
    assert [run.verdict(criteria=Criteria(max_outage_s=limit)).findings[0].label for limit in (14, 16)] == ["error", "warning"]


@pytest.mark.parametrize(("last_fetch_s", "leaves"), [(3, False), (9.8, True)])
def test_consumer_that_had_stopped_reading_does_not_stall(last_fetch_s: float, leaves: bool) -> None:
    run = Run()
    run.fetch(last_fetch_s, 0)
    if leaves:
        run.member(9.9, MemberAction.LEAVE)
    run.elect(11, 2)
    run.fetch(50, 0)
    assert parts(run) == []


@pytest.mark.parametrize(("is_alive", "expected"), [(True, [(1, 89, 0)]), (False, [])])
def test_consumer_that_never_resumes_stalls_until_the_end_unless_it_has_exited(is_alive: bool, expected: list[tuple[float, ...]]) -> None:
    run = Run()
    run.fetch(9.8, 0)
    run.elect(11, 2)
    if is_alive:
        run.request(90, ApiKey.HEARTBEAT)
    assert parts(run) == expected


@pytest.mark.parametrize(("took_s", "expected"), [(0.001, {"retry-storm": 1}), (0.5, {})], ids=["retries", "pipelined requests"])
def test_failures_are_a_storm_only_if_each_request_follows_a_failure(took_s: float, expected: dict[str, int]) -> None:
    run = Run()
    for number in range(150):
        run.request(11 + number * 0.002, ApiKey.PRODUCE, error=ErrorCode.NOT_LEADER_OR_FOLLOWER, took_s=took_s)
    assert run.found() == expected


@pytest.mark.parametrize(("at_s", "expected"), [(11, {"retry-storm": 1}), (30, {})])
def test_many_connections_are_a_storm_only_during_a_fault(at_s: float, expected: dict[str, int]) -> None:
    run = Run()
    run.request(1, ApiKey.PRODUCE)
    for number in range(150):
        run.request(at_s + number * 0.002, ApiKey.API_VERSIONS, connection=100 + number)
    assert run.found() == expected


def test_consumer_that_a_former_leader_serves_has_not_stalled() -> None:
    run = Run()
    run.fetch(9.8, 0)
    former = run.seen.positions[0].connection
    run.elect(11, 2, lost_s=11)
    for second in range(12, 40):
        run.fetch(second, second - 12, second - 11)
        run.seen.positions[-1].connection = former
    assert parts(run) == [(0, 1, 0)]


def rejecting(**fields: object) -> Conditions:
    return Conditions(rules={1: ResponseRule(nodes=frozenset([2]), fields={"api_key": ApiKey.METADATA, **fields})})


def blocked_until_32_s(conditions: Conditions) -> Run:
    run = producing()
    interferences = updated_interferences(updated_interferences((), conditions, now_s=11), Conditions(), now_s=32)
    run.seen.faults.append(attrs.evolve(run.fault, kind="inject-error", at_s=11, until_s=33, interferences=interferences))
    return run


@pytest.mark.parametrize(
    ("conditions", "to_notice_s"),
    [
        (rejecting(), 3),
        (rejecting(times=2), 21),
        (rejecting(skip=2), 5),
        (rejecting(late_ms=500), 20.5),
        (rejecting(client_id="other"), 22),
        (rejecting(api_key=ApiKey.END_TXN), 22),
        (Conditions(cuts=frozenset([(CLIENTS, 2)])), 2),
        (Conditions(cuts=frozenset([(CLIENTS, 3)])), 22),
    ],
)
def test_only_time_in_which_the_run_blocked_the_client_is_excused(conditions: Conditions, to_notice_s: float) -> None:
    run = blocked_until_32_s(conditions)
    for at_s in (13, 14, 15):
        run.request(at_s, ApiKey.METADATA)
    run.send(34, "d", created_s=[10])
    assert parts(run) == [(2, to_notice_s, 22 - to_notice_s)]
    assert bool(run.verdict(criteria=Criteria(max_outage_s=10)).findings) == (to_notice_s > 10)


@pytest.mark.parametrize(("conditions", "is_storm"), [(rejecting(), False), (Conditions(), True)])
def test_lookups_that_the_run_provokes_are_no_storm(conditions: Conditions, is_storm: bool) -> None:
    run = blocked_until_32_s(conditions)
    for number in range(200):
        run.request(20 + number / 1000, ApiKey.METADATA)
    assert ("retry-storm" in run.found()) == is_storm


def test_rejections_of_an_api_that_is_not_recorded_are_excused_until_the_last_one(tmp_path: Path) -> None:
    counter = tmp_path / "counter"
    counter.write_bytes(b"...")
    os.utime(counter, (30, 30))
    run = blocked_until_32_s(rejecting(api_key=ApiKey.OFFSET_FOR_LEADER_EPOCH, tally=str(counter)))
    run.send(34, "d", created_s=[10])
    assert parts(run) == [(2, 4, 18)]


def test_cost_is_linear_in_the_length_of_a_run() -> None:
    def cpu_s(change_count: int) -> float:
        run = Run()
        run.seen.end_s = change_count + 2
        for second in range(1, change_count + 1):
            run.elect(second, 1 + second % 3, lost_s=second, epochs=[(0, 0)])
            run.send(second + 0.1, "a")
            run.fetch(second + 0.2, second - 1, second)
        return min(timeit.repeat(lambda: measure_stalls(run.seen), timer=time.process_time, number=1, repeat=3))

    assert cpu_s(1000) < 40 * cpu_s(100)


@pytest.mark.parametrize(("is_taken_over", "expected_s"), [(False, [200]), (True, [])])
def test_consumer_that_was_paused_during_the_leader_change_stalls_from_its_return(is_taken_over: bool, expected_s: list[float]) -> None:
    run = Run()
    run.join(0.5)
    run.fetch(0.9, 0)
    run.seen.processes = [Process(instance=1, at_s=0, pauses=[(1, 20)])]
    run.seen.faults.append(FaultSpan(kind="pause-instance", text="pause", at_s=1, until_s=20, instance=1))
    if is_taken_over:
        run.join(9, client="other")
        run.fetch(9.8, 0, client="other")
    run.elect(11, 2)
    run.fetch(220, 0)
    assert [stall.to_notice_s for stall in measure_stalls(run.seen) if stall.client == "app"] == expected_s


def test_paused_consumer_does_not_stall_in_a_partition_that_another_member_has_taken_over_for_good() -> None:
    run = Run()
    run.join(0.5)
    run.fetch(0.9, 0)
    run.seen.processes = [Process(instance=1, at_s=0, pauses=[(1, 20)])]
    run.seen.faults.append(FaultSpan(kind="pause-instance", text="pause", at_s=1, until_s=20, instance=1))
    run.elect(11, 2)
    run.join(12, client="other")
    run.fetch(13, 0, client="other")
    run.fetch(20.1, 0, error=ErrorCode.NOT_LEADER_OR_FOLLOWER)
    run.fetch(99, 0, error=ErrorCode.NOT_LEADER_OR_FOLLOWER)
    assert measure_stalls(run.seen) == []

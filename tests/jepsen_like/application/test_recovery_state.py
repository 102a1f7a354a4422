"""Tests the decision between recovered, still waiting, not recovered and not measured."""

from __future__ import annotations

import math
from random import Random

import attrs
import pytest

from jepsen_like.application.checks.pauses import Pause
from jepsen_like.application.checks.recoveries import Recovery, check_recoveries
from jepsen_like.application.checks.recovery_state import InputState, Obstacle, Unmeasured, Wait, Waiting, needs_reading, recovery_at
from jepsen_like.application.checks.rejections import usual_rejections
from jepsen_like.application.checks.resumption import regular_work_of
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Process
from jepsen_like.application.verdict import Ending
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import INVOICES, Run, working
from tests.jepsen_like.application.test_recovery import FAILOVER_S, copying

PAST_THE_LIMIT_S = 440


def state_after(waited_s: float, run: Run, inputs: InputState | None = None, **wait):
    work = regular_work_of(run.seen)
    return recovery_at(run.seen, work, inputs, Wait(fault_s=10, **wait), since_s=FAILOVER_S, now_s=FAILOVER_S + waited_s)


def silent() -> Run:
    run = copying()
    run.feed(FAILOVER_S + 0.1, "b")
    return run


def without_commits() -> Run:
    run = silent()
    run.fetch(13, 2, 3)
    run.send(13, "b", partition=INVOICES)
    return run


def recovered() -> Run:
    run = without_commits()
    run.commit(15.1, 3)
    return run


def inputs_for(seconds: int, is_rejected=lambda number: False) -> list[FedInput]:
    """Returns 40 inputs per second from the failover on."""
    times_s = (FAILOVER_S + (number + 1) / 40 for number in range(40 * seconds))
    return [FedInput(id=str(number), sent_s=at_s, accepted_s=None if is_rejected(number) else at_s) for number, at_s in enumerate(times_s)]


def test_recovery_has_the_time_of_the_slowest_work() -> None:
    recovery = state_after(9, recovered())
    assert (recovery.has_resumed, recovery.took_s, recovery.slowest_activity) == (True, pytest.approx(3), "commit orders-0 for group g")


@pytest.mark.parametrize("follows_failover", [True, False])
def test_missing_part_of_the_work_gets_the_whole_limit(follows_failover: bool) -> None:
    assert isinstance(state_after(400, without_commits(), follows_failover=follows_failover), Waiting)
    assert not state_after(PAST_THE_LIMIT_S, without_commits(), follows_failover=follows_failover).has_resumed


def test_rare_commits_are_awaited_only_on_request() -> None:
    run = without_commits()
    run.seen.measured = Measurements(commit_interval_s=60)
    assert state_after(5, run).has_resumed
    assert isinstance(state_after(5, run, needs_commits=True), Waiting)


def test_undated_output_proves_neither_a_recovery_nor_an_outage() -> None:
    fed = [attrs.evolve(each, sent_s=FAILOVER_S - 1) for each in inputs_for(1)]
    printed_s = {each.id: FAILOVER_S + 13 for each in fed}
    dated = InputState(fed=fed, output_s=printed_s, has_output_command=True)
    undated = attrs.evolve(dated, last_absent_s=dict.fromkeys(printed_s, FAILOVER_S - 1))
    assert state_after(14, recovered(), dated, limit_s=5).has_resumed
    assert isinstance(state_after(14, recovered(), undated, limit_s=5), Waiting)
    assert not state_after(27, recovered(), undated, limit_s=5).has_resumed
    assert not state_after(14, without_commits(), undated, limit_s=5).has_resumed

    pause = Pause(idle_s=0, is_output_due=True, members=frozenset())
    lacks_the_last = attrs.evolve(undated, output_s=printed_s | {fed[-1].id: None})
    assert not state_after(14, recovered(), lacks_the_last, limit_s=5, pause=pause).has_resumed


@pytest.mark.parametrize(
    ("make_run", "waited_s", "is_needed"), [(without_commits, 9, False), (recovered, 9, True), (without_commits, PAST_THE_LIMIT_S, True)]
)
def test_output_command_is_hurried_only_if_its_result_can_end_the_wait(make_run, waited_s: float, is_needed: bool) -> None:
    seen = make_run().seen
    inputs = InputState(fed=inputs_for(2), output_s={}, has_output_command=True, read_s=5)
    now_s = FAILOVER_S + waited_s
    assert needs_reading(seen, regular_work_of(seen), inputs, Wait(fault_s=10), since_s=FAILOVER_S, now_s=now_s) == is_needed


def test_max_outage_ends_the_wait_with_its_own_error() -> None:
    assert isinstance(state_after(9, silent(), limit_s=10), Waiting)
    stall = state_after(13, silent(), limit_s=10)
    assert [error.kind.name for error in working().verdict(Ending(recoveries=[stall])).errors] == ["outage-too-long"]


def test_max_outage_leaves_time_for_a_start_for_rare_inputs_and_for_a_slow_output_command() -> None:
    assert isinstance(state_after(13, without_commits(), limit_s=10, follows_failover=False), Waiting)
    assert isinstance(state_after(13, silent(), InputState(fed=inputs_for(1), per_s=1), limit_s=10), Waiting)
    unread = InputState(fed=inputs_for(1), output_s={}, read_s=FAILOVER_S)
    assert isinstance(state_after(13, recovered(), unread, limit_s=10), Waiting)


def test_slow_output_command_does_not_extend_the_limit_for_a_missing_commit() -> None:
    unread = InputState(fed=inputs_for(1), output_s={}, read_s=FAILOVER_S)
    assert not state_after(13, without_commits(), unread, limit_s=10).has_resumed


def test_output_stall_lasts_until_the_last_reading_that_lacked_the_output() -> None:
    fed = inputs_for(1)
    printed_s = {each.id: FAILOVER_S + 35 for each in fed}
    inputs = InputState(fed=fed, output_s=printed_s, has_output_command=True, last_absent_s=dict.fromkeys(printed_s, FAILOVER_S + 28))
    assert state_after(36, recovered(), inputs).took_s == pytest.approx(28)


@pytest.mark.parametrize(
    ("inputs", "waited_s", "obstacle"),
    [
        (InputState(fed=[], has_ended=True), 3, Obstacle.INPUT_ENDED),
        (InputState(fed=[], is_running_low=True), 3, Obstacle.FEW_INPUTS),
        (InputState(fed=[], is_output_failing=True), PAST_THE_LIMIT_S, Obstacle.OUTPUT_UNREADABLE),
        (InputState(fed=inputs_for(1)), PAST_THE_LIMIT_S, Obstacle.NO_INPUT_ACCEPTED),
    ],
)
def test_application_is_not_blamed_for_its_input_or_output_command(inputs: InputState, waited_s: float, obstacle: Obstacle) -> None:
    assert state_after(waited_s, without_commits(), inputs) == Unmeasured(obstacle)


def test_application_is_not_blamed_for_missing_replicas() -> None:
    run = without_commits()
    run.send(30, "c", error=ErrorCode.NOT_ENOUGH_REPLICAS, stored=False)
    assert state_after(20, run) == Unmeasured(Obstacle.FEW_REPLICAS)


def test_producer_that_makes_no_attempt_may_have_finished() -> None:
    assert state_after(PAST_THE_LIMIT_S, copying()) == Unmeasured(Obstacle.NO_ATTEMPT, has_worked=False)


def test_silence_ends_the_wait_early_only_without_a_failover() -> None:
    assert state_after(50, silent(), follows_failover=False) == Unmeasured(Obstacle.NO_WORK, has_worked=False)
    assert isinstance(state_after(50, silent()), Waiting)


@pytest.mark.parametrize(("waited_s", "wait"), [(50, {"limit_s": 5}), (PAST_THE_LIMIT_S, {"is_stall_allowed": True})])
def test_silence_after_a_kill_is_a_stall_that_the_user_can_limit_or_allow(waited_s: float, wait) -> None:
    assert not state_after(waited_s, silent(), follows_failover=False, **wait).has_resumed


def test_next_trial_waits_for_an_instance_that_is_starting() -> None:
    run = recovered()
    run.seen.processes += [Process(instance=1, at_s=0), Process(instance=2, at_s=FAILOVER_S)]
    assert isinstance(state_after(5, run), Waiting)
    assert state_after(50, run).has_resumed


def gateway_state(without_faults, after_the_fault) -> Recovery:
    usual = usual_rejections(inputs_for(5, without_faults))
    return state_after(PAST_THE_LIMIT_S, recovered(), InputState(fed=inputs_for(PAST_THE_LIMIT_S, after_the_fault), usual_rejections=usual))


def every(period: int):
    return lambda number: number % period == 0


def at_random(share: float, seed: int = 1):
    rng = Random(seed)
    return lambda number: rng.random() < share


@pytest.mark.parametrize(
    ("without_faults", "after_the_fault"),
    [(at_random(0), every(3)), (at_random(0), every(50)), (at_random(0), at_random(0.15)), (every(10), every(3))],
)
def test_service_that_rejects_more_inputs_than_before_has_not_recovered(without_faults, after_the_fault) -> None:
    stall = gateway_state(without_faults, after_the_fault)
    assert (stall.has_resumed, stall.slowest_activity) == (False, "stop rejecting some of its inputs")


@pytest.mark.parametrize(
    ("without_faults", "after_the_fault"),
    [
        (every(3), every(3)),
        (at_random(0.2), at_random(0.2, seed=2)),
        (at_random(0), every(500)),
        (at_random(0), lambda number: number < 99),
    ],
)
def test_usual_rare_and_passing_rejections_are_no_stall(without_faults, after_the_fault) -> None:
    assert gateway_state(without_faults, after_the_fault).took_s < 10


@pytest.mark.parametrize(
    ("return_took_s", "after_return_s", "text"),
    [(3, 0.3, "resumed as soon as node 1 had returned"), (18, 0.3, "may not be the reason"), (3, math.inf, "was still stalled")],
)
def test_stall_says_whether_the_return_of_the_broker_ended_it(return_took_s: float, after_return_s: float, text: str) -> None:
    stall = attrs.evolve(
        state_after(PAST_THE_LIMIT_S, silent(), absent_nodes=(1,)), after_return_s=after_return_s, return_took_s=return_took_s
    )
    [error] = working().verdict(Ending(recoveries=[stall])).errors
    assert text in error.example


@pytest.mark.parametrize(
    ("failed_s", "retried_s", "is_named"),
    [(14, 900, True), (14, 15, False), (PAST_THE_LIMIT_S, 900, False)],
    ids=["abandoned", "retried", "recent"],
)
def test_stall_names_a_failed_request_that_was_not_retried(failed_s: float, retried_s: float, is_named: bool) -> None:
    run = silent()
    stall = state_after(PAST_THE_LIMIT_S, run)
    run.request(failed_s, ApiKey.OFFSET_FETCH, error=ErrorCode.NOT_COORDINATOR)
    run.request(failed_s + 0.5, ApiKey.LEAVE_GROUP, error=ErrorCode.NOT_COORDINATOR)
    run.request(retried_s, ApiKey.OFFSET_FETCH)
    [incident] = check_recoveries(run.seen, [stall])
    assert ("the OffsetFetch request of app got the retriable error NOT_COORDINATOR" in incident.example) == is_named


@pytest.mark.parametrize("is_fault_held", [True, False])
def test_stall_in_a_pause_names_everything_that_changed_before_it_ended(is_fault_held: bool) -> None:
    stall = attrs.evolve(state_after(PAST_THE_LIMIT_S, silent()), after_return_s=0.3, is_in_pause=True, is_fault_held=is_fault_held)
    [incident] = check_recoveries(silent().seen, [stall])
    assert ("the fault had ended and the input had continued" in incident.example) == is_fault_held

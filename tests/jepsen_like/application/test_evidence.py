"""Tests that a run passes only with evidence, and that it finds the clients that have not resumed."""

from __future__ import annotations

import attrs
import pytest

from jepsen_like.application.checks.progress import GroupLag, silent_consumers, silent_producers
from jepsen_like.application.checks.recovery_state import Obstacle
from jepsen_like.application.logs import Logs
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Client, End, MemberAction, Partition, Process
from jepsen_like.application.selection import Allowance
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from jepsen_like.application.verdict import Criteria, Ending, Result
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run, working


def reason(run: Run) -> str:
    verdict = run.verdict()
    assert verdict.result is Result.UNKNOWN
    return verdict.reason


def test_client_that_works_through_a_fault_passes() -> None:
    run = working()
    assert (run.verdict().result, run.verdict().faults) == (Result.PASSED, {run.fault: ["app"]})


def test_moment_that_a_fault_missed_is_not_tested() -> None:
    run = working()
    run.seen.faults[:] = [attrs.evolve(run.fault, instance=1, missed="during a rebalance")]
    assert any("during a rebalance" in each for each in run.verdict().untested)


@pytest.mark.parametrize(
    ("stopped_s", "instance", "end", "is_tested"),
    [(20.15, 1, End.STOPPED, True), (20.5, 1, End.STOPPED, False), (20.15, 2, End.STOPPED, False), (20.15, 1, End.KILLED, False)],
)
def test_shutdown_is_tested_only_with_records_after_the_last_commit(stopped_s: float, instance: int, end: End, is_tested: bool) -> None:
    run = consuming(fetches_until_s=100)
    run.seen.processes.append(Process(instance=instance, at_s=0, until_s=stopped_s, end=end, exit_code=0))
    assert any("graceful shutdown" in each for each in run.verdict().untested) is not is_tested


def test_application_without_records_is_unknown() -> None:
    silent, idle = Run(), Run()
    silent.request(20, ApiKey.METADATA)
    for at_s in (9.5, 12, 20):
        idle.fetch(at_s, 0)
    assert "No client produced or fetched" in reason(silent)
    assert "received no record" in reason(idle)
    producing = working()
    producing.join(21)
    assert "received no record" in reason(producing)


@pytest.mark.parametrize(
    ("times", "text"),
    [((1, 2), "before the first fault"), ((9.5, 12), "during and after"), ((9.5, 20), "during and after"), ((12, 20), "before,")],
)
def test_records_must_move_before_during_and_after_a_fault(times: tuple[float, ...], text: str) -> None:
    run = Run()
    for at_s, value in zip(times, "ab", strict=True):
        run.send(at_s, value)
    assert text in reason(run)
    assert run.verdict(criteria=Criteria(needs_faults=False)).result is Result.PASSED


def test_fault_must_affect_a_client() -> None:
    run = working()
    run.seen.faults[:] = [attrs.evolve(run.fault, nodes=(2,))]
    assert "No fault affected" in reason(run)
    run.seen.requests[1].error = ErrorCode.NOT_ENOUGH_REPLICAS
    assert run.verdict().result is Result.PASSED


def test_skipped_faults_and_missing_captures_are_not_blamed_on_the_application() -> None:
    skipped, unrecorded = working(), working()
    skipped.seen.faults.clear()
    skipped.seen.skipped_faults.append("kill group-coordinator: there is no group yet.")
    unrecorded.seen.gaps.append("Node 1 stopped recording.")
    assert "each one was skipped" in reason(skipped)
    assert "stopped recording" in reason(unrecorded)


def consuming(*, fetches_until_s: float, commits_until_s: float = 100, beats_until_s: float = 100) -> Run:
    """One record arrives each second. The cluster has healed at 15 s."""
    run = Run()
    run.seen.healed_s = 15
    run.seen.measured = Measurements(commit_interval_s=1)
    run.join(0.5)
    for second in range(1, 100):
        run.feed(second, "a")
        if second <= fetches_until_s:
            run.fetch(second + 0.1, second - 1, second)
        if second <= min(commits_until_s, fetches_until_s):
            run.commit(second + 0.2, second)
        if second <= beats_until_s:
            run.member(second + 0.3, MemberAction.CONTINUE, "m1")
    return run


@pytest.mark.parametrize(
    ("limits", "text", "lag"),
    [
        ({"fetches_until_s": 11, "beats_until_s": 11}, "last request as a consumer", (88, 88)),
        ({"fetches_until_s": 11}, "has not fetched orders-0 beyond offset 11", (88, 88)),
        ({"fetches_until_s": 100, "commits_until_s": 11}, "has not committed orders-0 beyond offset 11", (88, 0)),
    ],
)
def test_consumer_that_does_not_resume_is_an_error(limits: dict[str, float], text: str, lag: tuple[int, int]) -> None:
    run = consuming(**limits)
    verdict = run.verdict()
    (finding,) = verdict.findings
    assert (finding.kind.name, finding.faults[0][0], text in finding.example) == ("stopped-working", run.fault, True), finding
    assert verdict.lags == [GroupLag(group="g", topic="orders", uncommitted=lag[0], unfetched=lag[1])]


def test_consumer_that_resumes_or_had_finished_is_no_error() -> None:
    assert consuming(fetches_until_s=100).verdict().result is Result.PASSED
    assert consuming(fetches_until_s=5, beats_until_s=5).found() == {}


def test_silence_that_is_too_short_to_judge_is_unknown() -> None:
    run = consuming(fetches_until_s=17, beats_until_s=100)
    run.seen.healed_s, run.seen.end_s = 20, 30
    run.seen.member_events[:] = [each for each in run.seen.member_events if each.at_s < 18]
    run.seen.requests[:] = [each for each in run.seen.requests if each.at_s < 18]
    assert "had not resumed when --catch-up was over" in reason(run)


@pytest.mark.parametrize(("last_s", "result"), [(18, Result.UNKNOWN), (100, Result.PASSED)])
def test_exit_code_0_passes_only_if_the_input_was_read(last_s: float, result: Result) -> None:
    run = consuming(fetches_until_s=last_s, beats_until_s=last_s)
    run.seen.processes.append(Process(instance=1, at_s=0, until_s=100, end=End.EXITED, exit_code=0))
    assert run.verdict().result is result


@pytest.mark.parametrize(("responds", "expected"), [(True, {}), (False, {"stopped-working": 1})])
def test_producer_has_finished_only_if_its_last_attempt_succeeded(responds: bool, expected: dict[str, int]) -> None:
    run = Run()
    run.seen.healed_s = 15
    run.send(9, "a")
    run.send(11, "b", responds=responds)
    assert run.found() == expected


def test_consumer_that_is_replaced_under_a_new_client_id_has_not_stopped() -> None:
    run = consuming(fetches_until_s=11, beats_until_s=11)
    run.join(13, resumes_at=11, generation=2, client="app-2")
    run.fetch(99.5, 11, 99, client="app-2")
    run.commit(99.6, 99, client="app-2")
    assert run.found() == {}


@pytest.mark.parametrize("is_consumer", [True, False])
@pytest.mark.parametrize(
    ("seconds_by_client", "stopped"),
    [
        pytest.param({"a": [*range(1, 12), *range(30, 100)], "b": range(12, 30)}, [], id="an earlier id returns"),
        pytest.param({"a": [*range(1, 12), 30], "b": range(12, 100)}, [], id="a paused broker reads a late request"),
        pytest.param({"a": range(1, 100), "b": range(1, 30)}, ["b"], id="one of two clients stops"),
        pytest.param({"a": [*range(1, 12), *range(30, 35)], "b": range(12, 30)}, ["a"], id="the replacement stops too"),
    ],
)
def test_client_has_stopped_only_if_none_took_its_place(is_consumer: bool, seconds_by_client: dict, stopped: list[str]) -> None:
    run = Run()
    run.seen.healed_s = 40
    for second, client in sorted((second, client) for client, seconds in seconds_by_client.items() for second in seconds):
        if is_consumer:
            run.feed(second, "x")
            run.member(second, MemberAction.CONTINUE, client=client)
            run.fetch(second, run.end_offset - 1, run.end_offset, client=client)
        else:
            run.send(second, "x", client=client, responds=second < max(seconds_by_client[client]))
    run.feed(99.5, "x")
    logs = Logs(run.seen)
    backlogs = silent_consumers(run.seen, logs, []) if is_consumer else silent_producers(run.seen, logs)
    assert [backlog.client for backlog in backlogs] == stopped


def test_producer_that_is_replaced_under_a_new_client_id_has_not_stopped() -> None:
    run = Run()
    run.seen.healed_s = 15
    run.send(9, "a")
    run.send(11, "b", responds=False, stored=False)
    run.send(20, "b", client="app-2")
    assert run.found() == {}


@pytest.mark.parametrize(("shares_id", "expected"), [(True, {}), (False, {"stopped-working": 1})])
def test_producer_whose_transactional_id_has_moved_to_another_instance_has_not_stopped(shares_id: bool, expected: dict[str, int]) -> None:
    run = Run()
    run.seen.healed_s = 15
    run.seen.clients["other"] = Client("app", 2)
    for at_s, client in ((1, "other"), (9, "app")):
        run.send(at_s, [str(at_s)], client=client, sequence=0, is_transactional=True)
    run.send(11, "b", sequence=1, is_transactional=True, error=ErrorCode.INVALID_PRODUCER_EPOCH, stored=False)
    run.send(20, "c", client="other", sequence=0 if shares_id else -1, is_transactional=shares_id)
    assert run.found() == expected


@pytest.mark.parametrize(("error", "is_tested"), [(ErrorCode.NOT_ENOUGH_REPLICAS, False), (ErrorCode.UNKNOWN_SERVER_ERROR, True)])
def test_retriable_errors_do_not_test_the_handling_of_a_failed_send(error: int, is_tested: bool) -> None:
    run = working()
    run.send(21, "d", error=error, stored=False)
    run.send(22, "d")
    assert any("not retriable" in each for each in run.verdict().untested) is not is_tested


def test_lag_that_has_not_advanced_since_the_faults_never_passes() -> None:
    run = consuming(fetches_until_s=17)
    run.seen.healed_s = 80
    assert "had not resumed" in reason(run)


@pytest.mark.parametrize(("busy_until_s", "result"), [(40, Result.FAILED), (99, Result.UNKNOWN)])
@pytest.mark.parametrize("sign", ["commit", "output"])
def test_consumer_that_works_off_other_records_has_not_stopped(sign: str, busy_until_s: int, result: Result) -> None:
    run, other = consuming(fetches_until_s=11), Partition("orders", 1)
    if sign == "output":
        run.seen.output_grew_s = busy_until_s
    else:
        run.seen.leaderships.insert(0, attrs.evolve(run.leader, partition=other))
        run.send(9, ["x"] * 100, partition=other)
        run.fetch(12, 0, 100)
        run.seen.positions[-1].partition = other
        run.seen.deliveries[-1] = attrs.evolve(run.seen.deliveries[-1], partition=other)
        for second in range(13, busy_until_s):
            run.commit(second, second)
            run.seen.commits[-1] = attrs.evolve(run.seen.commits[-1], partition=other)
        run.seen.requests.sort(key=lambda each: each.at_s)
    assert run.verdict().result is result


def test_input_partition_that_nobody_fetches_is_an_error() -> None:
    run = consuming(fetches_until_s=100)
    run.seen.inputs.append(attrs.evolve(run.seen.inputs[0], partition=Partition("orders", 1)))
    assert run.found() == {"stopped-working": 1}


def test_share_consumer_that_acquires_nothing_more_is_an_error() -> None:
    run = consuming(fetches_until_s=11, commits_until_s=0)
    run.seen.positions.clear()
    run.seen.deliveries[:] = [attrs.evolve(each, share_group="g") for each in run.seen.deliveries]
    assert (run.found(), run.verdict().lags[0].unfetched) == ({"stopped-working": 1}, 88)


@pytest.mark.parametrize(
    ("error", "exited_s", "expected"),
    [(0, 9, {}), (ErrorCode.PRODUCER_FENCED, 12, {}), (ErrorCode.NOT_ENOUGH_REPLICAS, 12, {"application-crashed": 1})],
)
def test_only_the_pause_itself_excuses_the_exit_of_a_zombie(error: int, exited_s: float, expected: dict[str, int]) -> None:
    run = Run()
    run.request(exited_s - 0.5, ApiKey.PRODUCE, error=error)
    run.seen.processes.append(Process(instance=1, at_s=0, until_s=exited_s, end=End.EXITED, exit_code=1, pauses=[(2, 8)]))
    assert run.found() == expected


@pytest.mark.parametrize(
    ("error", "recovers", "is_restarted", "has_crashed"),
    [
        (ErrorCode.UNKNOWN_SERVER_ERROR, False, True, False),
        (ErrorCode.UNKNOWN_SERVER_ERROR, True, True, True),
        (ErrorCode.UNKNOWN_SERVER_ERROR, False, False, True),
        (ErrorCode.NOT_ENOUGH_REPLICAS, False, True, True),
    ],
)
def test_application_may_exit_when_the_run_forces_an_abort(error: int, recovers: bool, is_restarted: bool, has_crashed: bool) -> None:
    run = Run()
    run.send(11, "a", sequence=0, is_transactional=True, error=error, stored=False)
    if recovers:
        run.send(12, "a", sequence=0, is_transactional=True)
    run.seen.processes.append(Process(instance=1, at_s=0, until_s=14, end=End.EXITED, exit_code=1))
    if is_restarted:
        run.seen.processes.append(Process(instance=1, at_s=15))
    assert ("application-crashed" in run.found()) == has_crashed


@pytest.mark.parametrize("is_verified", [False, True])
def test_run_with_a_verify_command_is_not_told_to_name_an_output(is_verified: bool) -> None:
    untested = consuming(fetches_until_s=100).verdict(Ending(is_verified=is_verified)).untested
    assert any("--output-topic" in text for text in untested) != is_verified


@pytest.mark.parametrize("codes", [(0,), (1, 1)])
def test_instance_that_exits_for_good_fails_even_if_crashes_are_allowed(codes: tuple[int, ...]) -> None:
    run = consuming(fetches_until_s=100)
    run.seen.processes += (Process(instance=2, at_s=0, until_s=12, end=End.EXITED, exit_code=code) for code in codes)
    verdict = run.verdict(criteria=Criteria(allowed=[Allowance("application-crashed", None)]))
    assert [each.kind.name for each in verdict.findings if verdict.criteria.fails(each)] == ["stopped-working"]


@pytest.mark.parametrize(("gap_s", "expected"), [(0.1, {"stopped-working": 1}), (4, {})])
def test_only_a_steady_producer_is_blamed_for_stopping_together_with_its_leader(gap_s: float, expected: dict[str, int]) -> None:
    run = Run()
    run.seen.healed_s = 60
    run.seen.faults[:] = [attrs.evolve(run.fault, at_s=50, until_s=55)]
    for number in range(12):
        run.send(50 - (11 - number) * gap_s, [str(number)])
    run.elect(51, 2, lost_s=50)
    assert run.found() == expected


@pytest.mark.parametrize(("commits_until_s", "findings"), [(11, ["stopped-working"]), (100, [])])
def test_verified_output_does_not_excuse_the_end_of_commits_without_a_membership(commits_until_s: float, findings: list[str]) -> None:
    run = consuming(fetches_until_s=100, commits_until_s=commits_until_s)
    run.seen.member_events.clear()
    assert [finding.kind.name for finding in run.verdict(Ending(is_verified=True)).findings] == findings


@pytest.mark.parametrize("last_send_s", [9.5, 8], ids=["a request just before the fault", "no request just before the fault"])
@pytest.mark.parametrize(("created_s", "result"), [(11, Result.PASSED), (20, Result.UNKNOWN)])
def test_client_that_stalls_until_after_a_fault_is_tested_but_an_idle_one_is_not(
    last_send_s: float, created_s: float, result: Result
) -> None:
    run = Run()
    for at_s in (7, 7.5, last_send_s):
        run.send(at_s, f"{at_s}")
    run.elect(14, 2)
    run.send(20, "a", created_s=[created_s])
    assert run.verdict().result is result


@pytest.mark.parametrize(
    ("why", "result"), [("the application sent no such request", Result.UNKNOWN), (Obstacle.NO_SPARE_BROKER.value, Result.PASSED)]
)
def test_fault_that_only_prepared_a_trial_does_not_pass_the_run(why: str, result: Result) -> None:
    trial = TrialResult(name="request/start", purpose="", is_essential=False, outcome=TrialOutcome.NOT_TESTED, reason=why, began_s=9)
    assert working().verdict(Ending(trials=[trial])).result is result

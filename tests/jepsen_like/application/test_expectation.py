"""Tests runs with several outputs, several records for each input, and inputs that are in no topic."""

from __future__ import annotations

import attrs
import pytest

from jepsen_like.application.logs import Logs
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import End, FaultSpan, Partition, Process
from jepsen_like.application.outputs.expectation import expectation_of
from jepsen_like.application.outputs.settings import Guarantee, Match, Range
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.setup_problems import SetupProblem, Symptom
from jepsen_like.application.verdict import Criteria, Ending, Omission, Reason, Result
from raftkafka.base.errors import ErrorCode
from tests.jepsen_like.application.build import Run, working
from tests.jepsen_like.application.pipelines import IDS, ONCE, A, B, C, D, causes, fetched_four, pipeline_of, verdict, write

AUDIT = Partition("audit", 0)
BOTH = ("invoices", "audit")
LOST = "input-lost committed-before-processing"
PARTIAL = "input-lost partial-output"


@pytest.fixture
def run() -> Run:
    run = fetched_four()
    run.commit(20.5, 4)
    return run


def test_branches_need_only_one_output_each(run: Run) -> None:
    write(run, 21, A, C)
    write(run, 21, B, partition=AUDIT)
    assert causes(verdict(run, topics=BOTH, sample=[A, B])) == {LOST: 1}
    assert causes(verdict(run, topics=BOTH, match=Match.ALL)) == {PARTIAL: 3, LOST: 1}


def test_outputs_that_every_id_reaches_without_faults_are_all_required(run: Run) -> None:
    write(run, 21, *IDS)
    write(run, 21, A, B, C, partition=AUDIT)
    found = verdict(run, topics=BOTH, sample=[A, B])
    assert causes(found) == {PARTIAL: 1}
    assert "is not in audit, although it has 1 record in invoices" in found.findings[0].example
    assert causes(verdict(run, topics=BOTH, sample=[A, B], match=Match.ANY)) == {}


def test_output_that_is_empty_without_faults_may_take_any_input_but_not_a_second_time(run: Run) -> None:
    write(run, 21, A, B, C)
    write(run, 22, D, partition=AUDIT)
    assert verdict(run, ONCE, topics=BOTH, sample=[A, B]).result is Result.PASSED
    write(run, 23, C, partition=AUDIT)
    assert [name.split()[0] for name in causes(verdict(run, ONCE, topics=BOTH, sample=[A, B]))] == ["input-repeated"]


def test_side_output_does_not_replace_the_main_one(run: Run) -> None:
    write(run, 21, A, B, C)
    write(run, 21, A, D, partition=AUDIT)
    found = verdict(run, topics=BOTH, sample=[A, B])
    assert causes(found) == {PARTIAL: 1}
    assert any("Losses in audit" in text for text in found.untested)


def test_repeat_of_the_first_record_does_not_hide_the_loss_of_the_second(run: Run) -> None:
    write(run, 21, *IDS, D, label="reserved")
    write(run, 22, A, B, C, label="billed")
    assert causes(verdict(run, sample=[A, B])) == {PARTIAL: 1}


def test_count_that_varies_without_faults_is_not_required(run: Run) -> None:
    write(run, 21, *IDS, label="first")
    write(run, 22, A, B, label="second")
    write(run, 23, A, label="third")
    found = verdict(run, sample=[A, B])
    assert causes(found) == {}
    assert any("an id appears 2 to 3 times" in text for text in found.untested)


def test_declared_range_allows_different_records_but_no_equal_ones(run: Run) -> None:
    write(run, 21, *IDS, label="first")
    write(run, 22, A, label="second")
    declared = {"sample": [A, B], "counts": {"invoices": Range(1, 3)}}
    assert verdict(run, ONCE, **declared).result is Result.PASSED
    write(run, 23, D, label="first")
    assert causes(verdict(run, ONCE, **declared)) == {"input-repeated retry": 1}


@pytest.mark.parametrize("guarantee", [Guarantee.AT_LEAST_ONCE, ONCE])
def test_output_that_most_ids_reach_after_the_sample_is_not_taken_for_dead_letters(run: Run, guarantee: Guarantee) -> None:
    write(run, 21, *IDS)
    write(run, 31, C, D, partition=AUDIT)
    found = verdict(run, guarantee, topics=BOTH, sample=[A, B])
    assert (found.result, "--output-match" in found.reason) == (Result.UNKNOWN, True)


def test_second_record_that_came_too_late_for_the_sample_is_noticed(run: Run) -> None:
    run.seen.healed_s = 15
    write(run, 21, *IDS, label="reserved")
    write(run, 31, C, D, label="billed")
    found = verdict(run, sample=[A, B], fed={C: 16, D: 17})
    assert (found.result, "--output-count" in found.reason) == (Result.UNKNOWN, True)


def test_output_that_no_input_reached_is_not_tested(run: Run) -> None:
    write(run, 21, *IDS)
    assert any("Writing to audit" in text for text in verdict(run, topics=BOTH, sample=[A]).untested)


def test_input_that_waits_in_a_retry_topic_is_lost_only_once_it_is_committed_there(run: Run) -> None:
    retry = Partition("orders-retry", 0)
    run.seen.healed_s = 15
    write(run, 21, A, B, C)
    write(run, 21.5, D, partition=retry)
    run.seen.lookups.append(attrs.evolve(run.seen.lookups[0], partition=retry, group="retries"))
    found = verdict(run)
    assert (found.result, "application's own topics" in found.reason) == (Result.UNKNOWN, True)
    run.seen.commits.append(attrs.evolve(run.seen.commits[0], partition=retry, group="retries", offset=1))
    assert verdict(run).result is Result.FAILED


@pytest.mark.parametrize(("is_read", "expected"), [(True, {}), (False, {"duplicated-by-retry": 1})])
def test_duplicates_that_the_application_removes_do_not_break_exactly_once(is_read: bool, expected: dict[str, int]) -> None:
    run = working()
    run.send(21, [A], responds=False)
    run.send(22, [A], created_s=[21], connection=2)
    if is_read:
        run.fetch(23, 0, 5, client="ledger")
    assert causes(verdict(run, ONCE, command="curl", lines=[[each] for each in IDS])) == expected


def test_interrupted_run_calls_nothing_lost(run: Run) -> None:
    write(run, 21, A, B)
    found = run.verdict(Ending(pipeline=pipeline_of(run), omissions=[Omission(Reason.CUT_SHORT, "The run was interrupted.")]))
    assert (found.result, "The output lacks 2 input records" in found.doubts[0]) == (Result.UNKNOWN, True)


def test_process_that_gives_up_in_an_outage_takes_its_queue_with_it() -> None:
    run = working()
    run.send(21, "d", error=ErrorCode.NOT_ENOUGH_REPLICAS, stored=False)
    run.seen.processes += [Process(instance=1, at_s=0, until_s=40, end=End.EXITED, exit_code=1), Process(instance=1, at_s=41)]
    assert "rejected-records-dropped" in run.found()
    run.seen.processes[0].may_fail = True
    assert run.found() == {}


def test_equal_records_are_repeats_unless_the_user_declares_them(run: Run) -> None:
    write(run, 21, *IDS, *IDS)
    assert causes(verdict(run, ONCE, sample=[A, B])) == {"input-repeated retry": 4}
    assert causes(verdict(run, ONCE, sample=[A, B], counts={"invoices": Range(2, 2)})) == {}


def test_different_records_are_repeats_if_two_instances_have_read_the_same_input(run: Run) -> None:
    write(run, 21, *IDS, label="first")
    write(run, 22, *IDS, label="second")
    pipeline = pipeline_of(run, ONCE)
    sample = list(Traces(run.seen, Logs(run.seen), pipeline).appearances.values())
    assert expectation_of(pipeline.outputs, sample).counts["invoices"].records == Range(2, 2)
    assert expectation_of(pipeline.outputs, sample, was_fetched_twice=True).counts["invoices"].records == Range(1, 1)


def test_id_that_one_record_lists_twice_is_repeated(run: Run) -> None:
    for at_s, ids in ((21, (A, B)), (22, (C, D, C))):
        run.send(at_s, [" ".join(ids)], partition=Partition("invoices", 0))
    found = verdict(run, ONCE, sample=[A, B])
    assert [finding.example for finding in found.findings] == [f"Id {C} (key 'k') is 2 times in one record of invoices."]


def test_id_in_both_key_and_value_is_no_repeat(run: Run) -> None:
    for record_id in IDS:
        write(run, 21, record_id, key=record_id.encode())
    assert verdict(run, ONCE, sample=[A, B]).result is Result.PASSED


def http_service() -> Run:
    """Returns a run whose application reads no topic, and has written the first two inputs through the fault."""
    run = Run()
    run.seen.healed_s = 15
    write(run, 9.5, A)
    write(run, 12, B)
    run.send(20, ["heartbeat"], partition=AUDIT)
    return run


def test_accepted_input_must_be_in_the_output_and_an_uncertain_one_need_not() -> None:
    run = http_service()
    write(run, 21, C, stored=False, responds=False)
    run.send(22, ["heartbeat"], partition=AUDIT)
    lost = causes(verdict(run, command="curl"))
    assert (lost["input-lost accepted-before-acknowledgement"], lost["input-lost accepted-without-output"]) == (1, 1)
    write(run, 23, C)
    found = verdict(run, command="curl", uncertain=[B, D])
    assert (found.result, "2 more had an unknown outcome" in found.tested[1]) == (Result.PASSED, True)


def test_output_that_still_grows_at_the_end_is_not_lost(run: Run) -> None:
    write(run, 21, A, B)
    run.seen.healed_s = 15
    run.seen.output_grew_s = 70
    assert causes(verdict(run)) == {LOST: 2}
    run.seen.measured = Measurements(output_delay_s=30)
    found = verdict(run)
    assert (found.result, "still growing" in found.reason) == (Result.UNKNOWN, True)


def test_id_that_an_output_command_no_longer_prints_has_disappeared(run: Run) -> None:
    pipeline = attrs.evolve(pipeline_of(run, lines=[[B], [C], [D]]), printed_s={A: 21})
    assert causes(run.verdict(Ending(pipeline=pipeline))) == {"input-lost output-disappeared": 1}


def after_setup_problem(run: Run, symptom: Symptom, log: str = ""):
    pipeline = pipeline_of(run)
    problem = SetupProblem(symptom=symptom, text="It failed.", log_name="application.log", log=log)
    run.seen.faults.clear()
    return run.verdict(Ending(pipeline=pipeline, setup_problem=problem), Criteria(outputs=pipeline.outputs))


def test_input_that_is_dropped_without_faults_fails_the_run_unless_it_is_in_another_topic(run: Run) -> None:
    write(run, 21, A, B, C)
    dropped = after_setup_problem(run, Symptom.MISSING_OUTPUT)
    assert (causes(dropped), "feed only inputs that it keeps" in dropped.doubts[0]) == ({LOST: 1}, True)
    write(run, 22, D, partition=AUDIT)
    routed = after_setup_problem(run, Symptom.MISSING_OUTPUT)
    assert (routed.result, "add --output-topic audit" in routed.reason) == (Result.UNKNOWN, True)


def test_wrong_output_topic_is_named(run: Run) -> None:
    write(run, 21, *IDS, partition=AUDIT)
    assert "The ids are in: audit" in after_setup_problem(run, Symptom.NO_OUTPUT).reason


def test_port_clash_is_no_finding(run: Run) -> None:
    write(run, 21, A)
    run.seen.processes.append(Process(instance=2, at_s=0, until_s=22, end=End.EXITED, exit_code=1))
    found = after_setup_problem(run, Symptom.EXITED, log="Web server failed to start. Port 8080 was already in use.\n")
    assert (found.result, found.findings, "{port}" in found.reason) == (Result.UNKNOWN, [], True)


@pytest.mark.parametrize(
    ("kind", "exit_s", "expected"),
    [
        ("offline-topic", 35, {"exited-in-outage": 1}),
        ("offline-topic", 330, {"application-crashed": 1}),
        ("kill-instance-in-outage", 35, {}),
    ],
)
def test_restart_after_an_outage_of_the_brokers_hides_no_exit(kind: str, exit_s: float, expected: dict[str, int]) -> None:
    run = working()
    run.seen.faults.append(FaultSpan(kind=kind, text=kind, at_s=30, until_s=36))
    run.seen.processes += [Process(instance=1, at_s=0, until_s=exit_s, end=End.EXITED, exit_code=1, may_fail=True)]
    run.seen.processes += [Process(instance=1, at_s=exit_s + 1)]
    assert run.found() == expected


def test_later_fault_does_not_hide_an_exit_in_an_outage() -> None:
    run = working()
    run.seen.faults += [FaultSpan(kind=kind, text=kind, at_s=at_s, until_s=36) for kind, at_s in (("offline-topic", 30), ("pause", 31))]
    run.seen.processes += [
        Process(instance=1, at_s=0, until_s=35, end=End.EXITED, exit_code=1, may_fail=True),
        Process(instance=1, at_s=36),
    ]
    assert run.found() == {"exited-in-outage": 1}

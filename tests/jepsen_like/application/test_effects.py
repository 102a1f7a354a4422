"""Tests that a fault counts only if the application was working, and the brokers saw it take effect."""

from __future__ import annotations

import math
from random import Random

import attrs
import pytest

from jepsen_like.application.checks.exposures import find_exposures, was_hit_by_crash
from jepsen_like.application.checks.recovery_state import has_worked_since
from jepsen_like.application.faults.trial_runner import has_landed
from jepsen_like.application.faults.trials import Landing, Trial, step_of
from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import End, FaultSpan, Process
from jepsen_like.application.outputs.topics import TopicReader
from jepsen_like.application.verdict import Ending, Omission, Reason, Result
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run, working
from tests.jepsen_like.application.pipelines import IDS, A, B, C, D, fetched_four, pipeline_of, write

TRIAL = Trial(name="kill", steps=[step_of("kill", Random(1), duration_s=1)], purpose="a crash")


@pytest.mark.parametrize(("connection", "result"), [(2, Result.PASSED), (1, Result.UNKNOWN)])
def test_kill_counts_only_if_the_old_connections_fall_silent(connection: int, result: Result) -> None:
    run = working()
    run.restart(22)
    for at_s in (25, 26):
        run.send(at_s, [str(at_s)], connection=connection)
    verdict = run.verdict()
    assert verdict.result is result
    assert ("kill-instance" in verdict.tested[0]) is (result is Result.PASSED)
    assert ("--container" in verdict.reason) is (result is Result.UNKNOWN)


@pytest.mark.parametrize(("times", "result"), [((), Result.PASSED), ((26, 26.01), Result.PASSED), ((26, 27), Result.UNKNOWN)])
def test_pause_counts_only_if_the_instance_is_silent(times: tuple[float, ...], result: Result) -> None:
    run = working()
    run.seen.processes.append(Process(instance=1, at_s=0, pauses=[(22, 28)]))
    run.seen.faults.append(FaultSpan(kind="pause-instance", text="pause instance 1", at_s=21.9, until_s=29, instance=1))
    for at_s in times:
        run.request(at_s, ApiKey.HEARTBEAT)
    run.send(30, "d")
    assert run.verdict().result is result


def test_fault_while_the_instance_is_starting_does_not_count() -> None:
    run = working()
    assert has_landed(run.seen, TRIAL, [run.fault])
    run.seen.processes += [Process(instance=1, at_s=0, until_s=9.6, end=End.KILLED), Process(instance=1, at_s=9.8)]
    assert not has_landed(run.seen, TRIAL, [run.fault])
    assert run.verdict().result is Result.UNKNOWN


def test_fault_that_missed_its_moment_or_its_producer_has_not_landed() -> None:
    run = fetched_four()
    assert has_landed(run.seen, TRIAL, [run.fault])
    assert not has_landed(run.seen, TRIAL, [attrs.evolve(run.fault, missed="just after a commit")])
    assert not has_landed(run.seen, attrs.evolve(TRIAL, lands_if=Landing.HITS_PRODUCER), [run.fault])


def test_essential_fault_that_never_landed_makes_the_result_unknown() -> None:
    verdict = working().verdict(Ending(omissions=[Omission(Reason.UNMET, "The run could not test a crash.")]))
    assert (verdict.result, verdict.reason) == (Result.UNKNOWN, "The run could not test a crash.")


def test_missed_moment_is_tested_if_a_repeat_has_hit_it() -> None:
    run = working()
    missed = attrs.evolve(run.fault, instance=1, aim="inside its handler", missed="inside its handler")
    run.seen.faults += [missed, attrs.evolve(missed, at_s=11, missed="")]
    assert not any("handler" in text for text in run.verdict().untested)


def test_prefetching_is_no_work_for_an_application_that_usually_produces() -> None:
    run = fetched_four()
    assert has_worked_since(run.seen, 15)
    run.seen.measured = Measurements(send_interval_s=0.3)
    assert not has_worked_since(run.seen, 15)
    write(run, 21, A)
    assert has_worked_since(run.seen, 15)


def test_input_is_exposed_from_its_commit_until_its_output_is_acknowledged() -> None:
    run: Run = fetched_four()
    write(run, 21, A)
    write(run, 21.5, B, stored=False, responds=False)
    run.commit(22, 3)
    write(run, 23, C, D)
    inputs = TopicReader(IdFinder(IDS), run.seen.inputs)
    outputs = TopicReader(IdFinder(IDS), run.seen.sends)
    exposures = list(find_exposures(run.seen, IDS, inputs=inputs, outputs=outputs, expectation=pipeline_of(run).expectation))
    assert [(each.record_id, each.committed_s, each.acknowledged_s) for each in exposures] == [(B, 22, math.inf), (C, 22, 23.001)]
    run.seen.commits.append(attrs.evolve(run.seen.commits[0], group="slower", offset=1))
    assert not list(find_exposures(run.seen, IDS, inputs=inputs, outputs=outputs, expectation=pipeline_of(run).expectation))
    run.restart(24)
    assert [was_hit_by_crash(run.seen, each) for each in exposures] == [True, False]


def test_trial_has_landed_if_a_consumer_changed_its_leader_without_an_error() -> None:
    run = Run()
    run.seen.faults[:] = [attrs.evolve(run.fault, kind="flap-leader", nodes=())]
    run.fetch(9.8, 0, 1)
    run.elect(10.2, 2, lost_s=10.1)
    run.fetch(11, 1, 2)
    run.fetch(20, 2, 3)
    assert list(run.verdict().faults.values()) == [["app"]]
    assert has_landed(run.seen, TRIAL, run.seen.faults)

"""Tests the trials that the rules generate: every request, every role and every load."""

from __future__ import annotations

from itertools import pairwise
from unittest.mock import MagicMock

import attrs
import pytest

from jepsen_like.application.cells import REQUESTS, ROLES
from jepsen_like.application.faults.default_faults import delay_between_s
from jepsen_like.application.faults.estimates import most_productive_first
from jepsen_like.application.faults.plan_trials import trials_of_plan
from jepsen_like.application.faults.request_table import APIS
from jepsen_like.application.faults.role_table import Role
from jepsen_like.application.faults.rounds import Round
from jepsen_like.application.faults.situations import RoundOptions, Situation
from jepsen_like.application.faults.trial_runner import TrialRunner
from jepsen_like.application.faults.trials import Duration, Load, numbered
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Session
from jepsen_like.application.selection import matches
from jepsen_like.application.short_plans import plan_text, planned_faults
from jepsen_like.application.trial_results import TrialOutcome
from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.cluster.faults.interference import Interference
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.faults.kinds import KINDS, Runtime
from raftkafka.faults.parser import api_key_of
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import INVOICES, Run
from tests.jepsen_like.application.test_plan import copying

EVERYTHING = RoundOptions(may_crash=True, may_lose_data=True, may_change_load=True, outage_s=15, racks=frozenset("abc"))
RELEASED_NAMES = """
    request/rejected-produce request/lost-produce-response request/abort-at-produce broker/kill-leader-with-lag
    broker/kill-group-coordinator broker/kill-transaction-coordinator leadership/flap-leaders leadership/restart-follower
    leadership/reassign-follower leadership/election-in-validation leadership/flap-coordinators leadership/rolling-restart
    leadership/reassign leadership/change-port leadership/stale-metadata leadership/kill-leader-undetected
    leadership/kill-group-coordinator-undetected leadership/kill-transaction-coordinator-undetected leadership/isolate-leader
    leadership/pause-broker leadership/offline-partition leadership/offline-topic leadership/truncate-and-regrow
    leadership/incomplete-metadata
"""


def service() -> Run:
    """Returns a service that has every role, and sends every request of the table and one other."""
    run = copying()
    run.send(5, "b", partition=INVOICES, sequence=0, is_transactional=True)
    run.feed(6, "c")
    run.seen.other_api_keys = {*APIS, ApiKey.DESCRIBE_CONFIGS}
    run.seen.sessions["g", "m"] = Session(instance=1, at_s=1, api_key=ApiKey.JOIN_GROUP, is_static=False, timeout_s=10)
    run.seen.traits["app"] = {"rack": {"a"}}
    run.seen.measured = Measurements(send_interval_s=0.3, commit_interval_s=1)
    return run


def round_of(run: Run | None = None, seed: int = 1, **options) -> Round:
    return Round((run or service()).seen, attrs.evolve(EVERYTHING, **options), seed=seed)


def cells_of(trials, table: str):
    return {cell for trial in trials for cell in trial.cells if cell.table == table}


def faults_of(trials):
    return [step.fault for trial in trials for step in (*trial.steps, *trial.meanwhile)]


@pytest.mark.parametrize("seed", range(8))
def test_every_seed_fails_every_request_hits_every_role_and_has_every_load(seed: int) -> None:
    trials = round_of(seed=seed).trials()
    assert {api_key_of(cell.row) for cell in cells_of(trials, REQUESTS)} == service().seen.other_api_keys
    assert {cell.column for cell in cells_of(trials, ROLES)} == set(Role)
    assert {cell.column for cell in cells_of(trials, ROLES) if cell.row == "offline-partition"} == {Role.INPUT, Role.OUTPUT}
    assert {trial.load for trial in trials} == set(Load)
    assert {trial.name for trial in trials} >= set(RELEASED_NAMES.split())
    assert all(trial.awaits_recovery for trial in trials if trial.cells)


@pytest.mark.parametrize("seed", [1, 2])
def test_default_run_gives_a_frequent_request_each_of_its_brief_failures(seed: int) -> None:
    planned = round_of(seed=seed)
    frequent = {cell for cell in planned.cells() if cell.row in ("Produce", "Fetch") and cell.column != "prolonged"}
    assert frequent - cells_of(planned.trials(), REQUESTS) == set()


def test_each_further_seed_adds_cells_and_begins_with_other_faults() -> None:
    rounds = [round_of(seed=seed).trials() for seed in (1, 2, 3)]
    for table in (REQUESTS, ROLES):
        first, second, third = (cells_of(trials, table) for trials in rounds)
        assert min(len(second - first), len(third - second - first)) > 10
    assert len({trials[0].name for trials in rounds}) == 3
    assert len({next(trial.name for trial in trials if trial.is_in_round) for trials in rounds}) == 3


def test_thorough_run_has_every_cell_under_the_same_names_for_every_seed() -> None:
    trials = round_of().all_trials()
    assert cells_of(trials, REQUESTS) | cells_of(trials, ROLES) == set(round_of().cells())
    assert {trial.name for trial in numbered(trials)} == {trial.name for trial in numbered(round_of(seed=2).all_trials())}
    assert all(matches(trial.name, "leadership/pause-broker") for trial in trials if trial.steps[0].fault.kind == "pause")


@pytest.mark.parametrize("api", ["Produce", "Fetch", "EndTxn"])
@pytest.mark.parametrize("is_sent_at_work", [False, True])
def test_request_that_a_service_sends_only_at_its_start_fails_during_a_start(api: str, is_sent_at_work: bool) -> None:
    run = service()
    run.seen.measured = attrs.evolve(run.seen.measured, steady_s=8)
    run.request(9 if is_sent_at_work else 7, api_key_of(api))
    trials = {trial.name: trial for trial in round_of(run).all_trials()}
    assert (api in {cell.row for cell in trials["request/start"].cells}) != is_sent_at_work
    assert (f"request/{api}/lost/start" in trials) != is_sent_at_work
    assert f"request/{api}/lost/busy" in trials, "the request may only be rare"


def test_idle_producer_counts_as_no_test_of_its_leader() -> None:
    assert not [cell for cell in round_of().cells() if (cell.column, cell.case) == (Role.OUTPUT, "idle")]


def test_thorough_run_that_may_end_early_begins_like_a_default_run() -> None:
    seen = service().seen
    default = most_productive_first(numbered(round_of().trials()), seen)
    thorough = most_productive_first(numbered(round_of().all_trials()), seen)
    assert thorough[: len(default)] == default


def test_short_plan_repeats_each_trial() -> None:
    hit = (Interference(nodes=frozenset([1]), at_s=1, last_match_s=2),)
    seen = service().seen
    for trial in round_of().all_trials():
        if trial.duration is Duration.FIXED:
            continue
        faults = faults_of([trial])
        records = [FaultRecord(number=0, kind=each.kind, resolved=(each,), began_s=1, due_s=99, interferences=hit) for each in faults]
        plan = parse_plan(plan_text(planned_faults(records, [(0, trial)])), runtime=Runtime.APPLICATION)
        [again] = trials_of_plan(plan, seen)
        assert (faults_of([again]), again.load, again.duration, again.allows_exits) == (
            faults,
            trial.load,
            trial.duration,
            trial.allows_exits,
        )
        assert [step.duration_s for step in plan] == [step.duration_s for step in (*trial.steps, *trial.meanwhile)]


def errors_of(run: Run, api: str) -> set[str]:
    return {cell.case for cell in round_of(run).cells() if cell.row == api and cell.column.startswith("error")}


def test_client_gets_only_the_errors_that_apache_kafka_could_send_to_it() -> None:
    run = service()
    assert {"REQUEST_TIMED_OUT-after-effect", "KAFKA_STORAGE_ERROR"} < errors_of(run, "Produce")
    assert "NOT_COORDINATOR" in errors_of(run, "InitProducerId")
    assert "UNKNOWN_LEADER_EPOCH" not in errors_of(run, "Fetch")
    run.seen.other_api_keys |= {ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP}
    assert errors_of(run, "JoinGroup") - errors_of(run, "SyncGroup") == {"COORDINATOR_LOAD_IN_PROGRESS"}
    run.send(7, "d", acks=1, sequence=0)
    run.seen.versions["app"] = {ApiKey.PRODUCE: {3, 9}}
    run.seen.api_keys_with_epochs.add(ApiKey.FETCH)
    assert errors_of(run, "Produce") == {"NOT_LEADER_OR_FOLLOWER"}
    assert errors_of(run, "InitProducerId") == {"COORDINATOR_LOAD_IN_PROGRESS"}
    assert "UNKNOWN_LEADER_EPOCH" in errors_of(run, "Fetch")


def test_mere_producer_gets_no_fault_of_a_consumer_or_a_coordinator() -> None:
    run = Run()
    run.send(1, "a")
    trials = round_of(run).all_trials()
    assert {cell.row for cell in cells_of(trials, REQUESTS)} == {"Produce"}
    assert {cell.column for cell in cells_of(trials, ROLES)} == {Role.OUTPUT}
    assert not any("coordinator" in fault.target for fault in faults_of(trials))


@pytest.mark.parametrize(
    ("options", "is_ruled_out", "hint"),
    [
        ({"may_crash": False}, lambda trial: trial.has_instance_fault, "may not crash"),
        ({"may_lose_data": False}, lambda trial: KINDS[trial.steps[0].fault.kind].loses_records, "--data-loss"),
        ({"may_change_ports": False}, lambda trial: trial.steps[0].fault.kind == "change-port", "--port"),
        ({"may_change_load": False}, lambda trial: trial.load is not Load.BUSY, "need an input"),
        ({"racks": frozenset("xyz")}, lambda trial: trial.aims_at_serving_follower, "--racks"),
    ],
)
def test_round_does_only_what_the_options_permit_and_says_so(options, is_ruled_out, hint: str) -> None:
    assert any(map(is_ruled_out, round_of().trials()))
    assert not any(map(is_ruled_out, round_of(**options).all_trials()))
    [text] = round_of(**options).untested()
    assert hint in text


def test_only_prolonged_failures_excuse_an_exit_and_a_run_without_outages_has_none() -> None:
    assert all(trial.is_prolonged == trial.name.endswith("prolonged") for trial in round_of().all_trials())
    assert not any(trial.is_prolonged for trial in round_of(outage_s=0).all_trials())


@pytest.mark.parametrize(("seed", "delayed"), [(1, []), (2, ["leadership/flap-leaders"]), (3, ["leadership/flap-leaders"])])
def test_fault_after_an_outage_waits_until_an_exit_is_an_error_again(seed: int, delayed: list[str]) -> None:
    assert [trial.name for previous, trial in pairwise(round_of(seed=seed).trials()) if delay_between_s(previous, trial)] == delayed


def test_default_start_fails_every_request_that_it_may_send() -> None:
    start = next(trial for trial in round_of().trials() if trial.name == "request/start")
    assert {api_key_of(cell.row) for cell in start.cells} >= {key for key, api in APIS.items() if Situation.START in api.situations}


@pytest.mark.parametrize(("sent_in", "tried_count"), [(Situation.REBALANCE, 1), (Situation.START, 2), (Situation.SHUTDOWN, 2)])
def test_prolonged_failure_tries_each_situation_until_the_request_is_sent(sent_in: Situation, tried_count: int) -> None:
    """A consumer with cooperative rebalancing keeps its partitions, and so sends OffsetFetch only at a start."""
    [trial] = [trial for trial in round_of().all_trials() if trial.name == "request/OffsetFetch/lost/prolonged"]
    parts = {name: MagicMock() for name in ("application", "criteria", "schedule", "watch", "recovery", "loads", "ending")}
    runner = TrialRunner(MagicMock(), MagicMock(), **parts)
    runner._attempt = MagicMock(side_effect=lambda each: each.result(TrialOutcome.RECOVERED) if sent_in.value in each.purpose else None)
    result = runner.run(trial)
    assert (result.name, runner._attempt.call_count) == (trial.name, tried_count)
    assert result.has_missed == (sent_in is Situation.SHUTDOWN)

"""Tests that the default faults are aimed at what the application uses, and that more seeds explore more."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path

import attrs
import pytest

from jepsen_like.application import thresholds
from jepsen_like.application.faults.broker_plan import BrokerPlan
from jepsen_like.application.faults.default_faults import delay_between_s
from jepsen_like.application.faults.followers import serving_follower
from jepsen_like.application.faults.instance_plan import InstancePlan, outage_s_of
from jepsen_like.application.faults.leadership_plan import LeadershipPlan, RoundOptions
from jepsen_like.application.faults.trial_runner import has_landed
from jepsen_like.application.faults.trials import Duration, Landing
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Broker, Connection, FaultSpan, Partition, Position
from jepsen_like.chaos.nemesis import save_plan
from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.faults.kinds import KINDS, Runtime
from raftkafka.faults.parser import parse_fault
from tests.jepsen_like.application.build import INVOICES, Run


def faults_of(trials):
    return [step.fault for trial in trials for step in trial.steps]


def instance_plan(run: Run, seed: int = 1) -> InstancePlan:
    return InstancePlan(run.seen, seed=seed, has_input=True, outage_s=outage_s_of(seed, None))


def moments(run: Run) -> list[str | None]:
    return [fault.requests.at for fault in faults_of(instance_plan(run).kills()) if fault.kind == "kill-instance"]


def consumer() -> Run:
    run = Run()
    run.join(1)
    run.fetch(2, 0, 1)
    run.commit(3, 1)
    return run


def test_first_faults_hit_the_leader_of_a_weak_producer_on_every_seed() -> None:
    run = Run()
    run.send(1, "a", acks=1)
    run.seen.measured = Measurements(send_interval_s=0.3)
    for seed in range(5):
        trials = BrokerPlan(run.seen, seed=seed).first_trials()
        slow, dropped, rejected, _, crash = sorted(faults_of(trials), key=lambda fault: fault.kind)
        assert (slow.kind, rejected.requests.error, rejected.requests.client) == ("delay-responses", "NOT_ENOUGH_REPLICAS", "app")
        assert (dropped.kind, str(crash)) == ("drop-response", "kill-with-lag all 1500 ms client=app topic=orders")
        assert all(trial.is_essential for trial in trials)


@pytest.mark.parametrize(("kept_records", "expected"), [(1, True), (2, False)])
def test_crash_under_a_weak_producer_has_landed_only_if_it_took_a_record(kept_records: int, expected: bool) -> None:
    run = Run()
    run.seen.measured = Measurements(send_interval_s=0.3)
    run.send(9, "a", acks=1)
    run.send(10.5, "b", acks=1)
    run.elect(12, 2, keeps=kept_records)
    crash = BrokerPlan(run.seen, seed=1).first_trials()[-1]
    assert has_landed(run.seen, crash, [run.fault]) is expected


def copying() -> Run:
    run = consumer()
    run.seen.leaderships.insert(0, attrs.evolve(run.leader, partition=INVOICES))
    run.send(4, "a", partition=INVOICES)
    return run


@pytest.mark.parametrize(
    ("seed", "last_faults"),
    [
        (1, ["offline-partition leader:orders:0", "offline-topic leader:invoices", "incomplete-metadata any topic=orders"]),
        (2, ["offline-partition leader:invoices:0", "offline-topic leader:orders", "incomplete-metadata any topic=invoices"]),
    ],
)
def test_round_has_every_leadership_fault_and_awaits_the_recovery_from_each(seed: int, last_faults: list[str]) -> None:
    trials = LeadershipPlan(copying().seen, RoundOptions(may_crash=True, has_time_limit=True), seed=seed).trials()
    faults = faults_of(trials)
    of_processes = {"drop-client-connections", "rolling-restart", "kill-undetected", "pause", "isolate"}
    of_metadata = {"flap-leader", "inject-error", "reassign", "stale-metadata", "change-port"}
    assert {fault.kind for fault in faults[:-3]} == of_processes | of_metadata
    assert [str(fault) for fault in faults[-3:]] == last_faults
    assert all(trial.awaits_recovery for trial in trials)
    assert {trial.steps[0].fault.kind for trial in trials if trial.duration is Duration.UNTIL_RECOVERED} == {"kill-undetected", "pause"}
    assert [step.fault.kind for step in trials[-2].meanwhile] == ["kill-instance"]


def test_three_seeds_begin_with_different_faults_and_omit_none() -> None:
    run = copying()
    run.seen.measured = Measurements(send_interval_s=0.3)
    first_kinds = [[fault.kind for fault in faults_of(BrokerPlan(run.seen, seed=seed).first_trials())] for seed in (1, 2, 3)]
    round_kinds = [[fault.kind for fault in faults_of(LeadershipPlan(run.seen, RoundOptions(), seed=seed).trials())] for seed in (1, 2, 3)]
    assert first_kinds[0] == ["delay-responses", "inject-error", "inject-error", "drop-response", "kill-with-lag", "kill"]
    assert [kinds[0] for kinds in first_kinds] == ["delay-responses", "drop-response", "kill"]
    assert [kinds[0] for kinds in round_kinds] == ["flap-leader", "rolling-restart", "offline-partition"]
    for seed_1, seed_2, seed_3 in (first_kinds, round_kinds):
        assert sorted(seed_1) == sorted(seed_2) == sorted(seed_3)


@pytest.mark.parametrize(("seed", "delayed_kinds"), [(1, []), (2, ["flap-leader"]), (3, ["flap-leader"])])
def test_fault_after_an_outage_waits_until_an_exit_is_an_error_again(seed: int, delayed_kinds: list[str]) -> None:
    trials = LeadershipPlan(copying().seen, RoundOptions(may_lose_data=True), seed=seed).trials()
    delayed = [trial for previous, trial in pairwise(trials) if delay_between_s(previous, trial) >= thresholds.EXIT_AFTER_OUTAGE_S]
    assert [fault.kind for fault in faults_of(delayed)] == delayed_kinds


def test_round_without_crashes_restarts_no_instance_and_says_so() -> None:
    plan = LeadershipPlan(copying().seen, RoundOptions(may_crash=False), seed=1)
    assert not any(step.fault.kind == "kill-instance" for trial in plan.trials() for step in trial.meanwhile)
    assert any("restart of the application" in text for text in plan.untested())


def test_elections_overtake_the_validation_of_a_position() -> None:
    trial = LeadershipPlan(copying().seen, RoundOptions(), seed=1).trials()[1]
    assert [step.fault.requests.api for step in trial.steps] == ["OffsetForLeaderEpoch"]
    assert [step.fault.kind for step in trial.meanwhile] == ["elect-leader"]


def test_round_moves_and_crashes_only_the_coordinators_that_the_application_uses() -> None:
    def coordinator_faults(run: Run) -> list[str]:
        faults = faults_of(LeadershipPlan(run.seen, RoundOptions(), seed=1).trials())
        return [f"{fault.kind} {fault.target}" for fault in faults if "coordinator" in fault.target]

    run = Run()
    run.send(1, "a")
    assert coordinator_faults(run) == []
    run.join(2)
    assert coordinator_faults(run) == ["flap-leader group-coordinator", "kill-undetected group-coordinator"]


def test_round_loses_records_only_with_consent() -> None:
    careful = LeadershipPlan(copying().seen, RoundOptions(), seed=1)
    assert not any(KINDS[fault.kind].loses_records for fault in faults_of(careful.trials()))
    assert any("--data-loss" in text for text in careful.untested())
    consenting = LeadershipPlan(copying().seen, RoundOptions(may_lose_data=True), seed=1)
    assert str(faults_of(consenting.trials())[-2]) == "truncate-and-regrow leader:orders:0 2000 ms"


def test_round_keeps_the_ports_that_the_user_has_chosen_and_says_so() -> None:
    plan = LeadershipPlan(copying().seen, RoundOptions(may_change_ports=False), seed=1)
    assert "change-port" not in {fault.kind for fault in faults_of(plan.trials())}
    assert any("--port" in text for text in plan.untested())


@pytest.mark.parametrize(("rack", "kinds"), [("a", ["stop", "reassign-follower"]), ("eu-west", [])])
def test_followers_are_tested_if_a_broker_is_in_the_rack_of_a_consumer(rack: str, kinds: list[str]) -> None:
    seen = copying().seen
    seen.traits["billing"] = {"rack": {rack}}
    plan = LeadershipPlan(seen, RoundOptions(racks=frozenset("abc")), seed=1)
    assert [trial.steps[0].fault.kind for trial in plan.trials() if trial.aims_at_serving_follower] == kinds
    assert any("--racks" in text for text in plan.untested()) is not bool(kinds)


def test_serving_follower_is_a_node_that_responded_without_being_the_leader() -> None:
    run = copying()
    leader_id = run.leader.broker.node_id

    def fetch(node_id: int, **outcome: float) -> None:
        connection = Connection(Broker(node_id), 1)
        position = Position(
            client="billing", connection=connection, partition=run.leader.partition, at_s=50, until_s=51, offset=0, **outcome
        )
        run.seen.positions.append(position)

    fetch(leader_id, answered_s=51)
    fetch(leader_id + 1)
    fetch(leader_id + 1, answered_s=51, error=6)
    assert serving_follower(run.seen, 40) is None
    fetch(leader_id + 2, answered_s=51)
    assert serving_follower(run.seen, 40) == leader_id + 2
    assert serving_follower(run.seen, 60) is None


def test_producer_that_was_silent_without_faults_needs_no_fault_to_land() -> None:
    run = consumer()
    run.send(50, "a dead letter")
    assert not any(trial.is_essential for trial in BrokerPlan(run.seen, seed=1).first_trials())


def test_faults_of_requests_last_until_a_rare_producer_sends() -> None:
    run = Run()
    run.send(1, "a")
    run.seen.measured = Measurements(send_interval_s=30)
    rejections, drop, _ = BrokerPlan(run.seen, seed=1).first_trials()
    assert min(step.duration_s for step in (*rejections.steps, *drop.steps)) > 30
    assert drop.steps[0].fault.requests.times == 3


def test_coordinators_are_crashed_only_if_the_application_uses_them() -> None:
    def targets(run: Run) -> set[str]:
        return {fault.target for fault in faults_of(BrokerPlan(run.seen, seed=1).first_trials())}

    run = Run()
    run.send(1, "a")
    assert targets(run) == {"all", "leader:orders:0"}
    run.join(2)
    run.send(3, "b", sequence=0, is_transactional=True)
    assert targets(run) == {"all", "leader:orders:0", "group-coordinator", "transaction-coordinator"}


def test_transactions_are_aborted_and_the_instance_is_killed_inside_one() -> None:
    run = Run()
    run.join(1)
    run.fetch(1.5, 0, 1)
    run.send(2, "a", sequence=0, is_transactional=True)
    run.commit(3, 1, is_transactional=True)
    errors = {fault.requests.error for fault in faults_of(BrokerPlan(run.seen, seed=1).first_trials())}
    assert errors >= {"UNKNOWN_SERVER_ERROR", "ILLEGAL_GENERATION"}
    assert set(moments(run)) == {"transaction", "rebalance", "handler", None}


def test_consumer_without_an_output_to_kafka_crashes_after_several_commits() -> None:
    run = consumer()
    assert moments(run).count("commit") == 3
    run.send(4, "a")
    assert moments(run).count("commit") == 1


def test_slow_application_gets_as_many_kills_as_a_quick_one() -> None:
    slow = consumer()
    slow.seen.measured = Measurements(start_s=40, commit_interval_s=60)
    assert moments(slow) == moments(consumer())


def test_records_that_are_written_only_at_the_start_get_no_faults() -> None:
    run = Run()
    run.send(1, "a")
    run.seen.measured = Measurements(steady_s=2)
    assert instance_plan(run).outages == {}
    assert [fault.kind for fault in faults_of(BrokerPlan(run.seen, seed=1).first_trials())] == ["kill-with-lag"]


def test_records_that_are_written_after_every_restart_get_no_faults_either() -> None:
    run = consumer()
    run.seen.measured = Measurements(steady_s=1.5)
    run.seen.faults.append(FaultSpan(kind="kill-instance", text="kill instance 1", at_s=10, until_s=12, instance=1))
    run.restart(10)
    run.send(13, "the connector is running")
    assert not any(trial.lands_if is Landing.HITS_PRODUCER for trial in BrokerPlan(run.seen, seed=1).first_trials())
    run.send(20, "a rare output")
    assert any(trial.lands_if is Landing.HITS_PRODUCER for trial in BrokerPlan(run.seen, seed=1).first_trials())


def test_each_topic_fails_alone_and_gets_long_outages_in_turn() -> None:
    run = consumer()
    for partition in (INVOICES, INVOICES, Partition("audit", 0)):
        run.send(4, "a", partition=partition)
    outages = [instance_plan(run, seed).outages for seed in range(1, 5)]
    assert [(each["invoices"], each["audit"]) for each in outages] == [(15, 15), (15, 35), (65, 15), (15, 130)]
    essential = {trial.steps[0].fault.requests.topic: trial.is_essential for trial in instance_plan(run).kills()}
    assert (essential["invoices"], essential["audit"]) == (True, False)
    assert "An outage longer than 15 s" in instance_plan(run).untested()[0]


def test_seed_decides_the_order_and_the_random_moments() -> None:
    def steps(seed: int) -> tuple:
        return tuple(attrs.astuple(trial.steps[0], recurse=False) for trial in instance_plan(consumer(), seed).kills())

    assert steps(1) == steps(1)
    assert len({steps(seed) for seed in range(10)}) == 10


def test_saved_plan_has_the_same_faults_and_times(tmp_path: Path) -> None:
    faults = [
        parse_fault(text, Runtime.APPLICATION) for text in ("kill-instance i2 at=commit", "kill-instance-in-outage i1 9000 ms topic=a")
    ]
    records = [
        FaultRecord(number=1, kind=each.kind, text="kill\nit", resolved=(each,), began_s=100 + at_s, due_s=101.5 + at_s)
        for at_s, each in enumerate(faults)
    ]
    save_plan(tmp_path, records, start_s=100)
    steps = parse_plan((tmp_path / "faults.plan").read_text(), runtime=Runtime.APPLICATION)
    assert [(each.at_s, each.duration_s, each.fault) for each in steps] == [(0, 1.5, faults[0]), (1, 1.5, faults[1])]

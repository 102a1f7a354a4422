"""Tests that the default faults are aimed at what the application uses."""

from __future__ import annotations

from pathlib import Path

from jepsen_like.application.running.plan import first_faults, further_faults, instance_faults
from jepsen_like.chaos.nemesis import save_plan
from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.faults.kinds import Runtime
from raftkafka.faults.parser import parse_fault
from tests.application.build import Run


def test_first_faults_hit_the_leader_of_a_weak_producer_on_every_seed() -> None:
    run = Run()
    run.send(1, "a", acks=1)
    for seed in range(5):
        slow, rejected, _, dropped, crash = (step.fault for step in first_faults(run.seen, seed=seed))
        assert (slow.kind, rejected.requests.error, rejected.requests.client) == ("delay-responses", "NOT_ENOUGH_REPLICAS", "app")
        assert (dropped.kind, crash.kind, crash.target) == ("drop-response", "kill-with-lag", "leader:orders:0")


def test_coordinators_are_crashed_only_if_the_application_uses_them() -> None:
    def targets(run: Run) -> set[str]:
        return {step.fault.target for step in further_faults(run.seen, seed=1, time_s=60)}

    run = Run()
    run.send(1, "a")
    assert targets(run) == {"all", "leader:orders:0"}
    run.join(2)
    run.send(3, "b", sequence=0, is_transactional=True)
    assert targets(run) == {"all", "leader:orders:0", "group-coordinator", "transaction-coordinator"}


def test_transactions_are_aborted_and_the_instance_is_killed_inside_one() -> None:
    run = Run()
    run.join(1)
    run.send(2, "a", sequence=0, is_transactional=True)
    run.commit(3, 1, is_transactional=True)
    assert {"UNKNOWN_SERVER_ERROR", "ILLEGAL_GENERATION"} <= {step.fault.requests.error for step in first_faults(run.seen, seed=1)}
    *kills, pause = (step.fault for step in instance_faults(run.seen, seed=1))
    assert ({each.requests.at for each in kills}, pause.kind) == ({"transaction", "rebalance"}, "pause-instance")


def test_consumer_without_an_output_to_kafka_crashes_after_several_commits() -> None:
    run = Run()
    run.join(1)
    run.commit(3, 1)
    assert [step.fault.requests.at for step in instance_faults(run.seen, seed=1)].count("commit") == 3
    run.send(2, "a")
    assert [step.fault.requests.at for step in instance_faults(run.seen, seed=1)].count("commit") == 1


def test_saved_plan_has_the_same_faults_and_times(tmp_path: Path) -> None:
    faults = [parse_fault(text, Runtime.APPLICATION) for text in ("kill-instance i2 at=commit", "kill leader:orders:1")]
    records = [
        FaultRecord(number=1, kind=each.kind, text="kill\nit", resolved=(each,), began_s=100 + at_s, due_s=101.5 + at_s)
        for at_s, each in enumerate(faults)
    ]
    save_plan(tmp_path, records, start_s=100)
    steps = parse_plan((tmp_path / "faults.plan").read_text(), runtime=Runtime.APPLICATION)
    assert [(each.at_s, each.duration_s, each.fault) for each in steps] == [(0, 1.5, faults[0]), (1, 1.5, faults[1])]

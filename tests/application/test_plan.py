"""Tests that the default faults are aimed at what the application uses."""

from __future__ import annotations

from jepsen_like.application.running.plan import first_faults, further_faults
from tests.application.build import Run


def test_first_faults_hit_the_leader_of_a_weak_producer_on_every_seed() -> None:
    run = Run()
    run.send(1, "a", acks=1)
    for seed in range(5):
        dropped, crash = (step.fault for step in first_faults(run.seen, seed=seed))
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

"""Requested reassignments complete, and the checks detect those that do not."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.controller import controller
from raftkafka.controller.decision import Decision
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed


def fault_free_profile() -> Profile:
    profile = load_profile("reassignment")
    faults = attrs.evolve(profile.faults, kinds=())
    workload = attrs.evolve(profile.workload, reassign_interval_ms=50, topics=1, partitions=2, group_members=0, consumers=0, producers=1)
    return attrs.evolve(profile, faults=faults, workload=workload, duration_ms=1_200, node_count=4, choices={})


@pytest.mark.slow
def test_replicas_move_under_load() -> None:
    lines: list[str] = []
    result = run_seed(2, profile=fault_free_profile(), sink=lines.append)
    assert result.violations == ()
    moved = [line for line in lines if "reassignment-completed" in line]
    assert len(moved) > 3
    assert any("cancel reassignment" in line for line in lines)
    assert any("replica-removed" in line for line in lines)


@pytest.mark.slow
def test_accepted_but_unapplied_reassignment_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    decide = controller.decide_alter_reassignments

    def accepts_without_applying(*arguments: object) -> Decision:
        return Decision(reply=decide(*arguments).reply)  # type: ignore[arg-type]

    monkeypatch.setattr(controller, "decide_alter_reassignments", accepts_without_applying)
    result = run_seed(2, profile=fault_free_profile())
    assert any("but was reassigned to" in str(violation) for violation in result.violations)


@pytest.mark.slow
def test_replica_that_is_not_removed_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    from raftkafka.replication.transitions import Transitions

    monkeypatch.setattr(Transitions, "_remove", lambda *arguments: None)
    result = run_seed(2, profile=attrs.evolve(fault_free_profile(), liveness_ms=1_000))
    assert any("still has its replica" in str(violation) for violation in result.violations)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_reassigner_and_scaler_finish_beside_each_other(seed: int) -> None:
    profile = fault_free_profile()
    workload = attrs.evolve(profile.workload, scale_interval_ms=200, death_share=0.5)
    profile = attrs.evolve(profile, workload=workload, node_count=3, spare_count=2, dynamic_quorum=True)
    lines: list[str] = []
    result = run_seed(seed, profile=attrs.evolve(profile, duration_ms=4_000, liveness_ms=15_000), sink=lines.append)
    assert result.violations == ()
    assert any("is decommissioned" in line for line in lines)

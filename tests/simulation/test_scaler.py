"""The cluster keeps working while hosts are added and removed, and leftover references to a removed host are detected."""

from __future__ import annotations

from typing import Any

import attrs
import pytest

from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.workload.admin.scaler import Scaler


def fault_free_profile() -> Profile:
    profile = load_profile("elastic")
    faults = attrs.evolve(profile.faults, kinds=())
    workload = attrs.evolve(profile.workload, partitions=2, group_members=0, consumers=0, producers=1, admin_interval_ms=0)
    return attrs.evolve(profile, faults=faults, workload=workload, duration_ms=3_000, choices={})


@pytest.mark.slow
def test_hosts_are_added_and_removed_under_load() -> None:
    lines: list[str] = []
    result = run_seed(3, profile=fault_free_profile(), sink=lines.append)
    assert result.violations == ()
    text = "\n".join(lines)
    for expected in (
        "scale out: n4 starts",
        "becomes a voter",
        "receives replicas",
        "is drained",
        "is removed from the voters",
        "is decommissioned",
        "has an empty disk",
    ):
        assert expected in text
    assert sum("voters voters=" in line for line in lines) > 4


async def _does_nothing(self: Scaler, *arguments: Any) -> None:
    return


@pytest.mark.slow
def test_voter_that_is_not_removed_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Scaler, "_remove_voter", _does_nothing)
    result = run_seed(3, profile=fault_free_profile())
    assert [violation.invariant for violation in result.violations] == ["E1 nothing-refers-to-a-removed-broker"]


@pytest.mark.slow
def test_dead_clients_are_followed_to_their_removal_although_spare_machines_are_off() -> None:
    profile = load_profile("default")
    workload = attrs.evolve(profile.workload, dead_client_interval_ms=5_000, batches_per_second=2, consumers=0, group_members=0)
    profile = attrs.evolve(profile, workload=workload, spare_count=1, duration_ms=1_000, liveness_ms=15_000)
    lines: list[str] = []
    assert run_seed(1, profile=profile, plan=FaultPlan.parse(""), sink=lines.append).violations == ()
    assert any("group-member-expired" in line for line in lines)

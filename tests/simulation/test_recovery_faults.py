"""The faults and workloads that exist to reach recovery code do reach it, and the cluster recovers."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.simulation.disk import KilledMidStep, SimDisk
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed


def trace_of(profile_name: str, plan: str, *, duration_ms: int) -> str:
    lines: list[str] = []
    profile = attrs.evolve(load_profile(profile_name), duration_ms=duration_ms)
    assert run_seed(1, profile=profile, plan=FaultPlan.parse(plan), sink=lines.append).violations == ()
    return "\n".join(lines)


def test_disk_makes_no_change_from_the_kill_point_on() -> None:
    disk = SimDisk()
    disk.open("a", create=True).append([b"data"])
    disk.changes_before_kill = 1
    disk.rename("a", "b")
    for change in (lambda: disk.rename("b", "c"), lambda: disk.delete("b"), lambda: disk.open("b").truncate(0)):
        with pytest.raises(KilledMidStep):
            change()
    disk.kill()
    assert disk.read_file("b") == b"data"
    disk.delete("b")


@pytest.mark.slow
def test_broker_recovers_from_a_kill_in_the_middle_of_a_segment_swap() -> None:
    plan = "".join(f"{500 + 600 * index} ms +550 kill-mid-step n{1 + index % 3} {4 + index}\n" for index in range(8))
    interrupted = [line for line in trace_of("recovery", plan, duration_ms=5_500).splitlines() if "is interrupted before" in line]
    assert any(line.endswith((".cleaned", ".replaced")) for line in interrupted)


@pytest.mark.slow
def test_broker_recovers_from_damaged_derived_files() -> None:
    plan = "".join(f"{500 * amount} ms +300 damage-derived-files n{1 + amount % 3} {amount}\n" for amount in range(1, 6))
    assert "checkpoint-damaged" in trace_of("recovery", plan, duration_ms=3_000)


@pytest.mark.slow
def test_orphan_writer_aborts_its_hanging_transactions() -> None:
    trace = trace_of("hanging-transactions", "", duration_ms=1_500)
    assert trace.count("aborted by the operator") == trace.count("left hanging") > 0

"""Records are deleted under load, and the checkers detect a broker that deletes too many or too few."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.replication.partition import Leader
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.storage.partition_log import PartitionLog


def fault_free_profile(*, delete_interval_ms: int = 60, **properties: str) -> Profile:
    profile = load_profile("retention")
    faults = attrs.evolve(profile.faults, kinds=())
    workload = attrs.evolve(profile.workload, delete_interval_ms=delete_interval_ms, topics=1, partitions=2, group_members=0)
    given = {**profile.properties, **{key.replace("_", "."): value for key, value in properties.items()}}
    return attrs.evolve(profile, faults=faults, workload=workload, duration_ms=2_000, choices={}, properties=given)


@pytest.mark.slow
def test_records_are_deleted_under_load() -> None:
    lines: list[str] = []
    result = run_seed(1, profile=fault_free_profile(), sink=lines.append)
    assert result.violations == ()
    deleted = [line for line in lines if " delete " in line and " ok" in line]
    assert len(deleted) > 5


@pytest.mark.slow
def test_retention_deletes_old_segments_under_load() -> None:
    lines: list[str] = []
    properties = {"log_roll_ms": "100", "log_retention_ms": "400", "log_retention_check_interval_ms": "50"}
    properties["replica_high_watermark_checkpoint_interval_ms"] = "100"
    result = run_seed(1, profile=fault_free_profile(delete_interval_ms=5_000, **properties), sink=lines.append)
    assert result.violations == ()
    assert any("by retention" in line for line in lines)


def test_deleting_more_than_requested_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    advance = PartitionLog.advance_log_start

    def too_far(log: PartitionLog, offset: int) -> bool:
        return advance(log, min(offset + 1, log.log_end_offset))

    monkeypatch.setattr(PartitionLog, "advance_log_start", too_far)
    result = run_seed(1, profile=fault_free_profile())
    assert any(violation.invariant.startswith("D18 ") or "D17" in violation.invariant for violation in result.violations)


def test_response_before_followers_have_deleted_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Leader, "low_watermark", lambda leader: leader.partition.log.log_start_offset)
    result = run_seed(1, profile=fault_free_profile())
    assert [violation.invariant for violation in result.violations] == ["D18a deleted-in-every-electable-log"]

"""A run changes dynamic configs, and the checks of settled brokers notice a change that a broker has skipped."""

from __future__ import annotations

import pytest

from raftkafka.replication.partition import Leader
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Result, run_seed
from raftkafka.simulation.settings_paths import with_settings
from raftkafka.storage.partition_log import PartitionLog

pytestmark = pytest.mark.slow

SETTINGS = {"workload.config_interval_ms": 50, "workload.consumers": 0, "workload.group_members": 0, "workload.admin_interval_ms": 0}


def run() -> Result:
    return run_seed(1, profile=with_settings(Profile(duration_ms=1_500, checks_settling=True), SETTINGS), plan=FaultPlan())


def test_configs_change_during_a_run() -> None:
    result = run()
    assert result.violations == ()
    assert any("set min.insync.replicas=3 for topic" in line for line in result.last_lines)


def test_leader_that_keeps_its_first_min_insync_replicas_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Leader, "update_min_isr", lambda leader: setattr(leader, "min_isr", 2))
    assert [violation.invariant for violation in run().violations] == ["G1 configs-take-effect"]


def test_follower_without_producer_state_is_detected_without_a_failover(monkeypatch: pytest.MonkeyPatch) -> None:
    append = PartitionLog.append_as_follower

    def append_and_forget(log: PartitionLog, records: bytes) -> object:
        result = append(log, records)
        log.producers.clear()
        return result

    monkeypatch.setattr(PartitionLog, "append_as_follower", append_and_forget)
    settings = {**SETTINGS, "workload.config_interval_ms": 0, "workload.plain_share": 0, "workload.acks_one_share": 0, "liveness_ms": 3_000}
    result = run_seed(1, profile=with_settings(Profile(duration_ms=300, checks_settling=True), settings), plan=FaultPlan())
    assert [violation.invariant for violation in result.violations] == ["G3 replicas-converge"]

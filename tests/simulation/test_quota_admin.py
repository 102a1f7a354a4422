"""Quotas mute connections without losing records, and a quota that cannot be removed is detected."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.broker.network.connection import Connection
from raftkafka.broker.quota.muted_connections import MutedConnections
from raftkafka.controller import controller
from raftkafka.controller.decision import Decision
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed


def fault_free_profile() -> Profile:
    profile = load_profile("limits")
    faults = attrs.evolve(profile.faults, kinds=())
    workload = attrs.evolve(profile.workload, limit_interval_ms=60, topics=1, partitions=2, group_members=0)
    properties = {"quota.window.num": "2", "controller.quota.window.num": "2"}
    return attrs.evolve(profile, faults=faults, workload=workload, duration_ms=1_000, choices={}, properties=properties)


@pytest.mark.slow
def test_throttled_clients_lose_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    muted: list[int] = []
    mute = MutedConnections.mute

    def counted(self: MutedConnections, connection: Connection, until_ms: int) -> None:
        muted.append(until_ms)
        mute(self, connection, until_ms)

    monkeypatch.setattr(MutedConnections, "mute", counted)
    lines: list[str] = []
    result = run_seed(1, profile=fault_free_profile(), sink=lines.append)
    assert result.violations == ()
    assert any("limit producer_byte_rate of each" in line for line in lines)
    assert any("for all brokers" in line for line in lines)
    assert muted, "no connection was muted"


@pytest.mark.slow
def test_quota_that_cannot_be_removed_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    decide = controller.decide_alter_client_quotas

    def removes_nothing(image: MetadataImage, request: AlterClientQuotasRequest) -> Decision:
        decision = decide(image, request)
        return attrs.evolve(decision, records=[record for record in decision.records if getattr(record, "value", None) is not None])

    monkeypatch.setattr(controller, "decide_alter_client_quotas", removes_nothing)
    result = run_seed(1, profile=fault_free_profile())
    assert any("quotas remain after they were removed" in str(violation) for violation in result.violations)

"""With `like.kafka`, failures last as long as on Apache Kafka, and committed records are as safe as without it."""

from __future__ import annotations

import re

import attrs
import pytest

from raftkafka.simulation.faults.values import FaultPlan
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed

pytestmark = pytest.mark.slow

FAULT_S = 2.0


def profile_of(name: str, *, like_kafka: bool, duration_ms: int) -> Profile:
    profile = load_profile(name)
    properties = {**profile.properties, "min.insync.replicas": "2", "like.kafka": str(like_kafka).lower()}
    return attrs.evolve(profile, default_timeouts=True, duration_ms=duration_ms, properties=properties)


def trace_of(fault: str, *, like_kafka: bool, duration_ms: int) -> list[str]:
    lines: list[str] = []
    profile = profile_of("calm", like_kafka=like_kafka, duration_ms=duration_ms)
    result = run_seed(1, profile=profile, plan=FaultPlan.parse(f"{FAULT_S * 1000:.0f} ms {fault}"), sink=lines.append)
    assert result.violations == ()
    return lines


def seconds_until(lines: list[str], pattern: str) -> list[float]:
    """Returns the time from the fault to each later line that matches."""
    times = [float(line.split()[0]) for line in lines if re.search(pattern, line)]
    return [time_s - FAULT_S for time_s in times if time_s >= FAULT_S]


@pytest.mark.parametrize(("like_kafka", "low_s", "high_s"), [(False, 0, 1), (True, 7, 14)])
def test_restarted_broker_registers_only_after_its_old_session_has_expired(like_kafka: bool, low_s: float, high_s: float) -> None:
    lines = trace_of("+300 kill n2", like_kafka=like_kafka, duration_ms=3_000)
    assert low_s <= seconds_until(lines, "broker-fenced .*node=2")[0] < high_s
    assert low_s <= seconds_until(lines, "broker-registered .*node=2")[0] < high_s
    assert bool(seconds_until(lines, "broker-registered .*clean_restart=True")) is not like_kafka


@pytest.mark.parametrize("like_kafka", [False, True])
def test_isolated_broker_keeps_serving(like_kafka: bool) -> None:
    lines = trace_of("+14000 isolate n2", like_kafka=like_kafka, duration_ms=16_000 if like_kafka else 4_000)
    assert seconds_until(lines, "broker-fenced .*node=2")
    assert bool(seconds_until(lines, "session-lost")) is not like_kafka


@pytest.mark.parametrize("name", ["default", "pipelining", "transactions", "consumer-groups", "share-groups"])
def test_invariants_hold_under_random_faults(name: str) -> None:
    result = run_seed(1, profile=profile_of(name, like_kafka=True, duration_ms=8_000))
    assert result.violations == ()
    assert result.acknowledged

"""The clients and their history detect a broker that loses, duplicates, reorders, rolls back or corrupts records."""

from __future__ import annotations

from functools import partial

import attrs
import pytest

from jepsen_like.checker import check
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Result, Run
from raftkafka.simulation.workload.settings import WorkloadSettings

from .fake_broker import Damage, FakeBroker

WORKLOAD = WorkloadSettings(
    topics=1,
    partitions=2,
    group_members=1,
    admin_interval_ms=0,
    acks_one_share=0,
    plain_share=0,
    odd_share=0,  # the fake broker stores batches as they arrive, and does not correct their headers
    static_share=0,
    crash_share=0.01,
    leave_share=0.1,
)


def run_with(damage: Damage, *, seed: int = 3, resends: bool = False) -> Result:
    # Batches from different producers have no defined order, so reordering is detectable only with a single producer.
    producers = 1 if damage is Damage.REORDER else WORKLOAD.producers
    workload = attrs.evolve(WORKLOAD, producers=producers, plain_share=1.0 if resends else 0.0, resending_share=1.0)
    profile = Profile(node_count=1, duration_ms=2_000, workload=workload)
    make_node = partial(FakeBroker, damage)
    return Run(seed, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False, make_node=make_node).run()


@pytest.mark.slow
def test_correct_broker_passes() -> None:
    result = run_with(Damage.NOTHING)
    assert result.violations == ()
    assert result.acknowledged > 60


@pytest.mark.slow
def test_duplicate_after_rejection_of_an_appended_batch_is_detected() -> None:
    found = [violation.invariant for violation in run_with(Damage.REJECT_APPENDED, resends=True).violations]
    assert found
    assert set(found) == {"checker duplicate"}


@pytest.mark.slow
def test_non_idempotent_retry_after_timeout_may_be_duplicated() -> None:
    result = run_with(Damage.TIME_OUT, resends=True)
    assert result.violations == ()
    assert "resent-duplicate" in {anomaly.kind for anomaly in check(result.history).allowed}


@pytest.mark.slow
def test_wrong_timestamp_lookups_are_detected() -> None:
    profile = Profile(node_count=1, duration_ms=500, workload=attrs.evolve(WORKLOAD, question_interval_ms=50))
    run = Run(
        3, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False, make_node=partial(FakeBroker, Damage.NOTHING)
    )
    messages = [violation.text for violation in run.run().violations]
    assert any("the max timestamp is" in text for text in messages)
    assert any("the first record at or after" in text for text in messages)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("damage", "invariant"),
    [
        (Damage.LOSE, "checker lost-write"),
        (Damage.DUPLICATE, "checker duplicate"),
        (Damage.REORDER, "batches"),
        (Damage.ROLL_BACK, "checker nonmonotonic-poll"),
        (Damage.WRONG_OFFSET, "checker inconsistent-offsets"),
        (Damage.FLIP_A_BIT, "clients"),
        (Damage.FORGET_COMMITS, "checker group-offset-lost"),
    ],
    ids=lambda each: each.name if isinstance(each, Damage) else "",
)
def test_each_kind_of_damage_is_detected(damage: Damage, invariant: str) -> None:
    found = {violation.invariant for violation in run_with(damage).violations}
    assert invariant in found

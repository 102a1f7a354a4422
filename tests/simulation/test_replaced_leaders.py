"""Random runs reach the cases in which a replaced leader must decide the outcome of waiting produce requests."""

from __future__ import annotations

import pytest

from raftkafka.base.rules import Rule
from raftkafka.cli.simulator.arguments import profiles_of
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.settings_paths import with_settings

pytestmark = [pytest.mark.slow, pytest.mark.long]

LOG_RESTART = (Rule.FAIL_ACKS_ON_LOG_RESTART,)


@pytest.mark.parametrize("rotation", ["all", "all+mixed"])
def test_acknowledgement_after_a_log_restart_is_found_within_two_hundred_seeds(rotation: str) -> None:
    """To save time, this runs only the seeds that the rotation gives to the profile `acknowledgements`."""
    profiles = [profile for _, profile in profiles_of(rotation)]
    runs = [(seed, profiles[seed % len(profiles)]) for seed in range(1, 201)]
    found = (
        violation.invariant
        for seed, profile in runs
        if profile.name.startswith("acknowledgements")
        for violation in run_seed(seed, profile=profile, broken_rules=LOG_RESTART).violations
    )
    assert next(found, None) == "D1a acknowledged-is-committed"


def test_leader_moves_on_a_healthy_cluster_cause_no_duplicates() -> None:
    settings = {"duration_ms": 2_500, "workload.batches_per_second": 300, "network.mean_extra_delay_us": 2_000}
    profile = with_settings(load_profile("plain"), settings)
    for seed in range(20):
        assert run_seed(seed, profile=profile, plan=FaultPlan()).violations == ()
        like_kafka = run_seed(seed, profile=profile, plan=FaultPlan(), broken_rules=(Rule.RESOLVE_ACKS_AS_FOLLOWER,))
        if any(violation.invariant == "checker duplicate" for violation in like_kafka.violations):
            return
    pytest.fail("no leader moved while a batch was waiting")

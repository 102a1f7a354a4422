"""Runs clusters of real broker nodes in virtual time."""

from __future__ import annotations

import itertools
import os
import random
import subprocess
import sys

import pytest

from raftkafka.faults.kinds import KINDS, Exit
from raftkafka.simulation.faults import Fault, FaultPlan, FaultSettings, draw_plan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import run_seed

pytestmark = pytest.mark.essential

SHORT = Profile(duration_ms=4_000, faults=FaultSettings(mean_interval_ms=700, max_fault_ms=2_000, power_off_distance_ms=4_000))

PRINT_DIGEST = """
from raftkafka.simulation.faults import FaultSettings
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import run_seed
print(run_seed(11, profile=Profile(duration_ms=1_000, faults=FaultSettings(mean_interval_ms=200, max_fault_ms=400))).digest)
"""


def test_cluster_without_faults_makes_progress_and_loses_nothing() -> None:
    result = run_seed(1, profile=SHORT, plan=FaultPlan())
    assert result.violations == ()
    assert result.acknowledged > 100


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow), pytest.param(2, marks=pytest.mark.slow)])
def test_cluster_with_faults_loses_no_acknowledged_records(seed: int) -> None:
    result = run_seed(seed, profile=SHORT)
    assert result.violations == (), "\n".join([*map(str, result.plan.faults), *map(str, result.violations)])


@pytest.mark.slow
@pytest.mark.parametrize("node", ["n1", "n2", "n3"])
def test_a_killed_leader_is_replaced(node: str) -> None:
    """Each node is killed in turn, so at least one case kills a leader."""
    plan = FaultPlan((Fault(at_ms=500, duration_ms=60_000, kind="kill", node=node),))
    result = run_seed(2, profile=SHORT, plan=plan)
    assert result.violations == ()
    assert result.acknowledged > 100


@pytest.mark.slow
@pytest.mark.parametrize("missing", ["n1", "n2", "n3"])
def test_two_nodes_recover_after_all_three_were_killed(missing: str) -> None:
    """It does not matter which node was the leader or stays down, because a killed process's writes survive in the page cache."""

    def plan(*back: str) -> FaultPlan:
        nodes = ("n1", "n2", "n3")
        return FaultPlan(tuple(Fault(at_ms=500, duration_ms=300 if node in back else 60_000, kind="kill", node=node) for node in nodes))

    before = run_seed(2, profile=SHORT, plan=plan())
    result = run_seed(2, profile=SHORT, plan=plan(*{"n1", "n2", "n3"} - {missing}))
    assert result.violations == ()
    assert result.acknowledged > before.acknowledged + 100


@pytest.mark.slow
def test_digest_does_not_depend_on_the_python_hash_seed() -> None:
    digests = {
        subprocess.run(
            [sys.executable, "-c", PRINT_DIGEST],
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for hash_seed in ("0", "1")
    }
    assert len(digests) == 1


def test_plan_is_deterministic_and_sorted_and_faults_can_be_removed() -> None:
    nodes = ("n1", "n2", "n3")
    plan = draw_plan(random.Random(4), FaultSettings(), nodes)
    assert plan == draw_plan(random.Random(4), FaultSettings(), nodes)
    assert list(plan.faults) == sorted(plan.faults, key=lambda fault: fault.at_ms)
    assert len(plan.without(0).faults) == len(plan.faults) - 1


def test_no_unclean_shutdown_is_planned_near_a_power_failure() -> None:
    settings = FaultSettings(duration_ms=400_000, kinds=("power-off", "kill", "stop"))
    for seed in range(10):
        plan = draw_plan(random.Random(seed), settings, ("n1", "n2", "n3"))
        unclean = [fault for fault in plan.faults if KINDS[fault.kind].exit is Exit.UNCLEAN]
        for earlier, later in itertools.pairwise(unclean):
            if "power-off" in (earlier.kind, later.kind):
                assert later.at_ms >= earlier.at_ms + earlier.duration_ms + settings.power_off_distance_ms

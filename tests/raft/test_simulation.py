"""Tests with the Raft-only simulation: the invariants hold, disabling a safety rule is detected, and runs are deterministic.

`python -m raftkafka.simulation.components.raft.simulation [changing | wiping] SEED` prints the trace of one seed.
Set RAFT_SEEDS=1000 to run more seeds here.
"""

from __future__ import annotations

import os
import subprocess
import sys
from typing import Any

import pytest

from raftkafka.base.rules import Rule
from raftkafka.simulation.components.raft.simulation import run_seed
from raftkafka.simulation.world import Violation

SEEDS = int(os.environ.get("RAFT_SEEDS", "20"))
QUICK_SEEDS = 2
SEEDS_TO_CATCH_A_MUTANT = 40
FIRST_FAILING_SEED = {
    Rule.PERSIST_VOTE: 4,
    Rule.FSYNC_RAFT_LOG: 0,
    Rule.VOTE_ONCE_PER_EPOCH: 1,
    Rule.COMPARE_LOGS: 8,
    Rule.COMMIT_ONLY_OWN_EPOCH: 7,
    Rule.CHECK_PREVIOUS_ENTRY: 7,
    Rule.TRUNCATE_ON_CONFLICT: 0,
    Rule.LEADER_COUNTS_ITSELF: 1,
}
"""The safety rules whose violation this simulation can detect, each with the first seed that shows it. The other rules need the full
cluster simulator.
"""


def seeds(count: int) -> list[Any]:
    """Returns the seeds as pytest parameters. Only the first few run in `make check`."""
    return [pytest.param(seed, marks=pytest.mark.slow if seed >= QUICK_SEEDS else ()) for seed in range(count)]


@pytest.mark.parametrize("seed", seeds(SEEDS))
def test_invariants_hold(seed: int) -> None:
    run_seed(seed)


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(SEEDS))
def test_invariants_hold_during_membership_changes(seed: int) -> None:
    run_seed(seed, "changing")


@pytest.mark.parametrize("seed", seeds(SEEDS // 2))
def test_invariants_hold_while_voters_lose_their_disks(seed: int) -> None:
    run_seed(seed, "wiping")


@pytest.mark.slow
def test_profiles_actually_change_voters_and_wipe_disks() -> None:
    assert sum(run_seed(seed, "changing").voter_changes for seed in range(3)) > 5
    assert all(run_seed(seed, "wiping").wipes for seed in range(3))


@pytest.mark.slow
def test_counting_votes_from_other_directories_is_detected() -> None:
    """KIP-853: a node with a voter's id but an empty disk has forgotten that voter's votes and acknowledgements."""
    with pytest.raises(Violation):
        _run_seeds(0, "wiping", Rule.IDENTIFY_VOTERS_BY_DIRECTORY)


@pytest.mark.parametrize(
    "rule",
    [pytest.param(rule, marks=[pytest.mark.long] if rule is Rule.CHECK_PREVIOUS_ENTRY else []) for rule in FIRST_FAILING_SEED],
    ids=lambda rule: rule.name.lower(),
)
def test_disabled_safety_rule_is_detected(rule: Rule) -> None:
    with pytest.raises((Violation, AssertionError)):  # Raft's own assertions notice some bugs first.
        _run_seeds(FIRST_FAILING_SEED[rule], None, rule)


@pytest.mark.slow
def test_the_trace_depends_on_the_seed_alone() -> None:
    program = "from raftkafka.simulation.components.raft.simulation import run_seed; print(run_seed(3).digest.hexdigest())"
    digests = {
        subprocess.run(
            [sys.executable, "-c", program], env={**os.environ, "PYTHONHASHSEED": hash_seed}, capture_output=True, text=True, check=True
        ).stdout
        for hash_seed in ("0", "1")
    }
    assert len(digests) == 1


def _run_seeds(first: int, kind: str | None, disabled_rule: Rule) -> None:
    for seed in range(first, first + SEEDS_TO_CATCH_A_MUTANT):
        run_seed(seed, kind, disabled_rules=frozenset({disabled_rule}))

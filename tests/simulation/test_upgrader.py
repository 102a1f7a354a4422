"""Transactions commit at every level of `transaction.version`, and continue across each change."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.workload.transactions.upgrader import FEATURE, LEVELS


@pytest.mark.slow
@pytest.mark.parametrize("old_share", [0.0, 1.0])
def test_transactions_survive_feature_level_changes(old_share: float) -> None:
    profile = load_profile("transaction-levels")
    profile = attrs.evolve(profile, faults=attrs.evolve(profile.faults, kinds=()), choices={}, duration_ms=3_000)
    workload = attrs.evolve(profile.workload, transactions_old_share=old_share, upgrade_interval_ms=100)
    lines: list[str] = []
    result = run_seed(2, profile=attrs.evolve(profile, workload=workload), sink=lines.append)
    assert result.violations == ()
    committed_at = dict.fromkeys(LEVELS, 0)
    level = LEVELS[-1]
    for line in lines:
        if FEATURE in line and line.endswith("NONE"):
            level = int(line.rpartition(f"{FEATURE}=")[2].partition(":")[0])
        committed_at[level] += line.endswith(": committed")
    assert all(committed_at.values()), committed_at

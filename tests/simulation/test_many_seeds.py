"""With all safety rules enabled, no invariant is violated for fixed or random seeds in any profile. `make soak` runs two thousand seeds."""

from __future__ import annotations

import subprocess
import sys

import pytest

pytestmark = pytest.mark.long


def simulate(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "raftkafka.cli.main", "sim-many", "--profile", "all", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_fixed_seeds_pass_in_all_profiles() -> None:
    check("--seed", "1", "--count", "150")


def test_random_seeds_pass_in_all_profiles() -> None:
    check("--fresh", "--count", "30")


def test_all_profiles_pass_with_mixed_clients() -> None:
    check("--seed", "1", "--count", "64", "--profile", "all+mixed")


def check(*arguments: str) -> None:
    done = simulate(*arguments)
    assert done.returncode == 0, f"{done.stdout[-4000:]}\n{done.stderr[-4000:]}"

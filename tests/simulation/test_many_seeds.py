"""With all safety rules enabled, no invariant is violated for fixed or random seeds in any profile. `make soak` runs two thousand seeds.

A seed selects its profile by its remainder, so one rotation of consecutive seeds runs every profile once. Each test runs a part of a
rotation in one process, which keeps it far below the timeout on a busy machine. Half of the first rotation runs for every change, and the
other seeds are a sweep.
"""

from __future__ import annotations

import subprocess
import sys

import pytest

from raftkafka.cli.simulator.arguments import profiles_of
from tests.sweeps import with_sweep

pytestmark = pytest.mark.long

FIXED_SEEDS = 240
FIXED_SEEDS_PER_TEST = 4
RANDOM_SEEDS = 4
SEARCH_SEEDS = 16
PROFILE_COUNT = len(profiles_of("all"))


def first_seeds(count: int) -> range:
    """Returns the first seed of each test, for tests that together run `count` seeds."""
    return range(1, 1 + count, FIXED_SEEDS_PER_TEST)


def test_fixed_seeds_reach_every_profile() -> None:
    assert PROFILE_COUNT <= FIXED_SEEDS


@pytest.mark.parametrize("first_seed", with_sweep(first_seeds(FIXED_SEEDS), sample=first_seeds(PROFILE_COUNT)[1::2]))
def test_fixed_seeds_pass_in_all_profiles(first_seed: int) -> None:
    check("all+mixed", "--seed", str(first_seed), count=FIXED_SEEDS_PER_TEST)


@pytest.mark.parametrize("first_seed", with_sweep(first_seeds(SEARCH_SEEDS), sample=[1]))
def test_fixed_seeds_of_the_search_pass(first_seed: int) -> None:
    check("search", "--seed", str(first_seed), count=FIXED_SEEDS_PER_TEST)


def test_share_group_reads_a_long_backlog_beside_idle_brokers() -> None:
    check("search", "--seed", "971513373", count=1)


def test_new_disk_is_formatted_although_another_fault_fills_it() -> None:
    check("search", "--seed", "602532436", count=1)


def test_graceful_shutdown_during_a_registration_keeps_the_last_replica_eligible() -> None:
    check("search", "--seed", "576198251", count=1)


def test_stray_log_of_an_earlier_assignment_does_not_make_a_new_replica_incomplete() -> None:
    check("search", "--seed", "335809891", count=1)


def test_random_seeds_pass() -> None:
    check("all", "--fresh", count=RANDOM_SEEDS)


def check(rotation: str, *first_seed: str, count: int) -> None:
    options = ("--profile", rotation, "--count", str(count), "--jobs", "1", *first_seed)
    done = subprocess.run([sys.executable, "-m", "raftkafka.cli.main", "sim-many", *options], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{done.stdout[-4000:]}\n{done.stderr[-4000:]}"

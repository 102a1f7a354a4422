"""The program that `raftkafka sim-coverage` runs under coverage.py: `python -m raftkafka.cli.simulator.coverage_worker PROFILE SEED...`.

It is a process of its own so that measurement starts before the measured packages are imported. It prints one line for each seed, and
exits with 1 if a seed violates an invariant.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from raftkafka.cli.simulator.arguments import profiles_of, repeat_command
from raftkafka.cli.simulator.jobs import Job, reduce_gc_frequency, run_job
from raftkafka.cli.simulator.many import SeedBatch


def run_seeds(profile_name: str, seeds: Sequence[int]) -> int:
    """Runs each seed with the profile that `sim-many` gives it, and returns the exit code."""
    reduce_gc_frequency()
    schedule = SeedBatch(first_seed=min(seeds), count=len(seeds), profiles=profiles_of(profile_name))
    exit_code = 0
    for seed in seeds:
        name, profile = schedule.profile_of(seed)
        failure = run_job(Job(seed=seed, profile=profile)).failure
        verdict = "passed" if failure is None else f"FAILED {failure.invariant}; repeat it with: {repeat_command(seed, name, ())}"
        print(f"seed {seed}, profile {name}: {verdict}", file=sys.stderr, flush=True)
        if failure is not None:
            exit_code = 1
    return exit_code


if __name__ == "__main__":
    sys.exit(run_seeds(sys.argv[1], [int(seed) for seed in sys.argv[2:]]))

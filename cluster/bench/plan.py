"""The sizes, durations and repetitions of the benchmark's measurements."""

from __future__ import annotations

import attrs


@attrs.frozen(kw_only=True)
class Plan:
    """The full benchmark. `QUICK` is a small plan for testing the benchmark itself."""

    rounds: int = 3
    short_turns: int = 3
    """The turns per round for start times and the simulator. They take only seconds, and vary with the machine's speed at that moment."""
    idle_s: float = 30.0
    cold_s: float = 15.0
    sample_s: float = 3.0
    """The duration of one sample of a load."""
    warm_up_s: float = 15.0
    """The shortest warm-up for one load."""
    jvm_warm_up_s: float = 90.0
    """The shortest warm-up of a JVM for one load. A JVM compiles in bursts, so its cost can look level long before it is."""
    warm_up_limit_s: float = 300.0
    """The longest warm-up for one load. The table says so if the cost was still falling by then."""
    records_1k: int = 100_000
    records_100: int = 500_000
    records_java: int = 200_000
    commits: int = 200
    partitions: int = 1_000
    simulated_seeds: int = 2
    leader_moves: int = 5
    skewed_s: float = 40.0
    churn_cycles: int = 14_000


QUICK = Plan(
    rounds=1,
    short_turns=1,
    idle_s=5.0,
    cold_s=3.0,
    sample_s=1.0,
    warm_up_s=0.0,
    jvm_warm_up_s=3.0,
    warm_up_limit_s=5.0,
    records_1k=30_000,
    records_100=100_000,
    records_java=20_000,
    commits=50,
    partitions=100,
    simulated_seeds=1,
    leader_moves=2,
    skewed_s=15.0,
    churn_cycles=140,
)

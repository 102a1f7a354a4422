"""After the same damage to the same files, raftkafka never serves fewer records than Apache Kafka, unless a listed difference says why.

The cases are those of the search `disks`, without those that `is_comparable` rejects. Each takes minutes, so only `make test-disks` runs
them. It sets DISK_CASES to the number of cases, and DISK_SEED to the first seed.
"""

from __future__ import annotations

import contextlib
import itertools
import os
from pathlib import Path

import attrs
import pytest

from raftkafka.simulation.disk_cases.cases import Action, Case, WriteUncommitted
from raftkafka.simulation.disk_cases.draw import draw_case
from raftkafka.simulation.disk_cases.run import CaseRun
from raftkafka.simulation.world import Violation
from tests.differential.real_runtime import real_runtime
from tests.java.apache_kafka import kafka_home

DIFFERENCES = Path(__file__).parents[2] / "docs" / "reference" / "differences.md"
WAITS_FOR_CONSENT = "If every replica's log ends before acknowledged records"
"""The beginning of the row of `DIFFERENCES` that lets raftkafka serve nothing until an unclean election."""
CONSUMER_PATIENCE_MS = 5_000
MAX_NODES = 3


def is_comparable(case: Case) -> bool:
    """Real processes cannot lose power, fill a disk or be isolated. A recovery step has checks that Apache Kafka need not pass."""
    is_simulated_only = case.has_power_failure or any(isinstance(step, WriteUncommitted) for step in case.steps)
    excluded_actions = {Action.FILL_DISKS, Action.RECOVER, Action.CONTINUE}
    return not is_simulated_only and case.node_count <= MAX_NODES and excluded_actions.isdisjoint(case.steps)


def sample() -> list[int]:
    cases = map(draw_case, itertools.count(int(os.environ.get("DISK_SEED", "1"))))
    possible = (case.seed for case in cases if is_comparable(case))
    return list(itertools.islice(possible, int(os.environ.get("DISK_CASES", "0"))))


@attrs.frozen(kw_only=True)
class Served:
    """The numbers of the acknowledged batches that a consumer can get, if it seeks past every offset at which it is stuck."""

    without_consent: set[int]
    with_consent: set[int]
    has_no_leader: bool


def served_now(run: CaseRun) -> set[int]:
    return run.cluster.ledger.numbers_of(run.cluster.read(reads_committed=False, patience_ms=CONSUMER_PATIENCE_MS).batches)


def served_by_apache_kafka(case: Case, directory: Path) -> set[int]:
    """Apache Kafka gets the same recovery, except for the consent, but need not pass any check."""
    with real_runtime(case, directory, is_apache_kafka=True) as runtime:
        run = CaseRun(case, runtime)
        run.perform_steps()
        with contextlib.suppress(Violation):
            run.bring_up()
        return served_now(run)


def served_by_raftkafka(case: Case, directory: Path) -> Served:
    """Also applies the simulator's checks."""
    with real_runtime(case, directory, is_apache_kafka=False) as runtime:
        run = CaseRun(case, runtime)
        run.perform_steps()
        run.bring_up()
        without_consent, has_no_leader = served_now(run), not run.cluster.has_leader()
        run.recover()
        served = Served(without_consent=without_consent, with_consent=served_now(run), has_no_leader=has_no_leader)
        run.check()
        return served


@pytest.mark.java
@pytest.mark.long
@pytest.mark.cluster
@pytest.mark.parametrize("seed", sample())
def test_raftkafka_serves_no_fewer_records_than_apache_kafka(seed: int, tmp_path: Path) -> None:
    kafka_home()
    case = draw_case(seed)
    ours = served_by_raftkafka(case, tmp_path / "raftkafka")
    theirs = served_by_apache_kafka(case, tmp_path / "apache")
    print(f"seed {seed}: Apache Kafka serves {len(theirs)} batches, and raftkafka {len(ours.without_consent)}")
    served = ours.without_consent
    if len(served) < len(theirs) and ours.has_no_leader:
        served = ours.with_consent
        print(f'seed {seed}: raftkafka serves {len(served)} after an unclean election. See "{WAITS_FOR_CONSENT}" in {DIFFERENCES.name}')
    assert len(served) >= len(theirs), f"only Apache Kafka serves the batches {sorted(theirs - served)}, counted in the order of the writes"


def test_the_named_row_is_in_the_table_of_differences() -> None:
    assert f"\n| {WAITS_FOR_CONSENT}" in DIFFERENCES.read_text()

"""The model of a compacted topic detects wrong values, and full runs with the log cleaner pass."""

from __future__ import annotations

import re
from collections import Counter

import pytest

from jepsen_like.history import OpType
from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.invariants.compaction_checker import CommittedValues
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.trace import Trace
from raftkafka.simulation.workload.compaction.changelog import check_table
from raftkafka.simulation.workload.compaction.table import Table, TableWrite
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.transactions.ledger import Ledger, Outcome
from raftkafka.simulation.world import Violation
from raftkafka.storage.cleaner.transactions import CleanedTransactions
from raftkafka.storage.record_batch import ControlType, Record, decode_records
from tests.storage.test_cleaner_transactions import PRODUCER, with_open_transaction
from tests.sweeps import with_sweep

PARTITION = ("table", 0)
SEEDS = range(1, 5)


@pytest.fixture
def table() -> Table:
    heap = EventHeap()
    return Table(Recording(heap, Trace(heap), {}))


def written(table: Table, key: str, *, at: int, outcome: OpType = OpType.OK, deletes: bool = False) -> TableWrite:
    write = table.begin(PARTITION, key, deletes=deletes, now_us=at)
    write.outcome, write.ended_us, write.offset = outcome, at + 1, at
    return write


def record_of(table: Table, write: TableWrite, offset: int) -> Record:
    (record,) = decode_records(table.payload([write.number], timestamp_ms=0, padding_bytes=3, base_offset=offset))
    return record


def test_the_last_acknowledged_value_must_be_found(table: Table) -> None:
    old, new = written(table, "a", at=1), written(table, "a", at=3)
    table.check(PARTITION, {"a": new.number}, since_us=10, who="c1")
    for found in ({"a": old.number}, {}):
        with pytest.raises(Violation, match="key a is"):
            table.check(PARTITION, found, since_us=10, who="c1")


def test_write_with_unknown_outcome_may_or_may_not_be_visible(table: Table) -> None:
    sure, unsure = written(table, "a", at=1), written(table, "a", at=3, outcome=OpType.INFO)
    for found in (sure, unsure):
        table.check(PARTITION, {"a": found.number}, since_us=10, who="c1")


def test_deleted_key_is_absent_or_has_its_tombstone(table: Table) -> None:
    value, deletion = written(table, "a", at=1), written(table, "a", at=3, deletes=True)
    table.check(PARTITION, {}, since_us=10, who="c1")
    table.check(PARTITION, {"a": deletion.number}, since_us=10, who="c1")
    with pytest.raises(Violation, match="should be deletion"):
        table.check(PARTITION, {"a": value.number}, since_us=10, who="c1")


def test_key_written_during_the_read_is_not_checked(table: Table) -> None:
    written(table, "a", at=1)
    table.begin(PARTITION, "a", deletes=False, now_us=20)
    table.check(PARTITION, {}, since_us=10, who="c1")


def test_an_offset_keeps_its_record(table: Table) -> None:
    first, second = written(table, "a", at=1), written(table, "a", at=3)
    assert table.seen(PARTITION, record_of(table, first, 1), "c1") == first.number
    for moved in (record_of(table, first, 2), record_of(table, second, 1)):
        with pytest.raises(Violation, match="offset"):
            table.seen(PARTITION, moved, "c1")


@pytest.mark.slow
@pytest.mark.parametrize("seed", with_sweep(SEEDS, sample=[1]))
def test_tables_survive_faults_while_they_are_compacted(seed: int) -> None:
    totals: Counter[str] = Counter()

    def count(line: str) -> None:
        counts = re.search(r"log-cleaned .*records_before=(\d+) records_after=(\d+)", line)
        if counts:
            totals["removed"] += int(counts[1]) - int(counts[2])
        totals["read"] += " read table-" in line

    result = run_seed(seed, profile=load_profile("compaction"), sink=count)
    assert result.violations == ()
    assert totals["removed"] > 100
    assert totals["read"] > 10


@pytest.mark.parametrize(("end", "value"), [(ControlType.COMMIT, b"new"), (ControlType.ABORT, b"committed")])
def test_the_checker_counts_a_value_only_after_its_commit_marker(end: ControlType, value: bytes) -> None:
    world, values = with_open_transaction(b"new"), CommittedValues()
    values.add(b"".join(world.batches()))
    assert (values.stable_offset, values.latest[b"k"].value) == (2, b"committed")
    world.end_transaction(end, PRODUCER)
    values.add(world.batches()[-1])
    assert (values.stable_offset, values.latest[b"k"].value) == (4, value)


def test_a_restored_changelog_has_the_last_committed_value_or_a_later_one_of_unknown_outcome() -> None:
    ledger = Ledger()
    for number, outcome in enumerate((Outcome.COMMITTED, Outcome.COMMITTED, Outcome.ABORTED, Outcome.UNKNOWN), 1):
        transaction = ledger.begin("w")
        transaction.values[PARTITION], transaction.outcome = [number], outcome
    for value in (b"2", b"4"):
        check_table(PARTITION, {b"w/0": value}, {"w": ledger}, 1)
    for wrong in (b"1", b"3", None):
        with pytest.raises(Violation, match="a consumer reads"):
            check_table(PARTITION, {b"w/0": wrong}, {"w": ledger}, 1)


def test_retention_excuses_a_missing_key_of_a_changelog_but_not_an_older_or_aborted_value() -> None:
    ledger = Ledger()
    for number, outcome in ((1, Outcome.COMMITTED), (2, Outcome.COMMITTED), (3, Outcome.ABORTED)):
        transaction = ledger.begin("w")
        transaction.values[PARTITION], transaction.outcome = [number], outcome
    check_table(PARTITION, {}, {"w": ledger}, 1, has_expired_records=True)
    with pytest.raises(Violation, match="a consumer reads"):
        check_table(PARTITION, {}, {"w": ledger}, 1)
    for wrong in (b"1", b"3"):
        with pytest.raises(Violation, match="a consumer reads"):
            check_table(PARTITION, {b"w/0": wrong}, {"w": ledger}, 1, has_expired_records=True)


@pytest.mark.slow
def test_changelogs_and_transactional_offsets_survive_faults_while_they_are_compacted() -> None:
    lines: list[str] = []
    assert run_seed(1, profile=load_profile("compacted-transactions"), sink=lines.append).violations == ()
    for expected in ("log-cleaned .*changelog", "log-cleaned .*__consumer_offsets", ": aborted$", ": committed$", "restored changelog-0"):
        assert any(re.search(expected, line) for line in lines), expected


@pytest.mark.slow
def test_the_simulator_finds_a_cleaner_that_takes_aborted_records_as_committed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(CleanedTransactions, "_advance", lambda self, offset: None)
    result = run_seed(1, profile=load_profile("compacted-transactions"))
    assert "K5" in str(result.violations)

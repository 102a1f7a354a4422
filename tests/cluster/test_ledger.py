"""Tests the check behind every "no record was lost" of the console, the balance demo and the cluster tests."""

from __future__ import annotations

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from raftkafka.cluster.ledger import DUPLICATED, LOST, Ledger
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.cluster.workload import Workload
from raftkafka.testing import Cluster

Records = list[tuple[int, int]]
THREE = [(0, 0), (1, 1), (2, 2)]


def counts(ledger: Ledger) -> tuple[int, int, int, int]:
    return ledger.acknowledged, ledger.read, ledger.anomalies[LOST], ledger.anomalies[DUPLICATED]


def problems(acknowledged: Records, read: Records, log: Records) -> list[str]:
    ledger = Ledger(1)
    for offset, number in acknowledged:
        ledger.note_acknowledgement(0, offset, number, 1.0)
    for offset, number in read:
        ledger.note_read(0, offset, number)
    return list(ledger.problems([log]))


def test_consumed_records_are_neither_lost_nor_duplicated() -> None:
    ledger = Ledger(1)
    ledger.note_read(0, 0, 0)  # the consumer may read a record before the producer gets its acknowledgement
    ledger.note_acknowledgement(0, 0, 0, 1.0)
    ledger.note_acknowledgement(0, None, 1, 1.1)
    ledger.note_read(0, 1, 1)
    assert counts(ledger) == (2, 2, 0, 0)
    assert list(ledger.problems([THREE[:2]])) == []


def test_skipped_acknowledged_record_counts_as_lost() -> None:
    ledger = Ledger(1)
    for number in range(3):
        ledger.note_acknowledgement(0, 10 + number, number, 1.0)
    ledger.note_read(0, 10, 0)
    assert ledger.anomalies[LOST] == 0, "the consumer may still read the later records"
    ledger.note_read(0, 11, 2)
    assert ledger.anomalies[LOST] == 1


def test_unacknowledged_record_may_be_missing_or_present() -> None:
    without = [(0, 0), (1, 2)]
    assert problems(without, without, without) == []
    assert problems([(0, 0), (2, 2)], THREE, THREE) == []


def test_record_at_two_offsets_is_duplicated_but_a_reread_offset_is_not() -> None:
    ledger = Ledger(1)
    ledger.note_read(0, 10, 0)
    ledger.note_read(0, 10, 0)
    assert counts(ledger) == (0, 1, 0, 0)
    ledger.note_read(0, 11, 0)
    assert counts(ledger) == (0, 2, 0, 1)


@pytest.mark.parametrize(
    ("acknowledged", "read", "log", "problem"),
    [
        ([], [], [], "no record was acknowledged"),
        (THREE, [(0, 0), (1, 2)], [(0, 0), (1, 2)], "1 acknowledged records were lost, such as record 1 at offset 1 of partition 0"),
        (THREE, THREE[:2], THREE[:2], "1 acknowledged records were not read"),
        (THREE, THREE, THREE[:2], "(2, 2) where the log now has None"),
        (THREE, THREE, [*THREE[:2], (2, 3)], "(2, 2) where the log now has (2, 3)"),
        (THREE[:2], THREE[:2], THREE, "None where the log now has (2, 2)"),
        (THREE, [*THREE, (3, 2)], [*THREE, (3, 2)], "1 records were duplicated"),
        (THREE[:1], [(0, 0), (1, 2), (2, 1)], [(0, 0), (1, 2), (2, 1)], "1 records were out of order"),
        ([(0, 0), (5, 1)], THREE, THREE, "1 records were not at their acknowledged offset"),
        (THREE, [*THREE, (2, 2)], THREE, "1 offsets were read twice"),
        ([(0, 0), (2, 1)], [(0, 0), (2, 1)], [(0, 0), (2, 1)], "gaps"),
    ],
)
def test_each_violation_is_reported(acknowledged: Records, read: Records, log: Records, problem: str) -> None:
    assert problem in "\n".join(problems(acknowledged, read, log))


def test_longest_acknowledgement_gap_is_reported_once() -> None:
    ledger = Ledger(2)
    for partition in (0, 1):
        ledger.note_acknowledgement(partition, 0, 0, 10.0)
    ledger.note_acknowledgement(0, 1, 1, 10.9)
    ledger.note_acknowledgement(1, 1, 1, 10.9)
    ledger.note_acknowledgement(0, 2, 2, 10.91)
    assert ledger.take_gaps_s(10.92) == pytest.approx([0.9, 0.9])
    assert ledger.take_gaps_s(10.93) == pytest.approx([0.02, 0.03])
    assert ledger.take_gaps_s(12.9) == pytest.approx([1.99, 2.0]), "nothing was acknowledged since"


def test_an_endless_ledger_forgets_old_records_without_a_false_alarm() -> None:
    ledger = Ledger(1, remembered=10)
    for number in range(100):
        ledger.note_read(0, number, number)
        ledger.note_acknowledgement(0, number, number, 1.0)
    assert len(ledger.partitions[0].offsets) <= 20 and not ledger.anomalies


@pytest.mark.cluster
@pytest.mark.slow
def test_the_final_read_finds_records_that_vanished_after_they_were_consumed() -> None:
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("load", partitions=1)
        client = {"bootstrap.servers": cluster.bootstrap_servers}
        load = Workload(client, "load", [200])
        try:
            wait_until(lambda: load.ledger.read > 5, what="consumed records")
            admin = AdminClient(client)
            for deletion in admin.delete_records([TopicPartition("load", 0, 2)]).values():
                deletion.result(TIMEOUT_S)
            assert "(0, 0) where the log now has" in "\n".join(load.verdict(timeout_s=1))
        finally:
            load.stop()

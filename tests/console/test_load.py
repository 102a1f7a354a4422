"""Tests the counters of the demo producer and consumer."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from raftkafka.base.program import module
from raftkafka.cluster.waiting import wait_until
from raftkafka.console.load import Ledger
from raftkafka.testing import Cluster


def counts(ledger: Ledger) -> tuple[int, int, int, int]:
    return ledger.acknowledged, ledger.read, ledger.lost, ledger.duplicated


def test_consumed_records_are_neither_lost_nor_duplicated() -> None:
    ledger = Ledger(1)
    ledger.was_read(0, 10, 0)  # the consumer may read a record before the producer gets its acknowledgement
    ledger.was_acknowledged(0, 0, 1.0, 1.0)
    ledger.was_acknowledged(0, 1, 1.0, 1.1)
    ledger.was_read(0, 11, 1)
    assert counts(ledger) == (2, 2, 0, 0)


def test_skipped_acknowledged_record_counts_as_lost() -> None:
    ledger = Ledger(1)
    for number in range(3):
        ledger.was_acknowledged(0, number, 1.0, 1.0)
    ledger.was_read(0, 10, 0)
    assert ledger.lost == 0, "the consumer may still read the later records"
    ledger.was_read(0, 11, 2)
    assert ledger.lost == 1


def test_missing_unacknowledged_record_is_not_lost() -> None:
    ledger = Ledger(1)
    ledger.was_acknowledged(0, 0, 1.0, 1.0)
    ledger.was_acknowledged(0, 2, 1.0, 1.0)
    ledger.was_read(0, 10, 0)
    ledger.was_read(0, 11, 2)
    assert counts(ledger) == (2, 2, 0, 0)


def test_record_at_two_offsets_is_duplicated_but_a_reread_offset_is_not() -> None:
    ledger = Ledger(1)
    ledger.was_read(0, 10, 0)
    ledger.was_read(0, 10, 0)
    assert counts(ledger) == (0, 1, 0, 0)
    ledger.was_read(0, 11, 0)
    assert counts(ledger) == (0, 2, 0, 1)


def test_longest_acknowledgement_gap_is_reported_once() -> None:
    ledger = Ledger(2)
    for partition in (0, 1):
        ledger.was_acknowledged(partition, 0, 1.0, 10.0)
    ledger.was_acknowledged(0, 1, 1.0, 10.9)
    ledger.was_acknowledged(1, 1, 1.0, 10.9)
    ledger.was_acknowledged(0, 2, 1.0, 10.91)
    assert ledger.report(10.92)["gaps"] == [0.9, 0.9]
    assert ledger.report(10.93)["gaps"] == [0, 0]
    assert ledger.report(12.9)["gaps"] == [1.99, 2.0], "nothing was acknowledged since"


@pytest.mark.cluster
def test_producer_continues_after_a_fatal_error(tmp_path: Path) -> None:
    output = tmp_path / "reports.jsonl"

    def counter(name: str) -> int:
        complete_lines = output.read_text().split("\n")[:-1]
        return json.loads(complete_lines[-1])[name] if complete_lines else 0

    with Cluster(nodes=1) as cluster, output.open("w") as file:
        cluster.create_topic("demo", partitions=2)
        with subprocess.Popen(module("raftkafka.console.load", cluster.bootstrap_servers, "demo", "100", ""), stdout=file) as load:
            try:
                wait_until(lambda: counter("acknowledged"), what="an acknowledgement")
                # The error is fatal only for a partition's oldest unacknowledged batch, so one response may not be enough.
                with cluster.inject_error("Produce", "OUT_OF_ORDER_SEQUENCE_NUMBER"):
                    wait_until(lambda: counter("failed"), what="a failed record")
                before = counter("acknowledged")
                wait_until(lambda: counter("acknowledged") > before + 50, what="acknowledgements of later records")
            finally:
                load.kill()
    assert counter("lost") == 0

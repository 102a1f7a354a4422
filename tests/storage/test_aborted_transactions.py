"""The lookup of aborted transactions that every `read_committed` fetch makes: its results and its cost."""

from __future__ import annotations

import random

import pytest

from raftkafka.config.topic import LogConfig
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.index import AbortedTransaction, TransactionIndex
from raftkafka.storage.record_batch import ControlType
from raftkafka.storage.removal import Reason
from tests.executed_lines import executed_lines
from tests.storage.log_world import KEY, LogWorld


@pytest.mark.slow
@pytest.mark.parametrize("segment_bytes", [3_000, 1 << 20])
def test_lookup_agrees_with_a_full_scan_also_after_truncation(segment_bytes: int) -> None:
    rng, world = random.Random(1), LogWorld(LogConfig(segment_bytes=segment_bytes))
    for first_producer_id in (0, 10_000):
        ongoing: list[int] = []
        for producer_id in range(first_producer_id, first_producer_id + 500):
            world.append(b"v", producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True)
            ongoing.append(producer_id)
            while ongoing and rng.random() < (0.9 if len(ongoing) > 3 else 0.1):
                world.end_transaction(rng.choice([ControlType.ABORT] * 3 + [ControlType.COMMIT]), producer_id=ongoing.pop())
        aborted = [each for segment in world.log.segments for each in segment.transaction_index.entries]
        for start in range(0, world.log.log_end_offset, 3):
            end = start + rng.choice((1, 5, 300))
            expected = [each for each in aborted if each.last_offset >= start and each.first_offset < end]
            assert world.log.aborted_transactions(start, end) == expected
        world.log.truncate_to(500, Reason.DIVERGENCE)


def test_lookup_does_not_pass_over_the_transactions_before_its_range() -> None:
    world = LogWorld(LogConfig())
    lines = []
    for number in range(1_000):
        world.append(b"v", producer_id=7, producer_epoch=0, base_sequence=number, is_transactional=True)
        world.end_transaction(ControlType.ABORT, producer_id=7)
        if number in (9, 999):
            lines.append(executed_lines(lambda: world.log.aborted_transactions(world.log.log_end_offset - 2, world.log.log_end_offset)))
    assert lines[1] < 2 * lines[0]


def test_lookup_skips_the_transactions_that_were_aborted_during_a_long_one() -> None:
    index = TransactionIndex(SimDisk(), "index")
    short = [AbortedTransaction(7, offset, offset + 1, 0) for offset in range(1, 10_000, 2)]
    long = AbortedTransaction(8, 0, 10_001, 10_002)
    for each in (*short, long):
        index.append(each)
    assert index.overlapping(0, 2) == [short[0], long]
    assert executed_lines(lambda: index.overlapping(0, 2)) < len(short) / 4


def test_a_replica_without_consumers_forgets_replicated_transactions() -> None:
    world = LogWorld(LogConfig())
    for number in range(300):
        world.append(b"v", producer_id=7, producer_epoch=0, base_sequence=number, is_transactional=True)
        world.end_transaction(ControlType.COMMIT, producer_id=7)
    world.manager.checkpoint({KEY: 599})
    assert executed_lines(lambda: world.log.last_stable_offset(599)) < 50
    assert world.log.last_stable_offset(599) == 598

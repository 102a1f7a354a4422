"""The final check of a run detects and describes each kind of damage to batches."""

from __future__ import annotations

import pytest

from raftkafka.simulation.checks import violations_of
from raftkafka.simulation.workload.recording import SentBatch

PARTITION = ("t", 0)
SENT = [
    SentBatch(topic_partition=PARTITION, values=range(2), stream=1, keeps_order=True),
    SentBatch(topic_partition=PARTITION, values=range(2, 3), stream=2, keeps_order=True),
    SentBatch(topic_partition=PARTITION, values=range(3, 6), stream=1, keeps_order=True),
    SentBatch(topic_partition=("t", 1), values=range(6, 7), stream=1, keeps_order=True),
]


def violations(values: list[int]) -> list[str]:
    return violations_of(SENT, {PARTITION: list(enumerate(values))})


@pytest.mark.parametrize("values", [[0, 1, 2, 3, 4, 5], [2, 0, 1], [3, 4, 5], []])
def test_complete_batches_in_producer_order_pass(values: list[int]) -> None:
    assert violations(values) == []


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ([0], "ends in the middle of a batch"),
        ([0, 2, 1], "where 1 of a batch should follow"),
        ([1, 2], "without the records before it"),
        ([3, 4, 5, 0, 1], "0 at offset 3 follows 5"),
        ([77], "which no producer sent"),
        ([6], "which no producer sent to this partition"),
    ],
)
def test_violation_describes_the_damage(values: list[int], message: str) -> None:
    found = violations(values)
    assert any(message in each for each in found), found


def test_batches_of_non_idempotent_producer_may_be_reordered() -> None:
    sent = [SentBatch(topic_partition=PARTITION, values=range(each, each + 1), stream=1, keeps_order=False) for each in range(2)]
    assert violations_of(sent, {PARTITION: [(0, 1), (1, 0)]}) == []

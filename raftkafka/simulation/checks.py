"""Batch-level checks on the logs at the end of a run.

The history checker cannot do these checks, because it sees only values, and not batches or producers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.texts import phrase
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import SentBatch

Log = Sequence[tuple[int, int]]
"""The (offset, value) pairs of a partition, as read at the end of the run."""


def violations_of(sent: Sequence[SentBatch], logs: Mapping[TopicAndPartition, Log]) -> list[str]:
    """Returns all batch-level violations in partitions that were read from start to end."""
    batch_of = {value: batch for batch in sent for value in batch.values}
    found: list[str] = []
    for topic_partition, log in logs.items():
        found += _unsent(topic_partition, log, batch_of)
        found += _torn(topic_partition, log, batch_of)
        found += _out_of_order(topic_partition, log, batch_of)
    return found


def _unsent(topic_partition: TopicAndPartition, log: Log, batch_of: Mapping[int, SentBatch]) -> list[str]:
    """Reports records that no producer sent to this partition."""
    return [
        phrase("violations.unsent-value", topic_partition=partition_name(topic_partition), offset=offset, value=value)
        for offset, value in log
        if value not in batch_of or batch_of[value].topic_partition != topic_partition
    ]


def _torn(topic_partition: TopicAndPartition, log: Log, batch_of: Mapping[int, SentBatch]) -> list[str]:
    """Reports batches whose records are incomplete or not contiguous. The first batch may have lost a prefix to record deletion."""
    found: list[str] = []
    due: Sequence[int] = ()
    for offset, value in log:
        batch = batch_of.get(value)
        if batch is None:
            continue
        if due and due[0] == value:
            due = due[1:]
            continue
        if due:
            found.append(
                phrase(
                    "violations.batch-interrupted", topic_partition=partition_name(topic_partition), offset=offset, value=value, due=due[0]
                )
            )
        elif value != batch.values[0] and not (offset == log[0][0] > 0):
            found.append(
                phrase("violations.batch-without-start", topic_partition=partition_name(topic_partition), offset=offset, value=value)
            )
        due = batch.values[batch.values.index(value) + 1 :]
    if due:
        found.append(phrase("violations.batch-without-end", topic_partition=partition_name(topic_partition), value=due[0]))
    return found


def _out_of_order(topic_partition: TopicAndPartition, log: Log, batch_of: Mapping[int, SentBatch]) -> list[str]:
    """Reports batches of one idempotent producer instance that are not in the order in which it first sent them."""
    found: list[str] = []
    last: dict[int, int] = {}
    for offset, value in log:
        batch = batch_of.get(value)
        if batch is None or not batch.keeps_order:
            continue
        before = last.get(batch.stream, -1)
        if value < before:
            found.append(
                phrase("violations.reordered", topic_partition=partition_name(topic_partition), value=value, offset=offset, before=before)
            )
        last[batch.stream] = max(before, value)
    return found

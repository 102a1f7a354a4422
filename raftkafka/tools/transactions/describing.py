"""Prints the tables of `list`, `describe` and `describe-producers`."""

from __future__ import annotations

import time
from collections.abc import Sequence

from raftkafka.base.ids import TopicPartition
from raftkafka.base.tables import aligned
from raftkafka.client.cluster import ClusterClient
from raftkafka.tools.java.order import in_hash_map_order, partition_hash
from raftkafka.tools.transactions.queries import list_by_coordinator, on_failure, producers_of, transaction_state_of


async def list_transactions(cluster: ClusterClient, *, duration_ms: int, transactional_id_pattern: str | None) -> None:
    """Prints every transactional id with its coordinator and state."""
    with on_failure("Failed to list transactions"):
        found = await list_by_coordinator(cluster, duration_ms=duration_ms, transactional_id_pattern=transactional_id_pattern)
    rows = [
        (each.transactional_id, coordinator_id, each.producer_id, each.transaction_state)
        for coordinator_id, listings in found.items()
        for each in listings
    ]
    print_rows(("TransactionalId", "Coordinator", "ProducerId", "TransactionState"), rows)


async def describe_transaction(cluster: ClusterClient, transactional_id: str) -> None:
    """Prints the coordinator's state for one transactional id."""
    with on_failure(f"Failed to describe transaction state of transactional-id `{transactional_id}`"):
        coordinator_id, state = await transaction_state_of(cluster, transactional_id)
    started_ms = state.transaction_start_time_ms
    partitions = [TopicPartition(topic.topic, index) for topic in state.topics for index in topic.partitions]
    row = (
        coordinator_id,
        transactional_id,
        state.producer_id,
        state.producer_epoch,
        state.transaction_state,
        state.transaction_timeout_ms,
        "None" if started_ms < 0 else started_ms,
        "None" if started_ms < 0 else time.time_ns() // 1_000_000 - started_ms,
        ",".join(map(str, in_hash_map_order(partitions, partition_hash))),
    )
    print_rows(
        (
            "CoordinatorId",
            "TransactionalId",
            "ProducerId",
            "ProducerEpoch",
            "TransactionState",
            "TransactionTimeoutMs",
            "CurrentTransactionStartTimeMs",
            "TransactionDurationMs",
            "TopicPartitions",
        ),
        [row],
    )


async def describe_producers(cluster: ClusterClient, topic: str, partition: int, broker_id: int | None) -> None:
    """Prints the active producers of a partition, and the start offsets of their open transactions."""
    requested = TopicPartition(topic, partition)
    target = "leader" if broker_id is None else f"broker {broker_id}"
    with on_failure(f"Failed to describe producers for partition {requested} on {target}"):
        found = await producers_of(cluster, [requested], broker_id)
    rows = [
        (
            each.producer_id,
            each.producer_epoch,
            max(-1, each.coordinator_epoch),
            each.last_sequence,
            each.last_timestamp,
            "None" if each.current_txn_start_offset < 0 else each.current_txn_start_offset,
        )
        for each in found[requested]
    ]
    print_rows(
        ("ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch", "LastSequence", "LastTimestamp", "CurrentTransactionStartOffset"), rows
    )


def print_rows(header: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Prints a table with aligned columns and a tab after each cell."""
    for line in aligned([header, *rows], gap="\t"):
        print(line + "\t")

"""`find-hanging`: finds open transactions that no coordinator will complete, and that therefore block read_committed consumers.

A transaction is hanging if it has been open in a partition for longer than the maximum transaction timeout, and no coordinator lists that
partition in the producer's transaction.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.describe_producers import ProducerState
from raftkafka.tools.java.errors import JavaError, exception_name, raise_for_error
from raftkafka.tools.java.order import in_hash_map_order, long_hash, partition_hash
from raftkafka.tools.transactions.describing import print_rows
from raftkafka.tools.transactions.queries import list_by_coordinator, on_failure, producers_of, transaction_state_of

DEFAULT_TIMEOUT_MIN = 15
"""The broker's default `transaction.max.timeout.ms`, in minutes."""
BATCH_PARTITIONS = 500
"""The maximum number of partitions per DescribeProducers request."""


@attrs.frozen(kw_only=True)
class HangingSearch:
    """The scope of the search: a topic, one partition, or all replicas on a broker."""

    topic: str | None
    partition: int | None
    broker_id: int | None
    longer_than_ms: int


@attrs.frozen
class OpenTransaction:
    """A transaction that is open in a partition."""

    partition: TopicPartition
    producer: ProducerState


async def find_hanging(cluster: ClusterClient, search: HangingSearch) -> None:
    """Prints the hanging transactions."""
    partitions = await _partitions(cluster, search)
    candidates: list[OpenTransaction] = []
    for first in range(0, len(partitions), BATCH_PARTITIONS):
        candidates += await _long_open(cluster, search, partitions[first : first + BATCH_PARTITIONS])
    now_ms = time.time_ns() // 1_000_000
    rows = [
        (
            each.partition.topic,
            each.partition.partition,
            each.producer.producer_id,
            each.producer.producer_epoch,
            max(-1, each.producer.coordinator_epoch),
            each.producer.current_txn_start_offset,
            each.producer.last_timestamp,
            (now_ms - each.producer.last_timestamp) // 60_000,
        )
        for each in await _hanging(cluster, candidates)
    ]
    print_rows(
        ("Topic", "Partition", "ProducerId", "ProducerEpoch", "CoordinatorEpoch", "StartOffset", "LastTimestamp", "Duration(min)"), rows
    )


async def _partitions(cluster: ClusterClient, search: HangingSearch) -> list[TopicPartition]:
    if search.topic is not None and search.partition is not None:
        return [TopicPartition(search.topic, search.partition)]
    topics = (await cluster.metadata(None if search.topic is None else [search.topic])).topics
    if search.topic is None:
        topics = [topic for topic in topics if not topic.is_internal]
    with on_failure(f"Failed to describe {len(topics)} topics"):
        for topic in topics:
            raise_for_error(topic.error_code)
    return [
        TopicPartition(topic.name or "", each.partition_index)
        for topic in topics
        for each in topic.partitions
        if search.broker_id is None or search.broker_id in each.replica_nodes
    ]


async def _long_open(cluster: ClusterClient, search: HangingSearch, partitions: Sequence[TopicPartition]) -> list[OpenTransaction]:
    target = "their leaders" if search.broker_id is None else f"broker {search.broker_id}"
    with on_failure(f"Failed to describe producers for {len(partitions)} partitions on {target}"):
        found = await producers_of(cluster, partitions, search.broker_id)
    now_ms = time.time_ns() // 1_000_000
    return [
        OpenTransaction(partition, producer)
        for partition in in_hash_map_order(found, partition_hash, capacity=len(found))
        for producer in found[partition]
        if producer.current_txn_start_offset >= 0 and now_ms - producer.last_timestamp > search.longer_than_ms
    ]


async def _hanging(cluster: ClusterClient, candidates: Sequence[OpenTransaction]) -> list[OpenTransaction]:
    """Returns the candidates that no coordinator will complete."""
    if not candidates:
        return []
    by_producer: dict[int, list[OpenTransaction]] = {}
    for each in candidates:
        by_producer.setdefault(each.producer.producer_id, []).append(each)
    with on_failure(f"Failed to list transactions for {len(by_producer)} producers"):
        listings = await list_by_coordinator(cluster, producer_ids=by_producer)
        ids = {each.producer_id: each.transactional_id for of_broker in listings.values() for each in of_broker}
    hanging = []
    with on_failure(f"Failed to describe {len(ids)} transactions"):
        for producer_id in in_hash_map_order(by_producer, long_hash):
            expected = await _partitions_awaiting_marker(cluster, ids[producer_id]) if producer_id in ids else frozenset()
            hanging += [each for each in by_producer[producer_id] if each.partition not in expected]
    return hanging


async def _partitions_awaiting_marker(cluster: ClusterClient, transactional_id: str) -> frozenset[TopicPartition]:
    """Returns the partitions to which the coordinator will still write a transaction marker."""
    try:
        _, state = await transaction_state_of(cluster, transactional_id)
    except JavaError as error:
        if error.name == exception_name(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND):
            return frozenset()
        raise
    return frozenset(TopicPartition(topic.topic, index) for topic in state.topics for index in topic.partitions)

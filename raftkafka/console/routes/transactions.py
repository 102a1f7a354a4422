"""The route of the Transactions view: open transactions, the consumer groups that they hold back, and active producers.

An open transaction keeps the last stable offset of each of its partitions at or before its first record there, and a `read_committed`
consumer cannot read past that offset. A broker does not know the isolation level of a group, so the view lists every group that reads the
partition and has not committed an offset beyond that record.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping, Sequence
from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.state.partitions import is_internal
from raftkafka.console.console import Console
from raftkafka.console.coordinators import ask_coordinators, list_groups
from raftkafka.console.polling.topic_stats import Offsets, log_offsets
from raftkafka.protocol.messages.describe_producers import ProducerState
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, TransactionState
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest
from raftkafka.tools.consumer_groups.groups import committed_offsets, described_group
from raftkafka.tools.consumer_groups.log_offsets import LATEST
from raftkafka.tools.java.errors import JavaError
from raftkafka.tools.transactions.queries import producers_of
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

MAX_ROWS = 500
"""The most producers, and the most transactional ids without an open transaction, that a response lists."""
_OPEN_STATES = frozenset({"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"})

Producers = Mapping[TopicPartition, Sequence[ProducerState]]
Readers = Mapping[TopicPartition, Mapping[str, int | None]]
"""For each partition, the groups that read it and their committed offsets."""


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/transactions", show)]


async def show(cluster: ClusterClient, _: Request) -> dict[str, Any]:
    """Returns the `open` transactions, oldest first, the `idle` transactional ids, and the `producers`, most recently active first.

    `incomplete` says that a leader or a coordinator did not respond. Producer ids are strings, because JavaScript would round a large one.
    """
    partitions = {
        TopicPartition(topic.name or "", each.partition_index): each.leader_id
        for topic in (await cluster.metadata()).topics
        for each in topic.partitions
    }
    visible = {each: leader for each, leader in partitions.items() if not is_internal(each.topic)}
    producers = await _producers(cluster, visible)
    responses, has_all_ids = await ask_coordinators(cluster, ListTransactionsRequest(), TRANSACTIONS_TOPIC)
    listings = {broker_id: response.transaction_states for broker_id, response in responses.items()}
    open_states: list[TransactionState] = []
    for broker_id, its_listings in listings.items():
        if ids := [each.transactional_id for each in its_listings if each.transaction_state in _OPEN_STATES]:
            response = await cluster.send(DescribeTransactionsRequest(transactional_ids=ids), broker_id)
            open_states += [each for each in response.transaction_states if each.transaction_state in _OPEN_STATES]
    blocked = [partition for partition, states in producers.items() if any(each.current_txn_start_offset >= 0 for each in states)]
    ends = await log_offsets(cluster, blocked, LATEST)
    readers, has_all_groups = await _readers(cluster, blocked) if blocked else ({}, True)
    listed = sorted((each for its in listings.values() for each in its), key=lambda each: each.transactional_id)
    idle = [each for each in listed if each.transaction_state not in _OPEN_STATES]
    rows = _producer_rows(producers, {each.producer_id: each.transactional_id for each in listed})
    return {
        "now": time.time_ns() // 1_000_000,
        "open": [_open(each, producers, ends, readers) for each in sorted(open_states, key=lambda each: each.transaction_start_time_ms)],
        "idle": [
            {"id": each.transactional_id, "producer": str(each.producer_id), "state": each.transaction_state} for each in idle[:MAX_ROWS]
        ],
        "idleCount": len(idle),
        "producers": rows[:MAX_ROWS],
        "producerCount": len(rows),
        "offline": sum(leader < 0 for leader in partitions.values()),
        "incomplete": not (has_all_ids and has_all_groups and len(producers) == len(visible)),
    }


async def _producers(cluster: ClusterClient, leaders: Mapping[TopicPartition, int]) -> Producers:
    """Returns the producers of the partitions whose leaders respond."""
    found: dict[TopicPartition, list[ProducerState]] = {}
    for leader_id in sorted(set(leaders.values()) - {-1}):
        with contextlib.suppress(RequestFailed, JavaError):
            found |= await producers_of(cluster, [each for each, leader in leaders.items() if leader == leader_id], leader_id)
    return found


def _open(state: TransactionState, producers: Producers, ends: Offsets, readers: Readers) -> dict[str, Any]:
    rows = []
    for partition in sorted(TopicPartition(topic.topic, index) for topic in state.topics for index in topic.partitions):
        first = next((each.current_txn_start_offset for each in producers.get(partition, ()) if each.producer_id == state.producer_id), -1)
        groups = readers.get(partition, {}) if first >= 0 else {}
        rows.append(
            {
                "topic": partition.topic,
                "partition": partition.partition,
                "first": first if first >= 0 else None,
                "held": ends[partition] - first if first >= 0 and partition in ends else None,
                "groups": [name for name, offset in sorted(groups.items()) if offset is None or offset <= first],
            }
        )
    return {
        "id": state.transactional_id,
        "state": state.transaction_state,
        "producer": str(state.producer_id),
        "epoch": state.producer_epoch,
        "since": state.transaction_start_time_ms,
        "timeoutMs": state.transaction_timeout_ms,
        "partitions": rows,
    }


def _producer_rows(producers: Producers, transactional_ids: Mapping[int, str]) -> list[dict[str, Any]]:
    """Returns one row for each producer and partition. Rows with an open transaction come first, so that the limit never hides them."""
    rows: list[dict[str, Any]] = [
        {
            "producer": str(each.producer_id),
            "epoch": each.producer_epoch,
            "id": transactional_ids.get(each.producer_id),
            "topic": partition.topic,
            "partition": partition.partition,
            "sequence": each.last_sequence,
            "time": each.last_timestamp,
            "first": each.current_txn_start_offset if each.current_txn_start_offset >= 0 else None,
        }
        for partition, states in sorted(producers.items())
        for each in states
    ]
    return sorted(rows, key=lambda row: (row["first"] is None, -row["time"]))


async def _readers(cluster: ClusterClient, partitions: Sequence[TopicPartition]) -> tuple[Readers, bool]:
    """Returns the readers of the partitions, and whether all groups could be checked."""
    found: dict[TopicPartition, dict[str, int | None]] = {each: {} for each in partitions}
    groups = await list_groups(cluster)
    for listed in groups.consumer:
        group = await described_group(cluster, listed.group_id)
        committed = await committed_offsets(cluster, listed.group_id)
        assigned = {each for member in (group.members if group is not None else ()) for each in member.assignment}
        for partition in found.keys() & (assigned | committed.keys()):
            found[partition][listed.group_id] = committed[partition].offset if partition in committed else None
    return found, groups.is_complete

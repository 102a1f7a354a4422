"""Reads and changes partition leaders over the Kafka protocol, as an administrator would, in either system."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import TypeVar

import trio
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from raftkafka.client.cluster import ClusterClient, open_cluster
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import wait_until
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions

PREFERRED = 0
CHANGE_TIMEOUT_S = 60

T = TypeVar("T")


def leaders_of(client: AdminClient, topic: str) -> dict[int, int]:
    """Returns the leader of each partition, or -1 if it has none. The result is empty if no broker responds."""
    try:
        return {index: each.leader for index, each in client.list_topics(topic, timeout=5).topics[topic].partitions.items()}
    except KafkaException:
        return {}


def prefer(system: Nodes, client: AdminClient, topic: str, orders: Mapping[int, Sequence[int]]) -> None:
    """Reorders the replicas of partitions to change their preferred leader. This moves neither data nor leadership."""
    partitions = [ReassignablePartition(partition_index=index, replicas=list(order)) for index, order in orders.items()]
    request = AlterPartitionReassignmentsRequest(topics=[ReassignableTopic(name=topic, partitions=partitions)])

    async def ask(cluster: ClusterClient) -> None:
        response = await cluster.send_to_controller(request)
        rejected = [each for part in response.responses for each in part.partitions if each.error_code]
        if response.error_code or rejected:
            raise TimeoutError(f"{system.name} rejected the replica order: {response.error_message or rejected[0].error_message}")

    _with_cluster(system, ask)

    def has_order() -> bool:
        found = client.list_topics(topic, timeout=10).topics[topic].partitions
        return all(list(found[index].replicas) == list(order) for index, order in orders.items())

    wait_until(has_order, timeout_s=CHANGE_TIMEOUT_S, what=f"the order of the replicas of {topic}")


def elect_preferred(system: Nodes, topic: str, partitions: Sequence[int]) -> None:
    """Runs a preferred leader election. It is not an error if the preferred replicas already lead."""
    request = ElectLeadersRequest(election_type=PREFERRED, topic_partitions=[TopicPartitions(topic=topic, partitions=list(partitions))])

    async def ask(cluster: ClusterClient) -> None:
        await cluster.send_to_controller(request)

    _with_cluster(system, ask)


def replica_order(first: int, node_ids: Sequence[int]) -> list[int]:
    """Returns all node ids, rotated so that `first` comes first."""
    at = list(node_ids).index(first)
    return [*node_ids[at:], *node_ids[:at]]


def _with_cluster(system: Nodes, work: Callable[[ClusterClient], Awaitable[T]]) -> T:
    async def run() -> T:
        async with open_cluster(system.bootstrap, client_id="bench", timeout_s=CHANGE_TIMEOUT_S) as cluster:
            return await work(cluster)

    return trio.run(run)

"""Reads and changes partition leaders over the Kafka protocol, as an administrator would, in either system."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import trio
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from raftkafka.client.cluster import open_cluster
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
    response = trio.run(_send_to_controller, system, request)
    rejected = [each for part in response.responses for each in part.partitions if each.error_code]
    if response.error_code or rejected:
        raise TimeoutError(f"{system.name} rejected the replica order: {response.error_message or rejected[0].error_message}")

    def has_order() -> bool:
        found = client.list_topics(topic, timeout=10).topics[topic].partitions
        return all(list(found[index].replicas) == list(order) for index, order in orders.items())

    wait_until(has_order, timeout_s=CHANGE_TIMEOUT_S, what=f"the order of the replicas of {topic}")


def elect_preferred(system: Nodes, topic: str, partitions: Sequence[int]) -> None:
    """Runs a preferred leader election. It is not an error if the preferred replicas already lead."""
    request = ElectLeadersRequest(election_type=PREFERRED, topic_partitions=[TopicPartitions(topic=topic, partitions=list(partitions))])
    trio.run(_send_to_controller, system, request)


def replica_order(first: int, node_ids: Sequence[int]) -> list[int]:
    """Returns all node ids, rotated so that `first` comes first."""
    at = list(node_ids).index(first)
    return [*node_ids[at:], *node_ids[:at]]


async def _send_to_controller(system: Nodes, request: object) -> Any:
    async with open_cluster(system.bootstrap, client_id="bench", timeout_s=CHANGE_TIMEOUT_S) as cluster:
        return await cluster.send_to_controller(request)

"""Moves the leadership of a partition to a chosen node."""

from __future__ import annotations

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.reassignment import elect_preferred
from raftkafka.cluster.layout import ClusterError
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.tools.java_errors import raise_for_error

CHANGE_TIMEOUT_MS = 10_000


async def make_leader(cluster: ClusterClient, where: TopicPartition, node_id: int) -> None:
    """Makes a node the preferred replica of a partition, and elects it. Raises `ClusterError` if the node is not in the ISR."""
    metadata = await cluster.metadata([where.topic])
    raise_for_error(metadata.topics[0].error_code)
    partition = next((each for each in metadata.topics[0].partitions if each.partition_index == where.partition), None)
    if partition is None or node_id not in partition.isr_nodes:
        raise ClusterError(f"Node {node_id} has no replica of {where} that is in sync.")
    order = sorted(partition.replica_nodes, key=lambda each: each != node_id)
    wanted = ReassignableTopic(name=where.topic, partitions=[ReassignablePartition(partition_index=where.partition, replicas=order)])
    moved = await cluster.send_to_controller(AlterPartitionReassignmentsRequest(timeout_ms=CHANGE_TIMEOUT_MS, topics=[wanted]))
    raise_for_error(moved.error_code, moved.error_message)
    for each in (part for topic_result in moved.responses for part in topic_result.partitions):
        raise_for_error(each.error_code, each.error_message)
    await elect_preferred(cluster, [where])

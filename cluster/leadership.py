"""The admin requests that move the leadership of partitions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.reassignment import elect_preferred, reassignable_topics
from raftkafka.cluster.layout import ClusterError
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
)
from raftkafka.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from raftkafka.tools.java.errors import raise_for_error
from raftkafka.tools.reassign_partitions.cluster_state import partition_reassignments
from raftkafka.tools.reassign_partitions.throttles import change_configs

CHANGE_TIMEOUT_MS = 10_000
_UNCLEAN = 1
_DYNAMIC_TOPIC_CONFIG = 1


async def make_leader(cluster: ClusterClient, where: TopicPartition, node_id: int) -> None:
    """Makes a node the preferred replica of a partition, and elects it. Raises `ClusterError` if the node is not in the ISR."""
    metadata = await cluster.metadata([where.topic])
    raise_for_error(metadata.topics[0].error_code)
    partition = next((each for each in metadata.topics[0].partitions if each.partition_index == where.partition), None)
    if partition is None or node_id not in partition.isr_nodes:
        raise ClusterError(f"Node {node_id} has no replica of {where} that is in sync.")
    await assign_and_elect(cluster, {where: sorted(partition.replica_nodes, key=lambda each: each != node_id)})


async def assign_and_elect(cluster: ClusterClient, replicas: Mapping[TopicPartition, Sequence[int]]) -> None:
    """Starts to reassign partitions to these replicas, and elects the first replica of each if it is in sync."""
    wanted = reassignable_topics(replicas)
    moved = await cluster.send_to_controller(AlterPartitionReassignmentsRequest(timeout_ms=CHANGE_TIMEOUT_MS, topics=wanted))
    raise_for_error(moved.error_code, moved.error_message)
    for each in (part for topic_result in moved.responses for part in topic_result.partitions):
        raise_for_error(each.error_code, each.error_message)
    await elect_preferred(cluster, list(replicas))


async def reassignment_targets(cluster: ClusterClient) -> dict[TopicPartition, tuple[int, ...]]:
    """Returns the replicas that each partition with an ongoing reassignment will have when that has completed."""
    return {
        partition: tuple(node_id for node_id in reassignment.replicas if node_id not in reassignment.removing)
        for partition, reassignment in (await partition_reassignments(cluster)).items()
    }


async def elect_unclean(cluster: ClusterClient, where: TopicPartition) -> None:
    """Requests an unclean election. It has an effect only if the partition has no leader and some replica is alive."""
    partitions = [TopicPartitions(topic=where.topic, partitions=[where.partition])]
    await cluster.send_to_controller(ElectLeadersRequest(election_type=_UNCLEAN, topic_partitions=partitions, timeout_ms=CHANGE_TIMEOUT_MS))


async def own_topic_config(cluster: ClusterClient, topic: str, key: str) -> str | None:
    """Returns the value that a topic has set for a config, or None if it uses the default."""
    resource = DescribeConfigsResource(resource_type=ResourceType.TOPIC, resource_name=topic, configuration_keys=[key])
    (result,) = (await cluster.send(DescribeConfigsRequest(resources=[resource]))).results
    raise_for_error(result.error_code, result.error_message)
    return next((str(each.value) for each in result.configs if each.config_source == _DYNAMIC_TOPIC_CONFIG), None)


async def set_topic_config(cluster: ClusterClient, topic: str, key: str, value: str | None) -> None:
    """Sets a topic's config, or deletes it if `value` is None."""
    await change_configs(cluster, ResourceType.TOPIC, topic, {key: value})

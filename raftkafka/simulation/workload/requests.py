"""Builds the requests that several simulated clients send."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.incremental_alter_configs import AlterableConfig, AlterConfigsResource, IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic

SET, DELETE = 0, 1
"""The operations of IncrementalAlterConfigs."""
ConfigChange = tuple[ResourceType, str, Mapping[str, str | None]]
"""The type and the name of a resource, and the new values of its configs. None deletes a config."""


def alter_configs_request(*changes: ConfigChange) -> IncrementalAlterConfigsRequest:
    """Returns a request that sets or deletes configs of these resources."""
    resources = []
    for resource_type, name, values in changes:
        configs = [
            AlterableConfig(name=key, config_operation=DELETE if value is None else SET, value=value) for key, value in values.items()
        ]
        resources.append(AlterConfigsResource(resource_type=resource_type, resource_name=name, configs=configs))
    return IncrementalAlterConfigsRequest(resources=resources)


def reassignment_request(
    targets: Iterable[tuple[tuple[str, int], Sequence[int] | None]], *, timeout_ms: int, may_resize: bool = True
) -> AlterPartitionReassignmentsRequest:
    """Returns a request that gives each partition its target replicas. A target of None cancels the partition's reassignment."""
    topics: dict[str, ReassignableTopic] = {}
    for (name, index), replicas in targets:
        topic = topics.setdefault(name, ReassignableTopic(name=name, partitions=[]))
        topic.partitions.append(ReassignablePartition(partition_index=index, replicas=None if replicas is None else list(replicas)))
    return AlterPartitionReassignmentsRequest(
        timeout_ms=timeout_ms, allow_replication_factor_change=may_resize, topics=list(topics.values())
    )


def list_offsets_request(
    topic_partition: tuple[str, int], timestamp: int, *, leader_epoch: int = -1, isolation_level: int = 0
) -> ListOffsetsRequest:
    """Returns a consumer's request for one offset of a partition."""
    topic, partition = topic_partition
    wanted = ListOffsetsPartition(partition_index=partition, current_leader_epoch=leader_epoch, timestamp=timestamp)
    return ListOffsetsRequest(replica_id=-1, isolation_level=isolation_level, topics=[ListOffsetsTopic(name=topic, partitions=[wanted])])

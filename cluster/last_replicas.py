"""Finds the partitions whose records would be lost if the logs of some nodes were deleted.

The ISR alone does not show that. It lists a node that is down until the controller has fenced it, and a damaged replica while no member is
intact. So a replica counts only if its own node confirms it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.cluster.view import ClusterView, PartitionView


def unprotected_partitions(view: ClusterView, wiped: Collection[int], others: Mapping[int, ClusterView | None]) -> list[PartitionView]:
    """Returns the partitions of the `wiped` nodes that have no intact in-sync replica on the `others`, whose views must have their logs."""
    intact = {node_id: _intact_partitions(node_id, own) for node_id, own in others.items() if own is not None}
    return [
        partition
        for partition in view.partitions
        if any(node_id in wiped for node_id in partition.replicas)
        and not any(partition.key in intact.get(node_id, ()) for node_id in partition.isr)
    ]


def _intact_partitions(node_id: int, own: ClusterView) -> set[PartitionKey]:
    in_sync = {partition.key for partition in own.partitions if node_id in partition.isr}
    doubtful = {PartitionKey(TopicId(log.topic_id), log.partition) for log in own.logs}
    return in_sync - doubtful

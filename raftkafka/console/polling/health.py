"""Classifies nodes and partitions for the health statement.

Invariant: once a fault has settled, a producer with acks=all can write to a partition exactly if its state is not `OFFLINE` or
`UNDER_MIN_ISR`. The only exception is an isolated node that holds the last in-sync replica: the controller has no leader for that
partition, but the node keeps serving the clients that still reach it.
"""

from __future__ import annotations

import enum

from raftkafka.cluster.node_health import NodeHealth, node_health
from raftkafka.cluster.processes import ProcessState
from raftkafka.cluster.snapshot import PartitionView
from raftkafka.console.polling.watcher import NodeSnapshot, Snapshot


class PartitionState(enum.StrEnum):
    """The state of a partition, from the worst to the best."""

    OFFLINE = "offline"
    UNDER_MIN_ISR = "underMin"
    AT_MIN_ISR = "atMin"
    """The partition is under-replicated, and one more failure would stop writes with acks=all."""
    UNDER_REPLICATED = "short"
    HEALTHY = "healthy"


def node_state(node: NodeSnapshot, *, has_quorum: bool) -> NodeHealth:
    """Returns the state of a node."""
    return node_health(
        node.process,
        has_controller=node.is_responsive and has_quorum,
        is_fenced=bool(node.fenced),
        is_cut=bool(node.cut),
        accepts_connections=node.is_responsive or node.accepts_connections,
        is_starting=node.is_starting,
    )


def serving_nodes(snapshot: Snapshot) -> frozenset[int]:
    """Returns the ids of the nodes that clients can reach."""
    return frozenset(
        node.node_id
        for node in snapshot.nodes
        if (node.is_responsive or node.accepts_connections) and node.process in (None, ProcessState.RUNNING)
    )


def partition_state(partition: PartitionView, *, min_isr: int | None, serving: frozenset[int], has_quorum: bool) -> PartitionState:
    """Returns the state of a partition. `min_isr` is the result of `effective_min_isr`."""
    in_sync = len(partition.isr)
    # Without a controller the metadata cannot change. A leader then rejects writes unless no other replica could have replaced it.
    if partition.leader_id not in serving or (not has_quorum and in_sync > 1):
        return PartitionState.OFFLINE
    if min_isr is not None and in_sync < min_isr:
        return PartitionState.UNDER_MIN_ISR
    if in_sync >= len(partition.replicas):
        return PartitionState.HEALTHY
    return PartitionState.AT_MIN_ISR if in_sync == min_isr else PartitionState.UNDER_REPLICATED


def effective_min_isr(snapshot: Snapshot, partition: PartitionView) -> int | None:
    """Returns `min.insync.replicas`, capped at the number of replicas as the leader does. Returns None if the config is unknown."""
    configured = snapshot.min_isr.get(partition.topic)
    return None if configured is None else min(configured, len(partition.replicas))

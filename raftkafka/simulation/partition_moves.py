"""The reassignments of the leadership faults, the reassigner and the scaler. Each of them must expect those of the others."""

from __future__ import annotations

import attrs

from raftkafka.base.ids import NodeId, TopicPartition


@attrs.define(eq=False, kw_only=True)
class RequestedReplicas:
    """The replicas that a fault or the scaler has requested for one partition."""

    replicas: frozenset[NodeId]
    decided_us: int | None = None
    """When the client learned the outcome. Without one, the request may take effect at any time."""


@attrs.define(eq=False)
class PartitionMoves:
    """The partitions that have been moved in one run."""

    claimed: dict[TopicPartition, tuple[NodeId, ...]] = attrs.field(factory=dict)
    """The original replicas of each partition that a fault has not restored yet."""
    requested: dict[TopicPartition, list[RequestedReplicas]] = attrs.field(factory=dict)
    """The requests of the faults."""
    requested_by_scaler: dict[TopicPartition, list[RequestedReplicas]] = attrs.field(factory=dict)
    named_by_reassigner: set[TopicPartition] = attrs.field(factory=set)

    def may_be_resized(self, partition: TopicPartition) -> bool:
        """Returns whether a fault or the reassigner has moved a partition. Both may change its number of replicas."""
        return partition in self.requested or partition in self.named_by_reassigner

    def targets_since(self, partition: TopicPartition, since_us: int) -> list[frozenset[NodeId]]:
        """Returns the targets that a fault or the scaler may have given to a partition at or after this time."""
        requests = [*self.requested.get(partition, ()), *self.requested_by_scaler.get(partition, ())]
        return [each.replicas for each in requests if each.decided_us is None or each.decided_us >= since_us]

"""What the leadership faults do to partitions, for the workloads and the checks that also depend on where replicas are."""

from __future__ import annotations

import attrs

from raftkafka.base.ids import NodeId, TopicPartition


@attrs.define(eq=False, kw_only=True)
class RequestedReplicas:
    """The replicas that a fault has requested for one partition."""

    replicas: frozenset[NodeId]
    decided_us: int | None = None
    """When the fault learned the outcome. Without one, the request may take effect at any time."""


@attrs.define(eq=False)
class PartitionMoves:
    """The partitions that leadership faults have moved in one run."""

    claimed: dict[TopicPartition, tuple[NodeId, ...]] = attrs.field(factory=dict)
    """The original replicas of each partition that a fault has not restored yet."""
    requested: dict[TopicPartition, list[RequestedReplicas]] = attrs.field(factory=dict)

    def targets_since(self, partition: TopicPartition, since_us: int) -> list[frozenset[NodeId]]:
        """Returns the targets that a fault's request may have given to a partition at or after this time."""
        requests = self.requested.get(partition, ())
        return [each.replicas for each in requests if each.decided_us is None or each.decided_us >= since_us]

"""The state of a partition and of its replicas.

Invariants
- A replica is in sync only if current metadata says so, and nothing that is known about its node contradicts that.
- Once a fault has settled, a producer with acks=all can write to a partition exactly if its state is not `OFFLINE` or `UNDER_MIN_ISR`.
  The exceptions are `UNKNOWN`, and an isolated node that holds the last in-sync replica: the controller has no leader for that partition,
  but the node keeps serving the clients that still reach it.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Mapping, Sequence

import attrs

from raftkafka.cluster.state.nodes import Network
from raftkafka.cluster.view import PartitionView


class PartitionState(enum.StrEnum):
    """The state of a partition, from the worst to the best. The values are those of the console's API."""

    OFFLINE = "offline"
    UNKNOWN = "unknown"
    """The last known leader is running and may accept writes, but no controller confirms that it is still the leader."""
    UNDER_MIN_ISR = "underMin"
    AT_MIN_ISR = "atMin"
    """The partition is under-replicated, and one more failure would stop writes with acks=all."""
    UNDER_REPLICATED = "short"
    HEALTHY = "healthy"


class ReplicaState(enum.StrEnum):
    """The state of a replica. The values are those of the console's API."""

    IN_SYNC = "insync"
    OUT_OF_SYNC = "out"
    UNKNOWN = "unknown"


@attrs.frozen(kw_only=True)
class Circumstances:
    """Everything besides its metadata that decides the state of a partition."""

    has_controller: bool
    is_current: bool
    """Whether the metadata comes from a node that reaches the active controller."""
    failed: frozenset[int]
    """The nodes that certainly do not replicate."""
    serving: frozenset[int]
    """The nodes that clients can reach."""
    network: Network
    min_isr: Mapping[str, int]


@attrs.frozen(kw_only=True)
class PartitionSnapshot:
    """The state of one partition."""

    metadata: PartitionView
    """The last known metadata. Its leader and its ISR may be stale, and may name nodes that have failed."""
    state: PartitionState
    leader_id: int
    """The confirmed leader, or -1. An offline partition has none."""
    has_silent_leader: bool
    """Whether the partition is offline only because its leader does not respond. That leader may still replicate."""
    replicas: tuple[ReplicaState, ...]
    """The state of each replica, in the order of `metadata.replicas`."""
    min_isr: int | None
    """`min.insync.replicas`, capped at the number of replicas as the leader does, or None if the config is unknown."""

    @property
    def in_sync(self) -> tuple[int, ...]:
        """The members of the ISR that are confirmed to be in sync."""
        states = dict(zip(self.metadata.replicas, self.replicas, strict=True))
        return tuple(node_id for node_id in self.metadata.isr if states.get(node_id) is ReplicaState.IN_SYNC)

    @property
    def is_under_replicated(self) -> bool | None:
        """Whether a replica is out of sync, or None if that is unknown."""
        if ReplicaState.OUT_OF_SYNC in self.replicas:
            return True
        return None if ReplicaState.UNKNOWN in self.replicas else False

    @property
    def is_fully_replicated(self) -> bool:
        """Whether the partition has a leader, and every replica is confirmed to be in sync. Clients need not reach the leader."""
        return (self.leader_id >= 0 or self.has_silent_leader) and self.is_under_replicated is False

    def confirmed(self) -> PartitionView:
        """Returns the metadata with only the confirmed leader and in-sync replicas."""
        return attrs.evolve(self.metadata, leader_id=self.leader_id, isr=self.in_sync)


@attrs.frozen(kw_only=True)
class PartitionCounts:
    """The number of partitions in each unhealthy state."""

    offline: int
    unknown: int
    under_min_isr: int
    at_min_isr: int
    under_replicated: int
    """As in `kafka-topics`, this includes the partitions in a worse state."""
    maybe_under_replicated: int
    """The further partitions of which that is unknown."""

    @classmethod
    def of(cls, partitions: Sequence[PartitionSnapshot]) -> PartitionCounts:
        states = Counter(partition.state for partition in partitions)
        under_replicated = Counter(partition.is_under_replicated for partition in partitions)
        return cls(
            offline=states[PartitionState.OFFLINE],
            unknown=states[PartitionState.UNKNOWN],
            under_min_isr=states[PartitionState.UNDER_MIN_ISR],
            at_min_isr=states[PartitionState.AT_MIN_ISR],
            under_replicated=under_replicated[True],
            maybe_under_replicated=under_replicated[None],
        )


@attrs.frozen(kw_only=True)
class Replication:
    """The state of all partitions, and the inputs from which it was derived."""

    metadata: tuple[PartitionView, ...]
    circumstances: Circumstances
    partitions: tuple[PartitionSnapshot, ...]
    counts: PartitionCounts
    """The counts of the users' topics."""
    internal_counts: PartitionCounts
    is_fully_replicated: bool
    """Whether every partition is confirmed to have a leader and all its replicas in sync."""


def is_internal(topic: str) -> bool:
    """Returns whether a topic belongs to the brokers, and is left out of the counts that users see first."""
    return topic.startswith("__")


def derive_replication(metadata: tuple[PartitionView, ...], circumstances: Circumstances) -> Replication:
    """Returns the state of all partitions."""
    partitions = tuple(_partition(partition, circumstances) for partition in metadata)
    return Replication(
        metadata=metadata,
        circumstances=circumstances,
        partitions=partitions,
        counts=PartitionCounts.of([partition for partition in partitions if not is_internal(partition.metadata.topic)]),
        internal_counts=PartitionCounts.of([partition for partition in partitions if is_internal(partition.metadata.topic)]),
        is_fully_replicated=circumstances.is_current and all(partition.is_fully_replicated for partition in partitions),
    )


def _partition(metadata: PartitionView, circumstances: Circumstances) -> PartitionSnapshot:
    replicas = tuple(_replica_state(node_id, metadata, circumstances) for node_id in metadata.replicas)
    configured = circumstances.min_isr.get(metadata.topic)
    min_isr = None if configured is None else min(configured, len(replicas))
    has_leader = circumstances.is_current and metadata.leader_id >= 0 and metadata.leader_id not in circumstances.failed
    is_leader_serving = metadata.leader_id in circumstances.serving
    return PartitionSnapshot(
        metadata=metadata,
        state=_partition_state(metadata, circumstances, in_sync=replicas.count(ReplicaState.IN_SYNC), min_isr=min_isr),
        leader_id=metadata.leader_id if has_leader and is_leader_serving else -1,
        has_silent_leader=has_leader and not is_leader_serving,
        replicas=replicas,
        min_isr=min_isr,
    )


def _replica_state(node_id: int, metadata: PartitionView, circumstances: Circumstances) -> ReplicaState:
    if node_id not in metadata.isr or node_id in circumstances.failed:
        return ReplicaState.OUT_OF_SYNC
    if not circumstances.is_current:
        return ReplicaState.UNKNOWN
    # A follower that cannot fetch stays in the ISR for up to replica.lag.time.max.ms. If the leader has failed, it is not to blame.
    if metadata.leader_id not in circumstances.failed and not circumstances.network.connects(node_id, metadata.leader_id):
        return ReplicaState.OUT_OF_SYNC
    return ReplicaState.IN_SYNC


def _partition_state(metadata: PartitionView, circumstances: Circumstances, *, in_sync: int, min_isr: int | None) -> PartitionState:
    if metadata.leader_id not in circumstances.serving:
        return PartitionState.OFFLINE
    if not circumstances.is_current:
        # Without a controller, a leader rejects writes unless no other replica could have replaced it.
        rejects_writes = not circumstances.has_controller and len(metadata.isr) > 1
        return PartitionState.OFFLINE if rejects_writes else PartitionState.UNKNOWN
    if metadata.leader_id in circumstances.failed:
        return PartitionState.OFFLINE
    if min_isr is not None and in_sync < min_isr:
        return PartitionState.UNDER_MIN_ISR
    if in_sync >= len(metadata.replicas):
        return PartitionState.HEALTHY
    return PartitionState.AT_MIN_ISR if in_sync == min_isr else PartitionState.UNDER_REPLICATED

"""The inputs and outputs of the replica planners: brokers, partitions, and moves with their reasons."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.controller.balancing.load_balance import PartitionLoad
from raftkafka.metadata.records import NodeIds


@attrs.frozen(kw_only=True)
class PlacedBroker:
    """A registered broker. A broker that is down, drained or cordoned gets no new replicas and keeps its current ones."""

    node_id: NodeId
    rack: str | None = None
    is_live: bool = True
    takes_replicas: bool = True


@attrs.frozen(kw_only=True)
class PlacedPartition:
    """A partition and its replicas, preferred leader first. `pinned` means that they must not move now. `size` is in bytes."""

    key: PartitionKey
    name: str
    replicas: NodeIds
    leader: NodeId
    size: int = 0
    load: PartitionLoad = attrs.field(factory=PartitionLoad)
    pinned: bool = False

    def load_on(self, replica: NodeId) -> float:
        """Returns the load that this partition puts on the given broker, in bytes per second."""
        return self.load.of_leader(len(self.replicas)) if replica == self.leader else self.load.of_follower


@attrs.frozen(kw_only=True)
class ReplicaMove:
    """A new replica list for a partition, with different brokers or in a different order. `why` is a human-readable reason."""

    key: PartitionKey
    name: str
    old_replicas: NodeIds
    new_replicas: NodeIds
    size: int
    why: str

    @property
    def added(self) -> NodeIds:
        """The brokers that gain a replica."""
        return tuple(replica for replica in self.new_replicas if replica not in self.old_replicas)

    @property
    def removed(self) -> NodeIds:
        """The brokers that lose a replica."""
        return tuple(replica for replica in self.old_replicas if replica not in self.new_replicas)


@attrs.frozen(kw_only=True)
class BrokerShare:
    """A broker's totals: replicas, preferred leaderships, bytes on disk, and load in bytes per second."""

    replicas: int = 0
    preferred: int = 0
    size: int = 0
    load: float = 0.0


@attrs.frozen(kw_only=True)
class ReplicaPlan:
    """The moves in partition order, each broker's totals before and after them, and the reason why there are no more moves."""

    moves: tuple[ReplicaMove, ...]
    before: Mapping[NodeId, BrokerShare]
    after: Mapping[NodeId, BrokerShare]
    verdict: str


def shares_of(brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition]) -> dict[NodeId, BrokerShare]:
    """Returns the current totals of each broker."""
    shares = {broker.node_id: BrokerShare() for broker in sorted(brokers, key=lambda each: each.node_id)}
    for partition in partitions:
        for position, replica in enumerate(partition.replicas):
            if replica in shares:
                share = shares[replica]
                shares[replica] = BrokerShare(
                    replicas=share.replicas + 1,
                    preferred=share.preferred + (position == 0),
                    size=share.size + partition.size,
                    load=share.load + partition.load_on(replica),
                )
    return shares


def moved(partitions: Sequence[PlacedPartition], moves: Sequence[ReplicaMove]) -> list[PlacedPartition]:
    """Returns the partitions after the moves. If a leader's replica moves away, the first replica becomes the leader."""
    targets = {move.key: move.new_replicas for move in moves}
    result = []
    for partition in partitions:
        replicas = targets.get(partition.key, partition.replicas)
        leader = partition.leader if partition.leader in replicas else replicas[0]
        result.append(attrs.evolve(partition, replicas=replicas, leader=leader))
    return result


def eligible_targets(brokers: Sequence[PlacedBroker]) -> list[NodeId]:
    """Returns the brokers that can receive replicas, sorted by id."""
    return sorted(broker.node_id for broker in brokers if broker.is_live and broker.takes_replicas)


class Racks:
    """Counts the racks of replica lists. All brokers without a rack count as one rack."""

    def __init__(self, brokers: Sequence[PlacedBroker]) -> None:
        self._rack_of = {broker.node_id: broker.rack for broker in brokers}

    def count(self, replicas: Sequence[NodeId]) -> int:
        """Returns the number of distinct racks that these replicas are in."""
        return len({self._rack_of.get(replica) for replica in replicas})


def replaced(replicas: NodeIds, source: NodeId, target: NodeId) -> NodeIds:
    """Returns the replica list with `target` in the position of `source`."""
    return tuple(target if replica == source else replica for replica in replicas)

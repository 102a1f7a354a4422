"""Plans the fewest replica moves that give each broker an equal share of replicas, or that drain a broker.

Use `fair_share` after adding a broker and `drain` before removing one. Both only return a plan, which a reassignment then executes.

The algorithm
1. Each broker that accepts replicas should have `total / brokers` of them, rounded up or down. Move a replica from the broker with the most
   to the broker with the fewest. If racks rule out a direct move, use the shortest chain of moves through other brokers (breadth-first
   search). Stop when no chain leads from a broker to one with at least two replicas fewer.
2. For each move, prefer the topic that is spread most unevenly between the two brokers, and then the partition whose size best evens out
   their disk usage. Each broker thus gets its share of every topic and of the data.
3. Even out the preferred leaderships in the same way by reordering replica lists, which copies no data. Prefer partitions that move anyway.

Draining moves each of the broker's replicas to the broker with the fewest, in a rack that the partition does not use yet if possible. It
then evens out the counts, moving only the drained replicas.

Invariants (property tests): a partition keeps its replication factor and has its replicas on distinct brokers. It never spans fewer racks,
unless a rack's only broker is drained. Without racks, the final replica counts differ by at most one and the number of moves is minimal.
Planning again yields no moves.

Sources: docs/operate/elastic.md. The chains are augmenting paths, as in least-cost semi-matchings (Harvey, Ladner, Lovász, Tamir 2006).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.controller.balancing.replica_plan import (
    PlacedBroker,
    PlacedPartition,
    Racks,
    ReplicaMove,
    ReplicaPlan,
    eligible_targets,
    moved,
    replaced,
    shares_of,
)
from raftkafka.metadata.records import NodeIds


def fair_share(brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition]) -> ReplicaPlan:
    """Returns the fewest moves that give each broker that accepts replicas an equal share of replicas and preferred leaderships."""
    state = _PlannerState(brokers, partitions, eligible_targets(brokers))
    for partition in partitions:
        if not partition.pinned:
            state.release(partition)
    _level(state)
    return _plan(state, brokers, partitions, lambda old, new: _why_shared(state, old, new))


def drain(node_id: NodeId, brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition]) -> ReplicaPlan:
    """Plans moving all replicas off a broker, spread evenly. Raises INVALID_REPLICATION_FACTOR if too few brokers would remain."""
    state = _PlannerState(brokers, partitions, [taker for taker in eligible_targets(brokers) if taker != node_id])
    for partition in partitions:
        if node_id in partition.replicas:
            target = _target_of_drained(state, partition, node_id)
            state.put(partition.key, node_id, target)
            state.release(partition, only=target)
    _level(state)
    return _plan(state, brokers, partitions, lambda old, new: _why_drained(node_id, old, new))


def _target_of_drained(state: _PlannerState, partition: PlacedPartition, node_id: NodeId) -> NodeId:
    free = [taker for taker in state.eligible_targets if taker not in partition.replicas]
    if not free:
        left = f"{len(state.eligible_targets)} other live broker{'' if len(state.eligible_targets) == 1 else 's'}"
        reason = f"{partition.name} has {len(partition.replicas)} replicas, and there would be only {left} for them."
        raise ApiError(ErrorCode.INVALID_REPLICATION_FACTOR, f"Broker {node_id} cannot be drained: {reason}")

    def rank(taker: NodeId) -> tuple[int, int, int, NodeId]:
        racks = state.racks.count(replaced(partition.replicas, node_id, taker))
        return -racks, state.count[taker], state.size[taker], taker

    return min(free, key=rank)


class _PlannerState:
    """The planner's working state: the replica assignment after the moves planned so far."""

    def __init__(self, brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition], targets: Sequence[NodeId]) -> None:
        self.racks = Racks(brokers)
        self.eligible_targets = list(targets)
        self.replicas = {partition.key: partition.replicas for partition in partitions}
        self.sizes = {partition.key: partition.size for partition in partitions}
        self.original = dict(self.replicas)
        self.count = dict.fromkeys(targets, 0)
        self.size = dict.fromkeys(targets, 0)
        self.preferred = dict.fromkeys(targets, 0)
        self._of_topic: dict[tuple[NodeId, TopicId], int] = {}
        self._needed_racks: dict[PartitionKey, int] = {}
        self._movable: dict[NodeId, dict[TopicId, dict[PartitionKey, None]]] = {taker: {} for taker in targets}
        self._reorderable: dict[PartitionKey, None] = {}
        for partition in partitions:
            for replica in partition.replicas:
                self._count(partition.key, replica, 1)
            self._count_preferred(partition.replicas[0], 1)

    def release(self, partition: PlacedPartition, *, only: NodeId | None = None) -> None:
        """Allows the planner to move this partition's preferred leadership and its replicas, or just the replica on `only`."""
        key = partition.key
        self._needed_racks[key] = self.racks.count(self.replicas[key])
        self._reorderable[key] = None
        for replica in self.replicas[key]:
            if replica in self._movable and only in (None, replica):
                self._movable[replica].setdefault(key.topic_id, {})[key] = None

    # --- replicas

    def put(self, key: PartitionKey, source: NodeId, target: NodeId) -> None:
        """Moves a replica from `source` to `target`, keeping its position in the replica list."""
        before = self.replicas[key]
        self.replicas[key] = replaced(before, source, target)
        self._count(key, source, -1)
        self._count(key, target, 1)
        if before[0] == source:
            self._count_preferred(source, -1)
            self._count_preferred(target, 1)
        there = self._movable.get(source, {}).get(key.topic_id)
        if there is not None and key in there:
            del there[key]
            self._movable[target].setdefault(key.topic_id, {})[key] = None

    def movable(self, source: NodeId, target: NodeId) -> PartitionKey | None:
        """Returns the best partition to move from `source` to `target`, or None if there is none."""
        wanted = (self.size[source] - self.size[target]) / max(1, self.count[source] - self.count[target])
        held = self._movable[source]
        by_surplus = sorted(held, key=lambda topic: (self._on(target, topic) - self._on(source, topic), topic))
        for topic in by_surplus:
            allowed = [key for key in held[topic] if self._is_allowed(key, source, target)]
            if allowed:
                return min(allowed, key=lambda key: (abs(self.sizes[key] - wanted), key))
        return None

    def _is_allowed(self, key: PartitionKey, source: NodeId, target: NodeId) -> bool:
        replicas = self.replicas[key]
        if target in replicas:
            return False
        return self.racks.count(replaced(replicas, source, target)) >= self._needed_racks[key]

    # --- preferred leaderships

    def promote(self, key: PartitionKey, source: NodeId, target: NodeId) -> None:
        """Makes `target` the preferred leader instead of `source`."""
        self._count_preferred(source, -1)
        self._count_preferred(target, 1)
        self.replicas[key] = (target, *(replica for replica in self.replicas[key] if replica != target))

    def promotable(self, source: NodeId, target: NodeId) -> PartitionKey | None:
        """Returns the best partition whose preferred leadership can move from `source` to `target`, or None."""
        first_of = [key for key in self._reorderable if self.replicas[key][0] == source and target in self.replicas[key]]
        return min(first_of, key=lambda key: (self.replicas[key] == self.original[key], key), default=None)

    # --- counts

    def _on(self, node_id: NodeId, topic: TopicId) -> int:
        return self._of_topic.get((node_id, topic), 0)

    def _count(self, key: PartitionKey, node_id: NodeId, change: int) -> None:
        self._of_topic[node_id, key.topic_id] = self._on(node_id, key.topic_id) + change
        if node_id in self.count:
            self.count[node_id] += change
            self.size[node_id] += change * self.sizes[key]

    def _count_preferred(self, node_id: NodeId, change: int) -> None:
        if node_id in self.preferred:
            self.preferred[node_id] += change


Step = tuple[PartitionKey, NodeId, NodeId]
"""A partition, the source broker and the target broker."""
Edge = Callable[[NodeId, NodeId], PartitionKey | None]
"""Returns the partition to move from the first broker to the second, or None if there is none."""


def _level(state: _PlannerState) -> None:
    """Evens out the replica counts, and then the preferred leader counts."""
    while chain := _next_chain(state.count, state.size, state.movable):
        for step in chain:
            state.put(*step)
    while chain := _next_chain(state.preferred, state.count, state.promotable):
        for step in chain:
            state.promote(*step)


def _next_chain(count: dict[NodeId, int], tie_breaker: dict[NodeId, int], edge: Edge) -> list[Step]:
    """Returns the chain of the broker with the highest count among those that have one, or [] if no broker has one."""
    most_first = sorted(count, key=lambda node_id: (-count[node_id], -tie_breaker[node_id], node_id))
    for donor in most_first:
        if chain := _chain(donor, most_first[::-1], count, edge):
            return chain
    return []


def _chain(
    donor: NodeId,
    nodes: Sequence[NodeId],
    count: dict[NodeId, int],
    edge: Edge,
) -> list[Step]:
    """Returns the shortest chain of moves from `donor` to a broker with at least two fewer, last move first, or [] if there is none.

    A partition appears at most once in a chain. Two moves of one partition could each preserve its rack count but reduce it together.
    """
    if count[donor] < 2 + min(count.values()):
        return []
    chain_to: dict[NodeId, list[Step]] = {donor: []}
    queue = [donor]
    for node in queue:
        used = [key for key, _, _ in chain_to[node]]
        for target in nodes:
            key = edge(node, target) if target not in chain_to else None
            if key is None or key in used:
                continue
            chain_to[target] = [(key, node, target), *chain_to[node]]
            if count[target] <= count[donor] - 2:
                return chain_to[target]
            queue.append(target)
    return []


# --- building the plan


def _plan(
    state: _PlannerState,
    brokers: Sequence[PlacedBroker],
    partitions: Sequence[PlacedPartition],
    why: Callable[[NodeIds, NodeIds], str],
) -> ReplicaPlan:
    moves = tuple(
        ReplicaMove(
            key=each.key,
            name=each.name,
            old_replicas=each.replicas,
            new_replicas=state.replicas[each.key],
            size=each.size,
            why=why(each.replicas, state.replicas[each.key]),
        )
        for each in partitions
        if state.replicas[each.key] != each.replicas
    )
    after = shares_of(brokers, moved(partitions, moves))
    return ReplicaPlan(moves=moves, before=shares_of(brokers, partitions), after=after, verdict=_verdict(state))


def _verdict(state: _PlannerState) -> str:
    if not state.eligible_targets:
        return "no live broker accepts replicas"
    fewest, most = min(state.count.values()), max(state.count.values())
    if most - fewest <= 1:
        return f"every broker has {_between(fewest, most)} replicas"
    poorest, richest = (min(state.eligible_targets, key=lambda each: (sign * state.count[each], each)) for sign in (1, -1))
    return (
        f"broker {richest} has {most} replicas and broker {poorest} has {fewest}; "
        "no more can move because of racks or reassignments in progress"
    )


def _why_shared(state: _PlannerState, old: NodeIds, new: NodeIds) -> str:
    share = _share(sum(state.count.values()), len(state.eligible_targets))
    added = [replica for replica in new if replica not in old]
    if added:
        removed = [replica for replica in old if replica not in new]
        return f"each broker should have {share} replicas: one fewer on broker {_ids(removed)}, one more on broker {_ids(added)}"
    leaders = _share(sum(state.preferred.values()), len(state.eligible_targets))
    return f"each broker should lead {leaders} partitions: broker {new[0]} instead of {old[0]}"


def _why_drained(node_id: NodeId, old: NodeIds, new: NodeIds) -> str:
    added = [replica for replica in new if replica not in old]
    return f"broker {node_id} is being drained; broker {_ids(added)} has the fewest replicas of the eligible brokers"


def _share(total: int, brokers: int) -> str:
    return _between(total // brokers, -(-total // brokers))


def _between(fewest: int, most: int) -> str:
    return str(fewest) if fewest == most else f"{fewest} or {most}"


def _ids(nodes: Sequence[NodeId]) -> str:
    return ", ".join(map(str, nodes))

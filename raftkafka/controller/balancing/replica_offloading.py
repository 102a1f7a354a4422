"""Plans replica moves away from the hottest broker, for cases in which leader moves cannot help.

A replica moves to a live broker that does not have the partition yet. Moving a follower shifts the follower's load. Moving a leader shifts
the whole load, and the target goes first in the replica list so that it becomes the leader.

The planner looks for the move that most reduces the higher load of the two brokers. Among moves that are nearly as good
(`NEAR_BEST_FRACTION`), it picks the smallest partition, because the data must be copied, and then the least loaded target. The gain must be
at least `BalanceLimits.min_gain` of the mean load.

Invariants (property tests): the maximum load falls, or nothing moves. A partition never spans fewer racks or has two replicas on one
broker.

The predicted loads apply after the copy has finished. The copy itself adds load to both brokers, which is why moves are throttled and few.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.texts import phrase
from raftkafka.controller.balancing.load_balance import BalanceLimits, hottest, mean_load, why_balanced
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

NEAR_BEST_FRACTION = 0.8
"""A smaller partition is preferred if its move achieves at least this fraction of the best gain."""


def plan_offloading(brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition], limits: BalanceLimits) -> ReplicaPlan:
    """Plans at most one replica move, from the hottest broker. The verdict says why there are no more moves."""
    before = shares_of(brokers, partitions)
    loads = _live_loads(brokers, partitions)
    verdict = why_balanced(loads, limits, limits.tolerance)
    if verdict:
        return ReplicaPlan(moves=(), before=before, after=before, verdict=verdict)
    offered = [each for each in partitions if not each.pinned]
    move = _best_move(brokers, offered, loads, min_gain=limits.min_gain * mean_load(loads))
    if move is None:
        return ReplicaPlan(moves=(), before=before, after=before, verdict=_why_stuck(brokers, offered, loads))
    after_move = moved(partitions, [move])
    verdict = why_balanced(_live_loads(brokers, after_move), limits, limits.tolerance / 2) or phrase("reasons.more-after-this")
    return ReplicaPlan(moves=(move,), before=before, after=shares_of(brokers, after_move), verdict=verdict)


def _live_loads(brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition]) -> dict[NodeId, float]:
    shares = shares_of([broker for broker in brokers if broker.is_live], partitions)
    return {node_id: share.load for node_id, share in shares.items()}


@attrs.frozen(kw_only=True)
class _Option:
    """A possible replica move, and the amount by which it lowers the higher load of the two brokers."""

    partition: PlacedPartition
    target: NodeId
    gain: float


def _options(
    brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition], loads: Mapping[NodeId, float], hot: NodeId
) -> list[_Option]:
    racks = Racks(brokers)
    options = []
    for partition in partitions:
        if hot not in partition.replicas:
            continue
        shift = partition.load_on(hot)
        for target in eligible_targets(brokers):
            if target in partition.replicas:
                continue
            if racks.count(replaced(partition.replicas, hot, target)) < racks.count(partition.replicas):
                continue
            gain = loads[hot] - max(loads[hot] - shift, loads[target] + shift)
            options.append(_Option(partition=partition, target=target, gain=gain))
    return options


def _best_move(
    brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition], loads: Mapping[NodeId, float], *, min_gain: float
) -> ReplicaMove | None:
    hot = hottest(loads)
    options = [each for each in _options(brokers, partitions, loads, hot) if each.gain > 0 and each.gain >= min_gain]
    if not options:
        return None
    enough = NEAR_BEST_FRACTION * max(each.gain for each in options)
    best = min(
        (each for each in options if each.gain >= enough),
        key=lambda each: (each.partition.size, -each.gain, loads[each.target], each.partition.key, each.target),
    )
    partition = best.partition
    replicas = replaced(partition.replicas, hot, best.target)
    if hot == partition.leader:
        replicas = (best.target, *(replica for replica in replicas if replica != best.target))
    return ReplicaMove(
        key=partition.key,
        name=partition.name,
        old_replicas=partition.replicas,
        new_replicas=replicas,
        size=partition.size,
        why=_why(partition, hot, best.target, loads),
    )


def _why(partition: PlacedPartition, hot: NodeId, target: NodeId, loads: Mapping[NodeId, float]) -> str:
    shift = partition.load_on(hot)
    return phrase(
        "reasons.leading-share" if hot == partition.leader else "reasons.following-share",
        loads=phrase("reasons.loads", hot=hot, load=_rate(loads[hot]), target=target, target_load=_rate(loads[target])),
        name=partition.name,
        share=_rate(shift),
        load=_rate(loads[hot] - shift),
        target_load=_rate(loads[target] + shift),
    )


def _why_stuck(brokers: Sequence[PlacedBroker], partitions: Sequence[PlacedPartition], loads: Mapping[NodeId, float]) -> str:
    hot = hottest(loads)
    held = [partition for partition in partitions if hot in partition.replicas]
    if not held:
        return phrase("reasons.none-movable", hot=hot)
    biggest = max(held, key=lambda each: each.load_on(hot))
    share = biggest.load_on(hot) / loads[hot]
    if share > 0.5:
        return phrase("reasons.hot-partition", name=biggest.name, share=f"{100 * share:.0f}", hot=hot)
    others = [taker for taker in eligible_targets(brokers) if taker != hot]
    if all(all(other in partition.replicas for other in others) for partition in held):
        return phrase("reasons.add-a-broker", hot=hot)
    return phrase("reasons.no-replica-move", hot=hot)


def _rate(load: float) -> str:
    return f"{load / 1e6:.1f} MB/s"

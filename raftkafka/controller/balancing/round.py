"""Plans one balancing round: the preferred leader elections, the leader moves that spread load, and the reason for stopping there.

Preferred leadership and even load are competing goals, and load takes priority. A partition returns to its preferred leader only if that
broker's load would then be:
- within half the tolerance of the mean, or
- below half of `negligible_load`, or
- clearly no higher than the current leader's load is now.

Next, `load_balance` plans the moves that are still needed, excluding partitions that have just returned to their preferred leader. If no
leader move helps, `plan_replica` may move a replica.

Invariant (property tests): a preferred leader election never raises a broker's load above half the tolerance, unless the broker that it
relieves had a higher load still. It therefore creates no work for the load planner, and both converge under a steady load.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.texts import phrase
from raftkafka.controller.balancing.auto_reassignment import throttle_conflict, why_no_move
from raftkafka.controller.balancing.load_balance import (
    HYSTERESIS,
    BalanceLimits,
    LeaderMove,
    LoadedPartition,
    broker_loads,
    mean_load,
    plan_leaders,
)
from raftkafka.controller.balancing.load_view import LoadView
from raftkafka.controller.balancing.preferred_leaders import DisplacedLeader
from raftkafka.controller.balancing.replica_offloading import plan_offloading
from raftkafka.controller.balancing.replica_plan import PlacedBroker, PlacedPartition, ReplicaMove

MAX_PREFERRED_ELECTIONS = 1_000
"""The maximum number of preferred leader elections for idle partitions in one decision."""
REPLICA_MIN_GAIN = 0.10
"""A replica move copies data, so it must lower the higher of the two brokers' loads by at least this fraction of the mean."""


class MoveKind(enum.Enum):
    """Whether a move changes the leader or relocates a replica."""

    LEADER = "leader"
    REPLICA = "replica"


@attrs.frozen(kw_only=True)
class PlannedMove:
    """A move of a leadership or a replica from one broker to another. `replicas_after` is empty for a leader move."""

    key: PartitionKey
    topic: str
    kind: MoveKind = MoveKind.LEADER
    source: NodeId
    target: NodeId
    replicas_after: tuple[NodeId, ...] = ()
    why: str


@attrs.frozen(kw_only=True)
class BalanceRound:
    """The plan for one round: the moves in order, the broker loads before and after, and the reason why there are no more moves.

    `shifting` holds the moved partitions that have traffic.
    """

    moves: tuple[PlannedMove, ...]
    before: Mapping[NodeId, float]
    after: Mapping[NodeId, float]
    verdict: str
    shifting: frozenset[PartitionKey] = frozenset()
    has_more_elections: bool = False
    """Whether the limit per decision was reached, so that more preferred leader elections may be pending."""
    replica_move: ReplicaMove | None = None
    """The replica move, if there is one. A round with a replica move has no other moves."""


def plan_preferred_elections(view: LoadView, displaced: Sequence[DisplacedLeader]) -> BalanceRound:
    """Plans preferred leader elections for these partitions regardless of load, up to the limit per decision."""
    left_over, displaced = displaced[MAX_PREFERRED_ELECTIONS:], displaced[:MAX_PREFERRED_ELECTIONS]
    moves = tuple(_preferred_move(view, each, "") for each in displaced)
    targets = {each.key: each.preferred for each in displaced}
    after = broker_loads(view.brokers, _led_by(view.partitions, targets), view.rest)
    verdict = phrase("reasons.no-election-needed") if not moves else phrase("reasons.can-return")
    return BalanceRound(moves=moves, before=view.broker_loads, after=after, verdict=verdict, has_more_elections=bool(left_over))


def plan_round(view: LoadView, displaced: Sequence[DisplacedLeader], limits: BalanceLimits, *, spreads: bool = True) -> BalanceRound:
    """Moves leadership back to preferred replicas where the load allows it. Then, if `spreads` is set, moves leaders to even
    out the load.
    """
    returning = _preferred_within_limits(view, displaced, limits)
    targets = {each.key: each.preferred for each in displaced if each.key in returning}
    shifting = [each.key for each in view.partitions if each.key in returning]
    left = attrs.evolve(limits, max_moves=max(limits.max_moves - len(shifting), 0) if spreads else 0)
    plan = plan_leaders(view.brokers, _led_by(view.partitions, targets), left, fixed=view.rest, racks=view.racks)
    moves = [_preferred_move(view, each, returning[each.key]) for each in displaced if each.key in returning]
    moves += [_load_move(view, each) for each in plan.moves]
    return BalanceRound(
        moves=tuple(moves),
        before=view.broker_loads,
        after=plan.after,
        verdict=plan.verdict,
        shifting=frozenset((*shifting, *(each.key for each in plan.moves))),
        has_more_elections=len(returning) >= MAX_PREFERRED_ELECTIONS,
    )


def plan_replica(view: LoadView, plan: BalanceRound, limits: BalanceLimits) -> BalanceRound:
    """Plans one replica move when no leader move helps. If there is none, adds the reason to the plan's verdict."""

    def without(reason: str) -> BalanceRound:
        return plan if reason == plan.verdict else attrs.evolve(plan, verdict=phrase("reasons.and", first=plan.verdict, second=reason))

    obstacle = why_no_move(view.image)
    if obstacle:
        return without(obstacle)
    brokers = [
        PlacedBroker(node_id=node_id, rack=broker.rack, is_live=broker.is_active, takes_replicas=broker.takes_replicas)
        for node_id, broker in view.image.brokers.items()
    ]
    partitions = [
        PlacedPartition(
            key=each.key,
            name=each.name,
            replicas=each.replicas,
            leader=each.leader,
            size=view.size_of(each.key),
            load=each.load,
            pinned=each.pinned,
        )
        for each in view.partitions
    ]
    offloading = plan_offloading(brokers, partitions, attrs.evolve(limits, min_gain=max(limits.min_gain, REPLICA_MIN_GAIN)))
    if not offloading.moves:
        return without(offloading.verdict)
    move = offloading.moves[0]
    obstacle = throttle_conflict(view.image, move)
    if obstacle:
        return without(obstacle)
    planned = PlannedMove(
        key=move.key,
        topic=view.topic_name(move.key),
        kind=MoveKind.REPLICA,
        source=move.removed[0],
        target=move.added[0],
        replicas_after=move.new_replicas,
        why=phrase("reasons.and", first=plan.verdict, second=move.why),
    )
    after = {node_id: offloading.after[node_id].load + view.rest[node_id] for node_id in view.brokers}
    return attrs.evolve(plan, moves=(planned,), after=after, shifting=frozenset((move.key,)), verdict=offloading.verdict, replica_move=move)


def displaced_with_traffic(view: LoadView) -> list[DisplacedLeader]:
    """Returns the partitions with traffic that could return to their preferred leader now."""
    found = []
    for each in view.partitions:
        if each.leader != each.replicas[0] and each.replicas[0] in each.candidates and not each.pinned:
            partition = view.image.partition(each.key)
            assert partition is not None
            found.append(DisplacedLeader(key=each.key, partition=partition))
    return found


def _preferred_within_limits(view: LoadView, displaced: Sequence[DisplacedLeader], limits: BalanceLimits) -> dict[PartitionKey, str]:
    """Returns the partitions that may return to their preferred leader, each with a note on the resulting load.

    Idle partitions may always return.
    """
    loaded = {each.key: each for each in view.partitions}
    returning = {each.key: "" for each in [each for each in displaced if each.key not in loaded][:MAX_PREFERRED_ELECTIONS]}
    moving = [loaded[each.key] for each in displaced if each.key in loaded and not loaded[each.key].pinned]
    if not moving:
        return returning
    loads = dict(view.broker_loads)
    mean = mean_load(loads)
    allowed = max(mean * (1 + limits.tolerance / 2), limits.negligible_load / 2)
    room = limits.max_moves
    for partition in sorted(moving, key=lambda each: (-each.shift, each.key)):
        preferred, source = partition.replicas[0], partition.leader
        then = loads[preferred] + partition.shift
        if room and (then <= allowed or _stays_on_preferred(loads, partition, limits.min_gain * mean)):
            room -= 1
            loads[source] -= partition.shift
            loads[preferred] = then
            returning[partition.key] = phrase("reasons.load-after-move", load=rate(then), other=source, other_load=rate(loads[source]))
    return returning


def _stays_on_preferred(loads: Mapping[NodeId, float], partition: LoadedPartition, min_gain: float) -> bool:
    """Returns whether the preferred leader would end up with so little load that normal fluctuation cannot move the
    partition away again.
    """
    on_preferred, elsewhere = loads[partition.replicas[0]], loads[partition.leader] - partition.shift
    return on_preferred <= elsewhere and on_preferred * (1 + HYSTERESIS) <= elsewhere * (1 - HYSTERESIS) + min_gain


def _led_by(partitions: Sequence[LoadedPartition], targets: Mapping[PartitionKey, NodeId]) -> list[LoadedPartition]:
    return [attrs.evolve(each, leader=targets[each.key], pinned=True) if each.key in targets else each for each in partitions]


def _preferred_move(view: LoadView, displaced: DisplacedLeader, load_note: str) -> PlannedMove:
    why = phrase("reasons.preferred-leader", broker=displaced.preferred)
    if load_note:
        why = phrase("reasons.and", first=why, second=load_note)
    return PlannedMove(
        key=displaced.key, topic=view.topic_name(displaced.key), source=displaced.partition.leader, target=displaced.preferred, why=why
    )


def _load_move(view: LoadView, move: LeaderMove) -> PlannedMove:
    excess = 100 * move.source_load / mean_load(view.broker_loads) - 100
    cause = (
        phrase("reasons.above-the-mean", source=move.source, load=rate(move.source_load), excess=f"{excess:.0f}")
        if excess > 0
        else phrase("reasons.swap")
    )
    after = phrase("reasons.load-after-move", load=rate(move.source_load_after), other=move.target, other_load=rate(move.target_load_after))
    why = phrase("reasons.and", first=cause, second=after)
    return PlannedMove(key=move.key, topic=view.topic_name(move.key), source=move.source, target=move.target, why=why)


def rate(load: float) -> str:
    """Formats a load in MB/s or kB/s."""
    return f"{load / 1e6:.1f} MB/s" if load >= 1e5 else f"{load / 1e3:.1f} kB/s"

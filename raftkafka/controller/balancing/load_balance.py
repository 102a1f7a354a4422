"""Load-aware leader balancing: chooses leader moves so that no broker has much more than the mean load.

The goal is to lower the load of the hottest (most loaded) broker. Leadership only moves within the ISR, so no data is copied.

The cost model: a leader receives `bytes_in` from producers, sends them to each follower, sends `bytes_out` to consumers and pays a fixed
cost per request. A follower only receives `bytes_in`. The difference is the load that moves with the leadership (`shift`).

One round works as follows:
1. Stop if the hottest broker is within `tolerance` of the mean load, or if its load is negligible.
2. List the possible steps for the hottest broker's partitions that are not in cooldown. A *move* gives a partition to another live ISR
   member. A *swap* also takes a smaller partition back from that broker.
3. Choose the step that minimizes the higher of the two brokers' loads. Break ties by the least load moved, then by the less loaded broker
   and rack. The step must have a large enough gain (`_is_worth_it`). If the broker will stay overloaded anyway, the gain must also exceed
   normal fluctuation (`_survives_fluctuation`). If no step qualifies, stop and report the reason.
4. Repeat with the updated loads until the hottest broker is within *half* the tolerance, so that a fluctuating load does not cause a move
   in every round. A round moves at most `max_moves` leaderships, and each at most once.

Invariants (property tests): each step lowers the higher load of its two brokers, so the maximum load never rises and the round terminates.
Under a steady load, the planner converges after a bounded number of moves. Leadership only moves to a live ISR member.

Why it converges: a step that shifts *s* from a broker with load *H* to a broker with load *T* lowers the sum of the squared loads by 2·s·(H
- T - s). The gain is the smaller of *s* and *H - T - s*, so the sum drops by at least twice the squared gain. The sum has a lower bound, so
the number of steps is finite.
"""

from __future__ import annotations

import bisect
from collections.abc import Collection, Iterator, Mapping, Sequence
from types import MappingProxyType

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.texts import phrase
from raftkafka.config.broker import BrokerSettings

MORE = phrase("reasons.more-next-round")
"""The verdict of a round that reached `max_moves`."""

REQUEST_COST_BYTES = 8 << 10
"""One request costs the event loop about as much time as this many bytes (about 50 us)."""

NO_FIXED_LOAD: Mapping[NodeId, float] = MappingProxyType({})
NO_RACKS: Mapping[NodeId, str | None] = MappingProxyType({})

HYSTERESIS = 0.10
"""Hysteresis: load changes below this fraction count as normal fluctuation, and must never make it worthwhile to undo a move."""

SWAPPED_PARTITIONS = 64
"""Swaps are considered only for this many of the hottest broker's largest partitions, which bounds the time of a round."""


@attrs.frozen(kw_only=True)
class PartitionLoad:
    """The smoothed per-second rates of one partition."""

    bytes_in: float = 0.0
    bytes_out: float = 0.0
    requests: float = 0.0

    def of_leader(self, replica_count: int) -> float:
        """Returns the load on the partition's leader, in bytes per second."""
        return self.bytes_in * replica_count + self.bytes_out + self.requests * REQUEST_COST_BYTES

    @property
    def of_follower(self) -> float:
        """The load on each follower, in bytes per second."""
        return self.bytes_in


@attrs.frozen(kw_only=True)
class LoadedPartition:
    """The planner's view of a partition. `candidates` are the live ISR members. `pinned` means that it is in cooldown or cannot move."""

    key: PartitionKey
    name: str
    leader: NodeId
    replicas: tuple[NodeId, ...]
    candidates: tuple[NodeId, ...]
    load: PartitionLoad
    pinned: bool = False
    is_internal: bool = False
    shift: float = attrs.field(init=False)
    """The load that moves with the leadership."""

    @shift.default
    def _shift(self) -> float:
        return self.load.of_leader(len(self.replicas)) - self.load.of_follower


@attrs.frozen(kw_only=True)
class BalanceLimits:
    """The thresholds for moves. `tolerance` and `min_gain` are fractions of the mean broker load."""

    tolerance: float
    min_gain: float = 0.03
    max_moves: int
    negligible_load: float
    """No broker counts as overloaded below this load, in bytes per second."""

    @staticmethod
    def of(settings: BrokerSettings) -> BalanceLimits:
        return BalanceLimits(
            tolerance=settings.leader_rebalance_load_tolerance_percentage / 100,
            max_moves=settings.leader_rebalance_load_moves_max,
            negligible_load=float(settings.leader_rebalance_load_min_bytes_per_second),
        )


@attrs.frozen(kw_only=True)
class LeaderMove:
    """One leader move, with the load of its source before its step, and the loads of both brokers after it."""

    key: PartitionKey
    name: str
    source: NodeId
    target: NodeId
    source_load: float
    source_load_after: float
    target_load_after: float


@attrs.frozen(kw_only=True)
class BalancePlan:
    """The moves in order, and the broker loads before and after them. `verdict` explains why there are no more moves."""

    moves: tuple[LeaderMove, ...]
    before: Mapping[NodeId, float]
    after: Mapping[NodeId, float]
    verdict: str


def broker_loads(
    brokers: Collection[NodeId], partitions: Sequence[LoadedPartition], fixed: Mapping[NodeId, float] = NO_FIXED_LOAD
) -> dict[NodeId, float]:
    """Returns the load of each live broker. `fixed` is each broker's load from sources other than these partitions."""
    loads = {node_id: fixed.get(node_id, 0.0) for node_id in sorted(brokers)}
    for partition in partitions:
        for replica in partition.replicas:
            if replica in loads:
                is_leader = replica == partition.leader
                loads[replica] += partition.load.of_leader(len(partition.replicas)) if is_leader else partition.load.of_follower
    return loads


def plan_leaders(
    brokers: Collection[NodeId],
    partitions: Sequence[LoadedPartition],
    limits: BalanceLimits,
    *,
    fixed: Mapping[NodeId, float] = NO_FIXED_LOAD,
    racks: Mapping[NodeId, str | None] = NO_RACKS,
) -> BalancePlan:
    """Plans one round. The plan has no moves if the load is balanced or negligible, or if leader moves cannot lower it."""
    before = broker_loads(brokers, partitions, fixed)
    state = _PlannerState(dict(before), partitions, racks)
    moves: list[LeaderMove] = []
    while True:
        verdict = why_balanced(state.loads, limits, limits.tolerance / 2 if moves else limits.tolerance)
        if verdict:
            break
        step = _best_step(state, limits)
        if step is None:
            verdict = _why_stuck(state, partitions)
            break
        if len(moves) + len(step) > limits.max_moves:
            verdict = MORE
            break
        moves.extend(state.make(step))
    return BalancePlan(moves=tuple(moves), before=before, after=state.loads, verdict=verdict)


Step = tuple[tuple[LoadedPartition, NodeId], ...]
"""One move or swap, as (partition, new leader) pairs. The first partition leaves the hottest broker, and an optional second joins it."""


class _PlannerState:
    """The planner's working state: the loads and leaders after the moves planned so far."""

    def __init__(self, loads: dict[NodeId, float], partitions: Sequence[LoadedPartition], racks: Mapping[NodeId, str | None]) -> None:
        self.loads = loads
        self._racks = racks
        self.led = {partition.key: partition.leader for partition in partitions}
        self._movable: dict[NodeId, list[LoadedPartition]] = {}
        for partition in sorted(partitions, key=lambda each: (each.shift, each.key)):
            if not partition.pinned and partition.shift > 0:
                self._movable.setdefault(partition.leader, []).append(partition)

    def movable(self, leader: NodeId) -> Sequence[LoadedPartition]:
        """Returns the partitions that the broker leads and can still give away in this round, sorted by `shift`."""
        return self._movable.get(leader, ())

    def rack_loads(self) -> dict[NodeId, float]:
        """Returns the total load of each broker's rack."""
        by_rack: dict[str | None, float] = {}
        for node_id, load in self.loads.items():
            rack = self._racks.get(node_id)
            by_rack[rack] = by_rack.get(rack, 0.0) + load
        return {node_id: by_rack[self._racks.get(node_id)] for node_id in self.loads}

    def max_relief(self, hot: NodeId) -> float:
        """Returns an upper bound on the combined gain of all single moves away from this broker."""
        gap = self.loads[hot] - min(self.loads.values())
        return sum(max(min(each.shift, gap - each.shift), 0.0) for each in self.movable(hot) if len(each.candidates) > 1)

    def lowest(self, hot: NodeId) -> float:
        """Returns a lower bound on this broker's load after any sequence of moves.

        A partition can shed no more than the load gap to its least loaded candidate. The broker also cannot drop below the level that
        results from sharing its load evenly with all less loaded brokers that it can reach through chains of moves.
        """
        given = 0.0
        for each in self.movable(hot):
            coolest = min((self.loads[target] for target in each.candidates if target != hot), default=self.loads[hot])
            given += min(each.shift, self.loads[hot] - coolest)
        together, count = self.loads[hot], 1
        for load in sorted(self.loads[node_id] for node_id in self._reached(hot) if node_id != hot):
            if load * count >= together:
                break
            together, count = together + load, count + 1
        return max(self.loads[hot] - given, together / count)

    def _reached(self, hot: NodeId) -> set[NodeId]:
        """Returns the brokers to which this broker can shift load, directly or through other brokers, including itself."""
        reached, found = {hot}, [hot]
        while found:
            new = {target for each in self.movable(found.pop()) for target in each.candidates} - reached
            reached |= new
            found.extend(new)
        return reached

    def make(self, step: Step) -> list[LeaderMove]:
        before = dict(self.loads)
        for partition, target in step:
            self._movable[partition.leader].remove(partition)
            self.loads[partition.leader] -= partition.shift
            self.loads[target] += partition.shift
            self.led[partition.key] = target
        return [
            LeaderMove(
                key=partition.key,
                name=partition.name,
                source=partition.leader,
                target=target,
                source_load=before[partition.leader],
                source_load_after=self.loads[partition.leader],
                target_load_after=self.loads[target],
            )
            for partition, target in step
        ]


def hottest(loads: Mapping[NodeId, float]) -> NodeId:
    """Returns the broker with the highest load. The lowest id wins a tie."""
    return min(loads, key=lambda node_id: (-loads[node_id], node_id))


def mean_load(loads: Mapping[NodeId, float]) -> float:
    return sum(loads.values()) / len(loads)


def overloaded_brokers(loads: Mapping[NodeId, float], limits: BalanceLimits) -> list[NodeId]:
    """Returns the brokers whose load is above the tolerance and not negligible."""
    return [
        node_id for node_id, load in loads.items() if load >= limits.negligible_load and load > mean_load(loads) * (1 + limits.tolerance)
    ]


def why_balanced(loads: Mapping[NodeId, float], limits: BalanceLimits, tolerance: float) -> str:
    """Returns the reason why no balancing is needed, or "" if it is needed."""
    if len(loads) < 2:
        return phrase("reasons.single-broker")
    highest = loads[hottest(loads)]
    if highest < limits.negligible_load:
        return phrase("reasons.negligible-load")
    if highest <= mean_load(loads) * (1 + tolerance):
        return phrase("reasons.balanced", share=f"{100 * tolerance:.0f}")
    return ""


def _best_step(state: _PlannerState, limits: BalanceLimits) -> Step | None:
    """Returns the step that minimizes the higher load of its two brokers, or None if no step has enough gain.

    Once a broker is balanced, the tolerance absorbs its load fluctuations. A broker that cannot be balanced stays above the tolerance, so
    every fluctuation could trigger a move. When such a broker is near its lowest possible load, a step must therefore gain more than a
    fluctuation (`_survives_fluctuation`).
    """
    hot = hottest(state.loads)
    hot_load, mean = state.loads[hot], mean_load(state.loads)
    min_gain, rest = limits.min_gain * mean, mean * (1 + limits.tolerance / 2)
    rack_loads = state.rack_loads()
    adds_up, lowest = state.max_relief(hot) >= min_gain, state.lowest(hot)
    can_relieve = lowest <= rest or _is_apart(hot_load, lowest)
    best: tuple[float, float, float, float, tuple[PartitionKey, ...]] | None = None
    best_step: Step | None = None
    for step, shift in _steps(state, hot):
        target = step[0][1]
        peak = max(hot_load - shift, state.loads[target] + shift)
        moving = sum(partition.shift for partition, _ in step)
        if not _is_worth_it(gain=hot_load - peak, moving=moving, min_gain=min_gain, adds_up=adds_up):
            continue
        if not can_relieve and peak > rest and not _survives_fluctuation(hot_load, state.loads[target], shift):
            continue
        rank = (peak, moving, state.loads[target], rack_loads[target], tuple(partition.key for partition, _ in step))
        if best is None or rank < best:
            best, best_step = rank, step
    return best_step


def _is_worth_it(*, gain: float, moving: float, min_gain: float, adds_up: bool) -> bool:
    """Returns whether a step has enough gain.

    The gain must reach `min_gain` and exceed the fluctuation of the moved load. If many small partitions add up to `min_gain`, a gain of
    half the moved load is enough.
    """
    return gain >= max(min_gain, HYSTERESIS * moving) or (adds_up and gain >= moving / 2)


def _survives_fluctuation(hot: float, target: float, shift: float) -> bool:
    """Returns whether load fluctuation on the two brokers cannot undo this step.

    That holds if the gain exceeds the hot broker's fluctuation. It also holds if the loads are too far apart for fluctuation to make them
    equal, and the hot broker remains the more loaded one.
    """
    gain = hot - max(hot - shift, target + shift)
    return gain >= HYSTERESIS * hot or (_is_apart(hot, target) and hot - shift >= target + shift)


def _is_apart(higher: float, lower: float) -> bool:
    """Returns whether `higher` stays above `lower` even if both fluctuate."""
    return higher * (1 - HYSTERESIS) > lower * (1 + HYSTERESIS)


def _steps(state: _PlannerState, hot: NodeId) -> Iterator[tuple[Step, float]]:
    """Yields the most promising moves and swaps between the hottest broker and each other broker, with the net load that each shifts."""
    for target in state.loads:
        if target == hot:
            continue
        wanted = (state.loads[hot] - state.loads[target]) / 2
        offered = [each for each in state.movable(hot) if target in each.candidates]
        for partition in _nearest(offered, wanted):
            yield ((partition, target),), partition.shift
        returned = [each for each in state.movable(target) if hot in each.candidates]
        for partition in offered[-SWAPPED_PARTITIONS:] if returned else ():
            for other in _nearest(returned, partition.shift - wanted):
                if other.shift < partition.shift:
                    yield ((partition, target), (other, hot)), partition.shift - other.shift


def _nearest(by_shift: Sequence[LoadedPartition], wanted: float) -> Sequence[LoadedPartition]:
    """Returns the two partitions whose shifts are closest to `wanted` from below and from above. The input is sorted by shift."""
    at = bisect.bisect_left(by_shift, wanted, key=lambda each: each.shift)
    return by_shift[max(at - 1, 0) : at + 1]


def _why_stuck(state: _PlannerState, partitions: Sequence[LoadedPartition]) -> str:
    hot = hottest(state.loads)
    led = [partition for partition in partitions if state.led[partition.key] == hot]
    if not led:
        return phrase("reasons.only-followers", hot=hot)
    biggest = max(led, key=lambda partition: partition.shift)
    share = biggest.load.of_leader(len(biggest.replicas)) / state.loads[hot]
    if biggest.is_internal:
        return phrase("reasons.busiest-is-internal", hot=hot, name=biggest.name)
    if share > 0.5:
        return phrase("reasons.hot-partition", name=biggest.name, share=f"{100 * share:.0f}", hot=hot)
    if all(len(partition.candidates) < 2 for partition in led):
        return phrase("reasons.no-other-leader", hot=hot)
    if any(partition.pinned and not partition.is_internal and len(partition.candidates) > 1 for partition in led):
        return phrase("reasons.cooldown", hot=hot)
    return phrase("reasons.no-leader-move", hot=hot)

"""Schedules balancing rounds and keeps the state between them. `round` plans each round.

With the `preferred` strategy, preferred leader elections run every `leader.imbalance.check.interval.seconds`, and as soon as a broker has
rejoined its ISRs. With the `load` strategy, a round runs every `leader.rebalance.load.interval.ms`. The preferred leader elections keep
their schedule but become part of a round.

Clients notice every move, so the balancer avoids reacting to noise:
- It moves leaders for load only after `HOT_ROUNDS` consecutive rounds found a broker overloaded, and only if that load is not already
  dropping.
- A moved partition gets a cooldown, which is twice as long if the partition moves again soon.
- It backs off from a hotspot that keeps changing its place (`backoff`).
- Coordinators (the leaders of the internal topics) never move for load. They return to their preferred replicas only in a periodic check
  of their own, as rarely as in Apache Kafka, because some clients do not recover from a coordinator move.
- Nothing moves for load while a returning broker is waiting for its preferred leader elections.

Invariants
- A leader with traffic does not move again before its followers have fetched from it (`LoadReports.is_changing_leader`).
- Nothing moves for load until every live broker has reported (`LoadReports.has_enough_reports`). This applies after a controller failover
  and after a broker restart. Until then, the periodic checks elect preferred leaders regardless of load.
- The balancer's state is lost in a controller failover. That only affects how soon a partition moves again.
- A round without moves logs nothing, except that it logs each new reason for being stuck once.

If leader moves do not help for several rounds, the balancer moves one replica (`auto_reassignment`).
"""

from __future__ import annotations

import enum
import re
from collections import deque

import attrs

from raftkafka.base.ids import INTERNAL_TOPICS, PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.balancing.auto_reassignment import current_auto_move, decide_begin, decide_end
from raftkafka.controller.balancing.backoff import Backoff
from raftkafka.controller.balancing.leader_moves import decide_leader_moves
from raftkafka.controller.balancing.load_balance import MORE, BalanceLimits, hottest, overloaded_brokers, why_balanced
from raftkafka.controller.balancing.load_reports import LoadReports
from raftkafka.controller.balancing.load_view import LoadView
from raftkafka.controller.balancing.preferred_leaders import DisplacedLeader, PreferredLeaderElections, displaced_leaders
from raftkafka.controller.balancing.round import (
    BalanceRound,
    PlannedMove,
    displaced_with_traffic,
    plan_preferred_elections,
    plan_replica,
    plan_round,
)
from raftkafka.controller.decision import Decision
from raftkafka.metadata.config_defs import BROKER_DEFS
from raftkafka.metadata.image import MetadataImage

MAX_RECENT = 50
HOT_ROUNDS = 5
"""A broker must be overloaded for this many consecutive rounds before its leaders move, so that short bursts are ignored."""
ALWAYS_HOT_ROUNDS = 3
"""The lower threshold for a broker that was overloaded in every round that this controller has seen. That overload is probably older."""
CORRECTION_ROUNDS = 2
"""The lower threshold after a move. The overload has already proved to be lasting, and the move did not remove it."""
REPEAT_MOVE_COOLDOWNS = 6
"""A partition that moves again within this many cooldown periods gets a double cooldown."""
STUCK_ROUNDS = 5
"""The balancer considers a replica move after this many consecutive rounds found no useful leader move."""
MAX_LOGGED_REASONS = 20
"""The maximum number of distinct reasons for being stuck that are logged until the overload ends."""
ELECTION_BATCH_DELAY_MS = 1_000
"""The delay before the next preferred leader elections when some did not fit into one decision, or had to wait."""
AUTO_MOVE_CHECK_MS = 1_000
"""How often the balancer checks whether its replica move has finished."""


class BalanceStrategy(enum.Enum):
    """The goal of automatic leader balancing (`leader.rebalance.strategy`)."""

    PREFERRED = "preferred"
    """The first replica leads each partition, as in Apache Kafka."""
    LOAD = "load"
    """No broker has much more than the mean load. Within that limit, the first replica leads each partition."""


@attrs.frozen(kw_only=True)
class RecentMove:
    """An automatic move and the time at which it was decided."""

    at_ms: int
    move: PlannedMove


@attrs.frozen(kw_only=True)
class _Moved:
    """The time at which a partition with traffic was last moved, and the end of its cooldown."""

    at_ms: int
    cooldown_until_ms: int


class Balancer:
    """Decides when to balance. The active controller calls `decide` at `next_deadline_ms`."""

    def __init__(self, settings: BrokerSettings, loads: LoadReports) -> None:
        self._settings = settings
        self._loads = loads
        self.strategy = BalanceStrategy(settings.leader_rebalance_strategy)
        self._by_load = self.strategy is BalanceStrategy.LOAD
        self._limits = BalanceLimits.of(settings)
        self._check_interval_ms = settings.leader_imbalance_check_interval_seconds * 1_000
        # Coordinators return to their preferred replicas with Apache Kafka's default interval, unless the interval is set.
        interval = BROKER_DEFS["leader.imbalance.check.interval.seconds"]
        self._coordinator_check_interval_ms = int(settings.static.get(interval.name) or interval.kafka_default or "") * 1_000
        self._next_check_ms = NEVER_MS
        self._next_coordinator_check_ms = NEVER_MS
        self._next_round_ms = NEVER_MS
        self._next_auto_move_ms = NEVER_MS
        self._forget_rounds()

    def _forget_rounds(self) -> None:
        self.preferred_elections = PreferredLeaderElections()
        self.recent: deque[RecentMove] = deque(maxlen=MAX_RECENT)
        self._moved: dict[PartitionKey, _Moved] = {}
        self._backoff = Backoff(burst_rounds=HOT_ROUNDS)
        self._is_backing_off = False
        """Whether the backoff forbids moves for load in the current round."""
        self._hot_rounds = 0
        self._was_always_hot = True
        self._preferred_elections_due = False
        self._check_due = False
        self._stuck_rounds = 0
        self._logged_reasons: dict[str, None] = {}

    def begin(self, image: MetadataImage, now_ms: int) -> None:
        """Resets the balancer when this controller becomes active, and resumes tracking a replica move that the metadata records."""
        self._forget_rounds()
        self._next_auto_move_ms = now_ms if current_auto_move(image) is not None else NEVER_MS
        if self._settings.auto_leader_rebalance_enable:
            self._next_check_ms = now_ms + self._check_interval_ms
            self._next_coordinator_check_ms = now_ms + self._coordinator_check_interval_ms
            if self._by_load:
                self._next_round_ms = now_ms + self._settings.leader_rebalance_load_interval_ms

    def next_deadline_ms(self) -> int:
        """Returns the time at which `decide` must be called next."""
        if not self._settings.auto_leader_rebalance_enable:
            return self._next_auto_move_ms
        elections_ms = min(self._next_check_ms, self._next_coordinator_check_ms, self.preferred_elections.next_due_ms())
        return min(elections_ms, self._next_round_ms, self._next_auto_move_ms)

    def decide(self, image: MetadataImage, now_ms: int) -> Decision:
        """Returns the decision that is due now: new moves, the cleanup after a replica move, or nothing."""
        if now_ms >= self._next_auto_move_ms:
            auto_move = current_auto_move(image)
            self._next_auto_move_ms = now_ms + AUTO_MOVE_CHECK_MS if auto_move is not None else NEVER_MS
            bytes_in = self._loads.load_of(auto_move.key).bytes_in if auto_move is not None else 0.0
            ended = decide_end(image, self._settings, bytes_in=bytes_in)
            if ended.records:
                return ended
        if not self._settings.auto_leader_rebalance_enable:
            return Decision()
        if now_ms >= self._next_coordinator_check_ms:
            self._next_coordinator_check_ms = now_ms + self._coordinator_check_interval_ms
            view = self._view(image, now_ms)
            if coordinators := self._displaced(view, internal=True):
                return self._to_decision(view, plan_preferred_elections(view, coordinators), now_ms, is_requested=False)
        if now_ms >= self._next_check_ms:
            self._next_check_ms = now_ms + self._check_interval_ms
            self._check_due = True
        has_returned = self.preferred_elections.take_due(now_ms)
        self._preferred_elections_due = self._preferred_elections_due or self._check_due or has_returned
        if self._by_load:
            if now_ms < self._next_round_ms and not has_returned:
                return Decision()
            self._next_round_ms = now_ms + self._settings.leader_rebalance_load_interval_ms
        view = self._view(image, now_ms)
        if self._preferred_elections_due and view.changing_leader:
            self._next_check_ms = now_ms + ELECTION_BATCH_DELAY_MS
        if self._by_load and view.has_enough_reports:
            plan = self._round(view)
        elif not self._by_load or self._check_due:
            plan = plan_preferred_elections(view, self._displaced(view))
        else:
            return Decision()
        self._preferred_elections_due = self._check_due = False
        if plan is None:
            return Decision()
        if plan.has_more_elections:
            self._next_check_ms = now_ms + ELECTION_BATCH_DELAY_MS
        return self._to_decision(view, plan, now_ms, is_requested=False)

    def plan(self, image: MetadataImage, now_ms: int) -> tuple[LoadView, BalanceRound]:
        """Returns the plan that a round would make now, regardless of the schedule."""
        view = self._view(image, now_ms)
        if not self._by_load:
            return view, plan_preferred_elections(view, self._displaced(view) + self._displaced(view, internal=True))
        if not view.has_enough_reports:
            return view, attrs.evolve(plan_preferred_elections(view, []), verdict="the brokers have not reported their loads yet")
        plan = plan_round(view, self._displaced(view), self._limits)
        is_stuck = not plan.moves and self._is_hot(view) and not view.changing_leader
        if self._settings.leader_rebalance_replica_moves_enable and is_stuck:
            plan = plan_replica(view, plan, self._limits)
        return view, plan

    def execute(self, image: MetadataImage, now_ms: int) -> tuple[LoadView, BalanceRound, Decision]:
        """Plans and executes a round at an administrator's request."""
        view, plan = self.plan(image, now_ms)
        return view, plan, self._to_decision(view, plan, now_ms, is_requested=True)

    def remaining_cooldown_ms(self, key: PartitionKey, now_ms: int) -> int:
        """Returns the partition's remaining cooldown, during which it is not moved for load."""
        moved = self._moved.get(key)
        return 0 if moved is None else max(moved.cooldown_until_ms - now_ms, 0)

    def _view(self, image: MetadataImage, now_ms: int) -> LoadView:
        remembered_ms = REPEAT_MOVE_COOLDOWNS * self._settings.leader_rebalance_load_cooldown_ms
        for key in [key for key, moved in self._moved.items() if now_ms >= moved.at_ms + remembered_ms]:
            del self._moved[key]
        in_cooldown = {key for key in self._moved if self.remaining_cooldown_ms(key, now_ms)}
        return LoadView(image, self._loads, in_cooldown, self._settings.disabled_rules)

    def _displaced(self, view: LoadView, *, internal: bool = False) -> list[DisplacedLeader]:
        """Returns the displaced leaders that may return now, of either the internal topics or all other topics."""
        percentage = self._settings.leader_imbalance_per_broker_percentage
        displaced = displaced_leaders(view.image, imbalance_percentage=percentage, disabled_rules=self._settings.disabled_rules)
        movable = [each for each in displaced if each.key not in view.changing_leader]
        return [each for each in movable if (view.topic_name(each.key) in INTERNAL_TOPICS) == internal]

    def _round(self, view: LoadView) -> BalanceRound | None:
        """Plans a round of the `load` strategy. Returns None if there is nothing to do yet."""
        is_hot = self._is_hot(view) and view.still_exceeds(self._limits.tolerance)
        self._hot_rounds = self._hot_rounds + 1 if is_hot else 0
        self._was_always_hot = self._was_always_hot and is_hot
        self._backoff.record_round(overloaded_brokers(view.broker_loads, self._limits))
        self._is_backing_off = is_hot and not self._backoff.allows_moves(hottest(view.broker_loads))
        spreads = self._is_lasting and self.preferred_elections.next_due_ms() == NEVER_MS
        if not spreads and not self._preferred_elections_due:
            if not is_hot:
                self._stuck_rounds = 0
                self._logged_reasons.clear()
            return None
        displaced = self._displaced(view) if self._preferred_elections_due else displaced_with_traffic(view)
        plan = plan_round(view, displaced, self._limits, spreads=spreads)
        if plan.moves and spreads:
            self._backoff.record_moves(hottest(view.broker_loads))
        if plan.moves or not spreads:
            self._stuck_rounds = 0
            return plan
        self._stuck_rounds += 1
        may_help = (
            self._settings.leader_rebalance_replica_moves_enable
            and self._stuck_rounds % STUCK_ROUNDS == 0
            and not self._waits_for_cooldown(view, plan)
        )
        return plan_replica(view, plan, self._limits) if may_help else plan

    @property
    def _is_lasting(self) -> bool:
        """Whether the overload has lasted long enough to act on."""
        return not self._is_backing_off and self._hot_rounds >= (ALWAYS_HOT_ROUNDS if self._was_always_hot else HOT_ROUNDS)

    def _waits_for_cooldown(self, view: LoadView, plan: BalanceRound) -> bool:
        """Returns whether the most loaded broker leads a partition that can move once its cooldown ends."""
        hot = hottest(plan.after)
        return any(each.leader == hot and view.has_just_moved(each.key) and len(each.candidates) > 1 for each in view.partitions)

    def _is_hot(self, view: LoadView) -> bool:
        return not why_balanced(view.broker_loads, self._limits, self._limits.tolerance)

    def _to_decision(self, view: LoadView, plan: BalanceRound, now_ms: int, *, is_requested: bool) -> Decision:
        if plan.replica_move is not None:
            bytes_in = self._loads.load_of(plan.replica_move.key).bytes_in
            why = plan.moves[0].why
            decision = decide_begin(view.image, plan.replica_move, self._settings, bytes_in=bytes_in, why=why)
            self._next_auto_move_ms = now_ms + AUTO_MOVE_CHECK_MS
        else:
            decision = decide_leader_moves(view.image, plan.moves, self._settings)
        for move in plan.moves:
            if move.key in plan.shifting:
                cooldowns = 2 if move.key in self._moved else 1
                self._moved[move.key] = _Moved(
                    at_ms=now_ms, cooldown_until_ms=now_ms + cooldowns * self._settings.leader_rebalance_load_cooldown_ms
                )
            if not is_requested:
                self.recent.append(RecentMove(at_ms=now_ms, move=move))
        if plan.moves:
            self._was_always_hot = False
            self._hot_rounds = HOT_ROUNDS if plan.verdict == MORE else HOT_ROUNDS - CORRECTION_ROUNDS
            return decision
        should_log = self._is_lasting and not self._waits_for_cooldown(view, plan)
        return attrs.evolve(decision, observed=self._stuck_event(plan.verdict) if should_log else ())

    def _stuck_event(self, verdict: str) -> list[ObservedEvent]:
        """Returns an event that explains why the overload persists, unless that reason was already logged."""
        reason = re.sub(r"[0-9.]+ %", "", verdict)
        if reason in self._logged_reasons or len(self._logged_reasons) >= MAX_LOGGED_REASONS:
            return []
        self._logged_reasons[reason] = None
        return [observed("balance-stuck", why=verdict)]

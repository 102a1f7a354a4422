"""Schedules balancing rounds and keeps the state between them. `balance_round` plans each round.

With the `preferred` strategy, preferred leader elections run every `leader.imbalance.check.interval.seconds`, and as soon as a broker has
rejoined its ISRs. With the `load` strategy, a round runs every `leader.rebalance.load.interval.ms`. The preferred leader elections keep
their schedule but become part of a round.

Clients notice every move, so the balancer avoids reacting to noise:
- It moves leaders for load only after `HOT_ROUNDS` consecutive rounds found a broker overloaded, and only if that load is not already
  dropping.
- A moved partition gets a cooldown, which is doubled if the partition moves again soon.
- Nothing moves for load while a returning broker is waiting for its preferred leader elections.

Invariants
- Nothing moves for load until every live broker has sent enough reports (`Loads.is_settled`). This applies after a controller failover and
  after a broker restart. Until then, the periodic checks elect preferred leaders regardless of load.
- The balancer's state is lost in a controller failover. That only affects how soon a partition moves again.
- A round without moves logs nothing, except that it logs each new reason for being stuck once.

If leader moves do not help for several rounds, the balancer moves one replica (`auto_reassignment`).
"""

from __future__ import annotations

import re
from collections import deque

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.base.observed import Observed, observed
from raftkafka.controller.balance_round import BalanceRound, PlannedMove, away_under_load, plan_home, plan_replica, plan_round
from raftkafka.controller.decision import Decision
from raftkafka.controller.leader_balance import AwayLeader, Homecomings, away_leaders
from raftkafka.controller.leader_moves import WantedLeader, decide_leader_moves
from raftkafka.controller.load_balance import MORE, BalanceLimits, broker_loads, hottest, why_at_rest
from raftkafka.controller.load_view import Loads, LoadView
from raftkafka.controller.own_moves import decide_begin, decide_end, own_move
from raftkafka.controller.sessions import FAR_FUTURE_MS
from raftkafka.controller.settings import BalanceStrategy, ControllerSettings
from raftkafka.metadata.image import MetadataImage

MAX_RECENT = 50
HOT_ROUNDS = 5
"""A broker must be overloaded for this many consecutive rounds before its leaders move, so that short bursts are ignored."""
ALWAYS_HOT_ROUNDS = 3
"""The lower threshold for a broker that was overloaded in every round that this controller has seen. That overload is probably older."""
CORRECTION_ROUNDS = 2
"""The lower threshold after a move. The overload has already proved to be lasting, and the move did not remove it."""
RESTLESS_COOLDOWNS = 6
"""A partition that moves again within this many cooldown periods gets a double cooldown."""
STUCK_ROUNDS = 5
"""The balancer considers a replica move after this many consecutive rounds found no useful leader move."""
MAX_SAID = 20
"""The maximum number of distinct reasons for being stuck that are logged until the overload ends."""
MORE_HOME_MS = 1_000
"""The delay before the next preferred leader elections when they did not all fit into one decision."""
OWN_MOVE_CHECK_MS = 1_000
"""How often the balancer checks whether its replica move has finished."""


@attrs.frozen(kw_only=True)
class RecentMove:
    """An automatic move and the time at which it was decided."""

    at_ms: int
    move: PlannedMove


@attrs.frozen(kw_only=True)
class _Moved:
    """The time at which a partition with traffic was last moved, and the end of its cooldown."""

    at_ms: int
    rests_until_ms: int


class Balancer:
    """Decides when to balance. The active controller calls `decide` at `next_deadline_ms`."""

    def __init__(self, settings: ControllerSettings, loads: Loads) -> None:
        self._settings = settings
        self._loads = loads
        balance = settings.balance
        self.strategy = balance.strategy
        self._by_load = balance.strategy is BalanceStrategy.LOAD
        self._limits = BalanceLimits(
            tolerance=balance.tolerance_percentage / 100,
            max_moves=balance.max_moves,
            negligible_load=float(balance.min_bytes_per_second),
        )
        self.homecomings = Homecomings()
        self.recent: deque[RecentMove] = deque(maxlen=MAX_RECENT)
        self._moved: dict[PartitionKey, _Moved] = {}
        self._hot_rounds = 0
        self._was_always_hot = True
        self._wants_home = False
        self._wants_check = False
        self._stuck_rounds = 0
        self._said: dict[str, None] = {}
        self._next_check_ms = FAR_FUTURE_MS
        self._next_round_ms = FAR_FUTURE_MS
        self._next_own_ms = FAR_FUTURE_MS

    def begin(self, image: MetadataImage, now_ms: int) -> None:
        """Resets the balancer when this controller becomes active, and resumes tracking a replica move that the metadata records."""
        self.homecomings.clear()
        self.recent.clear()
        self._moved.clear()
        self._hot_rounds = 0
        self._was_always_hot = True
        self._wants_home = self._wants_check = False
        self._stuck_rounds = 0
        self._said.clear()
        self._next_own_ms = now_ms if own_move(image) is not None else FAR_FUTURE_MS
        if self._settings.auto_leader_rebalance_enable:
            self._next_check_ms = now_ms + self._settings.leader_imbalance_check_interval_ms
            if self._by_load:
                self._next_round_ms = now_ms + self._settings.balance.load_interval_ms

    def next_deadline_ms(self) -> int:
        """Returns the time at which `decide` must be called next."""
        if not self._settings.auto_leader_rebalance_enable:
            return self._next_own_ms
        return min(self._next_check_ms, self._next_round_ms, self._next_own_ms, self.homecomings.next_due_ms())

    def decide(self, image: MetadataImage, now_ms: int) -> Decision:
        """Returns the decision that is due now: new moves, the cleanup after a replica move, or nothing."""
        if now_ms >= self._next_own_ms:
            own = own_move(image)
            self._next_own_ms = now_ms + OWN_MOVE_CHECK_MS if own is not None else FAR_FUTURE_MS
            bytes_in = self._loads.load_of(own.key).bytes_in if own is not None else 0.0
            ended = decide_end(image, self._settings, bytes_in=bytes_in, now_ms=now_ms)
            if ended.records:
                return ended
        if not self._settings.auto_leader_rebalance_enable:
            return Decision()
        if now_ms >= self._next_check_ms:
            self._next_check_ms = now_ms + self._settings.leader_imbalance_check_interval_ms
            self._wants_check = True
        has_returned = self.homecomings.take_due(now_ms)
        self._wants_home = self._wants_home or self._wants_check or has_returned
        if self._by_load:
            if now_ms < self._next_round_ms and not has_returned:
                return Decision()
            self._next_round_ms = now_ms + self._settings.balance.load_interval_ms
        view = self._view(image, now_ms)
        if self._by_load and view.is_settled:
            plan = self._round(view)
        elif not self._by_load or self._wants_check:
            plan = self._go_home(view)
        else:
            return Decision()
        self._wants_home = self._wants_check = False
        if plan is None:
            return Decision()
        if plan.more_go_home:
            self._next_check_ms = now_ms + MORE_HOME_MS
        return self._carry_out(view, plan, now_ms, is_asked=False)

    def plan(self, image: MetadataImage, now_ms: int) -> tuple[LoadView, BalanceRound]:
        """Returns the plan that a round would make now, regardless of the schedule."""
        view = self._view(image, now_ms)
        if not self._by_load:
            return view, self._go_home(view)
        if not view.is_settled:
            return view, attrs.evolve(plan_home(view, []), verdict="the brokers have not reported their loads yet")
        plan = plan_round(view, self._away(view), self._limits)
        if self._settings.balance.moves_replicas and not plan.moves and self._is_hot(view):
            plan = plan_replica(view, plan, self._limits)
        return view, plan

    def execute(self, image: MetadataImage, now_ms: int) -> tuple[LoadView, BalanceRound, Decision]:
        """Plans and executes a round at an administrator's request."""
        view, plan = self.plan(image, now_ms)
        return view, plan, self._carry_out(view, plan, now_ms, is_asked=True)

    def resting_ms(self, key: PartitionKey, now_ms: int) -> int:
        """Returns the partition's remaining cooldown, during which it is not moved for load."""
        moved = self._moved.get(key)
        return 0 if moved is None else max(moved.rests_until_ms - now_ms, 0)

    def _view(self, image: MetadataImage, now_ms: int) -> LoadView:
        remembered_ms = RESTLESS_COOLDOWNS * self._settings.balance.cooldown_ms
        for key in [key for key, moved in self._moved.items() if now_ms >= moved.at_ms + remembered_ms]:
            del self._moved[key]
        resting = {key for key in self._moved if self.resting_ms(key, now_ms)}
        return LoadView(image, self._loads, resting, self._settings.disabled_rules)

    def _away(self, view: LoadView) -> list[AwayLeader]:
        percentage = self._settings.balance.imbalance_percentage
        return away_leaders(view.image, imbalance_percentage=percentage, disabled_rules=self._settings.disabled_rules)

    def _go_home(self, view: LoadView) -> BalanceRound:
        return plan_home(view, self._away(view))

    def _round(self, view: LoadView) -> BalanceRound | None:
        """Plans a round of the `load` strategy. Returns None if there is nothing to do yet."""
        is_hot = self._is_hot(view) and view.still_exceeds(self._limits.tolerance)
        self._hot_rounds = self._hot_rounds + 1 if is_hot else 0
        self._was_always_hot = self._was_always_hot and is_hot
        spreads = self._is_lasting and self.homecomings.next_due_ms() == FAR_FUTURE_MS
        if not spreads and not self._wants_home:
            if not is_hot:
                self._stuck_rounds = 0
                self._said.clear()
            return None
        away = self._away(view) if self._wants_home else away_under_load(view)
        plan = plan_round(view, away, self._limits, spreads=spreads)
        if plan.moves or not spreads:
            self._stuck_rounds = 0
            return plan
        self._stuck_rounds += 1
        may_help = self._settings.balance.moves_replicas and self._stuck_rounds % STUCK_ROUNDS == 0 and not self._waits(view, plan)
        return plan_replica(view, plan, self._limits) if may_help else plan

    @property
    def _is_lasting(self) -> bool:
        """Whether the overload has lasted long enough to act on."""
        return self._hot_rounds >= (ALWAYS_HOT_ROUNDS if self._was_always_hot else HOT_ROUNDS)

    def _waits(self, view: LoadView, plan: BalanceRound) -> bool:
        """Returns whether the most loaded broker leads a partition that can move once its cooldown ends."""
        hot = hottest(plan.after)
        return any(each.leader == hot and each.key in view.resting and len(each.candidates) > 1 for each in view.partitions)

    def _is_hot(self, view: LoadView) -> bool:
        return not why_at_rest(broker_loads(view.brokers, view.partitions, view.rest), self._limits, self._limits.tolerance)

    def _carry_out(self, view: LoadView, plan: BalanceRound, now_ms: int, *, is_asked: bool) -> Decision:
        if plan.replica_move is not None:
            bytes_in = self._loads.load_of(plan.replica_move.key).bytes_in
            why = plan.moves[0].why
            decision = decide_begin(view.image, plan.replica_move, self._settings, bytes_in=bytes_in, why=why, now_ms=now_ms)
            self._next_own_ms = now_ms + OWN_MOVE_CHECK_MS
        else:
            wanted = [WantedLeader(key=move.key, target=move.target, why=move.why) for move in plan.moves]
            decision = decide_leader_moves(view.image, wanted, self._settings)
        for move in plan.moves:
            if move.key in plan.shifting:
                cooldowns = 2 if move.key in self._moved else 1
                self._moved[move.key] = _Moved(at_ms=now_ms, rests_until_ms=now_ms + cooldowns * self._settings.balance.cooldown_ms)
            if not is_asked:
                self.recent.append(RecentMove(at_ms=now_ms, move=move))
        if plan.moves:
            self._was_always_hot = False
            self._hot_rounds = HOT_ROUNDS if plan.verdict == MORE else HOT_ROUNDS - CORRECTION_ROUNDS
            return decision
        says = self._is_lasting and not self._waits(view, plan)
        return attrs.evolve(decision, observed=self._stuck(plan.verdict) if says else ())

    def _stuck(self, verdict: str) -> list[Observed]:
        """Returns an event that explains why the overload persists, unless that reason was already logged."""
        reason = re.sub(r"[0-9.]+ %", "", verdict)
        if reason in self._said or len(self._said) >= MAX_SAID:
            return []
        self._said[reason] = None
        return [observed("balance-stuck", why=verdict)]

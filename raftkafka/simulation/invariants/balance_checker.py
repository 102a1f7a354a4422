"""Checks the invariants in `balance` against the automatic leadership moves that controllers log."""

from __future__ import annotations

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.node import BrokerNode
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.invariants import balance
from raftkafka.simulation.world import World

MOVED, COPIED, BEGAN = "leader-moved", "replica-moving", "controller-active"
PREFERRED_REASON = "is the preferred leader"
"""Identifies a preferred leader election by its logged reason. The cooldown and the limit per round do not apply to it."""


@attrs.define(eq=False)
class _Controller:
    """The load-based moves of one active controller, timed by its own clock."""

    moved_ms: dict[str, int] = attrs.field(factory=dict)
    round_ms: int = -1
    moves_of_round: int = 0


class BalanceChecker:
    """Checks load balancing across the cluster. `moves` counts leader and replica moves, and `last_us` is the time of the latest one."""

    def __init__(self, world: World) -> None:
        self.moves = 0
        self.last_us = 0
        self._world = world
        self._controllers: dict[str, _Controller] = {}
        world.trace.listeners.append(self.observed)

    def observed(self, who: str, what: ObservedEvent) -> None:
        """Handles an event that a node has logged."""
        if what.kind == BEGAN:
            self._controllers[who] = _Controller()
        elif what.kind == MOVED and PREFERRED_REASON not in str(what.fields["why"]):
            self._moved(who, str(what.fields["partition"]))
        elif what.kind == COPIED:
            self._note()

    def idle_ms(self, since_us: int) -> int:
        """Returns the time since the last load-based move, or since `since_us` if that is later."""
        return (self._world.heap.now_us - max(since_us, self.last_us)) // US_PER_MS

    def _moved(self, who: str, name: str) -> None:
        self._note()
        process = self._world.machines[who].process
        controller = self._controllers.setdefault(who, _Controller())
        assert process is not None and isinstance(process.node, BrokerNode)
        config, now_ms = process.node.config, process.now_ms
        moved_ms = controller.moved_ms.get(name)
        if moved_ms is not None:
            balance.move_cooldown(name, now_ms - moved_ms, config.leader_rebalance_load_cooldown_ms)
        controller.moved_ms[name] = now_ms
        controller.moves_of_round = controller.moves_of_round + 1 if controller.round_ms == now_ms else 1
        controller.round_ms = now_ms
        balance.rounds_are_bounded(config.node_id, controller.moves_of_round, config.leader_rebalance_load_moves_max)

    def _note(self) -> None:
        self.moves += 1
        self.last_us = self._world.heap.now_us

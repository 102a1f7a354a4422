"""Invariants of automatic leader balancing. The planner itself is tested in `tests/controller`."""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.base.texts import phrase
from raftkafka.metadata.image import BrokerRegistration, PartitionRegistration
from raftkafka.simulation.invariants.memory import is_unclean
from raftkafka.simulation.invariants.metadata import text_of
from raftkafka.simulation.invariants.registry import Breach, invariant


@invariant("B1", "leaders-move-inside-the-isr")
def leaders_move_inside_the_isr(name: str, before: PartitionRegistration, after: PartitionRegistration) -> Breach | None:
    """When leadership moves away from an in-sync leader, the new leader is a member of the ISR.

    This refers to the ISR before the move, and the old leader stays in it. Like D14, it is checked only for single changes.

    Hazard: load balancing makes a healthy partition lose acknowledged records.
    Source: KIP-460, KIP-966.
    """
    moved = after.leader not in (before.leader, NO_NODE) and before.leader in after.isr
    one_change = after.partition_epoch == before.partition_epoch + 1
    if not moved or not one_change or is_unclean(after) or after.leader in before.isr:
        return None
    return Breach(phrase("violations.moved-outside-isr", name=name, was=before.leader, now=after.leader), text_of(before), text_of(after))


@invariant("B2", "live-leader-is-replaced")
def live_leader_is_replaced(
    name: str, before: PartitionRegistration, after: PartitionRegistration, brokers: Mapping[NodeId, BrokerRegistration]
) -> Breach | None:
    """If a leader is running and in sync, the controller takes the leadership away from it only by giving it to another replica.

    A leadership move therefore never leaves a partition without a leader.

    Hazard: a partition is unavailable although nothing has failed.
    Source: KIP-460; docs/internals/balancer.md.
    """
    leader = brokers.get(before.leader)
    if after.leader != NO_NODE or leader is None or not leader.is_active or before.leader not in after.isr:
        return None
    return Breach(phrase("violations.live-leader-removed", name=name, who=before.leader), text_of(before), text_of(after))


@invariant("B3", "move-cooldown")
def move_cooldown(name: str, elapsed_ms: int, cooldown_ms: int) -> Breach | None:
    """After a controller has moved a partition's leadership because of load, it waits for leader.rebalance.load.cooldown.ms before it moves
    that leadership for load again.

    Hazard: leadership oscillates, and clients must rediscover the leader each time.
    Source: docs/internals/balancer.md.
    """
    if elapsed_ms >= cooldown_ms:
        return None
    return Breach(
        phrase("violations.moved-during-cooldown", name=name, elapsed_ms=elapsed_ms), f"cooldown {cooldown_ms} ms", f"{elapsed_ms} ms"
    )


@invariant("B4", "rounds-are-bounded")
def rounds_are_bounded(node_id: NodeId, moves: int, most: int) -> Breach | None:
    """In one balancing round, the controller moves at most leader.rebalance.load.moves.max leaderships because of load.

    Hazard: a briefly inaccurate load measurement disrupts all clients at once.
    Source: docs/internals/balancer.md.
    """
    return (
        Breach(phrase("violations.too-many-moves", node_id=node_id, moves=moves), f"at most {most}", str(moves)) if moves > most else None
    )


@invariant("B5", "balance-converges")
def balance_converges(moves: int, most: int, idle_ms: int, wanted_ms: int) -> Breach | None:
    """If the load is steady and there are no faults, the balancer stops moving leaderships after a limited number of moves.

    Hazard: leadership keeps moving although the load does not change.
    Source: docs/internals/balancer.md.
    """
    if moves > most:
        return Breach(phrase("violations.moves-under-steady-load", moves=moves), f"at most {most}", str(moves))
    if idle_ms < wanted_ms:
        return Breach(phrase("violations.no-convergence"), f"{wanted_ms} ms without a move", f"{idle_ms} ms, {moves} moves")
    return None

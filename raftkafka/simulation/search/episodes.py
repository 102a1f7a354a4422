"""Generates the fault plan of a seed of the search.

Independent faults rarely concern the same node at the same time, and most bugs need just that. So the plan is a series of episodes. Each
picks a node, injects overlapping faults that mostly aim at it, and holds some of the node's messages across these faults.

    holds     ├────────────────────────────────┤     released after an event, or else here
    faults       ├──────────────┤
                        ├──────────────┤
"""

from __future__ import annotations

import random

import attrs

from raftkafka.faults.kinds import ALL, HOLDS, KINDS, RELEASE_EVENTS
from raftkafka.faults.message_types import CONTROL_TYPES, RAFT_TYPES
from raftkafka.faults.parser import HoldOptions
from raftkafka.simulation.faults.draw import FaultSettings, draw_fault
from raftkafka.simulation.faults.values import Fault, FaultPlan

FAULT_COUNTS = (1, 1, 2, 3)
"""The number of faults in an episode."""
MAX_HOLD_COUNTS = (0, 2, 3, 5)
"""The largest number of holds in an episode. Each plan picks one of these."""
DURATION_RANGES_MS = ((20, 400), (20, 1_500), (1_100, 3_500))
"""The durations of faults: too short to be detected, mixed, and longer than a session. Each plan picks one range."""
MEAN_PAUSES_MS = (50, 300, 800)
"""The time between two episodes. Each plan picks one mean."""
AIMED_SHARE = 0.75
"""The fraction of the faults that aim at the node of their episode."""
MAX_LEAD_MS = 200
"""A hold starts up to this long before its episode's first fault, so that it can take a message that the fault would prevent."""
MAX_OVERRUN_MS = 800
"""A hold ends up to this long after its episode's last fault, so that the cluster can recover before the message arrives."""
NAMED_TYPE_SHARE = 0.2
"""The fraction of the holds that name a type. The others pick from the recent traffic, which lacks the types that only a fault causes."""
RESET_SHARE = 0.3


def draw_episodes(rng: random.Random, settings: FaultSettings, nodes: tuple[str, ...]) -> FaultPlan:
    """Returns a random plan of episodes with the faults `settings.kinds`."""
    kinds = [kind for kind in settings.kinds if KINDS[kind].min_nodes <= len(nodes)]
    if not kinds:
        return FaultPlan()
    duration_range_ms = rng.choice(DURATION_RANGES_MS)
    max_hold_count = rng.choice(MAX_HOLD_COUNTS)
    mean_pause_ms = rng.choice(MEAN_PAUSES_MS)
    plan: list[Fault] = []
    start_ms = MAX_LEAD_MS + rng.randrange(500)
    while start_ms < settings.duration_ms:
        node = rng.choice(nodes)
        faults: list[Fault] = []
        at_ms = start_ms
        for _ in range(rng.choice(FAULT_COUNTS)):
            fault = draw_fault(rng, settings, rng.choice(kinds), nodes, at_ms)
            fault = attrs.evolve(fault, duration_ms=rng.randint(*duration_range_ms))
            faults.append(_aimed_at(node, fault) if rng.random() < AIMED_SHARE else fault)
            at_ms += rng.randint(1, fault.duration_ms)
        end_ms = max(fault.end_ms for fault in faults)
        holds = [_draw_hold(rng, node, start_ms=start_ms, end_ms=end_ms) for _ in range(rng.randint(0, max_hold_count))]
        plan += [*holds, *faults]
        start_ms = end_ms + 1 + int(rng.expovariate(1.0) * mean_pause_ms)
    return FaultPlan.of(fault for fault in plan if fault.at_ms < settings.duration_ms)


def _aimed_at(node: str, fault: Fault) -> Fault:
    """Returns the fault with this node as its target, unless the fault affects every node anyway."""
    if fault.node == ALL:
        return fault
    if fault.peer == node:
        return attrs.evolve(fault, node=node, peer=fault.node if fault.node in fault.machines else "")
    return attrs.evolve(fault, node=node)


def _draw_hold(rng: random.Random, node: str, *, start_ms: int, end_ms: int) -> Fault:
    kind = rng.choice(HOLDS)
    release_delay = KINDS[kind].amount
    assert release_delay is not None
    options = HoldOptions(
        message=rng.choice((*RAFT_TYPES, *CONTROL_TYPES)) if rng.random() < NAMED_TYPE_SHARE else None,
        until=rng.choice(list(RELEASE_EVENTS)),
        reset=rng.random() < RESET_SHARE,
    )
    at_ms = start_ms - rng.randint(1, MAX_LEAD_MS)
    duration_ms = end_ms + rng.randrange(MAX_OVERRUN_MS) - at_ms
    return Fault(at_ms=at_ms, duration_ms=duration_ms, kind=kind, node=node, amount=rng.choice(release_delay.choices), hold=options)

"""Generates the fault plan of a seed of the search.

Independent faults rarely concern the same node at the same time, and most bugs need just that. So the plan is a series of episodes. Each
picks a node, injects overlapping faults that mostly aim at it, and holds some of the node's messages across these faults.

    holds     ├────────────────────────────────┤     released after an event, or else here
    faults       ├──────────────┤
                        ├──────────────┤
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import attrs

from raftkafka.faults.kinds import ALL, KINDS, RELEASE_EVENTS
from raftkafka.faults.message_types import CONTROL, CONTROL_TYPES, COORDINATION, PROTOCOLS, RAFT, RAFT_TYPES
from raftkafka.faults.parser import HoldOptions
from raftkafka.simulation.faults.draw import FaultSettings, draw_fault
from raftkafka.simulation.faults.values import Fault, FaultPlan

FAULT_COUNTS = (1, 1, 2, 3)
"""The number of faults in an episode."""
HOLD_COUNTS = (0, 1, 2, 2, 4)
"""The number of holds in an episode. Each plan picks one of these."""
HELD_PROTOCOLS = (*PROTOCOLS, COORDINATION, COORDINATION, COORDINATION)
"""Each plan holds the messages of one of these, because a held heartbeat or fetch stops the very changes that would make another late
message harmful. `coordination` is frequent, because only some workloads use it. Without them, the plan holds messages of any protocol.
"""
FIRST_KIND_SHARE = 0.6
"""How often an episode begins with the first of the kinds, which in a swarm is one that changes leaders."""
SHORT_MS, MIXED_MS, LONG_MS = (20, 400), (20, 1_500), (1_100, 3_500)
DURATION_RANGES_MS = (SHORT_MS, SHORT_MS, MIXED_MS, LONG_MS)
"""The durations of faults: too short to be detected, mixed, and longer than a session. Each plan picks one range."""
ISOLATION_MS = (1_500, 4_000)
"""The duration of an isolation that begins an episode. The cluster needs a second to replace the node, and its clients another."""
MEAN_PAUSES_MS = (50, 300, 800)
"""The time between two episodes. Each plan picks one mean."""
AIMED_SHARE = 0.75
"""The fraction of the faults that aim at the node of their episode."""
MAX_LEAD_MS = 200
"""A hold starts up to this long before its episode's first fault, so that it can take a message that the fault would prevent."""
MAX_OVERRUN_MS = 800
"""A hold ends up to this long after its episode's last fault, so that the cluster can recover before the message arrives."""
NAMED_TYPES = {RAFT: RAFT_TYPES, CONTROL: CONTROL_TYPES}
NAMED_TYPE_SHARE = 0.5
"""How often a hold of these protocols names its type. The others pick from recent traffic, which lacks the types that a fault causes."""
RESET_SHARE = 0.2
LIKELY_EVENT_SHARE = 0.8
"""How often a hold waits for an event that a fault of its episode is likely to cause."""
INBOUND = "hold-inbound"
OUTBOUND = "hold-outbound"


def draw_episodes(rng: random.Random, settings: FaultSettings, nodes: tuple[str, ...]) -> FaultPlan:
    """Returns a random plan of episodes with the faults `settings.kinds`."""
    kinds = [kind for kind in settings.kinds if KINDS[kind].min_nodes <= len(nodes)]
    if not kinds:
        return FaultPlan()
    duration_range_ms = rng.choice(DURATION_RANGES_MS)
    hold_count = rng.choice(HOLD_COUNTS)
    protocol = rng.choice(HELD_PROTOCOLS)
    mean_pause_ms = rng.choice(MEAN_PAUSES_MS)
    plan: list[Fault] = []
    start_ms = MAX_LEAD_MS + rng.randrange(500)
    while start_ms < settings.duration_ms:
        node = rng.choice(nodes)
        faults: list[Fault] = []
        at_ms = start_ms
        for number in range(rng.choice(FAULT_COUNTS)):
            changes_leaders = number == 0 and rng.random() < FIRST_KIND_SHARE
            kind = kinds[0] if changes_leaders else rng.choice(kinds)
            range_ms = _range_for_leader_change(kind, duration_range_ms) if changes_leaders else duration_range_ms
            fault = attrs.evolve(draw_fault(rng, settings, kind, nodes, at_ms), duration_ms=rng.randint(*range_ms))
            faults.append(_aimed_at(node, fault) if rng.random() < AIMED_SHARE else fault)
            at_ms += rng.randint(1, fault.duration_ms)
        holds = [_draw_hold(rng, node, protocol, faults) for _ in range(hold_count)]
        plan += [*holds, *faults]
        start_ms = _end_of(faults) + 1 + int(rng.expovariate(1.0) * mean_pause_ms)
    return FaultPlan.of(fault for fault in plan if fault.at_ms < settings.duration_ms)


def _range_for_leader_change(kind: str, usual_range_ms: tuple[int, int]) -> tuple[int, int]:
    """Returns the durations with which a kind changes leaders without wasting the run's time."""
    if KINDS[kind].isolates_node:
        return ISOLATION_MS
    return SHORT_MS if KINDS[kind].moves_leaders else usual_range_ms


def _aimed_at(node: str, fault: Fault) -> Fault:
    """Returns the fault with this node as its target, unless the fault affects every node anyway."""
    if fault.node == ALL:
        return fault
    if fault.peer == node:
        return attrs.evolve(fault, node=node, peer=fault.node if fault.node in fault.machines else "")
    return attrs.evolve(fault, node=node)


def _end_of(faults: Sequence[Fault]) -> int:
    return max(fault.end_ms for fault in faults)


def _inbound_share(fault: Fault) -> float:
    """Returns how often a hold across this fault takes a message to its node, rather than one from it."""
    if KINDS[fault.kind].exit is not None:
        return 0.1  # A message to a process that has exited is lost. One from that process still arrives.
    return 0.75 if KINDS[fault.kind].moves_leaders else 0.5


def _likely_events(fault: Fault) -> tuple[str, ...]:
    """Returns the release events that a fault is likely to cause."""
    if KINDS[fault.kind].moves_leaders:
        return "leader-change", "leader-return", "leader-return"
    if KINDS[fault.kind].exit is not None:
        return "restart", "unfencing", "leader-change", "controller-change", "isr-change"
    return "disconnect", "unfencing", "leader-change", "controller-change", "isr-change"


def _draw_hold(rng: random.Random, node: str, protocol: str, faults: Sequence[Fault]) -> Fault:
    """Returns a hold that spans the faults of an episode."""
    cause = rng.choice(faults)
    kind = INBOUND if rng.random() < _inbound_share(cause) else OUTBOUND
    release_delay = KINDS[kind].amount
    assert release_delay is not None
    message = protocol
    if protocol in NAMED_TYPES and rng.random() < NAMED_TYPE_SHARE:
        message = rng.choice(NAMED_TYPES[protocol])
    events = _likely_events(cause) if rng.random() < LIKELY_EVENT_SHARE else tuple(RELEASE_EVENTS)
    options = HoldOptions(message=message, until=rng.choice(events), reset=rng.random() < RESET_SHARE)
    at_ms = faults[0].at_ms - rng.randint(1, MAX_LEAD_MS)
    duration_ms = _end_of(faults) + rng.randrange(MAX_OVERRUN_MS) - at_ms
    return Fault(at_ms=at_ms, duration_ms=duration_ms, kind=kind, node=node, amount=rng.choice(release_delay.choices), hold=options)

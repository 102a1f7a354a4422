"""Generates a random fault plan with swarm testing.

Each plan first picks a subset of the fault kinds, and a fault rate. This also exercises rare combinations (Groce et al., "Swarm Testing",
2012).

These are the plans of the profiles. `simulation.search` avoids fewer combinations.

A plan always allows the cluster to recover:
- Brokers acknowledge records from the page cache, so a node may lose acknowledged records in a fault that `loses_records`, and must fetch
  them from other replicas. No other node shuts down uncleanly within `power_off_distance_ms` of such a fault, because KIP-966 makes no
  stronger guarantee.
- A wipe keeps the metadata log and the vote. A voter that returned with an empty disk and the same identity could vote twice, or form a
  majority with nodes that lack committed entries.
- Bits are flipped only after a kill, and only in the part of a log that recovery scans. Recovery truncates the log there, and the replica
  fetches the rest again. As in Kafka, corruption before that point would be served unchanged and detected by the client.
"""

from __future__ import annotations

import random

import attrs

from raftkafka.faults.kinds import ALL, KINDS, Exit
from raftkafka.simulation.faults.values import Fault, FaultPlan

BASIC_KINDS = (
    "kill",
    "power-off",
    "pause",
    "stop",
    "cut",
    "cut-one-way",
    "drop-connections",
    "slow-network",
    "slow-disk",
    "wall-clock-jump",
)
"""The faults of a profile that names none. Seeds depend on the order."""
GENERAL_KINDS = (
    *BASIC_KINDS,
    *("kill-all", "rolling-restart", "wipe", "flip-bit", "fail-sync", "disk-full", "isolate", "isolate-in", "isolate-out"),
    *("isolate-leader", "isolate-controller", "minority", "ring", "bridge", "clog", "swizzle-clog", "heavy-tails", "clock-skew"),
    *("clock-rate", "stall", "stall-all", "busy", "slow-fsync", "slow-links", "refuse", "refuse-in", "refuse-out", "refuse-node"),
)
"""The faults of a profile with `kinds = "all"`, which need neither special nodes nor an explicit plan. Seeds depend on the order."""


@attrs.frozen(kw_only=True)
class FaultSettings:
    """Parameters for generating fault plans. `kind_share` is the probability that a plan includes each of `kinds`."""

    duration_ms: int = 20_000
    kinds: tuple[str, ...] = BASIC_KINDS
    kind_share: float = 0.5
    mean_interval_ms: int = 1_500
    max_fault_ms: int = 6_000
    min_fault_ms: int = 0
    """Shorter faults are extended to this duration. Otherwise half of all faults end before any broker's session expires."""
    power_off_distance_ms: int = 12_000
    distance_ms: int = 0
    """The minimum time between the end of one fault and the start of the next. With 0, faults may overlap."""
    in_episodes: bool = False
    """Whether `search.episodes` generates the plan. It uses only `kinds` and `duration_ms`."""
    protects_last_replica: bool = False
    """Whether a power failure is skipped unless the node `can_lose_records`, as the other faults that destroy data are."""


def draw_plan(rng: random.Random, settings: FaultSettings, nodes: tuple[str, ...]) -> FaultPlan:
    """Returns a random fault plan."""
    possible = [kind for kind in settings.kinds if KINDS[kind].min_nodes <= len(nodes) and not KINDS[kind].has_setting]
    if not possible:
        return FaultPlan()
    kinds = [kind for kind in possible if rng.random() < settings.kind_share] or [rng.choice(possible)]
    mean_interval_ms = settings.mean_interval_ms * rng.choice((0.5, 1, 2))
    faults: list[Fault] = []
    at_ms = lossy_from_ms = unclean_from_ms = 0
    while True:
        at_ms += 1 + int(rng.expovariate(1.0) * mean_interval_ms)
        if at_ms >= settings.duration_ms:
            return FaultPlan(tuple(faults))
        fault = draw_fault(rng, settings, rng.choice(kinds), nodes, at_ms)
        if settings.distance_ms and faults and at_ms < faults[-1].end_ms + settings.distance_ms:
            continue
        if KINDS[fault.kind].exit is Exit.UNCLEAN:
            is_lossy = KINDS[fault.kind].loses_records
            if at_ms < (lossy_from_ms if is_lossy else unclean_from_ms):
                continue
            lossy_from_ms = max(lossy_from_ms, fault.end_ms + settings.power_off_distance_ms)
            if is_lossy:
                unclean_from_ms = lossy_from_ms
        faults.append(fault)


def draw_fault(rng: random.Random, settings: FaultSettings, kind: str, nodes: tuple[str, ...], at_ms: int) -> Fault:
    """Returns a fault of this kind with a random target, amount and duration."""
    traits = KINDS[kind]
    node = rng.choice(nodes)
    peer = rng.choice([each for each in nodes if each != node]) if traits.has_peer else ""
    if traits.roles:
        node = rng.choice((node, *traits.roles))
        peer = rng.choice((peer, ""))
    amount = rng.choice(traits.amount.choices) if traits.amount else 0
    if traits.is_lasting:
        duration_ms = rng.randint(settings.max_fault_ms // 4, settings.max_fault_ms)
    else:
        duration_ms = rng.choice((10, 300, 1_500, rng.randint(1, settings.max_fault_ms)))
    duration_ms = max(duration_ms, settings.min_fault_ms)
    return Fault(at_ms=at_ms, duration_ms=duration_ms, kind=kind, node=ALL if traits.is_cluster_wide else node, peer=peer, amount=amount)

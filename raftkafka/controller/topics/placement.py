"""Replica placement for new partitions: replicas are striped over the brokers and spread over the racks.

The algorithm
1. Shuffle the live brokers within each rack, then build a *ring* by taking one broker from each rack in turn. Neighbours in the ring are in
   different racks as far as possible.
2. The broker at position `p` of the ring leads partition `p`. The leader counts of the live brokers therefore differ by at most one.
3. Choose the followers by walking the ring from the leader: first brokers in racks that the partition does not use yet, then the others.
   Brokers that are fenced or shutting down are used only if the replication factor requires them.
4. Reshuffle the ring after each full turn, so that a leader does not always get the same followers.

Invariants (tests): a replica list has no duplicates, starts with a live broker and spans as many racks as possible. Each live broker leads
exactly one partition per turn of the ring.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId


@attrs.frozen(kw_only=True)
class UsableBroker:
    """A registered broker as the placement sees it. `is_live` means that it can lead now."""

    node_id: NodeId
    rack: str | None
    is_live: bool


def place(
    brokers: Sequence[UsableBroker], *, partition_count: int, replication_factor: int, rng: random.Random
) -> list[tuple[NodeId, ...]]:
    """Returns the replicas of each new partition, preferred leader first. Raises INVALID_REPLICATION_FACTOR if there are too
    few brokers.
    """
    if not any(broker.is_live for broker in brokers):
        raise _error(replication_factor, "All brokers are currently fenced, or have all their log directories cordoned.")
    if replication_factor > len(brokers):
        reason = (
            f"The target replication factor of {replication_factor} cannot be reached because only {len(brokers)} broker(s) are registered "
            "or some brokers have all their log directories cordoned."
        )
        raise _error(replication_factor, reason)
    ring: list[UsableBroker] = []
    spares: list[UsableBroker] = []
    placed = []
    for partition in range(partition_count):
        position = partition % len(ring) if ring else 0
        if position == 0:
            ring = _interleave_racks([broker for broker in brokers if broker.is_live], rng)
            spares = _interleave_racks([broker for broker in brokers if not broker.is_live], rng)
        walk = [*ring[position:], *ring[:position]]
        placed.append(_choose(walk, spares, replication_factor))
    return placed


def _error(replication_factor: int, reason: str) -> ApiError:
    return ApiError(ErrorCode.INVALID_REPLICATION_FACTOR, f"Unable to replicate the partition {replication_factor} time(s): {reason}")


def _interleave_racks(brokers: Sequence[UsableBroker], rng: random.Random) -> list[UsableBroker]:
    """Shuffles each rack and takes one broker from each in turn. The largest racks go first, to keep their leftover run short."""
    by_rack: dict[str | None, list[UsableBroker]] = {}
    for broker in sorted(brokers, key=lambda broker: broker.node_id):
        by_rack.setdefault(broker.rack, []).append(broker)
    racks = list(by_rack.values())
    rng.shuffle(racks)
    for rack in racks:
        rng.shuffle(rack)
    racks.sort(key=len, reverse=True)
    return [rack[turn] for turn in range(max(map(len, racks), default=0)) for rack in racks if turn < len(rack)]


def _choose(walk: Sequence[UsableBroker], spares: Sequence[UsableBroker], replication_factor: int) -> tuple[NodeId, ...]:
    chosen: list[NodeId] = []
    for group in (walk, spares):
        racks: dict[str | None, None] = {}
        others = []
        for broker in group:
            if broker.rack in racks:
                others.append(broker.node_id)
            else:
                racks[broker.rack] = None
                chosen.append(broker.node_id)
        chosen.extend(others)
    return tuple(chosen[:replication_factor])

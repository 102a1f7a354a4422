"""Fault profiles for the Raft-only simulation (swarm testing)."""

from __future__ import annotations

import random

import attrs


@attrs.frozen(kw_only=True)
class Swarm:
    """The cluster size and fault rates of one run. They are chosen at random from the seed, so each seed stresses something different."""

    voters: int
    observers: int
    loss: float
    repeat: float
    delay_ms: int
    persist_ms: int
    fault_every_ms: int
    propose_every_ms: int
    snapshot_every: int
    power_failures: float
    partitions: float
    voter_changes: float = 0.0
    """The fraction of faults that are membership changes."""
    wipes: float = 0.0
    """The fraction of faults that replace a disk with an empty one."""

    @classmethod
    def draw(cls, rng: random.Random) -> Swarm:
        return cls(
            voters=rng.choice((1, 3, 3, 3, 5)),
            observers=rng.choice((0, 0, 1, 2)),
            loss=rng.choice((0.0, 0.0, 0.02, 0.2)),
            repeat=rng.choice((0.0, 0.05, 0.3)),
            delay_ms=rng.choice((2, 10, 100, 400)),
            persist_ms=rng.choice((1, 5, 30, 400)),
            fault_every_ms=rng.choice((100, 300, 1000, 3000)),
            propose_every_ms=rng.choice((10, 30, 100)),
            snapshot_every=rng.choice((10, 50, 10_000)),
            power_failures=rng.choice((0.0, 0.5, 1.0)),
            partitions=rng.choice((0.0, 0.3, 0.6)),
        )

    @classmethod
    def draw_changing(cls, rng: random.Random) -> Swarm:
        """Returns a profile with membership changes in addition to the other faults."""
        swarm = cls.draw(rng)
        changes = rng.choice((0.2, 0.5, 0.8))
        every_ms = rng.choice((50, 100, 300))
        return attrs.evolve(swarm, observers=rng.choice((1, 2, 3)), voter_changes=changes, fault_every_ms=every_ms)

    @classmethod
    def draw_wiping(cls, rng: random.Random) -> Swarm:
        """Returns a profile in which voters lose their disks. Half of the seeds also have other membership changes."""
        swarm = cls.draw_changing(rng)
        changes = swarm.voter_changes / 2 if rng.random() < 0.5 else 0.0
        return attrs.evolve(swarm, voters=rng.choice((3, 3, 5)), voter_changes=changes, wipes=rng.choice((0.2, 0.5)))

    @classmethod
    def draw_short(cls, rng: random.Random) -> Swarm:
        """Returns a profile for `short_run.py`, which has few entries, small snapshots, and also even numbers of voters."""
        swarm = rng.choice((cls.draw, cls.draw_changing, cls.draw_wiping))(rng)
        return attrs.evolve(
            swarm,
            voters=rng.choice((1, 2, 3, 3, 3, 3, 4, 5)),
            observers=min(swarm.observers, rng.choice((1, 2))),
            delay_ms=rng.choice((2, 10, 50)),
            persist_ms=rng.choice((1, 10, 100)),
            fault_every_ms=rng.choice((100, 300, 3000)),
            propose_every_ms=rng.choice((30, 200, 1000)),
            snapshot_every=rng.choice((2, 10, 10_000)),
        )

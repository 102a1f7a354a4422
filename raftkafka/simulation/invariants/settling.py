"""Invariants of brokers that have no work left: G1 to G3 of docs/internals/invariants.md.

The other invariants compare a broker with its own view, such as its own min.insync.replicas. These compare that view with the metadata, and
the replicas of a partition with each other, so they find work that a broker has skipped.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.texts import phrase
from raftkafka.simulation.invariants.registry import Breach, invariant

Facts = Mapping[str, object]
"""The values of a replica by name, such as its leader epoch."""


@invariant("G1", "configs-take-effect")
def configs_take_effect(replica: str, actual: Facts, expected: Facts) -> Breach | None:
    """Once a broker has applied a config change, each of its replicas uses the new value.

    Hazard: a leader acknowledges records with an outdated min.insync.replicas, or a log deletes records with an outdated retention.
    Source: KIP-226.
    """
    return _difference(phrase("violations.outdated-configs", replica=replica), actual, expected)


@invariant("G2", "roles-follow-metadata")
def roles_follow_metadata(replica: str, actual: Facts, expected: Facts) -> Breach | None:
    """Once a broker has applied a metadata change, it hosts exactly the replicas that the metadata assigns to it, each in its current role.

    Hazard: a partition has no working leader, or a replica never fetches, although the metadata looks healthy.
    Source: KIP-631.
    """
    return _difference(phrase("violations.outdated-role", replica=replica), actual, expected)


@invariant("G3", "replicas-converge")
def replicas_converge(replica: str, actual: Facts, expected: Facts) -> Breach | None:
    """When faults and writes have ended, all in-sync replicas of a partition reach the same offsets, leader epochs, producers and
    transactions.

    Hazard: the next leader accepts a duplicate, serves an aborted record, or serves a record that was deleted.
    Source: KIP-98, KIP-101, KIP-107.
    """
    return _difference(phrase("violations.not-converged", replica=replica), actual, expected)


def _difference(text: str, actual: Facts, expected: Facts) -> Breach | None:
    names = [name for name, value in expected.items() if actual.get(name) != value]
    if not names:
        return None
    wanted, found = (", ".join(f"{name} {facts.get(name)}" for name in names) for facts in (expected, actual))
    return Breach(phrase("violations.difference", finding=text, found=found, wanted=wanted), wanted, found)

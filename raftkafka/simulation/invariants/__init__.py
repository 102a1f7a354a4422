"""What must hold at every moment of a simulated cluster, seen from outside. `INVARIANTS` lists all of them."""

from raftkafka.simulation.invariants import compaction, failure_detection, groups, metadata, raft, replicas, transactions
from raftkafka.simulation.invariants.observer import Invariants
from raftkafka.simulation.invariants.registry import INVARIANTS, Breach, Invariant, invariant

__all__ = [
    "INVARIANTS",
    "Breach",
    "Invariant",
    "Invariants",
    "compaction",
    "failure_detection",
    "groups",
    "invariant",
    "metadata",
    "raft",
    "replicas",
    "transactions",
]

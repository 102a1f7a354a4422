"""The invariants that the simulator checks from outside the nodes. `INVARIANTS` and docs/internals/invariants.md list them.

Read in this order:
- `registry.py` defines the `@invariant` decorator.
- `memory.py`, `mirror.py` and `history.py` hold the snapshots of node state, and the history that invariants compare them with.
- `raft.py`, `replicas.py`, `metadata.py` and `responses.py` state the core invariants. The other plain modules cover one subject each.
- `observer.py` and the `*_checker.py` modules detect state changes and call the invariants.
"""

from raftkafka.simulation.invariants import (
    compaction,
    failure_detection,
    groups,
    metadata,
    raft,
    replicas,
    responses,
    settling,
    transactions,
)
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
    "responses",
    "settling",
    "transactions",
]

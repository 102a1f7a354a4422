"""Fault injection for the simulator. A fault plan is a list of timed faults, generated from the seed or written by a user.

Read in this order:
- `values.py` defines faults and plans, and their text format.
- `draw.py` generates a random plan.
- `nemesis.py` schedules the faults of a plan and ends them.
- `machines.py`, `stalls.py`, `network.py`, `disks.py`, `raft.py` and `recovery.py` implement the fault kinds.
- `settings.py` validates the config changes of `set` faults.
"""

from raftkafka.simulation.faults.draw import BASIC_KINDS, FaultSettings, draw_plan
from raftkafka.simulation.faults.nemesis import Nemesis
from raftkafka.simulation.faults.values import (
    ALL,
    DATA_LOSS_KINDS,
    UNCLEAN_SHUTDOWN_KINDS,
    Fault,
    FaultKind,
    FaultPlan,
    UnknownFault,
    kind_named,
)

__all__ = [
    "ALL",
    "BASIC_KINDS",
    "DATA_LOSS_KINDS",
    "UNCLEAN_SHUTDOWN_KINDS",
    "Fault",
    "FaultKind",
    "FaultPlan",
    "FaultSettings",
    "Nemesis",
    "UnknownFault",
    "draw_plan",
    "kind_named",
]

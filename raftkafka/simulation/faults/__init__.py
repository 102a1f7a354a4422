"""Fault injection for the simulator. A fault plan is a list of timed faults, generated from the seed or written by a user.

Read in this order:
- `values.py` defines faults and plans. `raftkafka.faults` has the table of their kinds, and their text format.
- `draw.py` generates a random plan.
- `nemesis.py` schedules the faults of a plan and ends them.
- `machines.py`, `stalls.py`, `network.py`, `disks.py`, `raft.py`, `recovery.py` and `leadership.py` implement the fault kinds.
- `held_messages.py` makes messages late, and `release_events.py` recognizes the events that release them.
- `targets.py` finds the partitions that a leadership fault moves.
- `replica_damage.py` damages a replica with `file_damage.py`, and `repair.py` is the operator who repairs it.
- `settings.py` validates the config changes of `set` faults.
"""

from raftkafka.simulation.faults.draw import FaultSettings, draw_plan
from raftkafka.simulation.faults.nemesis import Nemesis
from raftkafka.simulation.faults.values import ACTIONS, Fault, FaultPlan

__all__ = ["ACTIONS", "Fault", "FaultPlan", "FaultSettings", "Nemesis", "draw_plan"]

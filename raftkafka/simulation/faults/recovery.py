"""Faults that leave work for log recovery. Each function begins a fault and returns what undoes it.

Neither fault touches a record, so no node is spared: a broker must recover from both without losing anything.
"""

from __future__ import annotations

import random

from raftkafka.simulation.cluster import LOG_DIR
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.faults.disks import KEPT_BY_WIPE
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo
from raftkafka.simulation.world import World

MAX_CHANGES = 12
"""About as many file changes as the longest sequence has: the swap of a cleaned segment."""
CHECKSUMMED = (".snapshot", "landmark")
TEXT_FILES = ("leader-epoch-checkpoint", "replication-offset-checkpoint", "recovery-point-offset-checkpoint")
INDEXES = (".index", ".timeindex")


@ACTIONS.register("kill-mid-step")
def kill_mid_step(world: World, fault: Fault) -> Undo:
    """Kills the process just before one of its next renames, deletions or truncations of a file; the amount selects which.

    The other faults end a process between two steps of the node, so they never interrupt a sequence of file changes.
    """
    machine = world.machines[fault.node]
    if machine.process is not None:
        machine.disk.changes_before_kill = fault.amount % MAX_CHANGES

    def undo() -> None:
        machine.disk.changes_before_kill = None
        machine.start()

    return undo


@ACTIONS.register("damage-derived-files")
def damage_derived_files(world: World, fault: Fault) -> Undo:
    """Kills the process (odd amount) or shuts it down, and before the restart damages files that recovery can rebuild from the logs."""
    machine = world.machines[fault.node]
    if fault.amount % 2:
        machine.kill()
    else:
        machine.stop()

    def undo() -> None:
        if machine.process is None:
            rng = random.Random(fault.amount)
            suffixes = tuple(rng.sample((*CHECKSUMMED, *TEXT_FILES, *INDEXES), 3))
            world.trace.line(fault.node, f"has damaged files: {', '.join(suffixes)}")
            for path in _files(machine.disk):
                if path.endswith(suffixes):
                    _damage(machine.disk, path, rng)
        machine.start()

    return undo


def _files(disk: SimDisk) -> list[str]:
    """Returns the files of the log directory and of its partitions, excluding the metadata log."""
    paths = [f"{LOG_DIR}/{name}" for name in disk.list_dir(LOG_DIR) if name not in KEPT_BY_WIPE]
    return [*paths, *(f"{path}/{name}" for path in paths for name in disk.list_dir(path))]


def _damage(disk: SimDisk, path: str, rng: random.Random) -> None:
    """Corrupts a file in a detectable way. Flipping a bit in a file without a checksum could produce another valid file."""
    size_bytes = len(disk.peek(path))
    if path.endswith(INDEXES):
        disk.delete(path)
    elif size_bytes and path.endswith(CHECKSUMMED):
        disk.flip_bit(path, rng.randrange(size_bytes), rng.randrange(8))
    else:
        with disk.ignoring_capacity():  # Corruption needs no space.
            disk.replace_file(path, bytes(size_bytes))

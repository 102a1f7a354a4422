"""Disk faults. Each function starts a fault and returns a function that ends it.

A fault that destroys records is skipped unless another replica has those records (`can_lose_records`).
"""

from __future__ import annotations

import contextlib
import random

from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.base.texts import phrase
from raftkafka.raft.checkpoint import CHECKPOINT_FILE
from raftkafka.simulation.cluster import LOG_DIR
from raftkafka.simulation.cluster_queries import can_lose_disk, can_lose_records, lost_voters
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults.replica_damage import record_damaged_segment
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo, skipped
from raftkafka.simulation.machine import RESTART_AFTER_MS
from raftkafka.simulation.world import World
from raftkafka.storage.lifecycle.removal import DELETE_SUFFIX
from raftkafka.storage.record_batch import CRC_START, batches
from raftkafka.storage.recovery import checkpoint as recovery_checkpoint
from raftkafka.storage.removal import STRAY_SUFFIX
from raftkafka.storage.segment import LOG_SUFFIX

EPOCH_BYTES = range(12, 16)
KEPT_BY_WIPE = ("__cluster_metadata-0", CHECKPOINT_FILE, "meta.properties")
REPLACE_ONE_IN = 4
"""One in this many failed directories is replaced by an empty one."""


@ACTIONS.register("slow-disk")
def slow_disk(world: World, fault: Fault) -> Undo:
    machine = world.machines[fault.node]
    machine.disk_behaviour.mean_extra_sync_us = fault.amount * US_PER_MS
    return machine.heal_disk


@ACTIONS.register("slow-fsync")
def slow_fsync(world: World, fault: Fault) -> Undo:
    def change(by_us: int) -> None:
        for machine in world.machines.values():
            machine.fsync_us += by_us

    change(fault.amount * US_PER_MS)
    return lambda: change(-fault.amount * US_PER_MS)


@ACTIONS.register("fail-sync")
def fail_sync(world: World, fault: Fault) -> Undo:
    """Makes every fsync fail. The page cache is undefined after a failed fsync, so the fault ends with a reboot."""
    if _skip_if_last_replica(world, fault):
        return skipped
    machine = world.machines[fault.node]
    machine.failing_disk_faults += 1
    machine.disk_behaviour.fail_persist = lambda persist: DiskError("a file", "input/output error")

    def undo() -> None:
        machine.power_off()
        machine.heal_disk()
        machine.failing_disk_faults -= 1
        machine.start()

    return undo


@ACTIONS.register("disk-full")
def disk_full(world: World, fault: Fault) -> Undo:
    """Leaves `amount` bytes of free space.

    If the process exits because the disk is full, it is restarted repeatedly. When the fault ends, space is freed and the process is
    restarted.
    """
    machine = world.machines[fault.node]
    machine.failing_disk_faults += 1
    machine.disk.capacity_bytes = fault.amount
    is_full = True

    def start_again() -> None:
        if is_full:
            if machine.process is None and machine.powered():
                machine.start()
            world.heap.after(RESTART_AFTER_MS * US_PER_MS, start_again)

    world.heap.after(RESTART_AFTER_MS * US_PER_MS, start_again)

    def undo() -> None:
        nonlocal is_full
        is_full = False
        machine.kill()
        machine.disk.capacity_bytes = None
        machine.failing_disk_faults -= 1
        machine.start()

    return undo


@ACTIONS.register("fail-directory")
def fail_directory(world: World, fault: Fault) -> Undo:
    """Fails a log directory other than the one that holds the metadata log.

    When the fault ends, the process is restarted. The directory either comes back intact or, if other replicas have its records, may be
    replaced by an empty one.
    """
    machine = world.machines[fault.node]
    others = [name for name in machine.disk.list_dir("") if name != LOG_DIR and name not in machine.disk.failing]
    if not others:
        return skipped
    # The restart is unclean, so a last replica leaves the ELR. The partition would wait for a member that never returns (KIP-966).
    if lost_voters(world) and _skip_if_last_replica(world, fault):
        return skipped
    name = others[fault.amount % len(others)]
    world.trace.line(fault.node, f"the directory {name} fails")
    machine.disk.failing = (*machine.disk.failing, name)

    def undo() -> None:
        has_space = machine.disk.capacity_bytes is None  # a new directory cannot be formatted on a full disk
        is_replaced = fault.amount % REPLACE_ONE_IN == 0 and has_space and not _skip_if_last_replica(world, fault)
        machine.kill()
        machine.disk.failing = tuple(each for each in machine.disk.failing if each != name)
        if is_replaced:
            world.trace.line(fault.node, f"the directory {name} is replaced by an empty one")
            machine.disk.delete(name)
            machine.disk.make_dir(name)
            machine.record_data_loss()
        machine.start()

    return undo


@ACTIONS.register("wipe")
def wipe(world: World, fault: Fault) -> Undo:
    """Kills the process and deletes all its partition logs, checkpoints and the clean shutdown marker.

    The metadata log, the vote and meta.properties are kept. A voter that has lost its vote must not return with the same identity.
    """
    if _skip_if_last_replica(world, fault):
        return skipped
    machine = world.machines[fault.node]
    machine.kill()
    for name in machine.disk.list_dir(LOG_DIR):
        if name not in KEPT_BY_WIPE:
            machine.disk.delete(f"{LOG_DIR}/{name}")
    machine.record_data_loss()
    return machine.start


@ACTIONS.register("lose-disk")
def lose_disk(world: World, fault: Fault) -> Undo:
    """Kills the process and replaces the whole disk, including the metadata log and the vote. The node returns as a different voter.

    The fault is skipped if another voter has already lost its disk, because those two may be the only voters with a committed entry.
    """
    if _skip_if_last_replica(world, fault):
        return skipped
    if world.is_changing_voters or not can_lose_disk(world, fault.node):
        world.trace.line(fault.node, phrase("events.skips-needed-voter", kind=fault.kind))
        return skipped
    machine = world.machines[fault.node]
    machine.kill()
    machine.erase()
    return machine.start


@ACTIONS.register("flip-bit")
def flip_bit(world: World, fault: Fault) -> Undo:
    """Kills the process and flips a bit in the unsynced part of a log. `amount` seeds the choice of log and position."""
    if _skip_if_last_replica(world, fault):
        return skipped
    machine = world.machines[fault.node]
    machine.kill()
    rng = random.Random(fault.amount)
    names = [name for name in machine.disk.list_dir(LOG_DIR) if name not in KEPT_BY_WIPE]
    paths = [f"{LOG_DIR}/{name}" for name in names if not name.endswith((DELETE_SUFFIX, STRAY_SUFFIX))]  # Nothing reads those logs again.
    logs = [f"{path}/{file}" for path in paths for file in machine.disk.list_dir(path) if file.endswith(LOG_SUFFIX)]
    candidates = [(path, start, end) for path in logs for start, end in [_scanned_range(machine.disk, path)] if start < end]
    if candidates:
        path, start, end = rng.choice(candidates)
        position = _detectable_position(machine.disk.read_file(path), rng.randrange(start, end))
        machine.disk.flip_bit(path, position, rng.randrange(8))
        world.trace.line(fault.node, f"a bit of {path} flips at {position}")
        record_damaged_segment(world, fault.node, path)
    return machine.start


def _detectable_position(log: bytes, position: int) -> int:
    """Returns a nearby position at which corruption is detectable.

    It is undetectable in the leader epoch of the last batch: Kafka's CRC does not cover that field, and no later batch can contradict it.
    """
    with contextlib.suppress(CorruptRecord):
        last = max((at for at, _ in batches(log)), default=0)
        if position - last in EPOCH_BYTES:
            return last + CRC_START
    return position


def _scanned_range(disk: SimDisk, path: str) -> tuple[int, int]:
    """Returns the range of unsynced bytes that recovery scans after a kill, which is the part after the log's recovery checkpoint."""
    start, end = disk.unsynced_range(path)
    directory, _, name = path.rpartition("/")
    landmark = recovery_checkpoint.find(disk, directory)
    base_offset = int(name.removesuffix(LOG_SUFFIX))
    if landmark is None or base_offset > landmark.base_offset:
        return start, end
    return max(start, landmark.position if base_offset == landmark.base_offset else end), end


def _skip_if_last_replica(world: World, fault: Fault) -> bool:
    """Notes in the trace that a fault is skipped if the node must not lose records. Returns whether it is skipped."""
    if can_lose_records(world, fault.node):
        return False
    world.trace.line(fault.node, phrase("events.skips-last-replica", kind=fault.kind))
    return True

"""The fault `damage-replica`, which removes, shortens or corrupts one file of a replica, or removes its directory.

The replica is one of a partition, or the node's replica of the metadata log.

The amount seeds every choice: the state of the node, the replica, the file and the operation (`file_damage.py`). `repair.py` then watches
the replica until it has recovered.

Invariants
- Another replica has all committed records and is eligible for election. Otherwise the fault is skipped.
- Only one node at a time has unrepaired damage, and meanwhile no other node loses data.
- The fault never starts a node that another fault has stopped.
"""

from __future__ import annotations

import enum
import random
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.base.ids import PartitionKey
from raftkafka.base.texts import phrase
from raftkafka.faults.kinds import KINDS
from raftkafka.raft.checkpoint import CHECKPOINT_FILE, checkpoint_path
from raftkafka.simulation.cluster import METADATA_DIR
from raftkafka.simulation.cluster_queries import machine_of, node_id_of
from raftkafka.simulation.damage import Damage, Replica
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.faults.file_damage import can_damage, damage_file, remove
from raftkafka.simulation.faults.repair import Operator
from raftkafka.simulation.faults.values import ACTIONS, Fault, Undo, skipped
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.world import World
from raftkafka.storage.checkpoints import PARTITION_METADATA_FILE, decode_partition_metadata
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE
from raftkafka.storage.segment import LOG_SUFFIX

OTHER_NODE_FILES = (META_PROPERTIES_FILE, CHECKPOINT_FILE)
"""A node without the first is a new node, which is what `lose-disk` simulates. The second belongs to the metadata log."""
METADATA_SHARE = 0.2
"""The share of the faults that damage the node's replica of the metadata log."""
EMPTY_LOG_WEIGHT = 0.1
"""How likely a replica without records is chosen, relative to one with records."""


class NodeState(enum.Enum):
    """The state in which the fault puts a running node before it damages a file."""

    RUNNING = enum.auto()
    KILLED = enum.auto()
    SHUT_DOWN = enum.auto()


class Target(enum.Enum):
    """What the fault damages. The value is its weight."""

    SEGMENT = 5
    ANY_FILE = 3
    DIRECTORY = 2
    NODE_FILE = 1


@attrs.frozen(kw_only=True)
class _Victim:
    """The path to damage, and the partition replicas that depend on it."""

    path: str
    is_directory: bool
    replicas: tuple[Replica, ...]


@ACTIONS.register("damage-replica")
def damage_replica(world: World, fault: Fault) -> Undo:
    """Damages a replica. A node that this fault stops is down until the fault ends."""
    machine = world.machines[fault.node]
    rng = random.Random(f"damage/{fault.amount}")
    state = rng.choice(list(NodeState))
    is_up = machine.process is not None and not machine.process.stopping
    if not is_up or state is NodeState.RUNNING:
        was_damaged = _damage(world, fault, rng)
        return (lambda: None) if was_damaged else skipped

    if state is NodeState.KILLED:
        machine.kill()
        _damage(world, fault, rng)
    else:
        machine.stop()
    stop_count = machine.stop_count

    def undo() -> None:
        if state is NodeState.SHUT_DOWN:  # A shutdown takes time. If it is not complete yet, the damage happens in the middle of it.
            _damage(world, fault, rng)
        machine.start_unless_stopped_since(stop_count)

    return undo


def endangers_intact_replicas(world: World, fault: Fault) -> bool:
    """Returns whether a fault could destroy what a damaged replica needs: the records on another node, or its `quorum-checkpoint`."""
    return KINDS[fault.kind].harms_disk and (_is_peer_damaged(world, fault.node) or bool(world.damage.damaged_voters()))


def _is_peer_damaged(world: World, name: str) -> bool:
    return any(machine_of(damage.node_id) != name for damage in world.damage.unrepaired)


def _damage(world: World, fault: Fault, rng: random.Random) -> bool:
    """Damages a file, and returns whether that was possible."""
    machine = world.machines[fault.node]
    is_peer_harmed = any(KINDS[kind].harms_disk and node != fault.node for kind, node in world.active_faults)
    if is_peer_harmed or _is_peer_damaged(world, fault.node) or machine.disk.failing:
        world.trace.line(fault.node, phrase("events.skips-during-damage", kind=fault.kind))
        return False
    if world.draining is not None:
        world.trace.line(fault.node, phrase("events.skips-last-intact-replica", kind=fault.kind))
        return False
    prefers_metadata = rng.random() < METADATA_SHARE
    if prefers_metadata and _is_metadata_expendable(world, machine):
        victim: _Victim | None = _choose_in_metadata(machine.disk, rng)
    else:
        victim = _choose_in_partitions(world, machine, rng)
    if victim is None:
        world.trace.line(fault.node, phrase("events.skips-last-intact-replica", kind=fault.kind))
        return False

    operation = remove if victim.is_directory else damage_file
    world.trace.line(fault.node, f"is damaged while {_state_of(machine)}: {operation(machine.disk, victim.path, rng)}")
    _watch(world, machine, victim)
    return True


def record_damaged_segment(world: World, name: str, path: str) -> None:
    """Records that another fault has damaged this segment of a machine, and watches its replica until it has recovered."""
    machine = world.machines[name]
    replicas = tuple(replica for replica in _replicas_on(machine.disk) if path.startswith(f"{replica.directory}/"))
    if replicas:
        _watch(world, machine, _Victim(path=path, is_directory=False, replicas=replicas))


def _watch(world: World, machine: Machine, victim: _Victim) -> None:
    if machine.process is not None:
        machine.process.has_damaged_files = True
    node_id = node_id_of(machine.name)
    damage = Damage(node_id=node_id, path=victim.path, replicas=victim.replicas, at_us=world.now_us, process=machine.process)
    world.damage.add(machine.name, damage)
    Operator(world, damage).watch()


def _is_metadata_expendable(world: World, machine: Machine) -> bool:
    """Returns whether the node's Raft files are undamaged so far, and the quorum survives their loss."""
    is_any_disk_harmed = any(KINDS[kind].harms_disk for kind, _ in world.active_faults)
    if is_any_disk_harmed or world.damage.damaged_voters():
        return False
    return world.damage.quorum_survives(node_id_of(machine.name))


def _choose_in_metadata(disk: SimDisk, rng: random.Random) -> _Victim:
    path = rng.choice([METADATA_DIR, checkpoint_path(METADATA_DIR), *disk.files_in(METADATA_DIR)])
    return _Victim(path=path, is_directory=path == METADATA_DIR, replicas=())


def _choose_in_partitions(world: World, machine: Machine, rng: random.Random) -> _Victim | None:
    replicas = _replicas_on(machine.disk)
    expendable = [replica for replica in replicas if _is_expendable(world, machine, replica)]
    if not expendable:
        return None
    weights = [1 if _segments_of(machine.disk, replica) else EMPTY_LOG_WEIGHT for replica in expendable]
    (replica,) = rng.choices(expendable, weights)
    paths_by_target = _paths_by_target(machine.disk, replica, with_node_files=expendable == replicas)
    (target,) = rng.choices(list(paths_by_target), [target.value for target in paths_by_target])
    concerned = tuple(replicas) if target is Target.NODE_FILE else (replica,)
    return _Victim(path=rng.choice(paths_by_target[target]), is_directory=target is Target.DIRECTORY, replicas=concerned)


def _is_expendable(world: World, machine: Machine, replica: Replica) -> bool:
    """Returns whether the replica is undamaged so far, and its partition survives its loss."""
    is_damaged = replica.key in world.damage.damaged_replicas()
    return not is_damaged and world.damage.has_intact_peer(replica.key, node_id_of(machine.name))


def _paths_by_target(disk: SimDisk, replica: Replica, *, with_node_files: bool) -> dict[Target, Sequence[str]]:
    """Returns the existing paths of each kind of target that has any."""
    log_directory = replica.directory.rpartition("/")[0]
    paths = {
        Target.SEGMENT: _segments_of(disk, replica),
        Target.ANY_FILE: [path for path in disk.files_in(replica.directory) if can_damage(disk, path)],
        Target.DIRECTORY: [replica.directory],
        Target.NODE_FILE: [path for path in disk.files_in(log_directory) if with_node_files and not path.endswith(OTHER_NODE_FILES)],
    }
    return {target: found for target, found in paths.items() if found}


def _segments_of(disk: SimDisk, replica: Replica) -> list[str]:
    return [path for path in disk.files_in(replica.directory) if path.endswith(LOG_SUFFIX) and disk.stored_bytes(path)]


def _replicas_on(disk: SimDisk) -> list[Replica]:
    """Returns the replicas in all log directories. It reads the disk, because the node may be down."""
    found = []
    for log_directory in disk.list_dir(""):
        try:
            names = disk.list_dir(log_directory)
        except DiskError:
            continue  # another fault has made this directory fail
        for name in names:
            directory = f"{log_directory}/{name}"
            index = name.rpartition("-")[2]
            if not index.isdigit():
                continue  # a file, or a log that is deleted, stray or being moved
            try:
                topic_id = decode_partition_metadata(disk.stored_bytes(f"{directory}/{PARTITION_METADATA_FILE}"))
            except CorruptRecord:
                continue
            found.append(Replica(key=PartitionKey(topic_id, int(index)), name=name, directory=directory))
    return found


def _state_of(machine: Machine) -> str:
    if machine.process is None:
        return "shut down" if machine.ended_cleanly else "killed"
    return "shutting down" if machine.process.stopping else "running"

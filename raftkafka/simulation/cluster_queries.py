"""Read-only queries over the state of all nodes in a simulated cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from raftkafka.base.ids import NodeId
from raftkafka.broker.node import BrokerNode
from raftkafka.metadata.image import MetadataImage, PartitionRegistration
from raftkafka.simulation.cluster import LOG_DIR
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.world import World
from raftkafka.storage.directories.meta_properties import read_meta_properties

FILES_PER_SEGMENT = 4
"""A segment has its batches, two indexes and a producer snapshot."""


def running_nodes(world: World) -> Iterator[tuple[str, BrokerNode]]:
    """Yields (machine name, node) for each node that has a process."""
    for name, machine in world.machines.items():
        if machine.process is not None and isinstance(machine.process.node, BrokerNode):
            yield name, machine.process.node


def newest_image(world: World) -> MetadataImage | None:
    """Returns the latest metadata image that any running node has applied."""
    images = [node.components.services.image for _, node in running_nodes(world)]
    return max(images, key=lambda image: image.offset, default=None)


def all_brokers_are_unfenced(world: World) -> bool:
    """Returns whether every machine in service has a broker that is registered and unfenced."""
    image = newest_image(world)
    return image is not None and sum(not broker.fenced for broker in image.brokers.values()) == len(world.members)


def nodes_with_stale_metadata(world: World) -> list[str]:
    """Returns the nodes that have not yet applied the latest metadata, for example because of a slow disk. Their responses may be stale."""
    images = {name: node.components.services.image.offset for name, node in running_nodes(world)}
    return [name for name, offset in images.items() if offset < max(images.values())]


def controller_of(world: World) -> str | None:
    """Returns the machine of the active controller. If several consider themselves active, the highest epoch wins."""
    active = [
        (node.components.raft.state.epoch, name)
        for name, node in running_nodes(world)
        if node.components.controller is not None and node.components.controller.active
    ]
    return max(active)[1] if active else None


def partitions_of(image: MetadataImage) -> Iterator[tuple[str, PartitionRegistration]]:
    """Yields (name, registration) for all partitions, in sorted order."""
    for name in sorted(image.topics.by_name):
        for index, partition in sorted(image.topics.by_name[name].partitions.items()):
            yield f"{name}-{index}", partition


def leaders_of(world: World) -> list[str]:
    """Returns the leader's machine for each partition that has a leader."""
    image = newest_image(world)
    return [machine_of(partition.leader) for _, partition in partitions_of(image) if partition.leader >= 0] if image is not None else []


def pending_directory_moves(world: World) -> list[str]:
    """Describes the logs that are still moving between directories, or whose directory differs from the metadata."""
    image = newest_image(world)
    found = []
    for name, node in running_nodes(world):
        logs = node.components.logs
        found += [f"{name} still moves {move.place}" for move in logs.moves]
        for log in logs:
            partition = image.partition(log.key) if image is not None else None
            if partition is not None and partition.directory(node.config.node_id) != logs.placement.assignment(log.key):
                found.append(f"{name} has {log.topic}-{log.partition} in {log.directory}, but the metadata names another directory")
    return found


def flush_duration_ms(world: World) -> int:
    """Returns how long the busiest disk needs to fsync every segment of its logs, and of the copies of their moves, once."""
    segment_counts = [0]
    for _, node in running_nodes(world):
        logs = node.components.logs
        copies = [move.copy for move in logs.moves]
        segment_counts.append(sum(len(log.segments) for log in (*logs, *copies)))
    return max(segment_counts) * FILES_PER_SEGMENT * world.settings.fsync_ms


def log_start_offsets(world: World) -> dict[str, int]:
    """Returns the leader's log start offset, by partition name."""
    found = {}
    for _, node in running_nodes(world):
        image = node.components.services.image
        for log in node.components.logs:
            partition = image.partition(log.key)
            if partition is not None and partition.leader == node.config.node_id:
                found[f"{log.topic}-{log.partition}"] = log.log_start_offset
    return found


def stable_ends(world: World) -> dict[str, int]:
    """Returns the leader's log end offset, by partition name, for partitions that are fully committed and have no open transaction."""
    found = {}
    image = newest_image(world)
    for _, node in running_nodes(world):
        for key, partition in node.components.replicas.hosted.items():
            registered = None if image is None else image.partition(key)
            if registered is None or partition.leader is None or registered.leader != node.config.node_id:
                continue
            if partition.log.last_stable_offset(partition.high_watermark) == partition.log.log_end_offset:
                found[f"{partition.topic}-{key.partition}"] = partition.log.log_end_offset
    return found


def can_lose_records(world: World, name: str) -> bool:
    """Returns whether this node can safely lose its records, because each of its partitions has another in-sync replica.

    That replica must be running and registered. Until it registers, the ISR describes its previous process, whose records may be lost.
    The ISR must not have a member that may have lost records already. Two such members satisfy min.insync.replicas=2, so the controller
    could remove the intact replica without making it an eligible leader replica (KIP-966). A node whose fsyncs fail counts as such a
    member, because that fault ends with a power failure.
    """
    image = newest_image(world)
    if image is None:
        return False
    all_registered = {machine for machine, node in running_nodes(world) if has_registered(node, image)}
    if not all_registered:  # After a restart of all nodes, the image may not even have the partitions.
        return False
    others = world.machines.keys() - {name}
    about_to_lose = {machine for machine in others if world.machines[machine].disk_behaviour.fail_persist is not None}
    registered = (others & all_registered) - about_to_lose
    with_unreported_loss = about_to_lose | {machine for machine in others - registered if world.machines[machine].loss_count}
    isrs = [set(map(machine_of, partition.isr)) for _, partition in partitions_of(image) if name in map(machine_of, partition.replicas)]
    return all(isr & registered and not isr & with_unreported_loss for isr in isrs)


def lost_voters(world: World) -> list[str]:
    """Returns the voters, according to any running node, that are out of service or whose directory no longer exists."""
    found: dict[str, None] = {}
    for _, node in running_nodes(world):
        for node_id, voter in node.components.raft.state.voters.items():
            machine = world.machines[machine_of(node_id)]
            if not machine.in_service or not voter.matches_directory(_directory_of(machine)):
                found[machine.name] = None
    return list(found)


def can_form_quorum(world: World, names: Collection[str]) -> bool:
    """Returns whether these machines hold a majority of every voter set that a running node knows. A voter with lost state cannot vote."""
    damaged = map(machine_of, world.damage.damaged_voters())
    able = set(names).difference(lost_voters(world), damaged)
    voter_sets = [node.components.raft.state.voters for _, node in running_nodes(world)]
    return all(len(able.intersection(map(machine_of, voters))) > len(voters) // 2 for voters in voter_sets if voters)


def pending_voters(world: World) -> list[str]:
    """Returns the controllers that have auto-join enabled but are not voters yet."""
    return [
        name
        for name, node in running_nodes(world)
        if node.config.controller_quorum_auto_join_enable and not node.components.raft.state.is_voter
    ]


def can_lose_disk(world: World, name: str) -> bool:
    """Returns whether this node can safely lose its disk: every known voter set keeps a majority, and no other voter has lost its disk."""
    sets = [[machine_of(node_id) for node_id in node.components.raft.state.voters] for _, node in running_nodes(world)]
    enough = all(len([voter for voter in voters if voter != name]) > len(voters) // 2 for voters in sets)
    return bool(sets) and enough and all(lost == name for lost in lost_voters(world))


def _directory_of(machine: Machine) -> bytes | None:
    """Returns the id of the metadata log's directory, or all zeros if the disk is not formatted."""
    meta = read_meta_properties(machine.disk, LOG_DIR)
    return meta.directory_id if meta is not None else bytes(16)


def has_registered(node: BrokerNode, image: MetadataImage) -> bool:
    """Returns whether the broker's registration in the metadata belongs to its current process."""
    lifecycle, registration = node.components.lifecycle, image.brokers.get(node.config.node_id)
    return lifecycle is not None and registration is not None and lifecycle.broker_epoch == registration.broker_epoch


def machine_of(node_id: NodeId) -> str:
    """Returns the name of the machine that runs a node."""
    return f"n{node_id}"


def node_id_of(name: str) -> NodeId:
    """Returns the id of the node that a machine runs."""
    return NodeId(int(name.removeprefix("n")))

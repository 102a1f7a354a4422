"""Finds the nodes and the partitions that a target such as `n2`, `leader:orders:0` or `group-coordinator` names in a metadata image.

The targets mean what they mean on real processes (`raftkafka.cluster.faults.targets`). A target that matches nothing is empty.
"""

from __future__ import annotations

import random

import attrs

from raftkafka.base.ids import NO_NODE, NodeId, TopicPartition
from raftkafka.coordinator.partitions import partition_for
from raftkafka.faults.parser import COORDINATOR_TOPICS, ZONES, node_ids_in
from raftkafka.metadata.image import MetadataImage, PartitionRegistration
from raftkafka.simulation.cluster_queries import controller_of
from raftkafka.simulation.world import World

Partitions = dict[TopicPartition, PartitionRegistration]


@attrs.frozen(kw_only=True)
class Target:
    """The nodes that a target names, and the partitions that a leadership fault with this target moves."""

    nodes: tuple[int, ...] = ()
    partitions: Partitions = attrs.field(factory=dict)


def find_target(world: World, image: MetadataImage, target: str, rng: random.Random) -> Target:
    """Resolves a target."""
    role, _, name = target.partition(":")
    match role:
        case "all":
            return _led_by(image, tuple(image.brokers))
        case "any":
            return find_target(world, image, rng.choice((rng.choice(world.members), "leader", "controller")), rng)
        case "controller":
            return _led_by(image, node_ids_in(controller_of(world) or ""))
        case "leader":
            leaders = [(partition, each.leader) for partition, each in _led_partitions(image, name).items()]
            return _one_of(image, leaders, rng)
        case "follower":
            led = _led_partitions(image, name)
            followers = [(partition, node_id) for partition, each in led.items() for node_id in each.isr if node_id != each.leader]
            return _one_of(image, followers, rng)
        case "group-coordinator" | "transaction-coordinator":
            return _coordinator(image, COORDINATOR_TOPICS[role], name, rng)
        case "zone":
            return _zone(image, name, rng)
        case _:
            return _led_by(image, node_ids_in(target))


def _led_partitions(image: MetadataImage, name: str) -> Partitions:
    """Returns the partitions that match `TOPIC[:PARTITION]` and have a leader. An empty name matches all but the internal topics."""
    wanted_topic, _, wanted_index = name.partition(":")
    return {
        TopicPartition(topic, index): each
        for topic in sorted(image.topics.by_name)
        if (topic == wanted_topic if wanted_topic else not topic.startswith("__"))
        for index, each in image.topics.by_name[topic].partitions.items()
        if each.leader != NO_NODE and (not wanted_index or index == int(wanted_index))
    }


def _led_by(image: MetadataImage, nodes: tuple[int, ...], topic: str = "") -> Target:
    partitions = {partition: each for partition, each in _led_partitions(image, topic).items() if each.leader in nodes}
    return Target(nodes=nodes, partitions=partitions)


def _one_of(image: MetadataImage, replicas: list[tuple[TopicPartition, NodeId]], rng: random.Random) -> Target:
    if not replicas:
        return Target()
    (topic, index), node_id = rng.choice(replicas)
    return Target(nodes=(node_id,), partitions=_led_partitions(image, f"{topic}:{index}"))


def _coordinator(image: MetadataImage, topic: str, key: str, rng: random.Random) -> Target:
    """Returns the coordinator of a group or a transactional id. Without a key, it is the leader of a random partition of the topic."""
    if topic not in image.topics.by_name:
        return Target()
    partitions = image.topics.by_name[topic].partitions
    index = partition_for(key, len(partitions)) if key else rng.randrange(len(partitions))
    return _led_by(image, (partitions[index].leader,), topic)


def _zone(image: MetadataImage, name: str, rng: random.Random) -> Target:
    racks = {node_id: broker.rack for node_id, broker in image.brokers.items() if broker.rack}
    zones = racks or {node_id: ZONES[index % len(ZONES)] for index, node_id in enumerate(sorted(image.brokers))}
    zone = name or rng.choice(sorted(set(zones.values())) or ZONES)
    return _led_by(image, tuple(node_id for node_id in zones if zones[node_id] == zone))

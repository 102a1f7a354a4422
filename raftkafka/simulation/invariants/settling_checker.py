"""Checks the invariants in `settling`: G1 and G2 when a broker has finished applying new metadata, and G3 at the end of a run."""

from __future__ import annotations

import functools
from collections.abc import Iterator

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.broker.node import BrokerNode
from raftkafka.config.topic import LogConfig
from raftkafka.metadata.config_layers import BrokerLayers
from raftkafka.metadata.config_resolver import topic_config
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import MetadataImage
from raftkafka.replication.partition import Partition
from raftkafka.simulation.cluster_queries import machine_of, newest_image, running_nodes
from raftkafka.simulation.invariants import settling
from raftkafka.simulation.invariants.settling import Facts
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.world import World

POLL_INTERVAL_MS = 20

Items = tuple[tuple[str, str], ...]


class SettlingChecker:
    """Checks all brokers of a world. A broker with damaged files or a failing disk is exempt, because its replicas may be offline."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._checked: dict[str, MetadataImage] = {}
        world.machine_checks.append(self.check)

    def check(self, machine: Machine) -> None:
        """Checks a broker that has a new metadata image and no unfinished task."""
        node = machine.process.node if machine.process is not None else None
        if type(node) is not BrokerNode:
            return
        services = node.components.services
        image = services.image
        if image is self._checked.get(machine.name) or node.components.scheduler:
            return
        if not services.metadata.has_assumed_roles or services.metadata.applied_offset != image.offset:
            return
        self._checked[machine.name] = image
        if self._is_exempt(machine.name) or (machine.process is not None and machine.process.stopping):
            return
        self._check_roles(machine.name, node, image)
        self._check_configs(machine.name, node, image)

    def require_convergence(self, timeout_ms: int) -> None:
        """Runs the simulation until the replicas of every partition agree. Raises `Violation` if they do not in time."""
        for _ in range(timeout_ms // POLL_INTERVAL_MS):
            if next(self._differences(), None) is None:
                return
            self._world.run_for(POLL_INTERVAL_MS)
        for difference in self._differences():
            settling.replicas_converge(*difference)

    def _is_exempt(self, name: str) -> bool:
        damage = self._world.damage
        return name in damage.machines or name in damage.machines_with_disk_faults

    def _check_roles(self, name: str, node: BrokerNode, image: MetadataImage) -> None:
        node_id, hosted = node.config.node_id, node.components.replicas.hosted
        assigned = {key: registration for key, registration in image.topics.partitions() if node_id in registration.replicas}
        for key in {**assigned, **hosted}:
            partition, registration = hosted.get(key), assigned.get(key)
            if partition is not None and partition.is_leaving and partition.has_pending_acks:
                continue  # A removed replica stays until its producers know the outcome of their requests.
            if partition is None or registration is None:
                replica = f"{partition or _name_of(key, image)} on {name}"
                settling.roles_follow_metadata(replica, {"hosted": partition is not None}, {"hosted": registration is not None})
                continue
            actual = (partition.leader_epoch, partition.leader is not None)
            expected = (registration.leader_epoch, registration.leader == node_id)
            if actual != expected and partition.log.offline_reason is None:
                fields = ("leader epoch", "leads")
                settling.roles_follow_metadata(
                    f"{partition} on {name}", dict(zip(fields, actual, strict=True)), dict(zip(fields, expected, strict=True))
                )

    def _check_configs(self, name: str, node: BrokerNode, image: MetadataImage) -> None:
        static = tuple(node.config.static.items())
        dynamic, cluster = (tuple(image.configs.get(ResourceType.BROKER, each).items()) for each in (name[1:], CLUSTER_DEFAULT))
        for key, partition in node.components.replicas.hosted.items():
            registration = image.partition(key)
            if registration is None or partition.log.offline_reason is not None:
                continue
            expected = _config_of(tuple(image.configs.get(ResourceType.TOPIC, partition.topic).items()), dynamic, cluster, static)
            if partition.log.config != expected:
                settling.configs_take_effect(f"{partition} on {name}", attrs.asdict(partition.log.config), attrs.asdict(expected))
            min_isr = min(expected.min_insync_replicas, len(registration.replicas))
            if partition.leader is not None and partition.leader.min_isr != min_isr:
                field = "the leader's min.insync.replicas"
                settling.configs_take_effect(f"{partition} on {name}", {field: partition.leader.min_isr}, {field: min_isr})

    def _differences(self) -> Iterator[tuple[str, Facts, Facts]]:
        """Yields each in-sync follower that differs from its leader, with the facts of both."""
        image = newest_image(self._world)
        hosted = {name: node.components.replicas.hosted for name, node in running_nodes(self._world) if not self._is_exempt(name)}
        for key, registration in image.topics.partitions() if image is not None else ():
            replicas = {member: each for member in registration.isr if (each := hosted.get(machine_of(member), {}).get(key)) is not None}
            leader = replicas.get(registration.leader)
            for member, replica in replicas.items() if leader is not None else ():
                assert leader is not None
                is_whole = leader.log.log_start_offset == replica.log.log_start_offset == 0 and not leader.log.config.compact
                actual, expected = _facts_of(replica, is_whole=is_whole), _facts_of(leader, is_whole=is_whole)
                # Retention may take a follower's log start offset beyond its leader's.
                actual["log start offset"] = min(replica.log.log_start_offset, leader.log.log_start_offset)
                expected["high watermark"] = leader.log.log_end_offset
                if actual != expected:
                    yield f"{replica} on {machine_of(member)}", actual, expected


def _facts_of(partition: Partition, *, is_whole: bool) -> dict[str, object]:
    """Returns what all replicas must agree on. The derived state is comparable only if neither replica has removed a batch."""
    log = partition.log
    facts: dict[str, object] = {
        "log start offset": log.log_start_offset,
        "log end offset": log.log_end_offset,
        "high watermark": partition.high_watermark,
    }
    if is_whole:
        facts["leader epochs"] = [entry for entry in log.epochs.entries if entry[1] < log.log_end_offset]
        facts["producers"] = {each.producer_id: (each.producer_epoch, each.last_sequence) for each in log.producers.entries}
        facts["open transactions"] = log.producers.open_transactions()
        facts["aborted transactions"] = [tuple(each)[:3] for each in log.aborted_transactions(0, log.log_end_offset)]
    return facts


def _name_of(key: PartitionKey, image: MetadataImage) -> str:
    return f"{image.topics.by_id[key.topic_id].name}-{key.partition}"


@functools.lru_cache(maxsize=256)
def _config_of(overrides: Items, dynamic: Items, cluster: Items, static: Items) -> LogConfig:
    """Resolves a topic's config without the broker's caches."""
    return topic_config(dict(overrides), BrokerLayers(dynamic=dict(dynamic), cluster=dict(cluster), static=dict(static)))

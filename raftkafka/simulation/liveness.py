"""Liveness checks: after the faults end, the cluster must make progress, first with a majority of its nodes and then with all.

Safety checks are not enough, because a cluster that does nothing passes them. A random majority of the nodes, the "core", is healed while
the others stay down. Within a time limit the core must elect a controller, restore its ISRs, acknowledge writes and stabilize its groups.
Then the other nodes are healed, and the cluster must recover completely. TigerBeetle's simulator ends its runs in the same way.

Progress is required only where the protocol guarantees it. The core needs a majority of the voters and, for each partition, an ISR or ELR
member and min.insync.replicas replicas. This can be determined only after the core has a controller and all its nodes have registered.
Until then no running node may know the latest committed metadata, and a node that restarted uncleanly leaves the ISRs and ELRs only when it
registers (KIP-966). If the core turns out to be insufficient, the whole cluster is healed instead.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable

import attrs

from raftkafka.base.texts import joined, phrase
from raftkafka.controller.balancing.auto_reassignment import current_auto_move
from raftkafka.controller.topics.reassignment import is_reassigning
from raftkafka.faults.kinds import KINDS
from raftkafka.metadata.image import MetadataImage, PartitionRegistration
from raftkafka.simulation.cluster_queries import (
    can_form_quorum,
    controller_of,
    lost_voters,
    machine_of,
    newest_image,
    partitions_of,
    pending_voters,
    running_nodes,
)
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults.nemesis import Nemesis
from raftkafka.simulation.faults.repair import is_offline
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.world import Violation, World

POLL_INTERVAL_MS = 100
INVARIANT = "progress"


@attrs.frozen(kw_only=True)
class Liveness:
    """Heals a cluster and checks its progress. `clients_stuck` lists the client operations that have made no progress since
    a given time.
    """

    world: World
    profile: Profile
    nemesis: Nemesis
    clients_stuck: Callable[[int], list[str]]
    rng: random.Random

    @property
    def nodes(self) -> tuple[str, ...]:
        """The machines in service. This may change while a scaling operation finishes."""
        return self.world.members

    def heal_core(self) -> None:
        """Heals only a core, in a `core_share` fraction of the runs. Raises `Violation` if the core makes no progress."""
        if self.rng.random() >= self.profile.core_share or len(self.nodes) < 3:
            return
        core = self._draw_core()
        if core is None:
            return
        world = self.world
        world.trace.line("world", phrase("events.heals-core", core=", ".join(core)))
        rest = [name for name in self.nodes if name not in core]
        self.nemesis.end_all(except_for=rest)
        if any(machine_of(node_id) in core for node_id in world.damage.damaged_voters()):  # It can rejoin only when all voters are up.
            world.trace.line("world", phrase("events.skips-core-check"))
            return
        self._kill(rest)
        world.network.heal_all()
        for name in core:
            machine = world.machines[name]
            machine.heal_disk()
            machine.resume()
            machine.start()
        self._require(lambda: self._unregistered(core), core)
        image = self._image_of_controller()
        if not self._suffices(core, image):
            world.trace.line("world", phrase("events.skips-core-check"))
            return
        since_us = world.heap.now_us
        self._require(lambda: [] if self._has_lost_replicas(core) else self._stuck(core, since_us), core)

    def heal_all(self) -> None:
        """Heals all nodes. Raises `Violation` if the cluster does not fully recover."""
        self.nemesis.end_all()
        self.world.heal()
        since_us = self.world.heap.now_us
        self._require(lambda: self._stuck(self.nodes, since_us), ())
        if self.world.damage.unrepaired:
            self._restart_damaged_nodes()
            since_us = self.world.heap.now_us
            self._require(lambda: [*self._unrepaired(), *self._stuck(self.nodes, since_us)], ())

    def _restart_damaged_nodes(self) -> None:
        """Restarts each process under which a file was damaged. It may not have noticed, but its successor has to cope."""
        for damage in self.world.damage.unrepaired:
            machine = self.world.machines[machine_of(damage.node_id)]
            if machine.process is not None and machine.process is damage.process:
                self.rng.choice((machine.kill, machine.stop))()
                machine.start()

    def _unrepaired(self) -> list[str]:
        return [
            f"{machine_of(damage.node_id)} has not recovered from the damage to {damage.path}" for damage in self.world.damage.unrepaired
        ]

    def _offline(self, nodes: tuple[str, ...]) -> list[str]:
        """Returns the damaged replicas that are offline. The operator repairs each one as soon as the cluster reports it."""
        running = {name: node for name, node in running_nodes(self.world) if name in nodes}
        return [
            f"the replica of {replica.name} on {name} is offline, and the controller does not know or has no other leader"
            for damage in self.world.damage.unrepaired
            if (name := machine_of(damage.node_id)) in running
            for replica in damage.replicas
            if is_offline(running[name], replica)
        ]

    def _draw_core(self) -> tuple[str, ...] | None:
        image = newest_image(self.world)
        majorities = list(itertools.combinations(self.nodes, len(self.nodes) // 2 + 1))
        self.rng.shuffle(majorities)
        quorums = [core for core in majorities if can_form_quorum(self.world, core)]
        return next((core for core in quorums if image is not None and self._suffices(core, image)), None)

    def _suffices(self, core: tuple[str, ...], image: MetadataImage) -> bool:
        partitions = [partition for _, partition in partitions_of(image)]
        return all(self._suffices_for(core, partition) for partition in (*partitions, *self._after_reassignments(image)))

    def _after_reassignments(self, image: MetadataImage) -> list[PartitionRegistration]:
        """Returns the partitions that a fault or the reassigner has moved, with the replicas that they are about to have."""
        moves = self.world.partition_moves
        found = []
        for name in {*moves.requested, *moves.named_by_reassigner}:
            topic = image.topics.by_name.get(name.topic)
            if topic is not None and (partition := topic.partitions.get(name.partition)) is not None:
                found.append(attrs.evolve(partition, replicas=moves.claimed.get(name, partition.staying_replicas)))
        return found

    def _suffices_for(self, core: tuple[str, ...], partition: PartitionRegistration) -> bool:
        live = [node for node in partition.replicas if machine_of(node) in core]
        damaged = self.world.damage.damaged_replicas().values()
        has_eligible_replica = any(node in (*partition.isr, *partition.elr) and node not in damaged for node in live)
        return has_eligible_replica and self._has_enough_replicas(core, partition)

    def _has_enough_replicas(self, core: tuple[str, ...], partition: PartitionRegistration) -> bool:
        needed = min(self.profile.workload.min_insync_replicas, len(partition.replicas))
        return sum(machine_of(node) in core for node in partition.replicas) >= needed

    def _has_lost_replicas(self, core: tuple[str, ...]) -> bool:
        """Returns whether a reassignment has taken too many replicas from the core. A delayed request can arrive at any time."""
        image = newest_image(self.world)
        return image is not None and not all(self._has_enough_replicas(core, partition) for _, partition in partitions_of(image))

    def _kill(self, rest: list[str]) -> None:
        """Kills or pauses the nodes outside the core. Soon after a fault that lost data it only pauses them, since their data may be
        needed.
        """
        now_ms = (self.world.heap.now_us - self.world.start_us) // US_PER_MS
        reach_ms = self.profile.faults.power_off_distance_ms
        is_near_loss = any(KINDS[fault.kind].loses_records and fault.end_ms + reach_ms > now_ms for fault in self.nemesis.plan.faults)
        for name in rest:
            machine = self.world.machines[name]
            prefers_pause = is_near_loss or self.rng.random() < 0.5
            if prefers_pause and machine.process is not None:
                machine.pause()
            else:
                machine.kill()  # This also cancels the restart of a process that has halted.

    def _image_of_controller(self) -> MetadataImage:
        nodes = dict(running_nodes(self.world))
        name = controller_of(self.world)
        assert name is not None
        controller = nodes[name].components.controller
        assert controller is not None
        return controller.pending

    def _require(self, stuck: Callable[[], list[str]], core: tuple[str, ...]) -> None:
        """Runs the simulation until `stuck` returns nothing, or raises `Violation` on timeout. An empty `core` means all nodes."""
        until_us = self.world.heap.now_us + self.profile.liveness_ms * US_PER_MS
        while found := stuck():
            if self.world.heap.now_us >= until_us:
                message_id = "violations.core-not-recovered" if core else "violations.cluster-not-recovered"
                text = phrase(message_id, core=", ".join(core), ms=self.profile.liveness_ms)
                raise Violation(joined("\n  ", [text, *found]), invariant=INVARIANT)
            self.world.run_for(POLL_INTERVAL_MS)

    def _unregistered(self, core: tuple[str, ...]) -> list[str]:
        """Returns the reasons why the core does not yet have a controller with which all its nodes have registered."""
        if controller_of(self.world) not in core:
            return ["the core has no active controller"]
        brokers = self._image_of_controller().brokers
        found = []
        for name, node in running_nodes(self.world):
            lifecycle, broker = node.components.lifecycle, brokers.get(node.config.node_id)
            if name in core and lifecycle is not None and (broker is None or broker.broker_epoch != lifecycle.broker_epoch):
                found.append(phrase("violations.not-registered", name=name))
        return found

    def _stuck(self, nodes: tuple[str, ...], since_us: int) -> list[str]:
        """Returns the recovery conditions that are still unmet, given that exactly these nodes are running without faults."""
        controller = controller_of(self.world)
        if controller not in nodes:
            return [phrase("violations.no-controller")]
        image = self._image_of_controller()
        found = [
            phrase("violations.still-fenced", who=machine_of(node_id), epoch=broker.broker_epoch)
            for node_id, broker in image.brokers.items()
            if machine_of(node_id) in nodes and not broker.is_active
        ]
        for name, node in running_nodes(self.world):
            applied = node.components.services.image.offset
            if name in nodes and applied + MAX_METADATA_LAG < image.offset:
                found.append(f"{name} has applied the metadata up to {applied}, the controller {controller} up to {image.offset}")
        for name, partition in partitions_of(image):
            live = [node for node in partition.replicas if machine_of(node) in nodes]
            missing = [machine_of(node) for node in live if node not in partition.isr]
            if missing or partition.leader not in live:
                found.append(
                    phrase("violations.incomplete-isr", name=name, who=", ".join(missing) or "a leader", state=_describe(partition))
                )
        found += self._offline(nodes)
        if nodes == self.nodes:
            found += self._unmoved(image)
            found += [phrase("violations.unfinished-move", what=own.text)] if (own := current_auto_move(image)) is not None else []
            found += [phrase("violations.not-in-quorum", name=name) for name in pending_voters(self.world)]
            found += [phrase("violations.voter-without-disk", name=name) for name in lost_voters(self.world)]
        return [*found, *self.clients_stuck(since_us)]

    def _unmoved(self, image: MetadataImage) -> list[str]:
        """Returns the unfinished reassignments, and the removed replicas that brokers still host."""
        found = [
            f"{name} is still being reassigned: {_describe(partition)}"
            for name, partition in partitions_of(image)
            if is_reassigning(partition)
        ]
        found += [f"{name} has not got its original replicas back" for name in self.world.partition_moves.claimed]
        for machine, node in running_nodes(self.world):
            for key, hosted in node.components.replicas.hosted.items():
                registration = image.partition(key)
                if registration is None or node.config.node_id not in registration.replicas:
                    found.append(f"{machine} still has its replica of {hosted}")
        return found


MAX_METADATA_LAG = 100
"""The number of metadata records by which a node may lag, since some are always in flight."""


def _describe(partition: PartitionRegistration) -> str:
    return (
        f"leader {partition.leader} of epoch {partition.leader_epoch}, ISR {list(partition.isr)}, ELR {list(partition.elr)}, "
        f"replicas {list(partition.replicas)}, partition epoch {partition.partition_epoch}"
    )

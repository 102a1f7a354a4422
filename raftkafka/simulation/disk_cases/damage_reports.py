"""Delays the heartbeats in which brokers report damage, and checks that the controller trusts no replica that has copied a hole."""

from __future__ import annotations

from collections.abc import Hashable
from functools import partial

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.metadata.control_messages import BrokerHeartbeat
from raftkafka.simulation.cluster_queries import newest_image, running_nodes
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.simulation.world import Violation, World

INVARIANT = "a copy of a hole is no intact replica"


class LateReports:
    """Delays half of the heartbeats of a broker that has a damaged log or a mark, each by a random time of up to `max_delay_ms`."""

    def __init__(self, world: World, *, max_delay_ms: int) -> None:
        self._world = world
        self._max_delay_ms = max_delay_ms
        self._rng = world.rng("late-reports")
        self._holds: dict[str, Hold] = {}
        world.read_traffic()
        self.hold_next_reports()

    def hold_next_reports(self) -> None:
        """Gives each node a hold, unless it has one. Call it again after the network was healed, which ends all holds."""
        for name in self._world.machines:
            if self._holds.get(name) not in self._world.network.holds.active:
                self._hold_next_report(name)

    def _hold_next_report(self, name: str) -> None:
        def takes(envelope: Envelope, stream: Hashable) -> bool:
            is_heartbeat = envelope.source == name and envelope.message_type == BrokerHeartbeat.__name__
            if not is_heartbeat or hold.queues or not self._reports_damage(name):
                return False
            delay_ms = self._rng.choice((0, self._rng.randint(0, self._max_delay_ms)))
            self._world.heap.schedule_after(delay_ms * US_PER_MS, partial(self._release, hold))
            return True

        hold = self._holds[name] = Hold(takes=takes)
        self._world.network.holds.add(hold)

    def _release(self, hold: Hold) -> None:
        self._world.network.holds.release(hold)
        self.hold_next_reports()

    def _reports_damage(self, name: str) -> bool:
        node = dict(running_nodes(self._world)).get(name)
        if node is None:
            return False
        partitions = node.components.services.image.topics.partitions()
        return bool(node.components.logs.damaged) or any(node.config.node_id in partition.damaged for _, partition in partitions)


class TrustChecker:
    """Checks each replica at the moment at which the metadata begins to count it as an intact member of the ISR."""

    def __init__(self) -> None:
        self._image_offset = -1
        self._trusted: set[tuple[NodeId, PartitionKey]] = set()

    def __call__(self, world: World) -> None:
        image = newest_image(world)
        if image is None or image.offset == self._image_offset:
            return
        self._image_offset = image.offset
        before = self._trusted
        self._trusted = {
            (node_id, key) for key, partition in image.topics.partitions() for node_id in partition.isr if node_id not in partition.damaged
        }
        for name, node in running_nodes(world):
            for key, replica in node.components.replicas.hosted.items():
                member = (node.config.node_id, key)
                if member in before or member not in self._trusted:
                    continue
                # A read can find corrupt batches at any time, so only the missing ones were certainly known before.
                for hole in replica.log.damage.unaccepted_holes:
                    if hole.is_missing and hole.end_offset < replica.log.log_end_offset:
                        text = f"{name} is in the ISR of {replica} without a mark, although it knows that it lacks the offsets {hole}"
                        raise Violation(text, invariant=INVARIANT)

"""The simulated operator, who watches a damaged replica until it has recovered.

A damaged replica fetches its records again by itself. The operator acts only if a log goes offline, and then does only what
docs/operate/disk-failures.md says: restart the broker, and perhaps remove the partition's directory meanwhile. That happens only after the
cluster has reported the replica as offline, so a broker that hides its damage fails the liveness check.

Corrupt bytes in a segment are the one exception. Like Apache Kafka, a broker sends its own batches without verifying them, and only the
consumer notices. That would block the consumer forever, so corruption that the broker has not noticed is temporary.
"""

from __future__ import annotations

from raftkafka.base.ids import NO_NODE
from raftkafka.broker.node import BrokerNode
from raftkafka.metadata.image import PartitionRegistration
from raftkafka.simulation.cluster_queries import has_registered, machine_of, newest_image, running_nodes
from raftkafka.simulation.damage import Damage, Replica
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.world import World
from raftkafka.storage.segment import LOG_SUFFIX

POLL_INTERVAL_MS = 250
UNNOTICED_CORRUPTION_MS = 10_000
"""How long corrupt bytes stay in a segment whose broker has not noticed them."""


class Operator:
    """Watches one damage, repairs it if the cluster reports it, and records when the replica has recovered."""

    def __init__(self, world: World, damage: Damage) -> None:
        self._world = world
        self._damage = damage
        self._machine = world.machines[machine_of(damage.node_id)]
        self._removes_directories = world.rng(f"operator/{damage.at_us}").random() < 0.5

    def watch(self) -> None:
        self._world.heap.after(POLL_INTERVAL_MS * US_PER_MS, self._look)

    def _look(self) -> None:
        node = self._serving_node()
        if not self._machine.in_service or (node is not None and self._has_recovered(node)):
            self._world.trace.line(self._machine.name, f"has recovered from the damage to {self._damage.path}")
            self._world.damage.repaired(self._damage)
            return
        if node is not None:
            offline = [replica for replica in self._damage.replicas if is_offline(node, replica)]
            if not offline:
                self._end_unnoticed_corruption()
            elif all(self._is_reported(replica) for replica in offline):
                self._begin_repair(node, offline)
                return
        self.watch()

    def _serving_node(self) -> BrokerNode | None:
        """Returns the node if it has opened its logs and registered, and no other fault keeps the operator from it."""
        process = self._machine.process
        if process is None or process.stopping or process.paused or self._machine.disk.failing:
            return None
        node = dict(running_nodes(self._world))[self._machine.name]
        image = newest_image(self._world)
        return node if image is not None and node.components.logs.ready and has_registered(node, image) else None

    def _has_recovered(self, node: BrokerNode) -> bool:
        """Returns whether a process that started after the damage has all the concerned replicas in sync, with the right bytes."""
        if self._machine.process is self._damage.process or self._has_corrupt_segment():
            return False
        raft = node.components.raft
        if raft.state.is_rejoining or raft.store.written > raft.store.durable_writes:
            return False
        for replica in self._damage.replicas:
            partition = self._registration(replica)
            if partition is None or self._damage.node_id not in partition.replicas:
                continue
            if self._damage.node_id not in partition.isr or is_offline(node, replica):
                return False
            if any(_awaits_records(other, replica) for _, other in running_nodes(self._world)):
                return False
        return True

    def _has_corrupt_segment(self) -> bool:
        return self._damage.path.endswith(LOG_SUFFIX) and self._machine.disk.differs_from_written(self._damage.path)

    def _end_unnoticed_corruption(self) -> None:
        is_due = self._world.now_us >= self._damage.at_us + UNNOTICED_CORRUPTION_MS * US_PER_MS
        if is_due and self._has_corrupt_segment():
            self._world.trace.line(self._machine.name, f"has not noticed the damage, and {self._damage.path} gets its bytes back")
            self._machine.disk.restore_written(self._damage.path)

    def _is_reported(self, replica: Replica) -> bool:
        """Returns whether the metadata lists the replica as offline, and another one leads."""
        image = newest_image(self._world)
        partition = self._registration(replica)
        node_id = self._damage.node_id
        if image is None or partition is None or node_id not in partition.replicas:
            return False  # The broker is about to delete the replica.
        is_listed = not image.brokers[node_id].has_online(partition.directory(node_id))
        return is_listed and partition.leader not in (NO_NODE, node_id)

    def _registration(self, replica: Replica) -> PartitionRegistration | None:
        image = newest_image(self._world)
        return None if image is None else image.partition(replica.key)

    def _begin_repair(self, node: BrokerNode, offline: list[Replica]) -> None:
        machine = self._machine
        logs = [node.components.logs.get(replica.key) for replica in offline]
        directories = [log.directory for log in logs if log is not None and self._removes_directories]
        process = machine.process
        machine.stop()
        stop_count = machine.stop_count

        def finish_when_stopped() -> None:
            if machine.process is process:
                self._world.heap.after(POLL_INTERVAL_MS * US_PER_MS, finish_when_stopped)
                return
            if machine.process is None:  # Otherwise the end of another fault has started the node, and the operator tries again.
                self._world.trace.line(
                    machine.name, f"is repaired: the operator removes {', '.join(directories) or 'nothing'} and restarts it"
                )
                for directory in directories:
                    machine.disk.remove_externally(directory)
                machine.start_unless_stopped_since(stop_count)
            self.watch()

        finish_when_stopped()


def _awaits_records(node: BrokerNode, replica: Replica) -> bool:
    """Returns whether a log has holes, or may have some."""
    log = node.components.logs.get(replica.key)
    return log is not None and (log.damage.is_damaged or log.damage.needs_examination)


def is_offline(node: BrokerNode, replica: Replica) -> bool:
    """Returns whether the node has taken the replica's log offline."""
    log = node.components.logs.get(replica.key)
    return log is not None and log.offline_reason is not None

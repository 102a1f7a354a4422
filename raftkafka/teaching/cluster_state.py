"""The state of a simulated cluster, under the names that lessons use in their conditions and texts.

Every public attribute of these classes is a name in a lesson, and is listed in docs/learn/writing-lessons.md. The names without a partition
number refer to the partition `records-0`.

Invariant: reading the state does not change the run.
"""

from __future__ import annotations

from typing import Any

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.broker.node import BrokerNode
from raftkafka.metadata.configs import ResourceType
from raftkafka.metadata.image import PartitionRegistration
from raftkafka.raft.messages import Entry
from raftkafka.raft.roles import Leader
from raftkafka.raft.status import role_name
from raftkafka.replication.partition import Partition
from raftkafka.simulation.cluster_queries import controller_of, newest_image
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.run import Run
from raftkafka.simulation.workload.clients import TOPIC_NAMES
from raftkafka.simulation.workload.producers.batch import values_in
from raftkafka.storage.record_batch import read_header
from raftkafka.trace.metadata_entries import decisions_in

TOPIC = TOPIC_NAMES[0]
PARTITION = f"{TOPIC}-0"


class NodeState:
    """One node. While it is down, its attributes keep the values that they had when its process ended."""

    def __init__(self, machine: Machine, cluster: ClusterState) -> None:
        self._machine = machine
        self._cluster = cluster
        self._id = NodeId(int(machine.name[1:]))
        self._last: BrokerNode | None = None

    def __str__(self) -> str:
        return self._machine.name

    @property
    def up(self) -> bool:
        return self._machine.process is not None

    @property
    def fenced(self) -> bool:
        image = newest_image(self._cluster._world)
        broker = image.brokers.get(self._id) if image is not None else None
        return broker is None or broker.fenced

    def config(self, name: str) -> str | None:
        """Returns the value of a config of the topic in this node's own metadata, or None if the topic does not set it there."""
        return self._node.components.services.image.configs.get(ResourceType.TOPIC, TOPIC).get(name)

    # The replica of the partition

    @property
    def leads(self) -> bool:
        """Whether the node acts as the partition leader, even if it has been replaced."""
        replica = self._replica()
        return self.up and replica is not None and replica.leader is not None

    @property
    def epoch(self) -> int:
        replica = self._replica()
        return replica.leader_epoch if replica is not None else -1

    @property
    def end(self) -> int:
        return self.end_of(0)

    @property
    def hw(self) -> int:
        replica = self._replica()
        return replica.high_watermark if replica is not None else -1

    @property
    def isr(self) -> tuple[NodeState, ...]:
        """The ISR as this node knows it, if it is the partition leader."""
        replica = self._replica()
        return self._cluster._named(replica.leader.isr) if replica is not None and replica.leader is not None else ()

    def end_of(self, partition: int) -> int:
        """Returns the log end offset of a partition of the topic, or -1 if the node has no open replica of it."""
        replica = self._replica(partition)
        return replica.log.log_end_offset if replica is not None else -1

    def value(self, offset: int) -> int | None:
        """Returns the content of the record at an offset, or None if there is none. The producer sends the numbers 0, 1, 2 and so on."""
        batch = self._batch(offset)
        values = values_in(batch, 0) if batch is not None else None
        return values[offset - read_header(batch).base_offset] if batch is not None and values else None

    def epoch_at(self, offset: int) -> int | None:
        """Returns the leader epoch of the record at an offset, or None if there is none."""
        batch = self._batch(offset)
        return read_header(batch).partition_leader_epoch if batch is not None else None

    def sequence(self, offset: int) -> int | None:
        """Returns the producer's sequence number of the batch at an offset, or None if there is none."""
        batch = self._batch(offset)
        return read_header(batch).base_sequence if batch is not None else None

    # Raft, in the words of the paper, whose indexes start at 1

    @property
    def role(self) -> str:
        return role_name(self._node.components.raft.state) if self.up else "down"

    @property
    def term(self) -> int:
        return self._node.components.raft.state.epoch

    @property
    def voted_for(self) -> NodeState | None:
        return self._cluster._nodes.get(f"n{self._node.components.raft.state.voted_for}")

    @property
    def last_index(self) -> int:
        return self._node.components.raft.state.log.end_offset

    @property
    def commit_index(self) -> int:
        return self._node.components.raft.state.high_watermark

    @property
    def snapshot_index(self) -> int:
        """The index of the last entry that the node's snapshot has replaced, or 0 if it has no snapshot."""
        return self._node.components.raft.state.log.start_offset

    def match_index(self, follower: NodeState) -> int:
        """Returns the highest index that this Raft leader knows a follower to have."""
        status = self._node.components.raft.status(0)
        return next((each.log_end_offset for each in (*status.voters, *status.observers) if each.node_id == follower._id), -1)

    def next_index(self, follower: NodeState) -> int:
        """Returns the index of the next entry that this Raft leader will send to a follower, or -1."""
        role = self._node.components.raft.state.role
        return role.replicas[follower._id].next_offset + 1 if isinstance(role, Leader) and follower._id in role.replicas else -1

    def term_at(self, index: int) -> int | None:
        """Returns the term of the entry at an index, or None if there is none."""
        entry = self._entry(index)
        return entry.epoch if entry is not None else None

    def decisions(self, index: int) -> tuple[str, ...]:
        """Returns the kinds of the first decisions in the entry at an index, such as `topic` or `fence`."""
        entry = self._entry(index)
        return tuple(each["kind"] for each in decisions_in(entry, lambda _: TOPIC)) if entry is not None else ()

    def _entry(self, index: int) -> Entry | None:
        log = self._node.components.raft.state.log
        return log.entries(index - 1, index)[0] if log.start_offset < index <= log.end_offset else None

    @property
    def _node(self) -> BrokerNode:
        self._remember()
        assert self._last is not None, "every node of a lesson has started"
        return self._last

    def _remember(self) -> None:
        process = self._machine.process
        if process is not None and isinstance(process.node, BrokerNode):
            self._last = process.node

    def _replica(self, partition: int = 0) -> Partition | None:
        components = self._node.components
        topic = components.services.image.topics.by_name.get(TOPIC)
        return components.replicas.partition(PartitionKey(topic.topic_id, partition)) if topic is not None else None

    def _batch(self, offset: int) -> memoryview | None:
        replica = self._replica()
        if not self.up or replica is None or not replica.log.log_start_offset <= offset < replica.log.log_end_offset:
            return None
        return memoryview(b"".join(replica.log.read(offset, max_bytes=1).records))


class ClusterState:
    """The cluster and its clients. `state[name]` looks up a node or a public attribute."""

    def __init__(self, run: Run) -> None:
        self.violation = ""
        """The invariant whose violation has ended the run."""
        self.acked = -1
        """The offset in the latest acknowledgement that the producer has received."""
        self.consumed = 0
        """The offset after the last record that a consumer has received."""
        self._world = run.world
        self._clients = run.clients
        self._nodes = {name: NodeState(machine, self) for name, machine in run.world.machines.items() if machine.in_service}
        self._acknowledged: list[tuple[int, int]] = []
        self._check_operation = run.clients.recording.on_operation
        run.clients.recording.on_operation = self._on_operation
        run.world.checks.append(lambda _: self._remember_nodes())

    def __getitem__(self, name: str) -> Any:
        if name in self._nodes:
            return self._nodes[name]
        if name.startswith("_") or not (hasattr(ClusterState, name) or name in vars(self)):
            raise KeyError(name)
        return getattr(self, name)

    @property
    def now(self) -> int:
        """The time in milliseconds since the clients started, which is the time of a fault plan."""
        return (self._world.now_us - self._world.start_us) // US_PER_MS

    @property
    def nodes(self) -> tuple[NodeState, ...]:
        return tuple(self._nodes.values())

    @property
    def controller(self) -> NodeState | None:
        return self._nodes.get(controller_of(self._world) or "")

    @property
    def leader(self) -> NodeState | None:
        """The partition leader according to the latest committed metadata."""
        return self.leader_of(0)

    @property
    def isr(self) -> tuple[NodeState, ...]:
        registration = self._registration(0)
        return self._named(registration.isr) if registration is not None else ()

    @property
    def replicas(self) -> tuple[NodeState, ...]:
        """The nodes that hold the partition, in the order in which the controller prefers them as the leader."""
        registration = self._registration(0)
        return tuple(self._nodes[f"n{node_id}"] for node_id in registration.replicas) if registration is not None else ()

    @property
    def elr(self) -> tuple[NodeState, ...]:
        registration = self._registration(0)
        return self._named(registration.elr) if registration is not None else ()

    @property
    def lost(self) -> tuple[int, ...]:
        """The offsets of the acknowledged records that the partition leader does not have. It is empty while there is no leader."""
        leader = self.leader
        if leader is None or not leader.leads:
            return ()
        return tuple(offset for offset, value in self._acknowledged if leader.value(offset) != value)

    @property
    def generation(self) -> int:
        """The latest generation of the consumer group."""
        return self._clients.recording.newest_generation

    def leader_of(self, partition: int) -> NodeState | None:
        registration = self._registration(partition)
        return self._nodes.get(f"n{registration.leader}") if registration is not None else None

    def in_role(self, role: str) -> NodeState | None:
        """Returns the first node that has this Raft role."""
        return next((node for node in self.nodes if node.role == role), None)

    def other(self, *excluded: NodeState) -> NodeState | None:
        """Returns the first node that is not one of these."""
        return next((node for node in self.nodes if node not in excluded), None)

    def assigned(self, member: int) -> tuple[int, ...]:
        """Returns the partitions that a group member believes that it owns. Members are counted from 0."""
        return tuple(sorted(partition for _, partition in self._clients.members[member].assigned))

    def group_offset(self, partition: int) -> int:
        """Returns the offset in the group's latest accepted commit, or -1."""
        return self._clients.recording.committed.get((TOPIC, partition), -1)

    def _remember_nodes(self) -> None:
        for node in self._nodes.values():
            node._remember()

    def _named(self, node_ids: tuple[NodeId, ...]) -> tuple[NodeState, ...]:
        return tuple(node for node in self.nodes if node._id in node_ids)

    def _registration(self, partition: int) -> PartitionRegistration | None:
        image = newest_image(self._world)
        topic = image.topics.by_name.get(TOPIC) if image is not None else None
        return topic.partitions.get(partition) if topic is not None else None

    def _on_operation(self, operation: str, value: Any) -> None:
        if operation == "send":
            for kind, partition, record in value:
                if kind == "send" and partition == PARTITION and record[0] is not None:
                    self._acknowledged.append((record[0], record[1]))
                    self.acked = record[0]
        elif operation == "poll":
            for offset, _ in value[0][1].get(PARTITION, ()):
                self.consumed = offset + 1
        if self._check_operation is not None:
            self._check_operation(operation, value)

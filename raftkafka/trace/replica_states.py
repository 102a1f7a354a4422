"""Takes snapshots of the states of a node's replicas, and reports the changes since the previous snapshot.

Invariant: taking a snapshot does not change the node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Any

import attrs

from raftkafka.base.ids import PartitionKey
from raftkafka.broker.node import BrokerNode
from raftkafka.broker.node_port import NodePort
from raftkafka.metadata.topics import TopicImage
from raftkafka.raft.roles import Candidate, Leader, Prospective
from raftkafka.raft.state import RaftState
from raftkafka.raft.status import role_name
from raftkafka.replication.partition import Partition
from raftkafka.trace.source import TraceSource

QUORUM = "quorum"
"""The name under which the metadata log is listed among the partitions."""


@attrs.frozen(kw_only=True)
class RaftDetails:
    """The state of a Raft node besides its log. The viewer reads these fields by name."""

    voted_for: int | None
    votes: tuple[int, ...] = ()
    """The nodes that have granted their vote or pre-vote to this node in the current round."""
    progress: tuple[tuple[int, int, int], ...] = ()
    """The leader's (node id, next offset, match offset) for each other node."""
    deadline_ms: int | None = None
    """When the election timer expires, on the node's own clock. A leader has no election timer."""
    remaining_ms: int = attrs.field(default=0, eq=False)
    snapshot_epoch: int | None = None
    """The epoch of the last entry in the node's snapshot, if it has one."""


@attrs.frozen(kw_only=True)
class PartitionDetails:
    """The assignment and configuration of a partition, as one broker knows them. The viewer reads these fields by name."""

    assigned: tuple[int, ...]
    min_isr: int


@attrs.frozen(kw_only=True)
class ReplicaState:
    """The state of one replica of a partition or of the metadata log.

    `isr` is the leader's current ISR, and `proposed_isr` is the ISR of its pending AlterPartition request. In a Raft log, a
    snapshot has replaced the entries below `log_start_offset`, which therefore equals the paper's lastIncludedIndex.
    """

    role: str
    leader_epoch: int
    log_start_offset: int
    log_end_offset: int
    high_watermark: int
    isr: tuple[int, ...] = ()
    proposed_isr: tuple[int, ...] = ()
    epochs: tuple[tuple[int, int], ...] = ()
    """The (leader epoch, start offset) of each epoch in the log."""
    details: RaftDetails | PartitionDetails | None = None

    def as_row(self) -> list[Any]:
        """Returns the state in the viewer's format. In older traces, a row ends before the details."""
        return [
            self.role,
            self.leader_epoch,
            self.log_start_offset,
            self.log_end_offset,
            self.high_watermark,
            list(self.isr),
            list(self.proposed_isr),
            [list(each) for each in self.epochs],
            attrs.asdict(self.details) if self.details is not None else {},
        ]

    @property
    def leads(self) -> bool:
        return self.role == "leader"

    def has_only_grown(self, before: ReplicaState) -> bool:
        """Returns whether the only change since `before` is that records were appended or committed."""
        grown = self.log_end_offset >= before.log_end_offset and self.high_watermark >= before.high_watermark
        return grown and attrs.evolve(self, log_end_offset=before.log_end_offset, high_watermark=before.high_watermark) == before


@attrs.frozen
class ReplicaChange:
    """A change in the state of a replica. `before` is None for a new replica."""

    who: str
    subject: str
    before: ReplicaState | None
    after: ReplicaState


class ReplicaStates:
    """The last observed state of every traced replica."""

    def __init__(self, source: TraceSource, *, max_partitions: int | None = None) -> None:
        """`max_partitions` limits the number of partitions that are traced on each node. Internal topics are omitted first."""
        self._source = source
        self._max_partitions = max_partitions
        self._states: dict[tuple[str, str], ReplicaState] = {}
        self._topic_names: dict[bytes, str] = {}

    def topic_name(self, topic_id: bytes) -> str:
        """Returns the name of a topic from the metadata of any node, or `topic?` if no node has known the id."""
        if topic_id not in self._topic_names:
            for node in self._source.nodes():
                if isinstance(node, BrokerNode):
                    for topic in node.components.services.image.topics.by_id.values():
                        self._topic_names[topic.topic_id] = topic.name
        return self._topic_names.get(topic_id, "topic?")

    def changes(self, who: str, node: NodePort, *, with_growth: bool = True) -> Iterator[ReplicaChange]:
        """Yields the changes in a node's replicas since the previous call.

        If `with_growth` is false, a replica that has only appended or committed records is left for a later call.
        """
        if not isinstance(node, BrokerNode):
            return
        for subject, state in _states_of(node, self._max_partitions):
            before = self._states.get((who, subject))
            if before != state and (with_growth or before is None or not state.has_only_grown(before)):
                self._states[who, subject] = state
                yield ReplicaChange(who, subject, before, state)


def _states_of(node: BrokerNode, max_partitions: int | None) -> Iterator[tuple[str, ReplicaState]]:
    raft = node.components.raft.state
    yield (
        QUORUM,
        ReplicaState(
            role=role_name(raft),
            leader_epoch=raft.epoch,
            log_start_offset=raft.log.start_offset,
            log_end_offset=raft.log.end_offset,
            high_watermark=raft.high_watermark,
            epochs=raft.log.epoch_starts,
            details=_raft_details(raft, node.now_ms),
        ),
    )
    for partition, assigned in islice(_partitions_of(node, internal_last=max_partitions is not None), max_partitions):
        leader = partition.leader
        pending = leader.pending if leader is not None else None
        yield (
            str(partition),
            ReplicaState(
                role="leader" if leader is not None else "follower",
                leader_epoch=partition.leader_epoch,
                log_start_offset=partition.log.log_start_offset,
                log_end_offset=partition.log.log_end_offset,
                high_watermark=partition.high_watermark,
                isr=tuple(leader.isr) if leader is not None else (),
                proposed_isr=tuple(pending.isr) if pending is not None else (),
                epochs=tuple(partition.log.epochs.entries),
                details=PartitionDetails(assigned=assigned, min_isr=partition.min_insync_replicas),
            ),
        )


def _raft_details(raft: RaftState, now_ms: int) -> RaftDetails:
    role = raft.role
    snapshot_epoch = raft.snapshot.epoch if raft.snapshot is not None else None
    if isinstance(role, Leader):
        progress = tuple((node_id, each.next_offset, each.match_offset) for node_id, each in sorted(role.replicas.items()))
        return RaftDetails(voted_for=raft.voted_for, progress=progress, snapshot_epoch=snapshot_epoch)
    votes = role.votes if isinstance(role, Prospective | Candidate) else {}
    return RaftDetails(
        voted_for=raft.voted_for,
        votes=tuple(sorted(node_id for node_id, granted in votes.items() if granted)),
        deadline_ms=role.deadline_ms,
        remaining_ms=role.deadline_ms - now_ms,
        snapshot_epoch=snapshot_epoch,
    )


def _partitions_of(node: BrokerNode, *, internal_last: bool) -> Iterator[tuple[Partition, tuple[int, ...]]]:
    """Yields each partition that has a replica on the node, with the ids of all its replicas."""
    topics: Iterable[TopicImage] = node.components.services.image.topics.by_id.values()
    if internal_last:
        topics = sorted(topics, key=lambda topic: (topic.name.startswith("__"), topic.name))
    for topic in topics:
        for number, registration in topic.partitions.items():
            partition = node.components.replicas.partition(PartitionKey(topic.topic_id, number))
            if partition is not None:
                yield partition, tuple(registration.replicas)

"""The topics and partitions in the metadata image, and the effect of partition records on them.

Invariants (ids: docs/internals/invariants.md)
- D8: the ISR and the ELR are disjoint subsets of the replicas. The leader is in the ISR, or is -1 (no leader).
- D10: the leader epoch and the partition epoch never decrease. Every change bumps the partition epoch, and a change that sets `leader` also
  bumps the leader epoch.

Sources: KIP-497, KIP-631, KIP-704 (leader recovery state), KIP-966 (eligible leader replicas).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import attrs

from raftkafka.base.ids import NO_DIRECTORY_ID, DirectoryId, NodeId, PartitionKey, TopicId
from raftkafka.metadata.damage_marks import Mark, mark_record, read_mark
from raftkafka.metadata.records import (
    NO_LEADER_CHANGE,
    NO_STATE_CHANGE,
    ConfigRecord,
    PartitionChangeRecord,
    PartitionRecord,
    RemoveTopicRecord,
    TopicRecord,
)
from raftkafka.storage.leader_epochs import MAX_EPOCH_LAG

SKIPPED_EPOCHS = 500
"""The least number of leader epochs that outdated metadata leaves out. It must stay far below `MAX_EPOCH_LAG`."""
RECOVERED = 0
RECOVERING = 1
"""The leader recovery state (KIP-704) is `RECOVERING` after an unclean election, until the leader reports that it has recovered."""


@attrs.frozen(kw_only=True)
class PartitionRegistration:
    """The state of one partition. `leader` is -1 when it has none; `replicas[0]` is the preferred leader."""

    replicas: tuple[NodeId, ...]
    isr: tuple[NodeId, ...]
    leader: NodeId
    leader_epoch: int
    partition_epoch: int
    leader_recovery_state: int = RECOVERED
    elr: tuple[NodeId, ...] = ()
    last_known_elr: tuple[NodeId, ...] = ()
    removing_replicas: tuple[NodeId, ...] = ()
    adding_replicas: tuple[NodeId, ...] = ()
    directories: tuple[DirectoryId, ...] = ()
    """The log directory of each replica, in the order of `replicas`. Empty if no broker has reported one, as with
    single-directory brokers.
    """
    marks: tuple[tuple[NodeId, Mark], ...] = ()
    """The marks of the damaged replicas, ordered by node id (`damage_marks.py`)."""

    @property
    def damaged(self) -> tuple[NodeId, ...]:
        """The replicas that cannot read some of their records."""
        return tuple(node_id for node_id, _ in self.marks) if self.marks else ()

    def is_eligible(self, node_id: NodeId) -> bool:
        """Returns whether a replica is in the ISR or the ELR, so that a clean election can choose it."""
        return node_id in self.isr or node_id in self.elr

    @property
    def intact_elr(self) -> list[NodeId]:
        """The eligible leader replicas that are not marked as damaged."""
        return [node_id for node_id in self.elr if node_id not in self.damaged]

    def must_refetch(self, node_id: NodeId) -> bool:
        """Returns whether a replica cannot join the ISR, because it is damaged and the leader is not."""
        return node_id in self.damaged and self.leader not in self.damaged

    def with_mark(self, node_id: NodeId, mark: Mark | None) -> PartitionRegistration:
        """Returns this partition with another mark for one replica. None removes the mark."""
        marks = [each for each in self.marks if each[0] != node_id]
        if mark is not None and node_id in self.replicas:
            marks.append((node_id, mark))
        return attrs.evolve(self, marks=tuple(sorted(marks)))

    def mark_records(self, key: PartitionKey) -> list[ConfigRecord]:
        """Returns the records that recreate the marks in a snapshot."""
        return [mark_record(key, node_id, mark) for node_id, mark in self.marks]

    @property
    def staying_replicas(self) -> tuple[NodeId, ...]:
        """The replicas that a reassignment is not removing."""
        return tuple(replica for replica in self.replicas if replica not in self.removing_replicas)

    @property
    def awaits_log_comparison(self) -> bool:
        """Whether the next leader is the member of the last known ELR with the best log (`controller/unclean_recovery.py`)."""
        return len(self.last_known_elr) > 1 and not self.isr and not self.elr

    def lags_behind_log(self, last_epoch: int) -> bool:
        """Returns whether a log has a leader epoch that this partition has not reached, and that is too close to be corruption.

        That happens if the metadata is restored from an older backup than the log, or if the log is restored into a new topic.
        """
        return self.leader_epoch < last_epoch <= self.leader_epoch + MAX_EPOCH_LAG

    def directory(self, node_id: NodeId) -> DirectoryId:
        """Returns the log directory of the replica on this broker, or `NO_DIRECTORY_ID` if it is unknown."""
        if not self.directories or node_id not in self.replicas:
            return NO_DIRECTORY_ID
        return self.directories[self.replicas.index(node_id)]

    @classmethod
    def from_record(cls, record: PartitionRecord, marks: tuple[tuple[NodeId, Mark], ...] = ()) -> PartitionRegistration:
        return cls(
            replicas=record.replicas,
            isr=record.replicas if record.isr == record.replicas else record.isr,
            leader=record.leader,
            leader_epoch=record.leader_epoch,
            partition_epoch=record.partition_epoch,
            leader_recovery_state=record.leader_recovery_state,
            elr=record.elr,
            last_known_elr=record.last_known_elr,
            removing_replicas=record.removing_replicas,
            adding_replicas=record.adding_replicas,
            directories=record.directories,
            marks=marks,
        )

    def to_record(self, key: PartitionKey) -> PartitionRecord:
        """Returns the record that recreates this state in a snapshot."""
        return PartitionRecord(
            topic_id=key.topic_id,
            partition=key.partition,
            replicas=self.replicas,
            isr=self.isr,
            leader=self.leader,
            leader_epoch=self.leader_epoch,
            partition_epoch=self.partition_epoch,
            leader_recovery_state=self.leader_recovery_state,
            removing_replicas=self.removing_replicas,
            adding_replicas=self.adding_replicas,
            elr=self.elr,
            last_known_elr=self.last_known_elr,
            directories=self.directories,
        )

    def changed_by(self, record: PartitionChangeRecord) -> PartitionRegistration:
        """Returns this partition's state after the change."""
        leader_changes = record.leader != NO_LEADER_CHANGE
        return PartitionRegistration(
            replicas=self.replicas if record.replicas is None else record.replicas,
            isr=self.isr if record.isr is None else record.isr,
            leader=record.leader if leader_changes else self.leader,
            leader_epoch=self.leader_epoch + 1 if leader_changes else self.leader_epoch,
            partition_epoch=self.partition_epoch + 1,
            leader_recovery_state=(
                self.leader_recovery_state if record.leader_recovery_state == NO_STATE_CHANGE else record.leader_recovery_state
            ),
            elr=self.elr if record.elr is None else record.elr,
            last_known_elr=self.last_known_elr if record.last_known_elr is None else record.last_known_elr,
            removing_replicas=self.removing_replicas if record.removing_replicas is None else record.removing_replicas,
            adding_replicas=self.adding_replicas if record.adding_replicas is None else record.adding_replicas,
            directories=self._directories_after(record),
            marks=self._marks_after(record) if self.marks else (),
        )

    def _marks_after(self, record: PartitionChangeRecord) -> tuple[tuple[NodeId, Mark], ...]:
        """Returns the marks of the remaining replicas. A consent ends with the leadership, because it covers only that leader's loss."""
        replicas = self.replicas if record.replicas is None else record.replicas
        keeps_leader = record.leader in (NO_LEADER_CHANGE, self.leader)
        return tuple((node_id, mark if keeps_leader else Mark.DAMAGED) for node_id, mark in self.marks if node_id in replicas)

    def _directories_after(self, record: PartitionChangeRecord) -> tuple[DirectoryId, ...]:
        """Returns the directories after the change. Existing replicas keep theirs, and new replicas have none yet."""
        if record.directories is not None:
            return record.directories
        if record.replicas is None or not self.directories:
            return self.directories
        return tuple(self.directory(node_id) for node_id in record.replicas)


@attrs.frozen(kw_only=True)
class TopicImage:
    """A topic and its partitions, in the order of their indexes."""

    topic_id: TopicId
    name: str
    partitions: Mapping[int, PartitionRegistration]


@attrs.frozen(kw_only=True)
class TopicsImage:
    """All topics, by id and by name."""

    by_id: Mapping[TopicId, TopicImage] = attrs.field(factory=dict)
    by_name: Mapping[str, TopicImage] = attrs.field(factory=dict)

    def partition(self, key: PartitionKey) -> PartitionRegistration | None:
        topic = self.by_id.get(key.topic_id)
        return None if topic is None else topic.partitions.get(key.partition)

    def partitions(self) -> Iterator[tuple[PartitionKey, PartitionRegistration]]:
        """Yields every partition of every topic, in a deterministic order."""
        for topic_id, topic in self.by_id.items():
            for index, registration in topic.partitions.items():
                yield PartitionKey(topic_id, index), registration


class TopicsReplay:
    """Replays topic and partition records. Each affected topic is copied once, however many records change it."""

    __slots__ = ("_base", "_created", "_partitions", "changed_partitions", "removed")

    def __init__(self, base: TopicsImage) -> None:
        self._base = base
        self._created: dict[TopicId, str] = {}  # the names of created topics
        self._partitions: dict[TopicId, dict[int, PartitionRegistration]] = {}
        self.changed_partitions: dict[PartitionKey, None] = {}
        self.removed: dict[TopicId, None] = {}

    def add_topic(self, record: TopicRecord) -> None:
        self._created[record.topic_id] = record.name
        self._partitions[record.topic_id] = {}

    def remove_topic(self, record: RemoveTopicRecord) -> str:
        """Removes a topic and returns its name, so that the caller can remove its configs."""
        topic_id = record.topic_id
        for index in self._partitions.pop(topic_id, {}):
            self.changed_partitions.pop(PartitionKey(topic_id, index), None)
        if topic_id in self._created:
            return self._created.pop(topic_id)
        self.removed[topic_id] = None
        return self._base.by_id[topic_id].name

    def add_partition(self, record: PartitionRecord) -> None:
        partitions = self._touch(record.topic_id)
        old = partitions.get(record.partition)
        partitions[record.partition] = PartitionRegistration.from_record(record, () if old is None else old.marks)
        self.changed_partitions[PartitionKey(record.topic_id, record.partition)] = None

    def change_partition(self, record: PartitionChangeRecord) -> None:
        partitions = self._touch(record.topic_id)
        partitions[record.partition] = partitions[record.partition].changed_by(record)
        self.changed_partitions[PartitionKey(record.topic_id, record.partition)] = None

    def set_mark(self, record: ConfigRecord) -> None:
        """Sets or removes the mark of a damaged replica. The snapshot of an earlier release may still have the marks of a deleted topic."""
        key, node_id, mark = read_mark(record)
        is_known = key.topic_id in self._base.by_id and key.topic_id not in self.removed
        if is_known or key.topic_id in self._created:
            partitions = self._touch(key.topic_id)
            partitions[key.partition] = partitions[key.partition].with_mark(node_id, mark)
            self.changed_partitions[key] = None

    def _touch(self, topic_id: TopicId) -> dict[int, PartitionRegistration]:
        partitions = self._partitions.get(topic_id)
        if partitions is None:
            partitions = self._partitions[topic_id] = dict(self._base.by_id[topic_id].partitions)
        return partitions

    def finish(self) -> TopicsImage:
        if not self._partitions and not self.removed:
            return self._base
        by_id = dict(self._base.by_id)
        by_name = dict(self._base.by_name)
        for topic_id in self.removed:
            del by_name[by_id.pop(topic_id).name]
        for topic_id, partitions in self._partitions.items():
            name = self._created[topic_id] if topic_id in self._created else by_id[topic_id].name
            topic = TopicImage(topic_id=topic_id, name=name, partitions=partitions)
            by_id[topic_id] = topic
            by_name[name] = topic
        return TopicsImage(by_id=by_id, by_name=by_name)

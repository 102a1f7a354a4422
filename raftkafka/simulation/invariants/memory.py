"""The data that invariants examine: snapshots of node state ("views"), and history that no node keeps ("memories").

A view is a tuple, so one comparison detects any change. A memory starts empty and outlives all processes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

import attrs

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.texts import named, phrase
from raftkafka.metadata.image import MetadataImage, PartitionRegistration
from raftkafka.metadata.topics import RECOVERING
from raftkafka.raft.messages import Entry
from raftkafka.raft.roles import Role
from raftkafka.simulation.invariants.history import CommittedHistory
from raftkafka.simulation.invariants.mirror import Batch, LogMirror


class ReplicaView(NamedTuple):
    """A snapshot of a replica in a running process. `isr`, `maximal_isr`, `min_isr` and `start_offset` are set only for leaders."""

    node_id: NodeId
    name: str
    leads: bool
    leader_epoch: int
    partition_epoch: int
    log_start_offset: int
    log_end_offset: int
    high_watermark: int
    is_online: bool
    leader_id: int = NO_NODE
    start_offset: int = -1
    isr: tuple[NodeId, ...] = ()
    maximal_isr: frozenset[NodeId] = frozenset()
    min_isr: int = 0
    is_pending: bool = False

    def __str__(self) -> str:
        return phrase(
            "violations.leader-replica" if self.leads else "violations.follower-replica",
            who=self.node_id,
            name=self.name,
            epoch=self.leader_epoch,
            partition_epoch=self.partition_epoch,
            log=phrase("violations.replica-log", start=self.log_start_offset, end=self.log_end_offset, hw=self.high_watermark),
            isr=list(self.isr),
            min_isr=self.min_isr,
            counted=sorted(self.maximal_isr),
        )


Voter = tuple[NodeId, bytes | None]
"""A voter's node id and directory id. The directory id is None, matching any directory, in a static quorum."""
Disk = tuple[NodeId, bytes]
"""Identifies a current or former disk by node id and directory id."""


class RaftView(NamedTuple):
    """A snapshot of a Raft node.

    The `durable_...` fields describe state that is known to be on disk. On a leader, `matches` holds the match offsets of the other voters.
    `voters` is the node's current voter set, which was introduced by the entry at offset `last_change`.
    """

    node_id: NodeId
    epoch: int
    voted_for: NodeId | None
    leader_id: NodeId | None
    role: Role
    log_start_offset: int
    log_end_offset: int
    last_epoch: int
    high_watermark: int
    durable_end_offset: int
    durable_vote: tuple[int, NodeId | None]
    matches: tuple[tuple[NodeId, int], ...] = ()
    directory_id: bytes = b""
    voters: tuple[Voter, ...] = ()
    last_change: int = -1

    @property
    def disk(self) -> Disk:
        return self.node_id, self.directory_id

    @property
    def majority(self) -> int:
        return len(self.voters) // 2 + 1

    @property
    def is_voter(self) -> bool:
        """Whether the node, with its current directory id, is in its own voter set."""
        return (self.node_id, None) in self.voters or (self.node_id, self.directory_id) in self.voters

    def __str__(self) -> str:
        offsets = {
            "start": self.log_start_offset,
            "end": self.log_end_offset,
            "hw": self.high_watermark,
            "durable": self.durable_end_offset,
        }
        log = phrase("violations.raft-log", **offsets, epoch=self.last_epoch, vote=self.durable_vote)
        role = type(self.role).__name__.lower()
        message_id = "violations.raft-node" if self.voted_for is None else "violations.raft-voter"
        return phrase(
            message_id, who=self.node_id, role=named(f"violations.named.{role}", role), epoch=self.epoch, vote=self.voted_for, log=log
        )


@attrs.define(eq=False)
class PartitionMemory:
    """The history of a partition, collected by continuously observing all its replicas."""

    key: PartitionKey
    true_high_watermark: int = 0
    """The highest high watermark that any leader ever had. Records below it may have been acknowledged or consumed."""
    history: CommittedHistory = attrs.field(factory=CommittedHistory)
    """The contents of the batches in `committed`."""
    returned_ends: dict[int, int] = attrs.field(factory=dict)
    """The highest end offset that ListOffsets returned in each leader epoch."""
    committed: dict[int, Batch] = attrs.field(factory=dict)
    """The batches below the true high watermark, by base offset."""
    last_committed: Batch | None = None
    leaders: dict[int, NodeId] = attrs.field(factory=dict)
    """The leader of each leader epoch."""
    batches: dict[tuple[int, int], tuple[Batch, Batch | None]] = attrs.field(factory=dict)
    """Every batch seen in any log, with the preceding batch if known. The key is (base offset, leader epoch)."""
    views: dict[NodeId, ReplicaView] = attrs.field(factory=dict)
    """The replicas of running processes."""
    mirrors: dict[NodeId, LogMirror] = attrs.field(factory=dict)
    """The log of each replica, including replicas whose process has exited."""
    registration: PartitionRegistration | None = None
    """The partition's state in the latest committed metadata. It is None after the deletion of its topic."""
    min_isr: int = 1
    losses: int = 0
    """The number of times that a machine with a replica lost data."""
    losses_at: dict[int, int] = attrs.field(factory=dict)
    """Maps each value of `losses` to the highest true high watermark reached while it had that value."""
    damaged_node: NodeId | None = None
    """The node whose replica a fault has damaged, until it has recovered. That replica may lack records, but must not lead without them."""
    deletable_end: int = 0
    """Records below this offset may be deleted, because of a DeleteRecords request or retention."""
    unclean_epoch: int = -1
    """The latest leader epoch whose leader was, or may have been, missing committed records when it was elected."""
    is_compacted: bool = False
    """Whether the log is compacted, so that batches may be missing or may have lost records."""
    unclean: bool = False
    """Whether an uncleanly elected leader has yet to be observed. Until then, the checker cannot tell which records are lost."""

    def elected_uncleanly(self, view: ReplicaView, mirror: LogMirror | None) -> None:
        """Determines which committed records, if any, an uncleanly elected leader has lost.

        Only the log at the start of the leader's epoch counts. By the time it is observed, the leader may have appended more records than
        it was missing.
        """
        self.unclean = False
        had_to = view.start_offset
        if mirror is not None:
            lacking = (base for base, batch in self.committed.items() if base >= view.log_start_offset and self._lacks(mirror, batch))
            had_to = min(had_to, min(lacking, default=had_to))
        if had_to >= self.true_high_watermark:
            self.unclean_epoch = -1
        else:
            self.forget_above(had_to)

    def _lacks(self, mirror: LogMirror, batch: Batch) -> bool:
        """The cleaner rewrites and removes committed batches, so a compacted log lacks one only if another epoch has taken its place."""
        if not self.is_compacted:
            return not mirror.holds(batch)
        found = mirror.batch_at(batch.base_offset)
        return found is not None and found.epoch != batch.epoch

    def forget_above(self, end_offset: int) -> None:
        """Forgets the committed records from `end_offset` on, which were lost in an unclean election."""
        self.true_high_watermark = min(self.true_high_watermark, end_offset)
        self.committed = {base: batch for base, batch in self.committed.items() if batch.next_offset <= end_offset}
        self.last_committed = self.committed[max(self.committed)] if self.committed else None
        self.history.forget_from(self.last_committed.next_offset if self.last_committed else 0)
        self.losses_at = {losses: min(end, end_offset) for losses, end in self.losses_at.items()}

    def has_caught_up(self, view: ReplicaView) -> bool:
        """Returns whether a replica has reached both the leader's epoch start offset and the leader's high watermark."""
        registration = self.registration
        if registration is None or registration.leader_epoch != view.leader_epoch:
            return False
        leader = self.views.get(registration.leader)
        return leader is not None and leader.leads and view.log_end_offset >= max(leader.high_watermark, leader.start_offset)

    def protected_end(self) -> int:
        """Returns the offset below which records must survive: it was committed at most min.insync.replicas - 1 data losses ago."""
        oldest = self.losses - (self.min_isr - 1)
        return max((end for losses, end in self.losses_at.items() if losses >= oldest), default=0)


def is_unclean(registration: PartitionRegistration) -> bool:
    """Returns whether the leader was elected uncleanly, and so may be missing committed records."""
    return registration.leader_recovery_state == RECOVERING


@attrs.define(eq=False)
class ProcessMemory:
    """The checker's information about the current or most recent process on a machine."""

    node_id: NodeId
    incarnation_id: bytes = b""
    """The incarnation id that the process sends in its broker registration."""
    incomplete_partitions: dict[PartitionKey, None] = attrs.field(factory=dict)
    """The partitions in which the process may have lost records and has not yet caught up."""
    final_views: dict[PartitionKey, ReplicaView | None] = attrs.field(factory=dict)
    """The replicas as they were when the process exited. A leader may still act on a fetch that the process had sent."""
    started_with_loss: bool = attrs.field(init=False)
    started_cleanly: bool = False
    """Whether no process has had its logs ready between the last graceful shutdown and the start of this one."""
    has_ready_logs: Callable[[], bool] = lambda: True
    damaged_partitions: set[PartitionKey] = attrs.field(factory=set)
    """The partitions of which a fault has damaged a file that this process uses."""
    must_retract_clean_shutdown: Callable[[], bool] = lambda: False
    """Returns whether the process has detected data loss that it has yet to report to the controller."""
    is_scanning_logs_after_kill: Callable[[], bool] = lambda: False
    """Returns whether the process is still opening the logs of a killed process, and so may not have detected data loss yet."""

    def __attrs_post_init__(self) -> None:
        self.started_with_loss = bool(self.incomplete_partitions)


@attrs.define(eq=False)
class RaftMemory:
    """The history of the metadata quorum."""

    voters: tuple[Voter, ...]
    """The voter set of the leader that most recently advanced the high watermark."""
    directories: dict[NodeId, bytes] = attrs.field(factory=dict)
    """The latest directory id of each node."""
    leaders: dict[int, NodeId] = attrs.field(factory=dict)
    votes: dict[tuple[Disk, int], NodeId] = attrs.field(factory=dict)
    """The votes that candidates have received, by (voter's disk, epoch)."""
    candidates: dict[tuple[int, NodeId], tuple[int, int]] = attrs.field(factory=dict)
    """The (last epoch, end offset) of each candidate's log when it requested votes, by (epoch, candidate)."""
    entries: dict[tuple[int, int], tuple[Entry, int]] = attrs.field(factory=dict)
    """Every entry that was durable on any node, with the epoch of the preceding entry. The key is (offset, epoch)."""
    committed: list[Entry | None] = attrs.field(factory=list)
    """The committed entries by offset. An entry is None if a snapshot replaced it before the checker saw it on any node."""
    committed_from: dict[int, int] = attrs.field(factory=dict)
    """For each epoch, the committed end offset just before the first commit in that epoch."""
    views: dict[NodeId, RaftView] = attrs.field(factory=dict)
    durable: dict[Disk, tuple[int, int]] = attrs.field(factory=dict)
    """The durable end offset of each disk's log, and the epoch of the last entry before it.

    A lost disk keeps its last value, because Raft does not promise to survive disk loss. It cannot count towards any later commit.
    """
    written_epochs: dict[Disk, dict[int, int]] = attrs.field(factory=dict)
    """The epoch of each entry that was last seen in each disk's log, whether durable or not."""
    durable_votes: dict[Disk, tuple[int, NodeId | None]] = attrs.field(factory=dict)
    damaged: dict[NodeId, None] = attrs.field(factory=dict)
    """The nodes whose Raft files a fault has damaged, until they have recovered."""
    transfers: set[tuple[int, NodeId]] = attrs.field(factory=set)
    """The leader's epoch and the target of each leadership transfer. A leader can name several targets in its epoch."""

    def committed_before(self, epoch: int) -> int:
        """Returns the end offset committed in earlier epochs. A leader that learns of its election late need not have later commits."""
        return min((end for each, end in self.committed_from.items() if each >= epoch), default=len(self.committed))

    @property
    def majority(self) -> int:
        return len(self.voters) // 2 + 1

    @property
    def holders(self) -> list[Voter]:
        """The voters on whose disks all committed entries are durable."""
        return [voter for voter in self.voters if self.durable_end(voter) >= len(self.committed)]

    @property
    def has_majority(self) -> bool:
        return len(self.holders) >= self.majority

    def disk_of(self, voter: Voter) -> Disk:
        """Returns the disk that identifies a voter."""
        node_id, directory = voter
        return node_id, self.directories.get(node_id, b"") if directory is None else directory

    def durable_end(self, voter: Voter) -> int:
        """Returns the durable end offset of a voter's log."""
        return self.durable.get(self.disk_of(voter), (0, 0))[0]


@attrs.define(eq=False)
class ClusterMemory:
    """All history that the invariant checkers keep for one cluster."""

    raft: RaftMemory
    image: MetadataImage
    """The newest committed metadata that any node has applied."""
    partitions: dict[PartitionKey, PartitionMemory] = attrs.field(factory=dict)
    processes: dict[NodeId, ProcessMemory] = attrs.field(factory=dict)
    expired: Callable[[str, int], None] | None = None
    """Called with the partition name and the new log start offset when retention advances it."""
    retired: Mapping[NodeId, None] = attrs.field(factory=dict)
    """The brokers that were decommissioned."""
    images: dict[int, MetadataImage] = attrs.field(factory=dict)
    """The most recent metadata images by offset, for comparison with those of other nodes."""
    ever_damaged: dict[NodeId, None] = attrs.field(factory=dict)
    """The nodes whose files a fault has damaged at any time."""

    def is_registered(self, node_id: NodeId) -> bool:
        """Returns whether the broker's registration in the metadata describes its current process.

        A registration from an earlier process may be outdated, even if it was only just committed. So is the current process's
        registration, if it has since detected data loss in its logs.
        """
        process, broker = self.processes.get(node_id), self.image.brokers.get(node_id)
        return (
            process is not None
            and broker is not None
            and broker.incarnation_id == process.incarnation_id
            and not process.must_retract_clean_shutdown()
        )

    def partition(self, key: PartitionKey) -> PartitionMemory:
        memory = self.partitions.get(key)
        if memory is None:
            memory = self.partitions[key] = PartitionMemory(key)
        return memory

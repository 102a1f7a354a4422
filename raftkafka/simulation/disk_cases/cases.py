"""A case: the layout of a cluster, and the steps that write data, stop nodes, change their files and start them again.

A case names files by their kind, so it applies to any runtime, and to Apache Kafka too. Each step describes itself in one line.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable

import attrs

LOG_DIR = "data"
SECOND_LOG_DIR = "data2"
"""Only a case that moves logs has this directory. The operations damage no file in it."""
TOPIC = "t"
TRANSACTION_STATE = "__transaction_state"
TOPICS = (TOPIC, TRANSACTION_STATE)
"""Each of these topics has one partition, and both have the same replicas."""


class Operation(enum.StrEnum):
    """What happens to a file. `SHORTEN` and the corruptions change every file of a directory."""

    REMOVE = "remove"
    SHORTEN = "shorten"
    SHORTEN_TO_BATCH = "shorten to a batch boundary"
    FLIP_BIT = "flip a bit in"
    FLIP_HEADER_BIT = "flip a bit in a header of"
    FLIP_UNCHECKED_BIT = "flip a bit that no checksum covers in"
    ZERO_HEADER = "zero a header of"
    ZERO_BLOCK = "zero a block of"
    COPY_BESIDE = "make a .bak copy of"
    COPY_FROM_PEER = "replace with another replica's"
    COPY_OVER_FROM_PEER = "overwrite with another replica's"
    RESTORE = "replace with the backup of"
    RESTORE_OVER = "overwrite with the backup of"
    PUT_BACK = "put the missing segments of the backup into"
    OVERLAP = "merge the next two segments into"
    """The first of the two stays, as if an operator had restored it after a compaction."""
    MOVE_AWAY = "move out of the log directory"
    MOVE_BESIDE = "add .bak to the name of"


class Place(enum.StrEnum):
    """A kind of file or directory."""

    SEGMENT = "a segment"
    SEGMENT_WITH_INDEXES = "a segment with its indexes"
    SEGMENT_WITH_ALL_SNAPSHOTS = "a segment with its indexes, and all producer snapshots"
    INDEX = "an offset index or a time index"
    TRANSACTION_INDEX = "a transaction index"
    PRODUCER_SNAPSHOT = "a producer snapshot"
    PARTITION_METADATA = "partition.metadata"
    PARTITION_CHECKPOINT = "a checkpoint"
    PARTITION = "the directory"
    NODE_CHECKPOINT = "a file at the top of the log directory"
    LOG_BOUNDS = "log-bounds"
    METADATA_FILE = "a file of the metadata log"
    METADATA_LOG = "the metadata log"
    NODE = "the whole log directory"

    @property
    def is_in_partition(self) -> bool:
        return self not in (Place.NODE_CHECKPOINT, Place.LOG_BOUNDS, Place.METADATA_FILE, Place.METADATA_LOG, Place.NODE)


class Shutdown(enum.StrEnum):
    GRACEFUL = "shut down"
    KILL = "kill"
    POWER_FAILURE = "cut the power of"


@attrs.frozen(kw_only=True)
class Write:
    """Produces batches with acks=all. A transactional producer, which has a number, begins a transaction if it has none."""

    batch_count: int
    producer: int | None = None
    deletes_keys: bool = False

    def __str__(self) -> str:
        writer = "without a transaction" if self.producer is None else f"in the transaction of producer {self.producer}"
        content = " of tombstones" if self.deletes_keys else ""
        return f"write {self.batch_count} {'batch' if self.batch_count == 1 else 'batches'}{content} {writer}"


@attrs.frozen(kw_only=True)
class WriteUncommitted:
    """Isolates the leader from the other nodes until it stops, and produces batches to it with acks=1."""

    node_id: int
    batch_count: int
    isolates: bool = True
    """A leader whose ISR is below min.insync.replicas commits nothing, so it needs no isolation."""

    def __str__(self) -> str:
        action = f"isolate node {self.node_id}, and give it" if self.isolates else f"give node {self.node_id}"
        return f"{action} {self.batch_count} uncommitted {'batch' if self.batch_count == 1 else 'batches'}"


@attrs.frozen(kw_only=True)
class EndTransaction:
    producer: int
    commits: bool

    def __str__(self) -> str:
        return f"{'commit' if self.commits else 'abort'} the transaction of producer {self.producer}"


@attrs.frozen(kw_only=True)
class DeleteRecords:
    """Deletes this `share` of the leader's acknowledged batches, if the partition has a leader. Their segments stay on disk."""

    share: float

    def __str__(self) -> str:
        return f"delete the oldest {self.share:.0%} of the records"


@attrs.frozen(kw_only=True)
class MoveLeader:
    node_id: int

    def __str__(self) -> str:
        return f"make node {self.node_id} the leader"


@attrs.frozen(kw_only=True)
class Backup:
    """Copies the files of every node in alphabetical order, up to this `share` of them. The next `Backup` continues there."""

    share: float = 1.0

    def __str__(self) -> str:
        return "back up all nodes" if self.share == 1 else f"begin a backup of all nodes, and copy {self.share:.0%} of their files"


@attrs.frozen(kw_only=True)
class Stop:
    """Stops nodes at the same time."""

    node_ids: tuple[int, ...]
    shutdown: Shutdown

    def __str__(self) -> str:
        return f"{self.shutdown} {_nodes(self.node_ids)}"


@attrs.frozen(kw_only=True)
class Start:
    node_ids: tuple[int, ...]

    def __str__(self) -> str:
        return f"start {_nodes(self.node_ids)}"


@attrs.frozen(kw_only=True)
class Wait:
    duration_ms: int

    def __str__(self) -> str:
        return f"wait {self.duration_ms} ms"


@attrs.frozen(kw_only=True)
class Damage:
    """One operation on one node. `which` selects among the files of a kind, from the oldest (0) to the newest, and `where` in a file."""

    node_id: int
    operation: Operation
    place: Place
    topic: str = TOPIC
    which: float = 0.0
    where: float = 0.0
    peer_id: int | None = None
    """The node from which the operation copies."""

    def __str__(self) -> str:
        partition = f" of {self.topic}-0" if self.place.is_in_partition else ""
        peer = "" if self.peer_id is None else f", from node {self.peer_id}"
        return f"on node {self.node_id}, {self.operation} {self.place}{partition}{peer}"


@attrs.frozen(kw_only=True)
class Undo:
    """Puts back what each `Damage` has changed on these nodes."""

    node_ids: tuple[int, ...]

    def __str__(self) -> str:
        return f"undo the damage on {_nodes(self.node_ids)}"


@attrs.frozen(kw_only=True)
class Reassign:
    """Begins a reassignment of both topics."""

    node_ids: tuple[int, ...]

    def __str__(self) -> str:
        return f"reassign the partitions to {_nodes(self.node_ids)}"


@attrs.frozen(kw_only=True)
class MoveLogs:
    """Begins to move the topic's replicas to a log directory of their brokers."""

    directory: str

    def __str__(self) -> str:
        return f"move the logs to the directory {self.directory}"


@attrs.frozen(kw_only=True)
class RestoreStrayLog:
    node_id: int
    damages: tuple[Damage, ...] = ()
    """These hit the restored files before the node starts. A log often becomes a stray log because it is damaged."""

    def __str__(self) -> str:
        return f"delete the topic while node {self.node_id} is down, and restore it from that node's stray log"


class Action(enum.StrEnum):
    """The steps without parameters."""

    WAIT_UNTIL_HEALTHY = "wait until the running replicas are the ISR"
    READ = "let a consumer try to read the partition"
    COMMIT_TAIL = "let a consumer read the batches with acks=1 that the leader has committed"
    THROTTLE = "throttle the replicas that are out of sync, and the moves between log directories"
    WAIT_FOR_MOVES = "wait until the logs have moved"
    EXPIRE = "let retention delete the oldest segments"
    FILL_DISKS = "leave each disk just enough space for the batches that it lacks"
    BRING_UP = "start the nodes that are down, and wait until the cluster is healthy"
    RECOVER = "recover the cluster, and give up the records that the leader lacks"
    ELECT_STALE_REPLICA = "run an unclean election while the other replicas are down"
    CONTINUE = "let the producers continue, as they do at the end of the case"


Step = (
    Write
    | WriteUncommitted
    | EndTransaction
    | DeleteRecords
    | MoveLeader
    | Backup
    | Stop
    | Start
    | Wait
    | Damage
    | Undo
    | Reassign
    | MoveLogs
    | RestoreStrayLog
    | Action
)


@attrs.frozen(kw_only=True)
class Case:
    """The operator recovers the cluster after the `steps`, and the producers then continue with the `later_steps`."""

    seed: int
    node_count: int
    replicas: tuple[int, ...]
    min_isr: int
    steps: tuple[Step, ...]
    later_steps: tuple[Step, ...] = ()
    transaction_versions: tuple[int, ...] = (1, 2)
    """The version of the transaction protocol of each transactional producer."""
    segment_bytes: int = 1024
    fetch_bytes: int = 1 << 20
    checkpoint_interval_ms: int = 60_000
    cleaner_backoff_ms: int | None = None
    """If this is set, the topic is compacted."""
    report_delay_ms: int = 0
    """The longest delay of a heartbeat that reports damage or its end. Only the simulator applies it."""

    @property
    def node_ids(self) -> tuple[int, ...]:
        return tuple(range(1, self.node_count + 1))

    @property
    def is_compacted(self) -> bool:
        return self.cleaner_backoff_ms is not None

    @property
    def has_power_failure(self) -> bool:
        return any(isinstance(step, Stop) and step.shutdown is Shutdown.POWER_FAILURE for step in self.steps)

    @property
    def damaged_voters(self) -> set[int]:
        """The nodes whose metadata log is damaged apart from their other files."""
        return {step.node_id for step in self.steps if isinstance(step, Damage) and step.place in (Place.METADATA_FILE, Place.METADATA_LOG)}

    @property
    def moves_logs(self) -> bool:
        return any(isinstance(step, MoveLogs) for step in self.steps)

    @property
    def witnesses(self) -> set[int]:
        """The nodes that must notice if their replica loses records, and make the partition wait. A single replica never waits."""
        assignments = [self.replicas, *(step.node_ids for step in self.steps if isinstance(step, Reassign))]
        if self.has_power_failure or min(map(len, assignments)) == 1:
            return set()
        unaware = {step.node_id for step in self.steps if isinstance(step, Damage) and not step.place.is_in_partition}
        return set(assignments[-1]) - unaware

    @property
    def broker_configs(self) -> dict[str, str]:
        """The configs of every node. The leaders stay where the steps put them."""
        return {
            "auto.leader.rebalance.enable": "false",
            "auto.create.topics.enable": "false",
            "log.cleaner.enable": str(self.is_compacted).lower(),
            "log.cleaner.backoff.ms": str(self.cleaner_backoff_ms or 15_000),
            "log.retention.check.interval.ms": "500" if Action.EXPIRE in self.steps else "300000",
            "replica.fetch.max.bytes": str(self.fetch_bytes),
            "transaction.state.log.num.partitions": "1",
            "log.flush.offset.checkpoint.interval.ms": str(self.checkpoint_interval_ms),
            "replica.high.watermark.checkpoint.interval.ms": str(min(self.checkpoint_interval_ms, 5_000)),
        }

    def __str__(self) -> str:
        return (
            f"{_nodes(self.node_ids)}, replicas on {_nodes(self.replicas)}, min.insync.replicas={self.min_isr}, "
            f"transaction protocol versions {' and '.join(map(str, self.transaction_versions))}"
            f"{', a compacted topic' if self.is_compacted else ''}"
            f"{f', reports of damage up to {self.report_delay_ms} ms late' if self.report_delay_ms else ''}"
        )


def _nodes(node_ids: Iterable[int]) -> str:
    names = list(map(str, node_ids))
    return f"{'node' if len(names) == 1 else 'nodes'} {', '.join(names)}"

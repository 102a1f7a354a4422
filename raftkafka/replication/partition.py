"""One replica that this broker hosts: its log, its high watermark, and the role it has at the moment.

Invariants
- `log_start_offset <= high_watermark <= log_end_offset`; the high watermark goes down only when the log is truncated below it.
- `leader` is set while this broker leads the partition, `leader_id` names another broker while it follows; never both.
- `leader_epoch` and `partition_epoch` never decrease (D10).
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.values import ProduceDone
from raftkafka.storage.config import LONG_MAX
from raftkafka.storage.log_manager import STOPPING
from raftkafka.storage.partition_log import PartitionLog

if TYPE_CHECKING:  # a partition holds what is built on it, and calls none of it
    from raftkafka.replication.fetch_context import FetchedPartition
    from raftkafka.replication.leader import Leader

NO_REPLICA = -2
"""The log start that a broker tells which has the replica no longer, and fetches to learn what became of the records that it led. (-1 is
what a request holds that says nothing of it.)"""

NOT_AGREED = -1
"""What a leader tells its followers in place of a last stable offset, which is of no use to them, until all that are in sync have followed
it in its epoch; then it tells where its log ends."""


class Partition:
    """A hosted replica. `fetches` are the fetches and fetch sessions that want to hear of news."""

    __slots__ = (
        "acks",
        "bytes_in",
        "bytes_out",
        "cut_acks",
        "disk_acks",
        "fetches",
        "high_watermark",
        "is_agreed",
        "is_leaving",
        "key",
        "leader",
        "leader_epoch",
        "leader_high_watermark",
        "leader_id",
        "led_since_ms",
        "log",
        "min_insync_replicas",
        "partition_epoch",
        "reads",
        "requests",
        "seen_end_offset",
        "seen_high_watermark",
        "seen_log_start_offset",
        "state_changed",
        "topic",
    )

    def __init__(self, key: PartitionKey, topic: str, log: PartitionLog, *, high_watermark: int, min_insync_replicas: int) -> None:
        self.key = key
        self.topic = topic
        self.log = log
        self.min_insync_replicas = min_insync_replicas
        self.high_watermark = max(log.log_start_offset, min(high_watermark, log.log_end_offset))
        self.leader_id: NodeId = NO_NODE
        self.leader_epoch = -1
        self.partition_epoch = -1
        self.leader: Leader | None = None
        self.state_changed = False
        self.is_leaving = False
        """Whether the metadata has this replica no longer: it follows until the producers of its time as leader are answered."""
        self.acks: deque[AckWaiter] = deque()
        """The producers that wait for the high watermark, by offset: those of a leader, and of one that was replaced."""
        self.disk_acks: deque[AckWaiter] = deque()
        """The producers with acks=1 that wait for the disk of this replica alone, because the topic asks for it."""
        self.cut_acks: list[AckWaiter] = []
        """Those whose records were cut off this log, and may yet come back from another replica."""
        self.is_agreed = False
        """Of a follower: whether it has all that its leader has, and every in-sync replica follows that. Kept up to date while there are
        `cut_acks`."""
        self.fetches: dict[FetchedPartition, None] = {}
        self.seen_end_offset = log.log_end_offset
        self.seen_high_watermark = self.high_watermark
        self.seen_log_start_offset = log.log_start_offset
        self.led_since_ms = 0
        self.bytes_in = self.bytes_out = self.requests = self.reads = 0
        """Counted by the leader since `traffic` last took them; `reads` are those of the requests that gave consumers records."""
        self.leader_high_watermark = 0
        """Of a follower: the last that the leader has said of its own, which may be beyond this log."""

    def __str__(self) -> str:
        return f"{self.topic}-{self.key.partition}"

    def check_leader_epoch(self, current_leader_epoch: int) -> None:
        """Fences a client or follower that lives in another leader epoch (KIP-320); -1 is no claim."""
        if current_leader_epoch < 0 or current_leader_epoch == self.leader_epoch:
            return
        if current_leader_epoch < self.leader_epoch:
            raise ApiError(ErrorCode.FENCED_LEADER_EPOCH, f"{self} is in leader epoch {self.leader_epoch}")
        raise ApiError(ErrorCode.UNKNOWN_LEADER_EPOCH, f"{self} is only in leader epoch {self.leader_epoch}")

    def require_online(self) -> None:
        """Refuses with KAFKA_STORAGE_ERROR when the log's disk or its content failed.

        A log that was closed for a clean stop has not failed: whoever asks for it is told, with NOT_LEADER_OR_FOLLOWER, where to go.
        """
        if self.log.offline_reason is None:
            return
        if self.log.offline_reason == STOPPING and self.leader is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker is stopping, and does not lead {self}")
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log of {self} is offline: {self.log.offline_reason}")

    def require_leader(self) -> Leader:
        """The leader's state; refuses with NOT_LEADER_OR_FOLLOWER when another broker leads, KAFKA_STORAGE_ERROR when the log is broken."""
        self.require_online()
        leader = self.leader
        if leader is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker does not lead {self}")
        return leader

    @property
    def owes_answers(self) -> bool:
        """Whether producers wait for what became of their records."""
        return bool(self.acks or self.cut_acks or self.disk_acks)

    @property
    def held_end_offset(self) -> int:
        """Up to where (exclusive) this replica says that it has the records.

        With `flush.messages` a record does not count before it is on the disk, or one of the last `flush.messages` - 1 of which that is not
        asked: in Kafka the append that reaches the number returns after the flush.
        """
        log = self.log
        flush_messages = log.config.flush_messages
        if flush_messages == LONG_MAX:
            return log.log_end_offset
        return min(log.log_end_offset, log.recovery_point + flush_messages - 1)

    @property
    def is_held(self) -> bool:
        """Whether this replica may say that it has all of its log."""
        return self.log.config.flush_messages == LONG_MAX or self.held_end_offset == self.log.log_end_offset

    def want_disk(self) -> None:
        """Asks for a flush of what the topic wants on the disk, and may never have been there: the setting is new, or the process is."""
        if not self.is_held and self.log.on_flush_wanted is not None:
            self.log.on_flush_wanted(self.log)

    def log_shortened(self) -> None:
        """Keeps the high watermark inside the log after a truncation, and sets those apart who wait for what is gone."""
        end_offset = self.log.log_end_offset
        self.high_watermark = max(self.log.log_start_offset, min(self.high_watermark, end_offset))
        for acks in (self.acks, self.disk_acks):
            while acks and acks[-1].required_offset > end_offset:
                self.cut_acks.append(acks.pop())


class PendingProduce:
    """A request that waits, and for how many of its partitions."""

    __slots__ = ("done", "remaining", "results", "waiters")

    def __init__(self, results: list[ProducePartitionResult], done: ProduceDone) -> None:
        self.results = results
        self.done = done
        self.waiters: list[AckWaiter] = []
        self.remaining = 0


class AckWaiter:
    """One partition of a pending request: complete when all before `required_offset` is committed, the last of it of `leader_epoch`.

    `request` is None when it is over. `is_numbered`: whether the batch has sequence numbers, by which a second one is recognised.
    """

    __slots__ = ("header", "is_numbered", "leader_epoch", "partition", "request", "required_offset", "result")

    def __init__(
        self, partition: Partition, required_offset: int, result: ProducePartitionResult, request: PendingProduce, *, is_numbered: bool
    ) -> None:
        self.partition = partition
        self.is_numbered = is_numbered
        self.header = b""
        """The header of an idempotent producer's batch. If the batch is truncated, it leaves a gap in the producer's sequence."""
        self.leader_epoch = partition.leader_epoch
        self.required_offset = required_offset
        self.result = result
        self.request: PendingProduce | None = request

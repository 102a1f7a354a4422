"""One replica hosted on this broker: its log, its high watermark and its current role.

Invariants
- `log_start_offset <= high_watermark <= log_end_offset`. The high watermark decreases only when the log is truncated below it.
- `leader` is set while this broker leads the partition. While it follows, `leader` is None and `leader_id` names another broker.
- `leader_epoch` and `partition_epoch` never decrease (D10).
"""

from __future__ import annotations

from collections import deque
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.leader import Leader
from raftkafka.replication.values import ProduceDone
from raftkafka.storage.config import LONG_MAX
from raftkafka.storage.log_manager import STOPPING
from raftkafka.storage.partition_log import PartitionLog

NO_REPLICA = -2
"""The log start offset that a former leader reports after its replica was removed. It fetches only to learn the outcome of its appends. (-1
is taken: it means that the request has no log start offset.)
"""


class Partition:
    """A hosted replica of a partition."""

    __slots__ = (
        "acks",
        "bytes_in",
        "bytes_out",
        "disk_acks",
        "fetches",
        "high_watermark",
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
        self.leader: Leader[Partition] | None = None
        self.state_changed = False
        self.is_leaving = False
        """Whether the replica was removed from the assignment. It keeps following until its waiting produce requests are complete."""
        self.acks: deque[AckWaiter] = deque()
        """The produce requests that wait for the high watermark, in offset order. They keep waiting after the leadership moves."""
        self.disk_acks: deque[AckWaiter] = deque()
        """The acks=1 requests that wait only for the local flush, because the topic sets `flush.messages`."""
        self.fetches: dict[Any, None] = {}
        """The `FetchedPartition` entries of the fetches that watch this replica. The partition only stores them, for `FetchService`."""
        self.seen_end_offset = log.log_end_offset
        self.seen_high_watermark = self.high_watermark
        self.seen_log_start_offset = log.log_start_offset
        self.led_since_ms = 0
        self.bytes_in = self.bytes_out = self.requests = self.reads = 0
        """The leader's counters since `TrafficMeter` last collected them. `reads` counts the requests that returned records
        to consumers.
        """
        self.leader_high_watermark = 0
        """On a follower: the last high watermark that the leader reported. It may be beyond the end of this log."""

    def __str__(self) -> str:
        return f"{self.topic}-{self.key.partition}"

    def check_leader_epoch(self, current_leader_epoch: int) -> None:
        """Fences a client or follower whose leader epoch differs from this replica's (KIP-320). An epoch of -1 skips the check."""
        if current_leader_epoch < 0 or current_leader_epoch == self.leader_epoch:
            return
        if current_leader_epoch < self.leader_epoch:
            raise ApiError(
                ErrorCode.FENCED_LEADER_EPOCH, f"leader epoch {current_leader_epoch} is older than epoch {self.leader_epoch} of {self}"
            )
        raise ApiError(
            ErrorCode.UNKNOWN_LEADER_EPOCH, f"leader epoch {current_leader_epoch} is newer than epoch {self.leader_epoch} of {self}"
        )

    def require_online(self) -> None:
        """Raises KAFKA_STORAGE_ERROR if the log is offline because of a disk failure or corruption.

        A log that was closed for a graceful shutdown has not failed. It raises NOT_LEADER_OR_FOLLOWER, which sends clients to the new
        leader.
        """
        if self.log.offline_reason is None:
            return
        if self.log.offline_reason == STOPPING and self.leader is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker is shutting down and is not the leader of {self}")
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log of {self} is offline: {self.log.offline_reason}")

    def require_leader(self) -> Leader[Partition]:
        """Returns the leader state. Raises NOT_LEADER_OR_FOLLOWER if this broker is not the leader, or KAFKA_STORAGE_ERROR if the log is
        offline.
        """
        self.require_online()
        leader = self.leader
        if leader is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker is not the leader of {self}")
        return leader

    @property
    def has_pending_acks(self) -> bool:
        """Whether any produce request is waiting for the outcome of an append."""
        return bool(self.acks or self.disk_acks)

    @property
    def ack_end_offset(self) -> int:
        """The offset (exclusive) up to which this replica may acknowledge records. Normally it is the log end offset.

        With `flush.messages`, at most `flush.messages` - 1 unflushed records may be acknowledged. This matches Apache Kafka, where the
        append that reaches the limit returns only after the flush.
        """
        log = self.log
        flush_messages = log.config.flush_messages
        if flush_messages == LONG_MAX:
            return log.log_end_offset
        return min(log.log_end_offset, log.recovery_point + flush_messages - 1)

    @property
    def can_ack_whole_log(self) -> bool:
        """Whether this replica may acknowledge its whole log without waiting for a flush."""
        return self.log.config.flush_messages == LONG_MAX or self.ack_end_offset == self.log.log_end_offset

    def request_flush_if_needed(self) -> None:
        """Requests a flush if `flush.messages` requires one. This is needed after a restart or a config change, when no
        append triggers it.
        """
        if not self.can_ack_whole_log and self.log.on_flush_wanted is not None:
            self.log.on_flush_wanted(self.log)

    def clamp_high_watermark(self) -> None:
        """Moves the high watermark into the range of the log, after a truncation or a log restart."""
        self.high_watermark = max(self.log.log_start_offset, min(self.high_watermark, self.log.log_end_offset))


class PendingProduce:
    """A waiting produce request. `remaining` is the number of its partitions that are not yet complete."""

    __slots__ = ("done", "remaining", "results", "waiters")

    def __init__(self, results: list[ProducePartitionResult], done: ProduceDone) -> None:
        self.results = results
        self.done = done
        self.waiters: list[AckWaiter] = []
        self.remaining = 0


class AckWaiter:
    """One partition of a waiting produce request.

    The waiter succeeds when all records below `required_offset` are committed. `request` is None once it is complete. `is_idempotent` says
    whether a retry is safe, because the broker would recognize it as a duplicate.
    """

    __slots__ = ("header", "is_idempotent", "partition", "request", "required_offset", "result")

    def __init__(
        self, partition: Partition, required_offset: int, result: ProducePartitionResult, request: PendingProduce, *, is_idempotent: bool
    ) -> None:
        self.partition = partition
        self.is_idempotent = is_idempotent
        self.header = b""
        """The header of an idempotent producer's batch. If the batch is truncated, it leaves a gap in the producer's sequence."""
        self.required_offset = required_offset
        self.result = result
        self.request: PendingProduce | None = request

"""Lets a coordinator append to and replay the partitions of its internal topic that this broker leads."""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.records import BatchProducer
from raftkafka.replication.replica_manager import ReplicaManager


class ReplicaCoordinatorLog:
    """Implements `CoordinatorLog` on top of the replica manager. The node keeps `topic_id` and `wall_offset_ms` up to date."""

    def __init__(self, replicas: ReplicaManager) -> None:
        self._replicas = replicas
        self.topic_id: TopicId | None = None
        self.wall_offset_ms = 0

    def key(self, partition: int) -> PartitionKey:
        """Returns the key of a partition. Raises NOT_COORDINATOR while the topic does not exist."""
        if self.topic_id is None:
            raise ApiError(ErrorCode.NOT_COORDINATOR, "the coordinator's topic does not exist")
        return PartitionKey(self.topic_id, partition)

    def append(self, partition: int, batch: bytes, now_ms: int, *, has_own_epoch: bool = False) -> int:
        """Appends a batch with the guarantees of acks=all, and returns the new log end offset."""
        result = self._replicas.append_local(
            self.key(partition), batch, wall_ms=now_ms + self.wall_offset_ms, now_ms=now_ms, has_own_epoch=has_own_epoch
        )
        return result.last_offset + 1

    def has_open_transaction(self, partition: int, producer: BatchProducer) -> bool:
        return self._replicas.has_open_transaction(self.key(partition), *producer)

    def start_offset(self, partition: int) -> int:
        return self._replicas.log_start_offset(self.key(partition))

    def end_offset(self, partition: int) -> int:
        replica = self._replicas.partition(self.key(partition))
        return 0 if replica is None else replica.log.log_end_offset

    def high_watermark(self, partition: int) -> int:
        return self._replicas.high_watermark(self.key(partition))

    def read(self, partition: int, start_offset: int, max_bytes: int) -> bytes:
        return self._replicas.read_local(self.key(partition), start_offset, max_bytes)

"""Lets share groups read the partitions that this broker leads."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.broker.requests.auto_topic_creation import is_internal
from raftkafka.replication.offset_queries import LATEST
from raftkafka.replication.partition import Partition
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.share.log import ReadableRange
from raftkafka.storage.index import AbortedTransaction


class ShareLogReader:
    """Implements `share.log.SharedLog` on the replica manager."""

    def __init__(self, replicas: ReplicaManager) -> None:
        self._replicas = replicas

    def _led(self, key: PartitionKey) -> Partition:
        """Returns a partition that this broker leads. Raises `ApiError` if another broker may have taken over."""
        partition = self._replicas.led_partition(key)
        if self._replicas.may_be_replaced(key):
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "this broker is isolated from the controller and may no longer be the leader")
        return partition

    def readable(self, key: PartitionKey, *, reads_committed: bool) -> ReadableRange:
        partition = self._led(key)
        log, high_watermark = partition.log, partition.high_watermark
        return ReadableRange(
            leader_epoch=partition.leader_epoch,
            start_offset=log.log_start_offset,
            end_offset=log.last_stable_offset(high_watermark) if reads_committed else high_watermark,
            log_end_offset=log.log_end_offset,
        )

    def read(self, key: PartitionKey, start_offset: int, *, end_offset: int, max_bytes: int) -> Buffer:
        records = self._replicas.read_led(self._led(key), start_offset, end_offset=end_offset, max_bytes=max_bytes).records
        return records[0] if len(records) == 1 else b"".join(records)

    def aborted(self, key: PartitionKey, start_offset: int, end_offset: int) -> Sequence[AbortedTransaction]:
        return self._led(key).log.aborted_transactions(start_offset, end_offset)

    def offset_at(self, key: PartitionKey, timestamp: int) -> int:
        self._led(key)
        for wanted in (timestamp, LATEST):
            found = self._replicas.list_offsets(key, wanted, isolation_level=0, current_leader_epoch=-1, replica_id=-1)
            if found.offset >= 0:
                return found.offset
        raise ApiError(ErrorCode.OFFSET_NOT_AVAILABLE, "the log end offset is not known yet")

    def watch(self, key: PartitionKey) -> None:
        if not self._is_internal_partition(key):
            self._replicas.watch_high_watermark(key)

    def unwatch(self, key: PartitionKey) -> None:
        if not self._is_internal_partition(key):
            self._replicas.unwatch_high_watermark(key)

    def _is_internal_partition(self, key: PartitionKey) -> bool:
        """Returns whether the partition belongs to an internal topic.

        A coordinator already watches the high watermark of such a partition, so the share log reader does not. New records therefore do
        not wake a waiting share fetch, which reads again only when it times out.
        """
        partition = self._replicas.partition(key)
        return partition is not None and is_internal(partition.topic)

    def sent(self, key: PartitionKey, size_bytes: int) -> None:
        self._replicas.traffic.sent_to_consumer(self._led(key), size_bytes)

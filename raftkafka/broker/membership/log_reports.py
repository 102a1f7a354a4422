"""Selects the logs that this broker describes in its heartbeats, for the controller's unclean recovery (`controller/unclean_recovery.py`).

Invariants
- Every heartbeat that can unfence the broker lists all its incomplete logs, so the controller learns of them before it can elect one.
- A log that is offline because of a disk error is not reported. Its records may be intact, so the election must wait for it.
"""

from __future__ import annotations

from collections.abc import Container, Iterable

from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.metadata.control_messages import LogReport
from raftkafka.metadata.image import MetadataImage
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.storage.log_manager import LogManager


class LogReporter:
    """Tracks the partitions whose election waits for this broker's log."""

    def __init__(self, node_id: NodeId, logs: LogManager, replicas: ReplicaManager) -> None:
        self._node_id = node_id
        self._logs = logs
        self._replicas = replicas
        self._awaited: dict[PartitionKey, None] = {}

    def metadata_changed(self, image: MetadataImage, keys: Iterable[PartitionKey]) -> None:
        """Notes which of these changed partitions wait for a comparison of their logs."""
        for key in keys:
            partition = image.partition(key)
            if partition is not None and partition.awaits_log_comparison and self._node_id in partition.replicas:
                self._awaited[key] = None
            else:
                self._awaited.pop(key, None)

    def topics_deleted(self, topic_ids: Container[TopicId]) -> None:
        """Stops reporting the partitions of deleted topics."""
        self._awaited = {key: None for key in self._awaited if key.topic_id not in topic_ids}

    def reports(self) -> tuple[LogReport, ...]:
        """Returns the reports for the next heartbeat."""
        incomplete = self._logs.verification.incomplete
        if not incomplete and not self._awaited:
            return ()
        return tuple(self._report(key, is_incomplete=key in incomplete) for key in incomplete | self._awaited)

    def _report(self, key: PartitionKey, *, is_incomplete: bool) -> LogReport:
        partition = self._replicas.partition(key)
        if partition is None or (partition.log.offline_reason is not None and not partition.log.is_corrupt):
            return LogReport(topic_id=key.topic_id, partition=key.partition, is_incomplete=is_incomplete)
        log = partition.log
        return LogReport(
            topic_id=key.topic_id,
            partition=key.partition,
            is_incomplete=is_incomplete,
            leader_epoch=partition.leader_epoch,
            is_corrupt=log.is_corrupt,
            start_offset=log.log_start_offset,
            end_offset=log.log_end_offset,
            last_epoch=log.epochs.epoch_at(log.log_end_offset - 1),
        )

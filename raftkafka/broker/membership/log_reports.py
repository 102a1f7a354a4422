"""Selects the logs that this broker describes in its heartbeats, for `controller/unclean_recovery.py` and `damage_control.py`.

Invariants
- Every heartbeat that can unfence the broker lists its incomplete and damaged logs, so the controller knows them before it elects one.
- A log that is offline is not described. Its records may be intact, so the election must wait for it.
"""

from __future__ import annotations

from collections.abc import Container, Iterable

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey, TopicId
from raftkafka.metadata.control_messages import LogReport
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.topics import PartitionRegistration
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
        """Notes which of these changed partitions wait for a comparison of logs, for a higher leader epoch, or for a repair."""
        for key in keys:
            partition = image.partition(key)
            if partition is not None and self._node_id in partition.replicas and self._needs_report(key, partition):
                self._awaited[key] = None
            else:
                self._awaited.pop(key, None)

    def _needs_report(self, key: PartitionKey, partition: PartitionRegistration) -> bool:
        log = self._logs.get(key)
        lags_behind_log = log is not None and partition.lags_behind_log(log.latest_epoch())
        return partition.awaits_log_comparison or lags_behind_log or self._node_id in partition.damaged

    def topics_deleted(self, topic_ids: Container[TopicId]) -> None:
        """Stops reporting the partitions of deleted topics."""
        self._awaited = {key: None for key in self._awaited if key.topic_id not in topic_ids}

    def reports(self) -> tuple[LogReport, ...]:
        """Returns the reports for the next heartbeat."""
        incomplete, damaged = self._logs.verification.incomplete, self._logs.damaged
        if not incomplete and not self._awaited and not damaged:
            return ()
        return tuple(map(self.report, incomplete | self._awaited | dict.fromkeys(damaged)))

    def notable_keys(self) -> list[PartitionKey]:
        """Returns the partitions whose logs an operator must know about: the damaged ones, and those without a leader."""
        return [key for key, partition in self._replicas.hosted.items() if partition.leader_id == NO_NODE or key in self._logs.damaged]

    def report(self, key: PartitionKey) -> LogReport:
        """Describes the log of a partition."""
        is_incomplete = key in self._logs.verification.incomplete
        partition = self._replicas.partition(key)
        if partition is None or partition.log.offline_reason is not None:
            return LogReport(topic_id=key.topic_id, partition=key.partition, is_incomplete=is_incomplete)
        log = partition.log
        return LogReport(
            topic_id=key.topic_id,
            partition=key.partition,
            is_incomplete=is_incomplete,
            leader_epoch=partition.leader_epoch,
            start_offset=log.log_start_offset,
            end_offset=log.log_end_offset,
            last_epoch=log.epochs.epoch_at(log.log_end_offset - 1),
            expected_end_offset=log.damage.expected_end_offset,
            expected_last_epoch=log.damage.expected_last_epoch,
            unreadable_count=sum(hole.end_offset - max(hole.start_offset, log.log_start_offset) for hole in log.damage.holes),
            is_damaged=log.damage.may_be_damaged,
            awaits_consent=partition.refetch is not None and partition.refetch.awaits_consent,
            recent_epochs=tuple(log.epochs.entries_from(partition.high_watermark - 1)),
            is_being_examined=log.damage.needs_examination,
            has_uncommitted_hole=any(hole.end_offset > partition.high_watermark for hole in log.damage.unaccepted_holes),
        )

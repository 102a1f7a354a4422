"""Writes the transaction markers of a WriteTxnMarkers request to the partitions that this broker leads.

A marker in `__consumer_offsets` changes the committed offsets of groups, so the group coordinator appends and applies it in one step.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.broker.services import Services
from raftkafka.coordinator.timers import Instant
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.replication.markers import MarkerEntry
from raftkafka.transaction.values import TRANSACTION_VERSION_2

TIMEOUT_MS = 3_000
"""How long a marker waits for replication before the coordinator gets an error and sends it again."""


def write_markers(
    services: Services, request: WriteTxnMarkersRequest, done: Callable[[WriteTxnMarkersResponse], None], *, instant: Instant
) -> None:
    """Writes all markers, and calls `done` once when each of them is replicated or rejected."""
    response = WriteTxnMarkersResponse()
    entries: list[MarkerEntry] = []
    results: list[WritableTxnMarkerPartitionResult] = []
    in_groups: list[tuple[MarkerEntry, WritableTxnMarkerPartitionResult]] = []
    for marker in request.markers:
        marker_result = WritableTxnMarkerResult(producer_id=marker.producer_id)
        topics = [topic for topic in marker.topics if topic.partition_indexes]
        if topics:  # Apache Kafka leaves markers and topics without partitions out of its response.
            response.markers.append(marker_result)
        for topic in topics:
            topic_result = WritableTxnMarkerTopicResult(name=topic.name)
            marker_result.topics.append(topic_result)
            image = services.image.topics.by_name.get(topic.name)
            for index in topic.partition_indexes:
                result = WritableTxnMarkerPartitionResult(partition_index=index)
                topic_result.partitions.append(result)
                if image is None or index not in image.partitions:
                    result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                    continue
                entry = _entry(marker, PartitionKey(image.topic_id, index))
                if topic.name == OFFSETS_TOPIC:
                    in_groups.append((entry, result))
                else:
                    entries.append(entry)
                    results.append(result)
    outstanding = bool(entries) + len(in_groups)

    def on_written() -> None:
        nonlocal outstanding
        outstanding -= 1
        if outstanding == 0:
            done(response)

    def written(produced: list[ProducePartitionResult]) -> None:
        for result, outcome in zip(results, produced, strict=True):
            result.error_code = outcome.error_code
        on_written()

    if not outstanding:
        done(response)
        return
    if entries:
        services.replicas.write_markers(entries, timeout_ms=TIMEOUT_MS, wall_ms=instant.wall_ms, now_ms=instant.now_ms, done=written)
    for entry, result in in_groups:
        _end_in_group(services, entry, result, on_written, instant)


def _end_in_group(
    services: Services, entry: MarkerEntry, result: WritableTxnMarkerPartitionResult, on_written: Callable[[], None], instant: Instant
) -> None:
    def ended(error: ApiError | None) -> None:
        result.error_code = ErrorCode.NONE if error is None else error.code
        on_written()

    services.groups.end_transaction(
        entry.key.partition,
        producer_id=entry.producer_id,
        producer_epoch=entry.producer_epoch,
        commits=entry.commits,
        coordinator_epoch=entry.coordinator_epoch,
        has_own_epoch=entry.has_own_epoch,
        done=ended,
        now_ms=instant.now_ms,
        wall_ms=instant.wall_ms,
    )


def _entry(marker: WritableTxnMarker, key: PartitionKey) -> MarkerEntry:
    return MarkerEntry(
        key=key,
        producer_id=marker.producer_id,
        producer_epoch=marker.producer_epoch,
        commits=marker.transaction_result,
        coordinator_epoch=marker.coordinator_epoch,
        has_own_epoch=marker.transaction_version >= TRANSACTION_VERSION_2,
    )

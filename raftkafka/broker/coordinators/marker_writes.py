"""Writes the transaction markers of a WriteTxnMarkers request to the partitions that this broker leads.

A marker in `__consumer_offsets` changes the committed offsets of groups, so the group coordinator appends and applies it in one step.

The stamp of a marker is checked in the same step in which the marker is appended, so the leadership cannot change in between.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.base.rules import Rule
from raftkafka.broker.coordinators.marker_stamps import NO_STAMP, check_leadership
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
        for topic_name, entry, result in _accepted_entries(services, marker, marker_result):
            if topic_name == OFFSETS_TOPIC:
                in_groups.append((entry, result))
            else:
                entries.append(entry)
                results.append(result)
        if marker_result.topics:  # Apache Kafka leaves markers and topics without partitions out of its response.
            response.markers.append(marker_result)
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


def _accepted_entries(
    services: Services, marker: WritableTxnMarker, marker_result: WritableTxnMarkerResult
) -> Iterator[tuple[str, MarkerEntry, WritableTxnMarkerPartitionResult]]:
    """Adds a result for each partition to `marker_result`. Yields the partitions to write, and sets the error code of the others."""
    checks_stamp = marker.stamp != NO_STAMP and not services.config.unsafe_skips(Rule.REJECT_LATE_MARKERS)
    marker_code = ErrorCode.NONE
    if checks_stamp:
        try:
            services.marker_positions.admit(marker, services.image)
        except ApiError as error:
            marker_code = error.code
    for topic in marker.topics:
        results = [WritableTxnMarkerPartitionResult(partition_index=index, error_code=marker_code) for index in topic.partition_indexes]
        if results:
            marker_result.topics.append(WritableTxnMarkerTopicResult(name=topic.name, partitions=results))
        if marker_code is not ErrorCode.NONE:
            continue
        for number, result in enumerate(results):
            try:
                key = services.partition_key(topic.name, result.partition_index)
                if checks_stamp:
                    check_leadership(services.replicas.hosted.get(key), topic_id=topic.topic_id, leader_epoch=topic.leader_epochs[number])
            except ApiError as error:
                result.error_code = error.code
            else:
                yield topic.name, _entry(marker, key), result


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

"""`abort` and `forceTerminateTransaction`: end a transaction without its producer.

`abort` bypasses the coordinator and writes an ABORT marker to one partition. It is meant for a transaction that no coordinator knows.
`forceTerminateTransaction` makes the coordinator abort the transaction of a transactional id and fence its producer.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence

import attrs
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import BACKOFF_S, TRANSACTION_COORDINATOR, ClusterClient
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.write_txn_markers import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import response_error
from raftkafka.tools.transactions.queries import on_failure, producers_of

FENCE_TIMEOUT_MS = 30_000
"""The timeout of both commands. As in Apache Kafka's admin client, it also becomes the transaction timeout of a fenced id."""


@attrs.frozen(kw_only=True)
class AbortSpec:
    """Identifies the transaction to abort in a partition, either by its start offset or by the producer id and the epochs."""

    partition: TopicPartition
    start_offset: int | None
    producer_id: int
    producer_epoch: int
    coordinator_epoch: int


def abort_spec(given: argparse.Namespace) -> AbortSpec:
    """Parses the options of `abort`, and rejects an incomplete set."""
    if given.start_offset is None:
        if given.producer_id is None:
            raise ToolError(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with"
                " --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)"
            )
        for name in ("producer_epoch", "coordinator_epoch"):
            if getattr(given, name) is None:
                raise ToolError(f"Missing required argument --{name.replace('_', '-')}")
    return AbortSpec(
        partition=TopicPartition(given.topic, given.partition),
        start_offset=given.start_offset,
        producer_id=given.producer_id or 0,
        producer_epoch=given.producer_epoch or 0,
        coordinator_epoch=given.coordinator_epoch or 0,
    )


async def abort(cluster: ClusterClient, spec: AbortSpec) -> None:
    """Writes the ABORT marker, and prints nothing on success."""
    marker = await _marker(cluster, spec)
    with on_failure(
        f"Failed to abort transaction AbortTransactionSpec(topicPartition={spec.partition}, producerId={marker.producer_id},"
        f" producerEpoch={marker.producer_epoch}, coordinatorEpoch={marker.coordinator_epoch})"
    ):
        await _write(cluster, spec.partition, marker)


async def force_terminate(cluster: ClusterClient, transactional_id: str) -> None:
    """Makes the coordinator abort the open transaction of an id and fence its producer. It prints nothing on success."""
    with on_failure(f"Failed to force terminate transactionalId `{transactional_id}`"):
        if not transactional_id:
            raise response_error(ErrorCode.INVALID_REQUEST, "the transactional id is empty")
        request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=FENCE_TIMEOUT_MS)
        deadline = trio.current_time() + FENCE_TIMEOUT_MS / 1000
        while True:
            response = await cluster.send_to_coordinator(transactional_id, request, key_type=TRANSACTION_COORDINATOR)
            if response.error_code != ErrorCode.CONCURRENT_TRANSACTIONS or trio.current_time() > deadline:
                break
            await trio.sleep(BACKOFF_S)
        if response.error_code != ErrorCode.NONE:
            reason = {
                ErrorCode.CLUSTER_AUTHORIZATION_FAILED: "cluster authorization failure",
                ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED: "transactional ID authorization failure",
            }.get(ErrorCode(response.error_code), "unexpected error")
            raise response_error(
                response.error_code, f"InitProducerId request for transactionalId `{transactional_id}` failed due to {reason}"
            )


async def _marker(cluster: ClusterClient, spec: AbortSpec) -> WritableTxnMarker:
    """Builds the marker. A producer without an earlier marker has coordinator epoch -1, which becomes 0, the lowest valid epoch."""
    producer_id = spec.producer_id
    producer_epoch = spec.producer_epoch
    coordinator_epoch = spec.coordinator_epoch
    if spec.start_offset is not None:
        with on_failure(f"Failed to validate producer state for partition {spec.partition}"):
            producers = (await producers_of(cluster, [spec.partition]))[spec.partition]
        found = next((each for each in producers if 0 <= each.current_txn_start_offset == spec.start_offset), None)
        if found is None:
            raise ToolError(f"Could not find any open transactions starting at offset {spec.start_offset} on partition {spec.partition}")
        producer_id = found.producer_id
        producer_epoch = found.producer_epoch
        coordinator_epoch = found.coordinator_epoch
    return WritableTxnMarker(
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        transaction_result=False,
        topics=[WritableTxnMarkerTopic(name=spec.partition.topic, partition_indexes=[spec.partition.partition])],
        coordinator_epoch=max(0, coordinator_epoch),
    )


async def _write(cluster: ClusterClient, partition: TopicPartition, marker: WritableTxnMarker) -> None:
    deadline = trio.current_time() + FENCE_TIMEOUT_MS / 1000

    def request(_: Sequence[TopicPartition]) -> WriteTxnMarkersRequest:
        return WriteTxnMarkersRequest(markers=[marker])

    while True:
        [(_, response)] = await cluster.send_to_leaders([partition], request)
        code = response.markers[0].topics[0].partitions[0].error_code
        is_retriable = code in (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.REPLICA_NOT_AVAILABLE, ErrorCode.BROKER_NOT_AVAILABLE)
        if not is_retriable or trio.current_time() > deadline:
            break
        await trio.sleep(BACKOFF_S)
    if code != ErrorCode.NONE:
        reason = {
            ErrorCode.CLUSTER_AUTHORIZATION_FAILED: "due to cluster authorization error",
            ErrorCode.INVALID_PRODUCER_EPOCH: "due an invalid producer epoch",
            ErrorCode.TRANSACTION_COORDINATOR_FENCED: (
                f"since the provided coordinator epoch {marker.coordinator_epoch} has been fenced by the active coordinator"
            ),
        }.get(code, f"due to unexpected error: {response_error(code).message}")
        raise response_error(code, f"WriteTxnMarkers request failed {reason}")

"""Produce (0), versions 3 to 13: appends record batches to partitions that this broker leads.

- This is the hot path, so it uses a specialized codec. From version 13, topics are identified by id (KIP-516).
- With acks=0 there is no response. An error closes the connection, so that the client refreshes its metadata.
- With acks=1 the response is sent after the append.
- With acks=-1 the response is sent when the whole ISR has the batch. The batch is rejected if the ISR is smaller than
  `min.insync.replicas`.
- Clients cannot write to internal topics (INVALID_TOPIC_EXCEPTION). As in Kafka, transactional records without a transactional id get
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
- The first batch of a transaction in a partition waits until the coordinator confirms that the partition is in the transaction (KIP-890).
  From version 12, the leader adds the partition to the transaction.
- A producer that exceeds `producer_byte_rate` gets a throttle time (KIP-219).
- From version 10, an error caused by a leader change includes the new leader and its endpoint (KIP-951).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.broker.authorization.records import remove_unauthorized_partitions
from raftkafka.broker.metrics.request_counts import rounded
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.requests.auto_topic_creation import is_internal
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.leader_hints import node_endpoints
from raftkafka.broker.requests.legacy_errors import hide_storage_errors
from raftkafka.broker.services import Services
from raftkafka.metadata.topics import TopicsImage
from raftkafka.protocol.api_keys import PRODUCE_KEY
from raftkafka.protocol.hot_path import NodeEndpoint
from raftkafka.protocol.produce_codec import (
    ProducePartition,
    ProducePartitionResult,
    ProduceRequestData,
    decode_produce_request,
    encode_produce_response,
)
from raftkafka.replication.values import ProduceEntry, ProducerTransaction
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.record_batch import COMPRESSION_MASK, TRANSACTIONAL_FLAG, read_attributes

API_KEY = PRODUCE_KEY
ALLOWED_ACKS = (-1, 0, 1)
ZSTD_VERSION = 7
"""The first version that allows zstd (KIP-110)."""

FIRST_VERSION_WITH_STORAGE_ERROR = 4
FIRST_VERSION_WITH_ENDPOINTS = 10
FIRST_VERSION_WITH_ABORTABLE = 11
FIRST_VERSION_WITH_OWN_EPOCH = 12

ScheduleFlush = Callable[[Connection], None]


def handle_frame(services: Services, context: RequestContext, frame: memoryview, offset: int, schedule_flush: ScheduleFlush) -> None:
    """Handles a Produce request: appends the batches, and responds when its `acks` setting is satisfied."""
    request = decode_produce_request(frame, offset, context.api_version)
    connection = context.connection
    is_transactional = _has_transactional_records(request)
    if not is_transactional:
        request.transactional_id = None  # As in Apache Kafka, other records need neither a valid id nor its ACL.
    unauthorized = [] if services.authorizer is None else remove_unauthorized_partitions(services, context, request)
    problem = _request_error(request, is_transactional=is_transactional)
    if problem is None:
        entries, rejected = _resolve(services.metadata.image.topics, request, context.api_version)
    else:
        entries, rejected = [], [_error_result(partition, problem) for partition in request.partitions]
    if rejected:
        _note_unknown_topics(services, request, rejected)
    if unauthorized:
        rejected += [_error_result(partition, error) for partition, error in unauthorized]
    throttle_ms = context.throttle_ms
    if services.quotas.limits_produce:
        wait_ms = services.quotas.produced(connection.principal, context.client_id, len(frame), context.now_ms)
        if wait_ms:
            services.muted.mute(connection, context.now_ms + wait_ms)
            throttle_ms = max(throttle_ms, wait_ms)
    slot = None if request.acks == 0 else connection.reserve(api_key=API_KEY, now_ms=context.now_ms)

    def done(results: list[ProducePartitionResult]) -> None:
        all_results = [*rejected, *results] if rejected else results
        if slot is None:
            _close_if_rejected(services, connection, all_results)
            return
        try:
            if context.api_version < FIRST_VERSION_WITH_STORAGE_ERROR:
                hide_storage_errors(all_results)
            endpoints: Sequence[NodeEndpoint] = ()
            failed = [result for result in all_results if result.error_code]
            if failed:
                services.count_partition_errors(API_KEY, failed)
                if context.api_version >= FIRST_VERSION_WITH_ENDPOINTS:
                    endpoints = node_endpoints(services, failed, context.listener)
            if throttle_ms:
                services.requests.throttled[API_KEY, rounded(throttle_ms)] += 1
            slot.complete([encode_produce_response(context.api_version, context.correlation_id, all_results, endpoints, throttle_ms)])
        except Exception as error:
            services.failed(connection, error, api=API_KEY, version=context.api_version)
        schedule_flush(connection)

    transaction: ProducerTransaction | None = None
    if request.transactional_id is not None:
        transaction = ProducerTransaction(
            transactional_id=request.transactional_id,
            has_own_epoch=context.api_version >= FIRST_VERSION_WITH_OWN_EPOCH,
            knows_abortable=context.api_version >= FIRST_VERSION_WITH_ABORTABLE,
        )
    services.replicas.produce(
        entries,
        acks=request.acks,
        timeout_ms=request.timeout_ms,
        wall_ms=context.wall_ms,
        now_ms=context.now_ms,
        done=done,
        transaction=transaction,
    )


def _close_if_rejected(services: Services, connection: Connection, results: list[ProducePartitionResult]) -> None:
    """Reports an error to a producer with acks=0, which reads no response."""
    failed = [result for result in results if result.error_code]
    if failed:
        services.count_partition_errors(API_KEY, failed)
        services.close_connection(connection, "a produce request with acks=0 was rejected")


def _note_unknown_topics(services: Services, request: ProduceRequestData, rejected: list[ProducePartitionResult]) -> None:
    """Records the batches that were rejected before they reached the replica manager.

    This broker may learn of a new topic before the producer's next batch arrives, and must not append that batch ahead of the rejected one.
    """
    codes = {(result.topic, result.topic_id, result.partition): result.error_code for result in rejected}
    for partition in request.partitions:
        code = codes.get((partition.topic, partition.topic_id, partition.partition))
        if code is not None and partition.records is not None:
            topic = partition.topic if partition.topic is not None else bytes(partition.topic_id or b"")
            services.replicas.sequence_gaps.rejected(topic, partition.partition, partition.records, ErrorCode(code))


def _request_error(request: ProduceRequestData, *, is_transactional: bool) -> ApiError | None:
    if request.acks not in ALLOWED_ACKS:
        return ApiError(ErrorCode.INVALID_REQUIRED_ACKS, f"acks must be -1, 0 or 1, not {request.acks}")
    if request.transactional_id is None and is_transactional:
        # No coordinator would end this transaction, so it would block read_committed consumers forever.
        return ApiError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "transactional records need a transactional id")
    return None


def _has_transactional_records(request: ProduceRequestData) -> bool:
    for partition in request.partitions:
        if partition.records is not None and read_attributes(partition.records) & TRANSACTIONAL_FLAG:
            return True
    return False


def _resolve(topics: TopicsImage, request: ProduceRequestData, version: int) -> tuple[list[ProduceEntry], list[ProducePartitionResult]]:
    """Resolves the topics of a request. Returns the entries for the replica manager, and error results for the invalid partitions."""
    entries: list[ProduceEntry] = []
    rejected: list[ProducePartitionResult] = []
    by_name, by_id = topics.by_name, topics.by_id
    for partition in request.partitions:
        name = partition.topic
        topic = by_name.get(name) if name is not None else by_id.get(TopicId(partition.topic_id or b""))
        if topic is None:
            code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if name is not None else ErrorCode.UNKNOWN_TOPIC_ID
            rejected.append(_error_result(partition, ApiError(code, "the topic does not exist on this broker")))
        elif is_internal(topic.name):
            # only the coordinator may write the log from which it replays its state
            reason = f"Cannot append to internal topic {topic.name}"
            rejected.append(_error_result(partition, ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)))
        elif partition.records is None:
            rejected.append(_error_result(partition, ApiError(ErrorCode.INVALID_RECORD, "there are no records for this partition")))
        elif version < ZSTD_VERSION and read_attributes(partition.records) & COMPRESSION_MASK == Compression.ZSTD:
            reason = f"Produce requests before version {ZSTD_VERSION} are not allowed to use zstd compression"
            rejected.append(_error_result(partition, ApiError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, reason)))
        else:
            entries.append(ProduceEntry(PartitionKey(topic.topic_id, partition.partition), topic.name, partition.records))
    return entries, rejected


def _error_result(partition: ProducePartition, error: ApiError) -> ProducePartitionResult:
    return ProducePartitionResult(
        topic=partition.topic,
        topic_id=partition.topic_id,
        partition=partition.partition,
        error_code=error.code,
        error_message=error.message,
    )

"""Produce (0), versions 3 to 13: record batches are appended by the leaders of their partitions.

- Read and answered by the hand-made codec: this is the hot path. Version 13 names topics by id (KIP-516).
- acks 0: no response at all; a refusal closes the connection, so that the client looks for the leader again. acks 1: answered after the
  append. acks -1: answered when every member of the ISR has it, refused when the ISR is below `min.insync.replicas`.
- The topics of coordinators take no client's records (INVALID_TOPIC_EXCEPTION), and no topic takes transactional records without a
  transactional id (TRANSACTIONAL_ID_AUTHORIZATION_FAILED, as in Kafka).
- The first batch of a transaction in a partition waits until its coordinator knows of that (KIP-890). From version 12 on the leader adds
  the partition to the transaction.
- Who goes beyond `producer_byte_rate` is told for how long it is not listened to (KIP-219).
- A refusal because of a moved leader names the new one and its address (from version 10, KIP-951).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.broker.authorization.records import take_out_unwritable
from raftkafka.broker.metrics.request_counts import rounded
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.requests.auto_topic_creation import is_internal
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.leader_hints import node_endpoints
from raftkafka.broker.requests.legacy_errors import hide_storage_errors
from raftkafka.broker.services import Services
from raftkafka.metadata.client_quotas import PRODUCER_BYTE_RATE
from raftkafka.metadata.topics import TopicsImage
from raftkafka.protocol.hot_path import NodeEndpoint
from raftkafka.protocol.produce_codec import (
    ProducePartition,
    ProducePartitionResult,
    ProduceRequestData,
    decode_produce_request,
    encode_produce_response,
)
from raftkafka.replication.values import ProduceEntry, ProducerTransaction
from raftkafka.storage.compression import Compression
from raftkafka.storage.record_batch import COMPRESSION_MASK, CRC_START, HEADER_SIZE, TRANSACTIONAL_FLAG

API_KEY = 0
ALLOWED_ACKS = (-1, 0, 1)
ZSTD_VERSION = 7
"""The first version whose clients know zstd (KIP-110)."""

FIRST_VERSION_WITH_STORAGE_ERROR = 4
FIRST_VERSION_WITH_ENDPOINTS = 10
FIRST_VERSION_WITH_ABORTABLE = 11
FIRST_VERSION_WITH_OWN_EPOCH = 12

Touch = Callable[[Connection], None]


def handle_frame(services: Services, context: RequestContext, frame: memoryview, offset: int, touch: Touch) -> None:
    """Appends at once; answers at once or when the replicas have it."""
    request = decode_produce_request(frame, offset, context.api_version)
    connection = context.connection
    request.transactional_id = request.transactional_id or None  # "" is never a valid id, and needs no ACL
    unwritable = [] if services.authorizer is None else take_out_unwritable(services, context, request)
    problem = _problem(request)
    if problem is None:
        entries, refused = _resolve(services.image.topics, request, context.api_version)
    else:
        entries, refused = [], [_refusal(partition, problem) for partition in request.partitions]
    if refused:
        _note_unknown_topics(services, request, refused)
    if unwritable:
        refused += [_refusal(partition, error) for partition, error in unwritable]
    throttle_ms = context.throttle_ms
    if services.quotas.limits_produce:
        wait_ms = services.quotas.produced(context.client_id, len(frame), context.now_ms)
        if wait_ms:
            services.throttle(connection, PRODUCER_BYTE_RATE, context.client_id, until_ms=context.now_ms + wait_ms)
            throttle_ms = max(throttle_ms, wait_ms)
    if request.acks == 0:

        def done_silently(results: list[ProducePartitionResult]) -> None:
            failed = [result for result in (*refused, *results) if result.error_code]
            if failed:
                services.count_partition_errors(API_KEY, failed)
                services.close_connection(connection, "a produce request with acks=0 was refused")

        _produce(services, request, entries, context, done_silently)
        return
    slot = connection.reserve(api_key=API_KEY, now_ms=context.now_ms, changes=True)

    def done(results: list[ProducePartitionResult]) -> None:
        try:
            answered = [*refused, *results] if refused else results
            if context.api_version < FIRST_VERSION_WITH_STORAGE_ERROR:
                hide_storage_errors(answered)
            endpoints: Sequence[NodeEndpoint] = ()
            failed = [result for result in answered if result.error_code]
            if failed:
                services.count_partition_errors(API_KEY, failed)
                if context.api_version >= FIRST_VERSION_WITH_ENDPOINTS:
                    endpoints = node_endpoints(services, failed, context.listener)
            if throttle_ms:
                services.requests.throttled[API_KEY, rounded(throttle_ms)] += 1
            slot.complete([encode_produce_response(context.api_version, context.correlation_id, answered, endpoints, throttle_ms)])
        except Exception as error:
            services.failed(connection, error, api=API_KEY, version=context.api_version)
        touch(connection)

    _produce(services, request, entries, context, done)


def _produce(
    services: Services,
    request: ProduceRequestData,
    entries: list[ProduceEntry],
    context: RequestContext,
    done: Callable[[list[ProducePartitionResult]], None],
) -> None:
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


def _note_unknown_topics(services: Services, request: ProduceRequestData, refused: list[ProducePartitionResult]) -> None:
    """This broker may learn of a new topic before the producer's next batch arrives, and must not append that one first."""
    codes = {(result.topic, result.topic_id, result.partition): result.error_code for result in refused}
    for partition in request.partitions:
        code = codes.get((partition.topic, partition.topic_id, partition.partition))
        if code is not None and partition.records is not None:
            topic = partition.topic if partition.topic is not None else bytes(partition.topic_id or b"")
            services.replicas.sequence_gaps.rejected(topic, partition.partition, partition.records, ErrorCode(code))


def _problem(request: ProduceRequestData) -> ApiError | None:
    if request.acks not in ALLOWED_ACKS:
        return ApiError(ErrorCode.INVALID_REQUIRED_ACKS, f"acks must be -1, 0 or 1, not {request.acks}")
    if request.transactional_id is None and any(_is_transactional(partition.records) for partition in request.partitions):
        return ApiError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "transactional records need a transactional id")
    return None


def _is_transactional(records: Buffer | None) -> bool:
    """Looks only at the attributes' lower byte: a transaction that nobody ends would hold back read_committed consumers for ever (T6)."""
    return records is not None and len(records) >= HEADER_SIZE and records[CRC_START + 1] & TRANSACTIONAL_FLAG != 0


def _is_zstd(records: Buffer) -> bool:
    return len(records) >= HEADER_SIZE and records[CRC_START + 1] & COMPRESSION_MASK == Compression.ZSTD


def _resolve(topics: TopicsImage, request: ProduceRequestData, version: int) -> tuple[list[ProduceEntry], list[ProducePartitionResult]]:
    """The entries for the replica manager, and the results of what it need not be asked for."""
    entries: list[ProduceEntry] = []
    refused: list[ProducePartitionResult] = []
    by_name, by_id = topics.by_name, topics.by_id
    for partition in request.partitions:
        name = partition.topic
        topic = by_name.get(name) if name is not None else by_id.get(TopicId(partition.topic_id or b""))
        if topic is None:
            code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if name is not None else ErrorCode.UNKNOWN_TOPIC_ID
            refused.append(_refusal(partition, ApiError(code, "this broker knows no such topic")))
        elif is_internal(topic.name):
            reason = f"Cannot append to internal topic {topic.name}"  # a coordinator's state is the replay of what it wrote itself
            refused.append(_refusal(partition, ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)))
        elif partition.records is None:
            refused.append(_refusal(partition, ApiError(ErrorCode.INVALID_RECORD, "there are no records for this partition")))
        elif version < ZSTD_VERSION and _is_zstd(partition.records):
            reason = f"Produce requests before version {ZSTD_VERSION} are not allowed to use zstd compression"
            refused.append(_refusal(partition, ApiError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, reason)))
        else:
            entries.append(ProduceEntry(PartitionKey(topic.topic_id, partition.partition), topic.name, partition.records))
    return entries, refused


def _refusal(partition: ProducePartition, error: ApiError) -> ProducePartitionResult:
    return ProducePartitionResult(
        topic=partition.topic,
        topic_id=partition.topic_id,
        partition=partition.partition,
        error_code=error.code,
        error_message=error.message,
    )

"""AddPartitionsToTxn (24), versions 0 to 5: adds partitions to a transaction (KIP-98).

- If a partition does not exist, it gets an error and all others get OPERATION_NOT_ATTEMPTED.
- Producers send versions 0 to 3 before they write to a partition. They cannot add a partition of an internal topic.
- Brokers send versions 4 and 5 (KIP-890). A request holds several transactions. With `verify_only`, the coordinator only checks that the
  partitions are already in the transaction.
- PRODUCER_FENCED is returned as INVALID_PRODUCER_EPOCH before version 2.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.auto_topic_creation import is_internal
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.legacy_errors import hide_fencing
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
)
from raftkafka.transaction.values import TRANSACTION_VERSION_2, Producer

FIRST_BROKER_VERSION = 4
FIRST_VERSION_WITH_FENCED = 2


def handle(services: Services, request: AddPartitionsToTxnRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the transaction coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    if context.api_version >= FIRST_BROKER_VERSION:
        _handle_many(services, request.transactions, context, respond)
        return
    transaction = AddPartitionsToTxnTransaction(
        transactional_id=request.v3_and_below_transactional_id,
        producer_id=request.v3_and_below_producer_id,
        producer_epoch=request.v3_and_below_producer_epoch,
        topics=request.v3_and_below_topics,
    )
    _handle_one(services, transaction, context, lambda topics: respond(AddPartitionsToTxnResponse(results_by_topic_v3_and_below=topics)))


def _handle_many(
    services: Services, transactions: Sequence[AddPartitionsToTxnTransaction], context: RequestContext, respond: Respond
) -> None:
    """Handles the request of a partition leader or a group coordinator.

    Late or repeated copy: A verification changes nothing. A broker adds partitions only for transaction version 2, where the end of a
    transaction bumps the producer epoch, so a copy cannot reopen it or join the next one. Within its own transaction a copy adds a
    partition once, which at most costs a marker. A late response admits no batch if a marker was written or the leader epoch has changed
    since the request (`replication.transactional_produce`).
    """
    results: dict[int, AddPartitionsToTxnResult] = {}

    def send_response(index: int, topics: list[AddPartitionsToTxnTopicResult]) -> None:
        results[index] = AddPartitionsToTxnResult(transactional_id=transactions[index].transactional_id, topic_results=topics)
        if len(results) == len(transactions):
            respond(AddPartitionsToTxnResponse(results_by_transaction=[results[each] for each in range(len(transactions))]))

    if not transactions:
        respond(AddPartitionsToTxnResponse())
    for index, transaction in enumerate(transactions):
        _handle_one(services, transaction, context, partial(send_response, index))


def _handle_one(
    services: Services,
    transaction: AddPartitionsToTxnTransaction,
    context: RequestContext,
    send_response: Callable[[list[AddPartitionsToTxnTopicResult]], None],
) -> None:
    producer = Producer(transaction.producer_id, transaction.producer_epoch)
    partitions = [TopicPartition(topic.name, index) for topic in transaction.topics for index in topic.partitions]
    is_from_broker = context.api_version >= FIRST_BROKER_VERSION
    rejected = {each: code for each in partitions if (code := _partition_error(services, each, is_from_broker=is_from_broker))}
    if rejected:
        send_response(_results(dict.fromkeys(partitions, ErrorCode.OPERATION_NOT_ATTEMPTED) | rejected))
        return
    if transaction.verify_only:
        services.transactions.verify_partitions(
            transaction.transactional_id,
            producer,
            partitions,
            done=lambda codes: send_response(_results(codes)),
            now_ms=context.now_ms,
            wall_ms=context.wall_ms,
        )
        return
    knows_fenced = context.api_version >= FIRST_VERSION_WITH_FENCED
    services.transactions.add_partitions(
        transaction.transactional_id,
        producer,
        partitions,
        client_version=TRANSACTION_VERSION_2 if is_from_broker else 0,
        done=lambda code: send_response(_same_results(transaction.topics, hide_fencing(code, knows_fenced=knows_fenced))),
        now_ms=context.now_ms,
        wall_ms=context.wall_ms,
    )


def error_response(request: AddPartitionsToTxnRequest, error: ApiError, version: int) -> AddPartitionsToTxnResponse:
    """Builds a response with this error for every partition."""
    if version >= FIRST_BROKER_VERSION:
        return AddPartitionsToTxnResponse(error_code=error.code)
    return AddPartitionsToTxnResponse(results_by_topic_v3_and_below=_same_results(request.v3_and_below_topics, error.code))


def _partition_error(services: Services, place: TopicPartition, *, is_from_broker: bool) -> ErrorCode | None:
    if is_internal(place.topic) and not is_from_broker:
        return ErrorCode.TOPIC_AUTHORIZATION_FAILED  # a marker would be written there without the knowledge of the topic's coordinator
    topic = services.image.topics.by_name.get(place.topic)
    return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if topic is None or place.partition not in topic.partitions else None


def _same_results(topics: Iterable[AddPartitionsToTxnTopic], code: ErrorCode) -> list[AddPartitionsToTxnTopicResult]:
    """Repeats the topics of a request, including those without partitions, with one code for all partitions."""
    result = partial(AddPartitionsToTxnPartitionResult, partition_error_code=code)
    return [
        AddPartitionsToTxnTopicResult(name=topic.name, results_by_partition=[result(partition_index=index) for index in topic.partitions])
        for topic in topics
    ]


def _results(codes: Mapping[TopicPartition, ErrorCode]) -> list[AddPartitionsToTxnTopicResult]:
    topics: dict[str, AddPartitionsToTxnTopicResult] = {}
    for partition, code in codes.items():
        topic = topics.setdefault(partition.topic, AddPartitionsToTxnTopicResult(name=partition.topic))
        topic.results_by_partition.append(AddPartitionsToTxnPartitionResult(partition_index=partition.partition, partition_error_code=code))
    return list(topics.values())

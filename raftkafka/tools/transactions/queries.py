"""Queries transaction coordinators for transactions, and replicas for producer state."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Mapping, Sequence

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import TopicPartition, partitions_by_topic
from raftkafka.client.cluster import TRANSACTION_COORDINATOR, ClusterClient, PartitionsUnavailable
from raftkafka.client.connection import RequestFailed
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, TransactionState
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest
from raftkafka.protocol.messages.list_transactions import TransactionState as Listing
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import JavaError, as_java_error, response_error
from raftkafka.tools.java.order import in_hash_map_order, integer_hash


@contextlib.contextmanager
def on_failure(what: str) -> Iterator[None]:
    """Converts a request failure to a `ToolError` in Apache Kafka's format: the attempted operation, then the reason."""
    try:
        yield
    except (JavaError, PeerError, RequestFailed) as error:
        known = as_java_error(error)
        reason = str(error) if known is None else known.message
        raise ToolError(f"{what}: {reason}. Enable debug logging for additional detail.") from None


async def list_by_coordinator(
    cluster: ClusterClient, *, duration_ms: int = -1, transactional_id_pattern: str | None = None, producer_ids: Collection[int] = ()
) -> dict[int, list[Listing]]:
    """Returns the transactions that match all filters, by coordinator id."""
    needed = 2 if transactional_id_pattern else 1 if duration_ms >= 0 else 0
    request = ListTransactionsRequest(
        duration_filter=duration_ms, transactional_id_pattern=transactional_id_pattern, producer_id_filters=sorted(producer_ids)
    )
    found = {}
    for broker_id in in_hash_map_order([broker.node_id for broker in await cluster.brokers()], integer_hash):
        if cluster.versions().get(ApiKey.LIST_TRANSACTIONS, (0, needed))[1] < needed:
            raise response_error(
                ErrorCode.UNSUPPORTED_VERSION, f"This filter needs ListTransactions version {needed}, which the brokers do not support"
            )
        response = await cluster.send_when_loaded(request, broker_id)
        if response.error_code != ErrorCode.NONE:
            reason = "failed with an unexpected exception"
            if response.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION:
                reason = f"failed: {transactional_id_pattern} is not a valid regular expression"
            raise response_error(response.error_code, f"ListTransactions request sent to broker {broker_id} {reason}")
        found[broker_id] = response.transaction_states
    return found


async def transaction_state_of(cluster: ClusterClient, transactional_id: str) -> tuple[int, TransactionState]:
    """Returns the coordinator id and the state of a transactional id."""
    if not transactional_id:
        raise response_error(ErrorCode.INVALID_REQUEST, "the transactional id is empty")
    response = await cluster.send_to_coordinator(
        transactional_id, DescribeTransactionsRequest(transactional_ids=[transactional_id]), key_type=TRANSACTION_COORDINATOR
    )
    state: TransactionState = response.transaction_states[0]
    if state.error_code != ErrorCode.NONE:
        reason = {
            ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: "because the ID could not be found",
            ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED: "due to authorization failure",
        }.get(ErrorCode(state.error_code), "due to unexpected error")
        raise response_error(state.error_code, f"DescribeTransactions request for transactionalId `{transactional_id}` failed {reason}")
    return await cluster.coordinator_id(transactional_id, TRANSACTION_COORDINATOR), state


async def producers_of(
    cluster: ClusterClient, partitions: Sequence[TopicPartition], broker_id: int | None = None
) -> dict[TopicPartition, list[ProducerState]]:
    """Returns the active producers of partitions, according to their leaders or to the replicas on `broker_id`."""
    if broker_id is not None:
        if all(broker.node_id != broker_id for broker in await cluster.brokers()):
            raise response_error(ErrorCode.BROKER_NOT_AVAILABLE, f"there is no live broker {broker_id}")
        return _states(await cluster.send(_producers_request(partitions), broker_id), broker_id)
    try:
        responses = await cluster.send_to_leaders(partitions, _producers_request)
    except PartitionsUnavailable as error:
        partition, code = next(iter(error.partitions.items()))
        if code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise response_error(code, f"{partition} does not exist") from None
        raise
    return {partition: states for _, response in responses for partition, states in _states(response, None).items()}


def _producers_request(partitions: Sequence[TopicPartition]) -> DescribeProducersRequest:
    by_topic = partitions_by_topic(partitions)
    return DescribeProducersRequest(topics=[TopicRequest(name=name, partition_indexes=indexes) for name, indexes in by_topic.items()])


def _states(response: DescribeProducersResponse, broker_id: int | None) -> dict[TopicPartition, list[ProducerState]]:
    found = {}
    for topic in response.topics:
        for each in topic.partitions:
            partition = TopicPartition(topic.name, each.partition_index)
            if each.error_code != ErrorCode.NONE:
                raise response_error(each.error_code, _reason(partition, each.error_code, broker_id))
            found[partition] = each.active_producers
    return found


def _reason(partition: TopicPartition, code: int, broker_id: int | None) -> str:
    reasons: Mapping[int, str] = {
        ErrorCode.TOPIC_AUTHORIZATION_FAILED: f"due to authorization failure on topic `{partition.topic}`",
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: "since it does not exist",
    }
    if broker_id is not None and code == ErrorCode.NOT_LEADER_OR_FOLLOWER:
        return f"Failed to describe active producers for partition {partition} on brokerId {broker_id}"
    return f"Failed to describe active producers for partition {partition} {reasons.get(code, 'due to unexpected error')}"

"""Late and repeated AddPartitionsToTxn requests of brokers, and their responses."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from raftkafka.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tests.broker.one_node import OneNode
from tests.late_requests.coverage import covers
from tests.replication.test_transactional_produce import Producer, codes


class Coordinator:
    """A transaction coordinator with one producer that uses transaction version 2."""

    def __init__(self) -> None:
        self.node = OneNode(transaction_state_log_num_partitions="1")
        self.node.create_topic("t", partitions=2)
        self.node.request(FindCoordinatorRequest(key_type=1, coordinator_keys=["tx"]), FindCoordinatorResponse, version=4)
        self.node.run(100)
        request = InitProducerIdRequest(transactional_id="tx", transaction_timeout_ms=60_000)
        response = self.node.request(request, InitProducerIdResponse, version=5)
        self.producer_id, self.epoch = response.producer_id, response.producer_epoch

    def add(self, partition: int, *, epoch: int, verify_only: bool = False) -> int:
        transaction = AddPartitionsToTxnTransaction(
            transactional_id="tx",
            producer_id=self.producer_id,
            producer_epoch=epoch,
            verify_only=verify_only,
            topics=[AddPartitionsToTxnTopic(name="t", partitions=[partition])],
        )
        response = self.node.request(AddPartitionsToTxnRequest(transactions=[transaction]), AddPartitionsToTxnResponse, version=5)
        return response.results_by_transaction[0].topic_results[0].results_by_partition[0].partition_error_code

    def commit(self) -> None:
        request = EndTxnRequest(transactional_id="tx", producer_id=self.producer_id, producer_epoch=self.epoch, committed=True)
        self.epoch = self.node.request(request, EndTxnResponse, version=5).producer_epoch
        self.node.run(100)

    def describe(self) -> tuple[str, list[int]]:
        request = DescribeTransactionsRequest(transactional_ids=["tx"])
        (state,) = self.node.request(request, DescribeTransactionsResponse, version=0).transaction_states
        return state.transaction_state, [partition for topic in state.topics for partition in topic.partitions]


@covers(ApiKey.ADD_PARTITIONS_TO_TXN)
@pytest.mark.parametrize("is_reloaded", [False, True], ids=["same coordinator", "coordinator returned"])
def test_late_addition_neither_reopens_its_transaction_nor_joins_the_next(*, is_reloaded: bool) -> None:
    coordinator = Coordinator()
    first_epoch = coordinator.epoch
    assert [coordinator.add(0, epoch=first_epoch) for _ in range(2)] == [ErrorCode.NONE] * 2
    assert coordinator.describe() == ("Ongoing", [0])
    coordinator.commit()
    if is_reloaded:
        coordinator.node.restart()
        coordinator.node.run(2_000)

    assert coordinator.add(0, epoch=first_epoch) == ErrorCode.PRODUCER_FENCED
    assert coordinator.describe() == ("CompleteCommit", [])
    coordinator.add(1, epoch=coordinator.epoch)
    assert coordinator.add(0, epoch=first_epoch) == ErrorCode.PRODUCER_FENCED
    assert coordinator.describe() == ("Ongoing", [1])


@covers(ApiKey.ADD_PARTITIONS_TO_TXN)
def test_verification_starts_no_transaction() -> None:
    coordinator = Coordinator()
    assert coordinator.add(0, epoch=coordinator.epoch, verify_only=True) == ErrorCode.TRANSACTION_ABORTABLE
    assert coordinator.describe() == ("Empty", [])


@covers(ApiKey.ADD_PARTITIONS_TO_TXN)
def test_response_from_before_a_marker_admits_no_batch() -> None:
    producer = Producer(has_own_epoch=False)
    response = producer.send(0)
    producer.end(epoch=0)
    producer.respond()
    assert codes(response) == [ErrorCode.INVALID_TXN_STATE]


@covers(ApiKey.ADD_PARTITIONS_TO_TXN)
def test_response_from_before_the_leader_returned_admits_no_batch() -> None:
    """The other leader may have written the transaction's marker."""
    producer = Producer(has_own_epoch=False, isr=(1, 2))
    response = producer.send(0)
    producer.world.elect(2)
    producer.world.elect(1)
    producer.respond()
    assert codes(response) == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    assert producer.stable_end == (0, 0)

"""Transactions on a complete node, request by request, with both versions of the transaction protocol."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from raftkafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from raftkafka.protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse, TopicRequest
from raftkafka.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from raftkafka.storage.record_batch import Record, build_batch
from raftkafka.transaction.values import Producer
from tests.broker.one_node import START_MS, OneNode


class Client:
    """A transactional producer that writes to one partition."""

    def __init__(self, *, has_own_epoch: bool, segment_bytes: int = 1 << 20, **properties: str) -> None:
        self.cluster = OneNode(**properties)
        self.cluster.create_topic("orders", internal_segment_bytes=str(segment_bytes))
        self.has_own_epoch = has_own_epoch
        self.cluster.request(FindCoordinatorRequest(key_type=1, coordinator_keys=["t"]), FindCoordinatorResponse, version=4)
        self.producer = self.init()

    def init(self) -> Producer:
        request = InitProducerIdRequest(transactional_id="t", transaction_timeout_ms=60_000)
        response = self.cluster.request(request, InitProducerIdResponse, version=4)
        assert response.error_code == 0
        return Producer(response.producer_id, response.producer_epoch)

    def add(self, topic: str = "orders") -> int:
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id="t",
            v3_and_below_producer_id=self.producer.producer_id,
            v3_and_below_producer_epoch=self.producer.epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[0])],
        )
        response = self.cluster.request(request, AddPartitionsToTxnResponse, version=3)
        return response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code

    def send(self, sequence: int = 0, value: bytes = b"v") -> int:
        batch = build_batch(
            [Record(0, START_MS, None, value)],
            producer_id=self.producer.producer_id,
            producer_epoch=self.producer.epoch,
            base_sequence=sequence,
            is_transactional=True,
        )
        topic = TopicProduceData(name="orders", partition_data=[PartitionProduceData(index=0, records=batch)])
        request = ProduceRequest(transactional_id="t", acks=-1, timeout_ms=1_000, topic_data=[topic])
        response = self.cluster.request(request, ProduceResponse, version=12 if self.has_own_epoch else 11)
        return response.responses[0].partition_responses[0].error_code

    def end(self, *, commits: bool = True) -> int:
        request = EndTxnRequest(
            transactional_id="t", producer_id=self.producer.producer_id, producer_epoch=self.producer.epoch, committed=commits
        )
        response = self.cluster.request(request, EndTxnResponse, version=5 if self.has_own_epoch else 3)
        if self.has_own_epoch and response.error_code == 0:
            self.producer = Producer(response.producer_id, response.producer_epoch)
        return response.error_code

    @property
    def stable(self) -> tuple[int, int]:
        """The last stable offset and the high watermark."""
        (partition,) = [each for each in self.cluster.node.components.replicas.hosted.values() if each.topic == "orders"]
        return partition.log.last_stable_offset(partition.high_watermark), partition.high_watermark


@pytest.mark.parametrize("has_own_epoch", [True, False])
@pytest.mark.slow
def test_back_to_back_transactions_get_no_errors(has_own_epoch: bool) -> None:
    """Apache Kafka returns CONCURRENT_TRANSACTIONS for most transactions that begin this quickly (KAFKA-5482)."""
    client = Client(has_own_epoch=has_own_epoch)
    for number in range(1_000):
        if not has_own_epoch:
            assert client.add() == 0
        assert client.send(0 if has_own_epoch else number) == 0
        assert client.end(commits=number % 3 != 0) == 0
    client.cluster.run(100)
    assert client.stable == (2_000, 2_000)


def test_unknown_partition_is_not_added_for_a_leader() -> None:
    """The coordinator's metadata may lag behind the leader's. It would take the partition for deleted, and send it no marker."""
    client = Client(has_own_epoch=True)
    topics = [AddPartitionsToTxnTopic(name="orders", partitions=[0, 1])]
    transaction = AddPartitionsToTxnTransaction(transactional_id="t", producer_id=client.producer.producer_id, topics=topics)
    response = client.cluster.request(AddPartitionsToTxnRequest(transactions=[transaction]), AddPartitionsToTxnResponse, version=5)
    codes = [each.partition_error_code for each in response.results_by_transaction[0].topic_results[0].results_by_partition]
    assert codes == [ErrorCode.OPERATION_NOT_ATTEMPTED, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    assert client.end() == ErrorCode.INVALID_TXN_STATE, "no transaction has begun"


def test_old_protocol_requires_add_partitions_before_produce() -> None:
    client = Client(has_own_epoch=False)
    assert client.send() == ErrorCode.TRANSACTION_ABORTABLE
    assert client.add() == 0
    assert client.send() == 0
    assert client.stable == (0, 1)


def test_new_producer_fences_the_previous_one() -> None:
    client = Client(has_own_epoch=True)
    assert client.send() == 0
    successor = client.init()
    assert successor == Producer(client.producer.producer_id, client.producer.epoch + 2)
    assert client.stable == (2, 2)
    assert client.send(1) == ErrorCode.INVALID_PRODUCER_EPOCH
    assert client.end() == ErrorCode.PRODUCER_FENCED


def test_open_transaction_can_be_committed_after_a_restart() -> None:
    client = Client(has_own_epoch=True)
    assert client.send() == 0
    client.cluster.restart()
    client.cluster.run(5_000)
    assert client.end() == 0
    client.cluster.run(100)
    assert client.stable == (2, 2)


def test_add_offsets_creates_the_offsets_topic() -> None:
    client = Client(has_own_epoch=False)
    request = AddOffsetsToTxnRequest(
        transactional_id="t", producer_id=client.producer.producer_id, producer_epoch=client.producer.epoch, group_id="g"
    )
    assert client.cluster.request(request, AddOffsetsToTxnResponse, version=3).error_code == 0


def test_kip_664_open_transaction_can_be_described_and_aborted_manually() -> None:
    client = Client(has_own_epoch=True)
    client.send()
    request = DescribeProducersRequest(topics=[TopicRequest(name="orders", partition_indexes=[0])])
    response = client.cluster.request(request, DescribeProducersResponse, version=0)
    (found,) = response.topics[0].partitions[0].active_producers
    assert (found.producer_id, found.current_txn_start_offset) == (client.producer.producer_id, 0)
    marker = WritableTxnMarker(
        producer_id=found.producer_id,
        producer_epoch=found.producer_epoch,
        coordinator_epoch=max(found.coordinator_epoch, 0),
        topics=[
            WritableTxnMarkerTopic(name="orders", partition_indexes=[0]),
            WritableTxnMarkerTopic(name="nothing", partition_indexes=[0]),
        ],
    )
    written = client.cluster.request(WriteTxnMarkersRequest(markers=[marker]), WriteTxnMarkersResponse, version=1)
    codes = [partition.error_code for topic in written.markers[0].topics for partition in topic.partitions]
    assert codes == [0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    assert client.stable == (2, 2)


def test_clients_cannot_add_an_internal_topic_to_a_transaction() -> None:
    assert Client(has_own_epoch=False).add("__transaction_state") == ErrorCode.TOPIC_AUTHORIZATION_FAILED


def test_marker_is_retried_after_an_unexpected_error(monkeypatch: pytest.MonkeyPatch) -> None:
    client = Client(has_own_epoch=True)
    assert client.send() == 0
    monkeypatch.setattr("raftkafka.storage.producers.ProducerStates.check_marker", lambda *_, **__: 1 / 0)
    assert client.end() == 0
    assert client.stable == (0, 1)
    monkeypatch.undo()
    client.cluster.run(1_000)
    assert client.stable == (2, 2)


def test_batch_can_be_retried_after_an_unexpected_error_in_verification(monkeypatch: pytest.MonkeyPatch) -> None:
    client = Client(has_own_epoch=True)
    monkeypatch.setattr("raftkafka.replication.transactional_produce.TransactionalProduce._apply_verification", lambda *_: 1 / 0)
    with pytest.raises(AssertionError):  # there is no response
        client.send()
    monkeypatch.undo()
    assert client.send() == 0

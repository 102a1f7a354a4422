"""Tests common uses of transactions: a copy loop that resumes after a crash, and a commit that another process completes."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable

import pytest
import trio
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import TRANSACTION_COORDINATOR, ClusterClient, open_cluster
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTopic
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.storage.record_batch import Record, build_batch
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.essential]

Names = Callable[[str], str]
VALUES = 3_000


def create(cluster: RealCluster, *topics: str, partitions: int = 2) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for made in admin.create_topics([NewTopic(topic, partitions, 3) for topic in topics]).values():
        made.result(TIMEOUT_S)


def committed_values(cluster: RealCluster, topic: str, *, count: int, partitions: int = 2) -> list[bytes]:
    """Returns all committed values. Waits for at least `count` values, then reads for one more second."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader", "isolation.level": "read_committed"})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
    found: list[bytes] = []

    def read(duration_s: float) -> int:
        found.extend(message.value() or b"" for message in consumer.consume(10_000, duration_s) if message.error() is None)
        return len(found)

    try:
        wait_until(lambda: read(0.2) >= count, what=f"{count} committed values of {topic}")
        read(1.0)
        return found
    finally:
        consumer.close()


@pytest.mark.slow
def test_repeatedly_killed_copy_loop_copies_each_value_once(shared_cluster: RealCluster, fresh_name: Names) -> None:
    source, target = fresh_name("source"), fresh_name("target")
    create(shared_cluster, source, target)
    producer = Producer({"bootstrap.servers": shared_cluster.bootstrap})
    for number in range(VALUES):
        producer.produce(source, b"%d" % number, partition=number % 2)
    assert producer.flush(TIMEOUT_S) == 0
    command = [sys.executable, "-m", "tests.cluster.copy_loop", shared_cluster.bootstrap, source, target]
    for transactions in (1, 10, 30):
        with subprocess.Popen(command, stdout=subprocess.PIPE) as copying:
            assert all(copying.stdout.readline() for _ in range(transactions))  # The last of them is open or is being committed.
            copying.kill()
    with subprocess.Popen(command) as copying:
        try:
            values = committed_values(shared_cluster, target, count=VALUES)
        finally:
            copying.kill()
    assert sorted(map(int, values)) == list(range(VALUES))


@pytest.mark.parametrize("version", [4, 5])
def test_commit_from_a_checkpoint_is_idempotent(shared_cluster: RealCluster, fresh_name: Names, version: int) -> None:
    """Mimics Flink's recovery: another process commits with the old producer id and epoch, without InitProducerId (KIP-98, KIP-890)."""
    topic, transactional_id = fresh_name("checkpointed"), fresh_name("flink")
    create(shared_cluster, topic)

    async def begin() -> InitProducerIdResponse:
        async with open_cluster(shared_cluster.bootstrap) as cluster:
            request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=60_000)
            producer: InitProducerIdResponse = await cluster.send_to_coordinator(
                transactional_id, request, key_type=TRANSACTION_COORDINATOR
            )
            assert producer.error_code == ErrorCode.NONE
            await write(cluster, producer)
            return producer

    async def write(cluster: ClusterClient, producer: InitProducerIdResponse) -> None:
        adding = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=transactional_id,
            v3_and_below_producer_id=producer.producer_id,
            v3_and_below_producer_epoch=producer.producer_epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[0])],
        )
        await cluster.send_to_coordinator(transactional_id, adding, key_type=TRANSACTION_COORDINATOR, max_version=3)
        batch = build_batch(
            [Record(0, time.time_ns() // 1_000_000, None, b"checkpointed")],
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            base_sequence=0,
            is_transactional=True,
        )
        data = [TopicProduceData(name=topic, partition_data=[PartitionProduceData(index=0, records=batch)])]
        request = ProduceRequest(transactional_id=transactional_id, acks=-1, timeout_ms=10_000, topic_data=data)
        leader = (await cluster.metadata([topic])).topics[0].partitions[0].leader_id
        produced = await cluster.send(request, leader, max_version=11)
        assert produced.responses[0].partition_responses[0].error_code == ErrorCode.NONE

    async def end(producer: InitProducerIdResponse, *, committed: bool) -> int:
        async with open_cluster(shared_cluster.bootstrap) as cluster:
            request = EndTxnRequest(
                transactional_id=transactional_id,
                producer_id=producer.producer_id,
                producer_epoch=producer.producer_epoch,
                committed=committed,
            )
            answer = await cluster.send_to_coordinator(transactional_id, request, key_type=TRANSACTION_COORDINATOR, max_version=version)
            return int(answer.error_code)

    producer = trio.run(begin)
    for _ in range(2):
        assert trio.run(lambda: end(producer, committed=True)) == ErrorCode.NONE
    assert trio.run(lambda: end(producer, committed=False)) == ErrorCode.INVALID_TXN_STATE
    assert committed_values(shared_cluster, topic, count=1) == [b"checkpointed"]

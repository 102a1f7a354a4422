"""Creates committed, open and hanging transactions on any cluster, for the tests of kafka-transactions."""

from __future__ import annotations

import time

import trio
from confluent_kafka import Producer

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient, open_cluster
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.storage.record_batch import Record, build_batch

LAST_PRODUCE_BEFORE_TV2 = 11
OPEN_ID, DONE_ID = "open-one", "done-one"


def transactional_producer(bootstrap: str, transactional_id: str) -> Producer:
    """Returns a producer whose transactions are initialized."""
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": transactional_id, "log_level": 0})
    producer.init_transactions(TIMEOUT_S)
    return producer


def begin(producer: Producer, topic: str, partitions: int) -> None:
    """Writes a record to each partition in a transaction that stays open."""
    producer.begin_transaction()
    for partition in range(partitions):
        producer.produce(topic, b"in a transaction", partition=partition)
    assert producer.flush(TIMEOUT_S) == 0


async def new_producer_id(cluster: ClusterClient) -> int:
    """Returns a producer id without a transactional id. It retries, because a broker that has just started has no ids yet."""
    with trio.fail_after(TIMEOUT_S):
        while True:
            response = await cluster.send(InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=-1))
            if response.error_code == 0:
                return int(response.producer_id)
            await trio.sleep(0.1)


def leave_hanging(bootstrap: str, topic: str) -> int:
    """Writes a transactional batch to partition 0 without informing a coordinator, and returns the producer id.

    Brokers accept the batch only while `transaction.partition.verification.enable` is false, which was the behaviour before Kafka 3.6.
    """

    async def write() -> int:
        async with open_cluster(bootstrap) as cluster:
            producer_id = await new_producer_id(cluster)
            record = Record(0, time.time_ns() // 1_000_000, None, b"a hanging transaction")
            batch = build_batch([record], producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True)
            partition = PartitionProduceData(index=0, records=batch)
            request = ProduceRequest(
                transactional_id="unknown-to-coordinators",
                acks=-1,
                timeout_ms=10_000,
                topic_data=[TopicProduceData(name=topic, partition_data=[partition])],
            )
            leader_id = next(
                partition.leader_id
                for partition in (await cluster.metadata([topic])).topics[0].partitions
                if partition.partition_index == 0
            )
            code = ErrorCode.NOT_ENOUGH_REPLICAS
            with trio.fail_after(TIMEOUT_S):
                while code == ErrorCode.NOT_ENOUGH_REPLICAS:  # On a busy host a follower may join the ISR late.
                    response = await cluster.send(request, leader_id, max_version=LAST_PRODUCE_BEFORE_TV2)
                    code = response.responses[0].partition_responses[0].error_code
            assert code == ErrorCode.NONE, f"{TopicPartition(topic, 0)} rejected the batch: {code}"
            return producer_id

    return trio.run(write)

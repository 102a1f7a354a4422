"""Measures transaction throughput, and the latency from a commit to a read_committed consumer.

The clients are librdkafka and Apache Kafka's Java client, which use different versions of the transaction protocol
(docs/reference/transactions.md).

Each transaction writes ten records to three partitions. Latency is timed from the commit request. All records are acknowledged by then, so
it covers only the end of the transaction: the coordinator's decision and the transaction markers.
"""

from __future__ import annotations

import contextlib
import statistics
import subprocess
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition

from raftkafka.cluster.apache_kafka import source_command
from raftkafka.cluster.bench.measures import new_topic, repeated
from raftkafka.cluster.nodes import Nodes

PARTITIONS = 3
RECORDS = 10
WARM_UP = 50
_TIMEOUT_S = 30


def transactions_per_second(system: Nodes, *, seconds: float) -> float:
    """Returns the rate of sequential transactions of one producer."""
    topic = new_topic(system, partitions=PARTITIONS)
    producer = _producer(system, topic)
    for _ in range(WARM_UP):
        _write(producer, topic)
        producer.commit_transaction(_TIMEOUT_S)
    count, begin = 0, time.monotonic()
    while time.monotonic() - begin < seconds:
        _write(producer, topic)
        producer.commit_transaction(_TIMEOUT_S)
        count += 1
    return count / (time.monotonic() - begin)


def commit_to_reader_ms(system: Nodes, *, count: int) -> float:
    """Returns the median time from a commit request until a waiting read_committed consumer gets the first record."""
    topic = new_topic(system, partitions=PARTITIONS)
    producer = _producer(system, topic)
    reader = Consumer({**system.client, "group.id": topic, "isolation.level": "read_committed", "log_level": 0})
    reader.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
    arrived: dict[int, float] = {}

    def read() -> None:
        message = reader.poll(0.1)
        if message is not None and message.error() is None:
            arrived.setdefault(int(message.value() or b""), time.monotonic())

    requested = []
    with contextlib.closing(reader), repeated(read):
        for number in range(WARM_UP + count):
            _write(producer, topic, value=b"%d" % number)
            producer.flush(_TIMEOUT_S)
            requested.append(time.monotonic())
            producer.commit_transaction(_TIMEOUT_S)
            while number not in arrived:
                if time.monotonic() > requested[-1] + _TIMEOUT_S:
                    raise TimeoutError(f"no consumer saw a committed record of {system.name}")
                time.sleep(0.0005)
    return 1000 * statistics.median(arrived[number] - requested[number] for number in range(WARM_UP, WARM_UP + count))


def with_java(system: Nodes, *, seconds: float, count: int) -> tuple[float, float]:
    """Returns both measurements for the Java client: transactions per second, and the median latency of `count` commits."""
    topic = new_topic(system, partitions=PARTITIONS)
    program = Path(__file__).with_name("Transactions.java")
    command = source_command(program, system.bootstrap, topic, str(seconds), str(count))
    done = subprocess.run(command, capture_output=True, text=True, timeout=10 * _TIMEOUT_S, check=False)
    if done.returncode:
        raise TimeoutError(f"{program.name} failed with {done.stderr[-500:]}")
    a_second, to_reader_ms = map(float, done.stdout.split())
    return a_second, to_reader_ms


def _producer(system: Nodes, transactional_id: str) -> Producer:
    producer = Producer({**system.client, "transactional.id": transactional_id, "linger.ms": 0, "log_level": 0})
    producer.init_transactions(_TIMEOUT_S)
    return producer


def _write(producer: Producer, topic: str, *, value: bytes = b"x" * 100) -> None:
    producer.begin_transaction()
    for number in range(RECORDS):
        producer.produce(topic, value, partition=number % PARTITIONS)

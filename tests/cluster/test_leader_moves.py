"""Tests that leader moves of any kind cause no duplicates for a non-idempotent producer with acks=all."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import offsets_of

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

BIN = Path(__file__).parents[2] / "bin"
TOPIC = "moved"
PARTITIONS = 6
RECORDS = int(os.environ.get("MOVED_RECORDS", "200000"))
"""The minimum number of records. The producer continues until the leaders have been moved `MOVES` times."""
MOVES = 8
RECORD_BYTES = 100


def tool(name: str, cluster: RealCluster, *arguments: str) -> None:
    done = subprocess.run([BIN / name, "--bootstrap-server", cluster.bootstrap, *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def reassign(cluster: RealCluster, plan: Path, round_number: int) -> None:
    """Assigns each partition to two of the three brokers, rotating by one each round. This often removes the leader's replica."""
    partitions = []
    for index in range(PARTITIONS):
        first = (index + round_number) % 3
        partitions.append({"topic": TOPIC, "partition": index, "replicas": [first + 1, (first + 1) % 3 + 1]})
    plan.write_text(json.dumps({"version": 1, "partitions": partitions}))
    tool("kafka-reassign-partitions", cluster, "--reassignment-json-file", str(plan), "--execute")


def counted(cluster: RealCluster) -> Counter[bytes]:
    """Returns how many times each value occurs in the topic."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "count", "enable.partition.eof": False})
    places = [TopicPartition(TOPIC, index, OFFSET_BEGINNING) for index in range(PARTITIONS)]
    expected = sum(offsets_of(consumer, place.topic, place.partition)[1] for place in places)
    consumer.assign(places)
    found: Counter[bytes] = Counter()
    while sum(found.values()) < expected:
        messages = consumer.consume(min(10_000, expected - sum(found.values())), timeout=TIMEOUT_S)
        assert messages, f"only {sum(found.values())} of {expected} records could be read"
        found.update(message.value() for message in messages)
    consumer.close()
    return found


def test_leader_moves_cause_no_duplicates(balancing_cluster: Callable[..., RealCluster], tmp_path: Path) -> None:
    cluster = balancing_cluster(settings={"leader.rebalance.load.interval.ms": "300", "leader.rebalance.load.cooldown.ms": "1000"})
    cluster.create_topic(TOPIC, partitions=PARTITIONS, replicas=2)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"})
    errors: list[str] = []

    def delivered(error: object, _: object) -> None:
        if error is not None:
            errors.append(str(error))

    moves, next_move_s = 0, time.monotonic() + 1
    number = 0
    while number < RECORDS or moves < MOVES:
        # Partition 0 gets half of the records, so that the load balancer moves leaders too.
        partition = 0 if number % 2 else 1 + number // 2 % (PARTITIONS - 1)
        value = b"%0*d" % (RECORD_BYTES, number)
        while True:
            try:
                producer.produce(TOPIC, value, partition=partition, on_delivery=delivered)
                break
            except BufferError:
                producer.poll(0.1)
        if number % 1_000 == 0:
            producer.poll(0)
            if time.monotonic() >= next_move_s:
                if moves % 2:
                    tool("kafka-leader-election", cluster, "--election-type", "preferred", "--all-topic-partitions")
                else:
                    reassign(cluster, tmp_path / "plan.json", moves // 2)
                moves, next_move_s = moves + 1, time.monotonic() + 0.5
        number += 1
    assert producer.flush(60) == 0
    found = counted(cluster)
    twice = [value for value, count in found.items() if count > 1]
    moved = sum(cluster.log_of(node_id).count(" became-leader ") for node_id in cluster.node_ids)
    print(f"{len(found)} records, {moves} move commands, {moved} leader changes, {len(twice)} duplicates")
    assert (errors, len(found), len(twice)) == ([], number, 0)

"""Tests fetching from a follower in the consumer's rack (KIP-392). The follower must return exactly the committed records."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.real_cluster import RealCluster

pytestmark = pytest.mark.cluster

TOPIC = "orders"
SELECTOR = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


class NearConsumer:
    """A read_committed consumer of one partition. `fetches_from` is the broker that it fetches from, according to its statistics."""

    def __init__(self, cluster: RealCluster, rack: str) -> None:
        self.values: list[bytes] = []
        self.fetches_from = -1
        self._consumer = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": "near",
                "client.rack": rack,
                "isolation.level": "read_committed",
                "statistics.interval.ms": 50,
                "stats_cb": self._count,
            }
        )
        self._consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])

    def _count(self, text: str) -> None:
        topic = json.loads(text)["topics"].get(TOPIC)
        if topic is not None:
            self.fetches_from = topic["partitions"]["0"]["broker"]

    def read(self, duration_s: float = 0.1) -> list[bytes]:
        """Polls once and returns all values consumed so far."""
        self.values += [message.value() or b"" for message in self._consumer.consume(1_000, duration_s) if message.error() is None]
        return self.values

    def close(self) -> None:
        self._consumer.close()


def test_committed_records_are_read_from_a_follower(tmp_path: Path) -> None:
    """The follower derives the last stable offset and the aborted transactions from its own log, even right after a restart."""
    cluster = RealCluster(tmp_path, settings={"replica.selector.class": SELECTOR})
    for node in cluster.layout.nodes:
        with node.properties_path.open("a") as file:
            file.write(f"broker.rack=rack-{node.node_id}\n")
    try:
        cluster.up()
        cluster.create_topic(TOPIC, replicas=3, config={"internal.segment.bytes": "600"})
        leader = cluster.leader_of(TOPIC)
        follower = next(node_id for node_id in cluster.node_ids if node_id != leader)
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer", "linger.ms": 0})
        producer.init_transactions(TIMEOUT_S)
        expected = []
        for number in range(10):
            producer.begin_transaction()
            values = [b"%d/%d" % (number, each) for each in range(5)]
            for value in values:
                producer.produce(TOPIC, value, partition=0)
                producer.flush(TIMEOUT_S)
            if number % 3 == 0:
                producer.abort_transaction(TIMEOUT_S)
            else:
                producer.commit_transaction(TIMEOUT_S)
                expected += values
        producer.begin_transaction()
        producer.produce(TOPIC, b"open", partition=0)
        assert producer.flush(TIMEOUT_S) == 0
        for restarts in (False, True):
            if restarts:
                cluster.kill(follower)
                cluster.start(follower)
                cluster.wait_healed()
            reader = NearConsumer(cluster, f"rack-{follower}")
            try:
                wait_until(lambda reader=reader: len(reader.read()) >= len(expected), what="all committed records")  # type: ignore[misc]
                reader.read(0.5)
                assert reader.values == expected
                wait_until(lambda reader=reader: reader.read() and reader.fetches_from == follower, what="a fetch from the follower")
                if restarts:
                    producer.commit_transaction(TIMEOUT_S)
                    wait_until(lambda reader=reader: reader.read()[-1] == b"open", what="the record that was open")  # type: ignore[misc]
                    assert reader.values == [*expected, b"open"]
            finally:
                reader.close()
    finally:
        cluster.close()

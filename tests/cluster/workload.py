"""Runs the checked workload (`raftkafka.cluster.workload`) on a test cluster while the test injects faults."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.cluster.workload import Workload
from tests.cluster.real_cluster import RealCluster

PARTITIONS = 3
_RECORDS_PER_S = 400
_PRODUCER = {"linger.ms": 2, "delivery.timeout.ms": 300_000, "reconnect.backoff.max.ms": 100}
"""By default, the backoff grows to 10 s while a broker is down, which would delay the test after each restart."""


class Load(Workload):
    """A new topic with a running producer and a running group consumer."""

    def __init__(self, cluster: RealCluster, *, topic: str = "load", partitions: int = PARTITIONS, **producer: object) -> None:
        cluster.create_topic(topic, partitions=partitions, replicas=3, config={"min.insync.replicas": "2"})
        self._cluster = cluster
        client, rates = {"bootstrap.servers": cluster.bootstrap}, [_RECORDS_PER_S] * partitions
        super().__init__(client, topic, rates, producer=_PRODUCER | producer, consumer={"auto.commit.interval.ms": 200})

    def wait_for_acks(self, count: int = 100) -> None:
        """Waits until `count` more records are acknowledged in every partition."""
        goals = [(each, each.acknowledged + count) for each in self.ledger.partitions]
        wait_until(
            lambda: all(each.acknowledged >= goal for each, goal in goals),
            what=f"{count} more acknowledgements in each partition; {self.errors}",
        )

    def finish_and_verify(self) -> None:
        self._client["bootstrap.servers"] = self._cluster.bootstrap  # The test may have replaced every node.
        problems = self.verdict(timeout_s=TIMEOUT_S)
        assert not problems, (problems, self.errors)


@contextmanager
def load_on(cluster: RealCluster, **settings: Any) -> Iterator[Load]:
    """Yields a load once both clients are making progress, and always stops it on exit."""
    load = Load(cluster, **settings)
    try:
        load.wait_for_acks()
        wait_until(lambda: all(each.read for each in load.ledger.partitions), what="the consumer has read from every partition")
        yield load
    finally:
        load.abandon()


def offsets_of(client: Consumer, topic: str, partition: int) -> tuple[int, int]:
    """Returns the log start offset and the high watermark of a partition, even if its leader is just changing."""
    return wait_until(lambda: _offsets(client, topic, partition), what=f"the offsets of {topic}-{partition}")


def _offsets(client: Consumer, topic: str, partition: int) -> tuple[int, int] | None:
    """Returns the start and end offsets of a partition, or None during a leader change, which librdkafka does not retry here."""
    try:
        start, end = client.get_watermark_offsets(TopicPartition(topic, partition), timeout=TIMEOUT_S)
    except KafkaException as error:
        if error.args[0].code() == KafkaError.NOT_LEADER_FOR_PARTITION:
            return None
        raise
    return start, end

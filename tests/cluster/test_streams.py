"""Tests Kafka Streams with a classic group. One of two instances is killed, and then the group coordinator."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.coordinator.partitions import partition_for
from raftkafka.group.coordinator import OFFSETS_TOPIC
from tests.cluster.real_cluster import RealCluster
from tests.cluster.test_exactly_once import PARTITIONS, Reader
from tests.java.applications import word_count

pytestmark = [pytest.mark.cluster, pytest.mark.slow, pytest.mark.java]

GROUP = "word-count"
THREADS = 2
"""The number of stream threads per instance. Each thread is a group member."""


def test_words_are_counted_once_while_a_member_and_the_coordinator_die(own_cluster: Callable[..., RealCluster], tmp_path: Path) -> None:
    cluster = own_cluster()
    cluster.create_topic("lines", partitions=1, replicas=3)
    cluster.create_topic("counts", partitions=PARTITIONS, replicas=3)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "enable.idempotence": True})
    written: list[str] = []

    def write() -> None:
        for number in range(len(written), len(written) + 200):
            written.append(f"{number} word{number % 5}")
            producer.produce("lines", written[-1], partition=0)
        assert producer.flush(TIMEOUT_S) == 0

    def members() -> int:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})  # An older client would wait for the coordinator that was killed.
        return len(admin.describe_consumer_groups([GROUP])[GROUP].result(TIMEOUT_S).members)

    homes = [tmp_path / name for name in ("one", "two")]
    for home in homes:
        home.mkdir()
    write()
    reader = Reader(cluster.bootstrap)
    with word_count(cluster.bootstrap, homes[0]) as first, word_count(cluster.bootstrap, homes[1]):
        wait_until(lambda: members() == 2 * THREADS, what="both instances are in the group")
        reader.read_until(lambda: bool(reader.counts), what="the first words are counted")
        first.kill()
        write()
        coordinator = cluster.leader_of(OFFSETS_TOPIC, partition_for(GROUP, 5))
        cluster.kill(coordinator)
        write()
        cluster.start(coordinator)
        write()
        reader.read_until(lambda: sum(map(len, reader.counts.values())) >= 2 * len(written), what="every word is counted")
        reader.read_on(1.0)
        assert members() == THREADS
    assert all(counts == list(range(1, len(counts) + 1)) for counts in reader.counts.values())
    assert sum(map(len, reader.counts.values())) == 2 * len(written)

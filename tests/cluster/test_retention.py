"""Tests retention by time, retention by size and DeleteRecords on three real brokers, including with one broker down."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.admin._config import AlterConfigOpType, ConfigEntry, ConfigResource
from confluent_kafka.admin._resource import ResourceType

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.record_batch import batches
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import offsets_of

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

SETTINGS = {
    "log.retention.check.interval.ms": "200",
    "replica.high.watermark.checkpoint.interval.ms": "200",
    "log.segment.delete.delay.ms": "300",
}
StartCluster = Callable[..., RealCluster]


def produce(cluster: RealCluster, topic: str, values: list[bytes]) -> None:
    """Produces each value in its own batch."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": 0, "acks": "all"})
    for value in values:
        producer.produce(topic, value)
        assert producer.flush(TIMEOUT_S) == 0


def bounds(cluster: RealCluster, topic: str) -> tuple[int, int]:
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "bounds"})
    try:
        return offsets_of(consumer, topic, 0)
    finally:
        consumer.close()


def first_value(cluster: RealCluster, topic: str, offset: int) -> tuple[int, bytes | None]:
    """Returns the offset and value of the first record that a consumer gets from `offset`, or from the log start if that
    offset is deleted.
    """
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "first", "auto.offset.reset": "earliest"})
    try:
        consumer.assign([TopicPartition(topic, 0, offset)])
        message = consumer.poll(TIMEOUT_S)
        assert message is not None and message.error() is None
        found = message.offset()
        assert found is not None
        return found, message.value()
    finally:
        consumer.close()


def alter(cluster: RealCluster, topic: str, **configs: str) -> None:
    entries = [ConfigEntry(name.replace("_", "."), value, incremental_operation=AlterConfigOpType.SET) for name, value in configs.items()]
    resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=entries)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_S)


def files(home: Path, topic: str, suffix: str) -> list[Path]:
    return sorted(home.glob(f"**/{topic}-0/*{suffix}"))


def delete_before(cluster: RealCluster, topic: str, offset: int) -> int:
    """Deletes the records before `offset`, and returns the new low watermark."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    (future,) = admin.delete_records([TopicPartition(topic, 0, offset)]).values()
    return int(future.result(TIMEOUT_S).low_watermark)


def test_records_are_deleted_by_time_by_size_and_on_request(own_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = own_cluster(settings=SETTINGS)
    values = [b"%d" % number for number in range(40)]

    # Retention by time, set on an existing topic. Each segment holds about eight batches.
    cluster.create_topic("aging", replicas=3, config={"internal.segment.bytes": "600"})
    produce(cluster, "aging", values)
    assert bounds(cluster, "aging") == (0, 40)
    assert len(files(tmp_path, "aging", ".log")) > 9
    alter(cluster, "aging", retention_ms="1")
    wait_until(lambda: bounds(cluster, "aging") == (40, 40), what="all records are too old")
    wait_until(lambda: len(files(tmp_path, "aging", ".log")) == 3, what="an empty segment is left on each replica")
    wait_until(lambda: not files(tmp_path, "aging", ".deleted"), what="the files of the others are gone")

    # Retention by size.
    cluster.create_topic("sized", replicas=3, config={"internal.segment.bytes": "600", "retention.bytes": "1500"})
    produce(cluster, "sized", values)
    low = wait_until(lambda: bounds(cluster, "sized")[0], what="the oldest segments are gone")
    while (first := first_value(cluster, "sized", 0)) != (low, values[low]):
        # Retention deleted more segments in the meantime. The loop ends because no new records arrive.
        assert low < first[0] < 40
        low = bounds(cluster, "sized")[0]

    # DeleteRecords, also while a replica is down. That replica learns the new log start offset when it returns, and may then lead.
    cluster.create_topic("deleted", replicas=3)
    produce(cluster, "deleted", values[:10])
    assert delete_before(cluster, "deleted", 4) == 4
    leader = cluster.leader_of("deleted")
    absent = next(node_id for node_id in cluster.node_ids if node_id != leader)
    cluster.kill(absent)
    assert delete_before(cluster, "deleted", 7) == 7
    with pytest.raises(KafkaException) as raised:
        delete_before(cluster, "deleted", 11)
    assert raised.value.args[0].code() == KafkaError.OFFSET_OUT_OF_RANGE
    cluster.start(absent)
    cluster.wait_healed()
    cluster.kill(leader)
    wait_until(lambda: cluster.leader_of("deleted") != leader, what="another leader")
    assert bounds(cluster, "deleted") == (7, 10)
    assert first_value(cluster, "deleted", 2) == (7, values[7])


def test_broker_applies_the_topic_compression_type(own_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = own_cluster(node_count=1, settings=SETTINGS)
    cluster.create_topic("packed", config={"compression.type": "zstd", "compression.zstd.level": "5"})
    produce(cluster, "packed", [b"x" * 10_000, b"y" * 10_000])
    (log,) = files(tmp_path, "packed", ".log")
    data = log.read_bytes()
    assert [header.compression_id for _, header in batches(data)] == [Compression.ZSTD] * 2
    assert len(data) < 1_000
    assert first_value(cluster, "packed", 1) == (1, b"y" * 10_000)
    alter(cluster, "packed", compression_type="producer")
    produce(cluster, "packed", [b"z" * 10_000])
    assert [header.compression_id for _, header in batches(log.read_bytes())][-1] == Compression.NONE

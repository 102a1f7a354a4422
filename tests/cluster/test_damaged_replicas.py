"""Real nodes keep their records when one replica is damaged. `tests/simulation/test_damaged_replicas.py` has the many variants."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from raftkafka.cluster.status import status_of
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.storage.record_batch import HEADER_SIZE, batches
from raftkafka.testing import Cluster, ClusterError
from raftkafka.tools.librdkafka.clients import records_of
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.long]

Start = Callable[..., RealCluster]
VALUES = [b"record-%d" % number for number in range(100)]


def produce(cluster: RealCluster, topic: str, values: list[bytes]) -> None:
    errors = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "batch.num.messages": 7})
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    assert errors == [None] * len(values)


def consume(cluster: RealCluster, topic: str, count: int) -> list[bytes | None]:
    """Returns the first `count` values of a topic's only partition."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g", "enable.auto.commit": False})
    values: list[bytes | None] = []

    def has_all() -> bool:
        values.extend(message.value() for message in records_of(consumer, consumer.consume(count, 0.1)))
        return len(values) >= count

    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        wait_until(has_all, what=f"{count} records of {topic}")
    finally:
        consumer.close()
    return values


def segment_of(cluster: RealCluster, node_id: int, topic: str) -> Path:
    return cluster.node(node_id).data_dir / f"{topic}-0" / f"{0:020}.log"


def test_replica_that_lost_its_last_batch_or_its_directory_is_not_elected_after_all_nodes_were_killed(own_cluster: Start) -> None:
    cluster = own_cluster()
    for topic in ("shortened", "removed"):
        cluster.create_topic(topic, replicas=3, config={"min.insync.replicas": "2"})
        produce(cluster, topic, VALUES)
    cluster.kill(1, 2, 3)
    segment = segment_of(cluster, 1, "shortened")
    data = segment.read_bytes()
    segment.write_bytes(data[: max(position for position, _ in batches(data))])
    shutil.rmtree(segment_of(cluster, 1, "removed").parent)

    cluster.start(1, 2)
    for topic in ("shortened", "removed"):
        assert consume(cluster, topic, len(VALUES)) == VALUES
        assert f"log-incomplete topic={topic}" in cluster.log_of(1)
    cluster.start(3)
    cluster.wait_healed()
    assert segment.read_bytes() == data


def test_corrupt_leader_is_replaced_and_the_remedy_in_the_status_repairs_it(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("t", replicas=3)
    produce(cluster, "t", VALUES)
    damaged = cluster.leader_of("t")
    with segment_of(cluster, damaged, "t").open("r+b") as segment:
        segment.write(bytes(HEADER_SIZE))

    assert consume(cluster, "t", len(VALUES)) == VALUES
    produce(cluster, "t", [b"new"])
    partition = cluster.partition_view("t")
    assert partition is not None and partition.offline == (damaged,) and damaged not in partition.isr
    assert "log-offline topic=t" in cluster.log_of(damaged)
    status = status_of(cluster.layout)
    assert not json.loads(status.line)["well"]
    assert f"the log of t-0 is offline on node {damaged}" in status.text

    cluster.stop(damaged)
    cluster.start(damaged)
    cluster.wait_healed()
    assert segment_of(cluster, damaged, "t").read_bytes() == segment_of(cluster, cluster.leader_of("t"), "t").read_bytes()
    assert "is offline on node" not in status_of(cluster.layout).text


def test_wait_until_healthy_names_the_offline_log_of_an_only_replica_and_a_restart_salvages_it() -> None:
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("t", partitions=1, config={"segment.bytes": "1048576"})
        values = [b"%d" % number * 600_000 for number in range(3)]
        for value in values:
            cluster.produce("t", value)
        middle = cluster.log_path(1).parent / "data" / "t-0" / f"{1:020}.log"
        middle.write_bytes(bytes(HEADER_SIZE))
        with pytest.raises(ClusterError):
            cluster.read("t", timeout_s=3)
        wait_until(lambda: "replicas-offline" in cluster.log_of(1), what="the controller's event")
        with pytest.raises(ClusterError, match="Restart node 1, because the log of t-0 is offline"):
            cluster.wait_until_healthy(timeout_s=1)

        cluster.restart(1)
        cluster.wait_until_healthy()
        assert [(record.offset, record.value) for record in cluster.read("t")] == [(0, values[0]), (2, values[2])]
        assert "log-salvaged topic=t" in cluster.log_of(1)

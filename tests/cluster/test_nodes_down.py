"""Tests that a cluster stays usable while one of its nodes is down."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewPartitions

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.librdkafka.clients import records_of
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import offsets_of

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

Start = Callable[..., RealCluster]


def test_topics_partitions_and_the_first_group_are_created_while_a_node_is_stopped(own_cluster: Start) -> None:
    cluster = own_cluster()
    cluster.create_topic("old", replicas=3)
    cluster.stop(3)
    cluster.create_topic("new", partitions=2, replicas=3)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_partitions([NewPartitions("old", 3)])["old"].result(TIMEOUT_S)
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    producer.produce("new", b"first")
    assert producer.flush(TIMEOUT_S) == 0
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe(["new"])
        (message,) = wait_until(lambda: records_of(consumer, consumer.consume(1, 0.5)), what="the first group is served")
        assert message.value() == b"first"
        consumer.commit(asynchronous=False)
    finally:
        consumer.close()
    added = cluster.partition_view("old", 2)
    assert added is not None
    assert (sorted(added.replicas), sorted(added.isr)) == ([1, 2, 3], [1, 2])
    cluster.start(3)
    wait_until(
        lambda: all(each.healthy for each in (cluster.view() or pytest.fail("no node responded")).partitions), what="node 3 catches up"
    )


def test_two_of_three_nodes_recover_after_all_were_killed(own_cluster: Start) -> None:
    """A process crash without a reboot loses no data, so any two nodes can elect leaders, no matter which node led before."""
    cluster = own_cluster()
    cluster.create_topic("orders", partitions=6, replicas=3)
    sent = 0
    for missing in (1, 2, 3):
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "enable.idempotence": True})
        for number in range(600):
            producer.produce("orders", b"%d" % (sent + number), partition=number % 6)
        assert producer.flush(TIMEOUT_S) == 0
        sent += 600
        cluster.kill(1, 2, 3)
        cluster.start(*({1, 2, 3} - {missing}))
        for partition in range(6):
            assert cluster.leader_of("orders", partition) != missing
        assert sum(ends_of(cluster, "orders", 6)) == sent
        cluster.start(missing)
        cluster.wait_healed()


def ends_of(cluster: RealCluster, topic: str, partitions: int) -> list[int]:
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "ends"})
    try:
        return [offsets_of(consumer, topic, partition)[1] for partition in range(partitions)]
    finally:
        consumer.close()

"""A librdkafka consumer starts to consume although its group's coordinator has just moved."""

from __future__ import annotations

import contextlib

import pytest
from confluent_kafka import Consumer, TopicPartition

from raftkafka.testing import Cluster
from tests.testing.test_cluster import send

pytestmark = pytest.mark.cluster

OFFSETS = "__consumer_offsets"


def test_consumer_resumes_from_its_committed_offset_after_it_queried_the_former_coordinator() -> None:
    with Cluster(settings={"offsets.topic.num.partitions": 1, "auto.leader.rebalance.enable": "false"}) as cluster:
        cluster.create_topic("orders", partitions=1)
        send(cluster.bootstrap_servers, "orders", "a", "b")
        settings = {**cluster.confluent_config(), "group.id": "billing", "enable.auto.commit": False, "log_level": 0}
        with contextlib.closing(Consumer(settings)) as consumer:
            consumer.committed([TopicPartition("orders", 0)], timeout=20)  # waits for the coordinator
            consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
            cluster.elect_leader(cluster.leader_of(OFFSETS) % 3 + 1, OFFSETS)
            consumer.assign([TopicPartition("orders", 0)])
            message = consumer.poll(20)
    assert message is not None
    assert (message.error(), message.value()) == (None, b"b")

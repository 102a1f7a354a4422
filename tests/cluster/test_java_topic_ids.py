"""Apache Kafka's Java clients look topics up by id, with an empty name where other clients send null."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from raftkafka.cluster.apache_kafka import TOOL_TIMEOUT_S, source_command
from tests.cluster.real_cluster import RealCluster
from tests.java import apache_kafka

pytestmark = [pytest.mark.cluster, pytest.mark.java]

CLIENT = Path(apache_kafka.__file__).with_name("TopicIdClient.java")


def test_java_describes_topics_by_id_and_consumes_by_pattern(shared_cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    apache_kafka.kafka_home()
    topic = fresh_name("orders")
    shared_cluster.create_topic(topic, partitions=1, replicas=3)
    producer = Producer({"bootstrap.servers": shared_cluster.bootstrap})
    producer.produce(topic, b"first")
    assert producer.flush(TOOL_TIMEOUT_S) == 0
    command = source_command(CLIENT, shared_cluster.bootstrap, topic)
    result = subprocess.run(command, capture_output=True, text=True, timeout=TOOL_TIMEOUT_S, check=False)
    assert result.stdout.splitlines() == [
        f"by id: {topic}",
        "unknown id: UnknownTopicIdException",
        "documented: true",
        "consumed: first",
        "members removed",
    ], result.stderr

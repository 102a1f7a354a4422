"""Tests quotas and dynamic configs on a real broker. Apache Kafka's kafka-configs sets them, and real clients observe the effect."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster.real_cluster import RealCluster
from tests.java.tool_server import run_tool

pytestmark = [pytest.mark.cluster, pytest.mark.java]

RATE = 200_000
"""The quota in bytes per second. With two windows of one second, one second's worth of bytes is not throttled."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    directory: Path = tmp_path_factory.mktemp("quotas")
    made = RealCluster(directory, node_count=1, settings={"quota.window.num": "2"})
    made.up()
    yield made
    made.close()


def configs(cluster: RealCluster, *arguments: str, fails: bool = False) -> str:
    """Runs kafka-configs; returns what it printed."""
    result = run_tool("kafka-configs", "--bootstrap-server", cluster.bootstrap, *arguments)
    assert (result.exit_code != 0) == fails, result
    return result.stdout + result.stderr


def test_producer_is_throttled_to_its_quota(cluster: RealCluster) -> None:
    cluster.create_topic("produced")
    output = configs(cluster, "--alter", "--client", "slow", "--add-config", f"producer_byte_rate={RATE}")
    assert output == "Completed updating config for client slow.\n"
    described = configs(cluster, "--describe", "--client", "slow")
    assert described == f"Quota configs for client-id 'slow' are producer_byte_rate={RATE}.0\n"
    throttles: dict[str, list[Any]] = {"quick": [], "slow": []}
    elapsed_s = {}
    for client_id in ("quick", "slow"):
        settings: dict[str, Any] = {
            "bootstrap.servers": cluster.bootstrap,
            "client.id": client_id,
            "batch.size": 20_000,
            "linger.ms": 5,
            "throttle_cb": throttles[client_id].append,
        }
        producer = Producer(settings)
        begun = time.monotonic()
        for _ in range(60):
            producer.produce("produced", b"x" * 10_000)
        assert producer.flush(TIMEOUT_S) == 0
        elapsed_s[client_id] = time.monotonic() - begun
        producer.poll(0)
    assert RATE * (elapsed_s["slow"] + 2.1) >= 600_000, f"more than the quota in {elapsed_s['slow']:.1f} s"
    assert not any(event.throttle_time for event in throttles["quick"])
    assert 0 < max(event.throttle_time for event in throttles["slow"]) <= 600_000 / RATE + 1, (
        "the broker asks for a longer wait than the quota needs"
    )


def test_producer_perf_test_measures_the_quota(cluster: RealCluster) -> None:
    cluster.create_topic("measured")
    configs(cluster, "--alter", "--client-defaults", "--add-config", f"producer_byte_rate={RATE}")
    try:
        result = run_tool(
            *("kafka-producer-perf-test", "--bootstrap-server", cluster.bootstrap, "--topic", "measured", "--num-records", "1000"),
            *("--record-size", "1000", "--throughput", "-1", "--command-property", "batch.size=10000"),
        )
    finally:
        configs(cluster, "--alter", "--client-defaults", "--delete-config", "producer_byte_rate")
    assert result.exit_code == 0, result
    records_per_second = float(result.lines[-1].split(", ")[1].split()[0])
    assert 0 < records_per_second <= 1.6 * RATE / 1_000, result.lines[-1]


def test_consumer_is_throttled_to_its_quota(cluster: RealCluster) -> None:
    cluster.create_topic("consumed")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "batch.num.messages": 2})
    for _ in range(60):
        producer.produce("consumed", b"x" * 10_000)
    assert producer.flush(TIMEOUT_S) == 0
    configs(cluster, "--alter", "--client", "reader", "--add-config", f"consumer_byte_rate={RATE}")
    settings: dict[str, Any] = {
        "bootstrap.servers": cluster.bootstrap,
        "client.id": "reader",
        "group.id": "readers",
        "fetch.max.bytes": 50_000,
        "max.partition.fetch.bytes": 50_000,
        "message.max.bytes": 50_000,
    }
    consumer = Consumer(settings)
    consumer.assign([TopicPartition("consumed", 0, 0)])
    begun = time.monotonic()
    count = sum(message.error() is None for message in consumer.consume(60, TIMEOUT_S))
    elapsed_s = time.monotonic() - begun
    consumer.close()
    assert count == 60
    assert RATE * (elapsed_s + 2.1) >= 600_000, f"more than the quota in {elapsed_s:.1f} s"


def produce_error(cluster: RealCluster, topic: str, size_bytes: int) -> KafkaError | None:
    """Produces a record of this size. Returns the broker's error, or None if it accepts the record."""
    errors: list[KafkaError | None] = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "message.max.bytes": 2_000_000})
    producer.produce(topic, b"x" * size_bytes, on_delivery=lambda error, message: errors.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    return errors[0]


def test_dynamic_broker_configs_apply_at_once_and_survive_a_restart(cluster: RealCluster) -> None:
    cluster.create_topic("limited")
    assert produce_error(cluster, "limited", 5_000) is None
    configs(cluster, "--alter", "--broker", "1", "--add-config", "message.max.bytes=2000,max.connections.per.ip=500")
    error = produce_error(cluster, "limited", 5_000)
    assert error is not None and error.code() == KafkaError.MSG_SIZE_TOO_LARGE
    configs(cluster, "--alter", "--topic", "limited", "--add-config", "max.message.bytes=9000")
    assert produce_error(cluster, "limited", 5_000) is None
    cluster.stop(1)
    cluster.start(1)
    lines = configs(cluster, "--describe", "--broker", "1").splitlines()
    assert lines == [
        "Dynamic configs for broker 1 are:",
        "  max.connections.per.ip=500 sensitive=false synonyms={DYNAMIC_BROKER_CONFIG:max.connections.per.ip=500, "
        "DEFAULT_CONFIG:max.connections.per.ip=2147483647}",
        "  message.max.bytes=2000 sensitive=false synonyms={DYNAMIC_BROKER_CONFIG:message.max.bytes=2000, "
        "DEFAULT_CONFIG:message.max.bytes=1048588}",
    ]
    assert "producer_byte_rate" in configs(cluster, "--describe", "--client", "slow")
    error = produce_error(cluster, "limited", 10_000)
    assert error is not None and error.code() == KafkaError.MSG_SIZE_TOO_LARGE
    output = configs(cluster, "--alter", "--broker", "1", "--add-config", "num.partitions=3", fails=True)
    assert "org.apache.kafka.common.errors.InvalidRequestException: Cannot update these configs dynamically: [num.partitions]" in output


def test_logger_levels_change_at_runtime(cluster: RealCluster) -> None:
    assert "  raftkafka.node=INFO sensitive=false synonyms={}" in configs(cluster, "--describe", "--broker-logger", "1").splitlines()
    configs(cluster, "--alter", "--broker-logger", "1", "--add-config", "raftkafka.node=ERROR")
    cluster.create_topic("silent")
    configs(cluster, "--alter", "--broker-logger", "1", "--delete-config", "raftkafka.node")
    cluster.create_topic("told")
    wait_until(lambda: "told" in cluster.log_of(1), what="the logger is enabled again")
    assert "silent" not in cluster.log_of(1)

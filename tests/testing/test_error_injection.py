"""Error injection as real clients see it."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable

import pytest
from confluent_kafka import Producer
from kafka import KafkaConsumer

from raftkafka.testing import ClusterError, InjectedFault
from raftkafka.testing.plugin import Kafka
from tests.testing.test_cluster import read, send

pytestmark = [pytest.mark.cluster, pytest.mark.essential]


def test_injected_error_affects_the_next_three_requests_of_one_client(kafka: Kafka) -> None:
    topic = kafka.topic()
    with kafka.cluster.inject_error("Produce", "NOT_LEADER_OR_FOLLOWER", client="billing", times=3) as refused:
        assert send(kafka.bootstrap, topic, "a", client="other") == [0]
        assert refused.count == 0
        assert send(kafka.bootstrap, topic, "b", client="billing", **{"retry.backoff.ms": 10}) == [1]
        assert refused.count == 3
        assert send(kafka.bootstrap, topic, "c", client="billing") == [2]


def test_injected_errors_do_not_reach_followers(kafka: Kafka) -> None:
    topic = kafka.topic()
    follower = min(set(kafka.cluster.node_ids) - {kafka.cluster.leader_of(topic)})
    with kafka.cluster.inject_error("Fetch", "NOT_LEADER_OR_FOLLOWER", client=f"broker-{follower}-fetcher") as refused:
        assert send(kafka.bootstrap, topic, "a", "b", acks="all") == [0, 1]
        assert refused.count == 0


def test_response_is_dropped_after_the_request_was_executed(kafka: Kafka) -> None:
    """Without idempotence, the producer's retry duplicates the record."""
    topic = kafka.topic()
    with kafka.cluster.drop_response("Produce", client="careless") as lost:
        send(kafka.bootstrap, topic, "a", client="careless", **{"enable.idempotence": False, "retry.backoff.ms": 10})
        assert lost.count == 1
    with kafka.cluster.drop_response("Produce", client="careful"):
        send(kafka.bootstrap, topic, "b", client="careful", **{"enable.idempotence": True, "retry.backoff.ms": 10})
    send(kafka.bootstrap, topic, "end")
    assert read(kafka.bootstrap, topic, kafka.group(), 4) == ["a", "a", "b", "end"]


def test_request_is_dropped_before_it_was_executed(kafka: Kafka) -> None:
    topic = kafka.topic()
    with kafka.cluster.drop_response("Produce", execute=False) as lost:
        send(kafka.bootstrap, topic, "a", **{"enable.idempotence": False, "retry.backoff.ms": 10})
        assert lost.count == 1
    send(kafka.bootstrap, topic, "end")
    assert read(kafka.bootstrap, topic, kafka.group(), 2) == ["a", "end"]


def test_error_can_be_injected_after_the_record_was_appended(kafka: Kafka) -> None:
    topic = kafka.topic()
    with kafka.cluster.inject_error("Produce", "REQUEST_TIMED_OUT", times=1, execute=True):
        send(kafka.bootstrap, topic, "a", **{"enable.idempotence": False, "retry.backoff.ms": 10})
    assert read(kafka.bootstrap, topic, kafka.group(), 2) == ["a", "a"]


def test_delayed_responses_keep_their_order(kafka: Kafka) -> None:
    topic = kafka.topic()
    send(kafka.bootstrap, topic, "a")
    with kafka.cluster.delay_responses("Produce", ms=200) as late:
        began = time.monotonic()
        assert send(kafka.bootstrap, topic, "b", "c") == [1, 2]
        assert time.monotonic() - began > 0.4
        assert late.count == 2
    with kafka.cluster.delay_responses("Produce", ms=600_000, skip=1) as skipping:  # far longer than `send` waits
        assert send(kafka.bootstrap, topic, "d") == [3]
        assert skipping.count == 0


def test_injected_error_applies_to_each_partition_of_a_fetch_session(kafka: Kafka) -> None:
    """kafka-python uses incremental fetch sessions, which list only changed partitions. librdkafka does not use sessions."""
    topic = kafka.topic()
    send(kafka.bootstrap, topic, "a")
    consumer = KafkaConsumer(topic, bootstrap_servers=kafka.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=10_000)
    assert next(consumer).value == b"a"
    with kafka.cluster.inject_error("Fetch", "NOT_LEADER_OR_FOLLOWER", times=2) as refused:
        send(kafka.bootstrap, topic, "b")
        assert next(consumer).value == b"b"
        assert refused.count == 2
    consumer.close()
    with kafka.cluster.inject_error("Fetch", "NOT_LEADER_OR_FOLLOWER", times=2) as refused:
        assert read(kafka.bootstrap, topic, kafka.group(), 2) == ["a", "b"]
        assert refused.count == 2


def test_errors_can_be_injected_into_any_api(kafka: Kafka) -> None:
    topic, group = kafka.topic(), kafka.group()
    send(kafka.bootstrap, topic, "a")
    with kafka.cluster.inject_error("FindCoordinator", "COORDINATOR_NOT_AVAILABLE", times=2) as refused:
        assert read(kafka.bootstrap, topic, group, 1) == ["a"]
        assert refused.count == 2


def test_normal_node_does_not_import_error_injection() -> None:
    modules = ("raftkafka.server.fault_injection", "raftkafka.server.control_socket")
    code = f"import sys, raftkafka.server.main; sys.exit(any(name in sys.modules for name in {modules}))"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


def delivered_and_stored(kafka: Kafka, inject: Callable[[], InjectedFault]) -> tuple[list[int], list[int]]:
    """Sends pipelined batches from a new idempotent producer under one injected fault."""
    topic, delivered = kafka.topic(), []
    config = {"enable.idempotence": True, "batch.num.messages": 2, "retry.backoff.ms": 10, "client.id": "pipelined", "log_level": 0}
    producer = Producer(kafka.cluster.confluent_config() | config)
    with inject() as fault:
        for number in range(10):
            producer.produce(topic, str(number), partition=0, on_delivery=lambda error, sent: error or delivered.append(int(sent.value())))
        assert not producer.flush(60)
        assert fault.count == 1
    (end_offset,) = send(kafka.bootstrap, topic, "10")
    return sorted(delivered), [int(value) for value in read(kafka.bootstrap, topic, kafka.group(), end_offset + 1)[:-1]]


@pytest.mark.parametrize(
    "error",
    ["NOT_LEADER_OR_FOLLOWER", "REQUEST_TIMED_OUT", "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "DUPLICATE_SEQUENCE_NUMBER", "MESSAGE_TOO_LARGE"],
)
def test_injected_error_loses_no_delivered_record_of_an_idempotent_producer(kafka: Kafka, error: str) -> None:
    delivered, stored = delivered_and_stored(kafka, lambda: kafka.cluster.inject_error("Produce", error, client="pipelined", times=1))
    assert stored == delivered
    assert len(delivered) >= 8


def test_requests_behind_a_dropped_request_are_dropped_too(kafka: Kafka) -> None:
    delivered, stored = delivered_and_stored(kafka, lambda: kafka.cluster.drop_response("Produce", client="pipelined", execute=False))
    assert stored == delivered == list(range(10))


def test_success_cannot_be_injected(kafka: Kafka) -> None:
    with pytest.raises(ClusterError, match="NONE is not an error"):
        kafka.cluster.inject_error("Produce", "NONE")


def test_injected_duplicate_error_does_not_hide_a_rejection(kafka: Kafka) -> None:
    topic, errors = kafka.topic(), []
    producer = Producer(kafka.cluster.confluent_config() | {"enable.idempotence": True, "client.id": "ahead", "log_level": 0})
    with kafka.cluster.inject_error("Produce", "DUPLICATE_SEQUENCE_NUMBER", client="ahead"):
        producer.produce(topic, "a", timestamp=2**52, on_delivery=lambda error, _: errors.append(error and error.name()))
        assert not producer.flush(60)
    assert errors == ["INVALID_TIMESTAMP"]

"""librdkafka clients recover from a coordinator move if they follow the advice in docs/reference/librdkafka.md, as our tools do."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from jepsen_like.application.libraries import REMEDIES
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.testing import Cluster
from raftkafka.tools.librdkafka.clients import retry_offset_fetch
from tests.balancing import NO_BALANCING
from tests.testing.test_cluster import send
from tests.tools.compare import run_ours

pytestmark = pytest.mark.cluster

OFFSETS = "__consumer_offsets"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(settings={**NO_BALANCING, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}) as cluster:
        cluster.create_topic("orders", partitions=1)
        send(cluster.bootstrap_servers, "orders", "a", "b")
        yield cluster


@contextlib.contextmanager
def consumer_at_offset_1(cluster: Cluster, group: str, settings: dict[str, str]) -> Iterator[Consumer]:
    config = {**cluster.confluent_config(), "group.id": group, "client.id": group, "enable.auto.commit": False, "log_level": 0, **settings}
    with contextlib.closing(Consumer(config)) as consumer:
        consumer.committed([TopicPartition("orders", 0)], timeout=60)  # waits for the coordinator
        consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
        yield consumer


def first_record(consumer: Consumer) -> tuple[bytes | None, list[int]]:
    """Returns the value of the first record, and the codes of the errors before it."""
    codes = []
    while (message := consumer.poll(60)) is not None:
        if (error := message.error()) is None:
            return message.value(), codes
        assert retry_offset_fetch(consumer, error), error
        codes.append(error.code())
    raise AssertionError(f"no record arrived after the errors {codes}")


def test_consumer_resumes_from_its_committed_offset_after_it_queried_the_former_coordinator(cluster: Cluster) -> None:
    with consumer_at_offset_1(cluster, "billing", {}) as consumer:
        cluster.elect_leader(cluster.leader_of(OFFSETS) % 3 + 1, OFFSETS)
        consumer.assign([TopicPartition("orders", 0)])
        assert first_record(consumer)[0] == b"b"


@pytest.mark.parametrize(
    ("key", "setting"),
    [("partition.assignment.strategy", "range"), ("partition.assignment.strategy", "cooperative-sticky"), ("group.protocol", "consumer")],
)
def test_group_member_resumes_after_not_coordinator(cluster: Cluster, key: str, setting: str) -> None:
    with (
        consumer_at_offset_1(cluster, setting, {key: setting}) as consumer,
        cluster.inject_error("OffsetFetch", "NOT_COORDINATOR", client=setting, times=1),
    ):
        consumer.subscribe(["orders"])
        value, codes = first_record(consumer)
    assert (value, codes[:1]) == (b"b", [KafkaError.NOT_COORDINATOR])


@pytest.mark.parametrize(
    ("tool", "limit", "output"),
    [("kafka-console-consumer", "--max-messages", "a\nb\n"), ("kafka-consumer-perf-test", "--num-records", ", 2, ")],
)
def test_tool_consumes_after_not_coordinator(cluster: Cluster, tool: str, limit: str, output: str) -> None:
    arguments = ("--bootstrap-server", cluster.bootstrap_servers, "--topic", "orders", "--group", tool, limit, "2")
    with cluster.inject_error("OffsetFetch", "NOT_COORDINATOR", times=1):
        result = run_ours(tool, *arguments, "--command-property", "auto.offset.reset=earliest")
    assert output in result.stdout, result.stderr


def test_producer_that_closes_idle_connections_sends_offsets_after_the_group_coordinator_was_killed(cluster: Cluster) -> None:
    with consumer_at_offset_1(cluster, "copiers", {}) as consumer:
        group = consumer.consumer_group_metadata()
    advised = dict(setting.split("=") for setting in REMEDIES["close-idle-connections"]["librdkafka"].settings["producer"])
    producer = Producer({**cluster.confluent_config(), "transactional.id": "copier", "log_level": 0, **advised})
    producer.init_transactions(60)

    def commit_offset() -> None:
        producer.begin_transaction()
        producer.send_offsets_to_transaction([TopicPartition("orders", 0, 2)], group, 60)
        producer.commit_transaction(60)

    coordinator = cluster.leader_of(OFFSETS)
    cluster.elect_leader(coordinator % 3 + 1, "__transaction_state")
    commit_offset()
    cluster.kill(coordinator)
    try:
        wait_until(lambda: coordinator not in producer.list_topics(timeout=TIMEOUT_S).brokers)
        commit_offset()
    finally:
        cluster.start(coordinator)

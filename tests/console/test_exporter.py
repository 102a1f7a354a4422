"""Tests the topic and consumer group metrics, which have the names of kafka_exporter."""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from starlette.requests import Request

from raftkafka.client.cluster import open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.console.console import Console
from raftkafka.console.routes.exporter import Page, routes, scrape
from raftkafka.console.target import Target
from tests.cluster.conftest import fresh_name, shared_cluster
from tests.cluster.real_cluster import RealCluster

pytestmark = pytest.mark.essential

__all__ = ["fresh_name", "shared_cluster"]

NAMES = {
    *("kafka_brokers", "kafka_broker_info", "kafka_topic_partitions", "kafka_topic_partition_current_offset"),
    *("kafka_topic_partition_oldest_offset", "kafka_topic_partition_in_sync_replica", "kafka_topic_partition_leader"),
    *("kafka_topic_partition_leader_is_preferred", "kafka_topic_partition_replicas", "kafka_topic_partition_under_replicated_partition"),
    *("kafka_consumergroup_current_offset", "kafka_consumergroup_lag", "kafka_consumergroup_current_offset_sum"),
    *("kafka_consumergroup_lag_sum", "kafka_consumergroup_members", "kafka_consumergroup_group_lag_seconds"),
}


@pytest.mark.cluster
@pytest.mark.slow
async def test_metrics_have_the_names_and_labels_of_kafka_exporter(shared_cluster: RealCluster, fresh_name: Callable[[str], str]) -> None:
    topic, group = fresh_name("scraped"), fresh_name("reader")
    shared_cluster.create_topic(topic, replicas=3)
    producer = Producer({"bootstrap.servers": shared_cluster.bootstrap})
    for number in range(5):
        producer.produce(topic, str(number), timestamp=1_700_000_000_000 + number)
    assert producer.flush(TIMEOUT_S) == 0
    consumer = Consumer({"bootstrap.servers": shared_cluster.bootstrap, "group.id": group})
    consumer.commit(offsets=[TopicPartition(topic, 0, 2)], asynchronous=False)
    consumer.close()

    async with open_cluster(shared_cluster.bootstrap, client_id="test") as cluster:
        page = await scrape(cluster)
    assert set(re.findall(r"(?m)^# TYPE (\S+) gauge$", page)) == NAMES
    place = f'topic="{topic}",partition="0"'
    assert f"kafka_topic_partition_current_offset{{{place}}} 5\n" in page
    assert f'kafka_consumergroup_lag{{consumergroup="{group}",{place}}} 3\n' in page
    late = re.search(rf'kafka_consumergroup_group_lag_seconds{{group="{group}",{place}}} (\S+)', page)
    assert late is not None
    assert float(late[1]) > 1_000_000, "the first unconsumed record is years old"


def test_label_values_are_escaped() -> None:
    page = Page()
    page.add("consumergroup_members", 1, consumergroup='a"b\\c\nd')
    assert page.text() == '# TYPE kafka_consumergroup_members gauge\nkafka_consumergroup_members{consumergroup="a\\"b\\\\c\\nd"} 1\n'


async def test_unreachable_cluster_returns_503_with_a_message(monkeypatch: pytest.MonkeyPatch) -> None:
    console = Console(Target(bootstrap="127.0.0.1:9"))

    async def unreachable(_: object) -> object:
        raise RequestFailed("connection refused", definite=True)

    monkeypatch.setattr(console, "with_client", unreachable)
    (route,) = routes(console)
    answer = await route.endpoint(Request({"type": "http", "method": "GET", "path": "/metrics", "headers": []}))
    assert (answer.status_code, answer.body) == (503, b'{"error":"connection refused"}')

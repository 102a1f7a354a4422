"""Tests the topic and consumer group metrics, which have the names of kafka_exporter."""

from __future__ import annotations

import re
import socket
from collections.abc import Callable

import attrs
import pytest
import trio
from confluent_kafka import Consumer, Producer, TopicPartition
from starlette.requests import Request

from raftkafka.client.cluster import open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.console.console import Console
from raftkafka.console.routes.exporter import Page, _add_cluster, _add_topics, routes, scrape
from raftkafka.console.target import Target
from tests.cluster.conftest import fresh_name, shared_cluster
from tests.cluster.real_cluster import RealCluster
from tests.cluster.scenes import HEALTHY, Scene, partition

pytestmark = pytest.mark.essential

__all__ = ["fresh_name", "shared_cluster"]

NAMES = {
    *("kafka_brokers", "kafka_broker_info", "kafka_topic_partitions", "kafka_topic_partition_current_offset"),
    *("kafka_topic_partition_oldest_offset", "kafka_topic_partition_in_sync_replica", "kafka_topic_partition_leader"),
    *("kafka_topic_partition_leader_is_preferred", "kafka_topic_partition_replicas", "kafka_topic_partition_under_replicated_partition"),
    *("kafka_consumergroup_current_offset", "kafka_consumergroup_lag", "kafka_consumergroup_current_offset_sum"),
    *("kafka_consumergroup_lag_sum", "kafka_consumergroup_members", "kafka_consumergroup_group_lag_seconds"),
    *("kafka_cluster_healthy", "kafka_cluster_metadata_current"),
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
        page = await scrape(Console(Target(bootstrap=shared_cluster.bootstrap)), cluster)
    assert set(re.findall(r"(?m)^# TYPE (\S+) gauge$", page)) == NAMES
    assert "kafka_cluster_metadata_current 1\n" in page
    place = f'topic="{topic}",partition="0"'
    assert f"kafka_topic_partition_current_offset{{{place}}} 5\n" in page
    assert f'kafka_consumergroup_lag{{consumergroup="{group}",{place}}} 3\n' in page
    late = re.search(rf'kafka_consumergroup_group_lag_seconds{{group="{group}",{place}}} (\S+)', page)
    assert late is not None
    assert float(late[1]) > 1_000_000, "the first unconsumed record is years old"


def samples_of(scene: Scene) -> dict[str, set[str]]:
    """Returns the values of each metric that is derived from the snapshot alone."""
    page = Page()
    _add_cluster(page, scene.snapshot())
    _add_topics(page, scene.snapshot(), {}, {})
    values: dict[str, set[str]] = {}
    for name, value in re.findall(r"(?m)^kafka_(?:topic_partition_)?(\w+)\S* (\S+)$", page.text()):
        values.setdefault(name, set()).add(value)
    return values


@pytest.mark.parametrize(
    "scene",
    [
        HEALTHY.isolate(3).settled().kill(2),
        HEALTHY.pause(2, 3),
        attrs.evolve(HEALTHY.isolate(3).settled().kill(1, 2), cuts=frozenset()),
        attrs.evolve(HEALTHY, controller=-1, is_external=True),
        attrs.evolve(HEALTHY.kill(2, 3), partitions=(partition(0, 1, [1], replicas=[1]),)),
    ],
    ids=["isolated and killed", "paused majority", "only a stale node", "external", "only replica"],
)
def test_no_metric_has_its_healthy_value_without_a_quorum(scene: Scene) -> None:
    unhealthy = {"under_replicated_partition": {"1"}, "in_sync_replica": {"0"}, "leader": {"-1"}, "leader_is_preferred": {"0"}}
    unhealthy |= {"brokers": {"0"}, "cluster_healthy": {"0"}, "cluster_metadata_current": {"0"}}
    assert {name: samples_of(scene)[name] for name in unhealthy} == unhealthy
    healthy = samples_of(attrs.evolve(HEALTHY, partitions=(partition(0, 1),)))
    assert all(healthy[name] != values for name, values in unhealthy.items())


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


async def test_scrape_of_a_silent_cluster_fails_before_prometheus_gives_up(autojump_clock: trio.abc.Clock) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        (route,) = routes(Console(Target(bootstrap=f"127.0.0.1:{silent.getsockname()[1]}")))
        with trio.fail_after(10):  # Prometheus's default, in virtual time
            response = await route.endpoint(Request({"type": "http", "method": "GET", "path": "/metrics", "headers": []}))
    assert response.status_code == 503

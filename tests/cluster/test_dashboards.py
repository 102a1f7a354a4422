"""Tests that the metrics page of each node of a real cluster has every series that the dashboards query."""

from __future__ import annotations

import urllib.request
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.cluster import commands
from raftkafka.cluster.layout import existing_layout
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.librdkafka.clients import records_of
from tests.broker.dashboard_metrics import missing
from tests.ports import free_first_port

pytestmark = pytest.mark.cluster

ROUNDS = 5
"""The maximum number of client workload rounds. Some series appear only after the first request of their kind."""


def test_every_node_exposes_every_dashboard_series(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    try:
        commands.up(name="test", node_count=3, first_port=free_first_port(3))
        nodes = existing_layout("test").nodes
        servers = ",".join(f"127.0.0.1:{node.port}" for node in nodes)

        def pages() -> list[str]:
            work(servers)
            return [
                urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=TIMEOUT_S).read().decode() for node in nodes
            ]

        client = AdminClient({"bootstrap.servers": servers})
        client.create_topics([NewTopic("orders", 3, 3)])["orders"].result(TIMEOUT_S)
        for _ in range(ROUNDS):
            absent = [missing(page) for page in pages()]
            if not any(absent):
                break
        assert absent == [[], [], []]
    finally:
        commands.clean(name="test")


def work(servers: str) -> None:
    """Runs a producer and a consumer group against a topic whose partitions are spread over all nodes."""
    producer = Producer({"bootstrap.servers": servers})
    for number in range(300):
        producer.produce("orders", str(number), partition=number % 3)
    assert producer.flush(TIMEOUT_S) == 0
    settings = {"bootstrap.servers": servers, "group.id": "readers", "auto.offset.reset": "earliest"}
    consumer = Consumer(settings)
    consumer.subscribe(["orders"])
    wait_until(lambda: records_of(consumer, consumer.consume(1, 0.1)), what="a record")
    consumer.close()
